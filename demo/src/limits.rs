//! The demo's limits, each with its unit and rationale. The product's limits are in
//! `rialto_types::limits`.

use std::time::Duration;

// processes and commands

/// Processes of one demo: twice what it starts.
pub(crate) const PROCESSES_MAX: usize = 64;
/// Time for a process to become ready. A cold debug build on two busy cores needs a few seconds.
pub(crate) const READY_TIMEOUT: Duration = Duration::from_secs(90);
/// Time that `rialto demo start` waits for readiness before it reports the state.
pub(crate) const RESTART_TIMEOUT: Duration = Duration::from_secs(20);
/// The interval between readiness probes or log checks.
pub(crate) const READY_POLL: Duration = Duration::from_millis(20);
/// The timeout of one probe. A local process responds immediately or not at all.
pub(crate) const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
/// From SIGTERM to SIGKILL.
pub(crate) const STOP_TIMEOUT: Duration = Duration::from_secs(15);
/// Bytes of a command to the running demo, and of its response.
pub(crate) const COMMAND_BYTES_MAX: usize = 64 * 1024;
/// Time to receive a whole command before its client is dropped.
pub(crate) const COMMAND_READ_TIMEOUT: Duration = Duration::from_secs(2);
/// Time to respond to a command. A restart waits until the process is ready.
pub(crate) const COMMAND_REPLY_TIMEOUT: Duration = Duration::from_secs(60);
/// The timeout of a CLI command: the longest `--wait`, plus a margin.
pub(crate) const CLI_TIMEOUT: Duration = Duration::from_secs(75);
/// The delay between retries of a command or request.
pub(crate) const RETRY_DELAY: Duration = Duration::from_millis(50);
/// The delay between commands that wait for a change that takes seconds. Each starts a process.
pub(crate) const STATUS_POLL: Duration = Duration::from_millis(500);
/// The timeout of a program run in the demo. It is just below `STEP_TIMEOUT`, so that the error
/// names the program.
pub(crate) const PROGRAM_TIMEOUT: Duration = Duration::from_secs(290);
/// The longest duration that a demo option accepts.
pub(crate) const DURATION_MAX: Duration = Duration::from_secs(3_600);

/// Worker threads of each gateway and edge. The default, one for each core, suits a machine that
/// runs one gateway; the demo runs eight.
pub(crate) const GATEWAY_WORKERS: usize = 1;

// REST from outside

/// Connections at a time from outside of the demo to its REST API.
pub(crate) const FORWARD_CONNECTIONS_MAX: usize = 256;
/// How long a server may take to accept before the next one is tried too, and in total.
pub(crate) const FORWARD_HEAD_START: Duration = Duration::from_millis(500);
pub(crate) const FORWARD_CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// The delay after a failed accept, for example when no file descriptor is free.
pub(crate) const FORWARD_ACCEPT_DELAY: Duration = Duration::from_millis(10);

// link

/// Bytes queued for a rate-limited link: 100 ms at 20 Mbit/s, 2 ms at 1 Gbit/s.
pub(crate) const LINK_QUEUE_BYTES_MAX: usize = 256 * 1024;
/// Bytes in flight on a link: 1 Gbit/s with half a second of delay.
pub(crate) const LINK_IN_FLIGHT_BYTES_MAX: usize = 64 * 1024 * 1024;
/// Bytes of each packet socket of the link: 60 ms of 1 Gbit/s, when the switch does not get a core.
pub(crate) const LINK_SOCKET_BYTES: usize = 8 * 1024 * 1024;
/// Frames moved in one direction before the next direction gets its turn.
pub(crate) const LINK_BATCH_FRAMES: usize = 64;
/// The default one-way delay: a 20 ms round trip, like two regions on one continent.
pub(crate) const LINK_DELAY: Duration = Duration::from_millis(10);
/// Time for the switch to respond to a command.
pub(crate) const LINK_REPLY_TIMEOUT: Duration = Duration::from_secs(2);

// bookstore

/// Bytes of a UDP request or response; small enough to avoid fragmentation on any network.
pub(crate) const DATAGRAM_BYTES_MAX: usize = 1_200;

/// Bytes of a bookstore request or response body, except downloads.
pub(crate) const BODY_BYTES_MAX: usize = 1024 * 1024;
/// Bytes of one download from the bookstore.
pub(crate) const DOWNLOAD_BYTES_MAX: u64 = 1024 * 1024 * 1024;
/// Open requests may take this long to end after SIGTERM.
pub(crate) const DRAIN_TIMEOUT: Duration = Duration::from_secs(10);

// load

/// Requests of one load.
pub(crate) const LOAD_REQUESTS_MAX: u64 = 10_000_000;
/// Connections of one load at a time.
pub(crate) const LOAD_PARALLEL_MAX: usize = 10_000;
/// Results queued for counting before the workers block.
pub(crate) const LOAD_OBSERVATIONS_MAX: usize = 1_024;
/// Distinct error texts that a report counts, and the bytes of each: a sentence or two.
pub(crate) const LOAD_REASONS_MAX: usize = 16;
pub(crate) const LOAD_REASON_BYTES_MAX: usize = 512;
/// The delay after a failure, so that a server that fails fast is not flooded.
pub(crate) const LOAD_FAILURE_DELAY: Duration = Duration::from_millis(10);
/// Time from connecting to the end of a response. A debug build on a busy machine needs ten seconds
/// to checksum a large download.
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);
/// The timeout of one UDP request.
pub(crate) const DATAGRAM_TIMEOUT: Duration = Duration::from_secs(2);
/// Concurrent lookups by the system resolver, each of which blocks a thread. More would overflow a
/// DNS server's socket, and each lost datagram costs the resolver's five-second timeout.
pub(crate) const RESOLVING_MAX: usize = 16;
/// Attempts of a DNS query that gets no response.
pub(crate) const RESOLVE_ATTEMPTS: usize = 2;

// scenario

/// A step that takes longer hangs: the slowest takes 25 s in a debug build on two idle cores.
pub(crate) const STEP_TIMEOUT: Duration = Duration::from_secs(300);
/// Time for a service to send its first successful response.
pub(crate) const FIRST_RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
/// The longest time since a healthy agent was last seen: one heartbeat interval.
pub(crate) const LAST_SEEN_MAX: Duration = Duration::from_secs(2);
/// Writes resume within this time after the leader's death; a used token is refused within it.
pub(crate) const RESUME_TIME_MAX: Duration = Duration::from_secs(20);
/// A standby agent reports within this time: five times its lease.
pub(crate) const TAKEOVER_TIME_MAX: Duration = Duration::from_secs(30);
/// Traffic that left a cluster is back within this time.
pub(crate) const RETURN_TIME_MAX: Duration = Duration::from_secs(20);
/// Time for two clusters to switch to the expected transport. A blocked transport is first retried
/// after at most 35 s, and reports arrive every 2 s.
pub(crate) const TRANSPORT_SWITCH_MAX: Duration = Duration::from_secs(60);
/// How long the load runs before a failure is injected.
pub(crate) const BEFORE_FAILURE: Duration = Duration::from_secs(1);
/// How long it runs afterwards; longer than every failover timeout.
pub(crate) const AFTER_FAILURE: Duration = Duration::from_secs(3);
/// Requests that may fail when a gateway is killed: one per load generator connection.
pub(crate) const IN_FLIGHT_MAX: u64 = 4;
