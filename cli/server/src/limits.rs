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
