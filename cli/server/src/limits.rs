//! The limits of the servers' commands, each with its unit and reason.

use std::time::Duration;

// command line

/// Consecutive queries that a cluster's DNS must answer. If one of three servers has not reloaded
/// yet, one probe in 26 passes by chance.
pub(crate) const DNS_PROBE_COUNT: usize = 8;

// support

/// Heartbeats of `rialto register` within one TTL, so that two may be lost.
pub(crate) const HEARTBEATS_PER_TTL: u32 = 3;
/// How soon it tries again after a failure.
pub(crate) const REGISTER_RETRY: Duration = Duration::from_secs(1);

// component log

/// Lines that wait for a stalled output: about a megabyte.
pub(crate) const LOG_LINES_MAX: usize = 4096;
/// An output that takes longer for a line counts as stalled. Calls wait meanwhile.
pub(crate) const LOG_WAIT_MAX: Duration = Duration::from_millis(50);
/// How long an exit waits for the last lines.
pub(crate) const LOG_END_TIME_MAX: Duration = Duration::from_secs(1);

// reload

/// Time for a new process to become ready. systemd gives a reload 90 s.
pub(crate) const RELOAD_TIME_MAX: Duration = Duration::from_secs(30);
/// Sockets in one message; Linux allows 253.
pub(crate) const RELOAD_SOCKETS_PER_MESSAGE: usize = 200;
/// Bytes of what a new process or a reloaded one replies, which is at most an error message.
pub(crate) const RELOAD_REPLY_BYTES_MAX: u64 = 64 * 1024;
