//! The limits of sockets and buffers, each with its unit and reason.

use std::time::Duration;

// datagrams

/// Size of each buffer for workloads' datagrams: the most that the kernel coalesces (GRO).
pub(crate) const UDP_RECEIVE_BYTES: usize = 64 * 1024;
/// Largest datagram that is sent in a batch (GSO): a size that no network fragments.
pub(crate) const UDP_GSO_BYTES_MAX: usize = 1_232;

// flows

/// Reads up to this size are copied out of the worker's buffer. That takes at most a microsecond,
/// and a dedicated buffer would be mostly empty.
pub const READ_COPIED_BYTES_MAX: usize = 8 * 1024;
/// A long queue copies chunks of up to this size.
pub(crate) const DETACHED_BYTES_MAX: usize = 1024;
/// Up to this size, copying chunks into one buffer costs less than a vectored send.
pub(crate) const SEND_JOINED_BYTES_MAX: usize = 2 * 1024;
/// Chunks that one system call sends: enough for most messages, and for one read of a stream.
pub(crate) const SEND_SLICES_FEW: usize = 4;
pub(crate) const SEND_SLICES_MAX: usize = 128;
/// Unsent bytes that the kernel takes for a workload's connection. Without a limit it takes 4 MiB
/// from a stalled reader's stream, which counts against the container and hides the stall.
pub(crate) const TCP_UNSENT_BYTES_MAX: u32 = 128 * 1024;
/// Free bytes that the end of each heap may keep: two windows of a short path.
#[cfg(target_env = "gnu")]
pub(crate) const MEMORY_HEAP_SLACK_BYTES: i32 = 2 * 1024 * 1024;
/// How often freed memory is returned to the system, if the process has grown by this much.
pub(crate) const MEMORY_TRIM_INTERVAL: Duration = Duration::from_secs(10);
pub(crate) const MEMORY_TRIM_GROWTH_BYTES_MIN: usize = 8 * 1024 * 1024;
/// Idle time before the first TCP keepalive probe. Further probes follow every quarter of it.
pub const TCP_KEEPALIVE: Duration = Duration::from_secs(60);

// shutdown

/// The largest UDP payload over IPv4.
pub(crate) const UDP_PAYLOAD_BYTES_MAX: usize = 65_507;
/// Encrypted bytes that wait for one client's socket: two TLS records, or less while the memory
/// budget is short.
pub const EDGE_TLS_UNSENT_BYTES_MAX: usize = 32 * 1024;
/// What rustls holds of one client's data: a record, and the start of the next.
pub(crate) const EDGE_TLS_UNREAD_BYTES_MAX: usize = 20 * 1024;
/// Charged to the memory budget during a TLS handshake, for its messages and key exchange.
pub(crate) const EDGE_TLS_HANDSHAKE_BYTES: usize = 16 * 1024;
/// How long a refused client has to read its alert: more than a round trip on most paths.
pub(crate) const TLS_ALERT_LINGER_MAX: Duration = Duration::from_millis(500);
/// Chunks that are encrypted at once: two records of chunks that each came in one QUIC packet.
pub(crate) const EDGE_TLS_SLICES_MAX: usize = 32;

/// Bytes of a relay's read that also asks how much is left. Its buffer must be zeroed first.
pub(crate) const FIRST_READ_BYTES_MAX: usize = 4096;
/// Connections that wait to be accepted on one listener.
pub const LISTEN_BACKLOG: i32 = 4_096;
