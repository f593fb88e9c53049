//! The limits of HTTP/2 connections to clients and endpoints.

use std::time::Duration;

/// Default number of concurrent streams on a client's connection: an eighth of `FLOWS_MAX`. gRPC
/// servers set no limit, and a channel that reaches one blocks instead of opening a new connection.
pub(crate) const HTTP2_STREAMS_MAX: u32 = 4_096;
/// Default window of a stream, as in nginx and HAProxy: 1 Gbit/s at the 0.5 ms between a workload
/// and its gateway.
pub(crate) const HTTP2_STREAM_WINDOW_BYTES: u32 = 64 * 1024;
/// The largest connection window (RFC 9113 section 6.9.1). The windows of all streams fit into it,
/// so stalled streams never block another one.
pub(crate) const HTTP2_CONNECTION_WINDOW_BYTES: u32 = (1 << 31) - 1;
/// The connection window that is announced. Dubbo starts counting at 8 MiB instead of 64 KiB, and
/// ends a connection whose window then exceeds the largest.
pub(crate) const HTTP2_ANNOUNCED_WINDOW_BYTES: u32 =
    HTTP2_CONNECTION_WINDOW_BYTES - 64 * 1024 * 1024;
/// Bytes of DATA after which the connection's window is restored; a small part of that window.
pub(crate) const HTTP2_CONNECTION_UPDATE_BYTES: u32 = 16 * 1024 * 1024;
/// Unsent bytes at which a connection takes no more DATA frames. With the last frame, a write has
/// about 64 KiB.
pub(crate) const HTTP2_WRITE_BATCH_BYTES: usize = 50 * 1024;
/// Unsent bytes at which a client's connection is not read. Only headers and control frames can
/// reach this, so a slow download does not delay uploads or cancellations.
pub(crate) const HTTP2_READ_PAUSE_BYTES: usize = 128 * 1024;
/// Acknowledgements of pings and settings that wait for a peer that does not read. One turn cannot
/// cause this many.
pub(crate) const HTTP2_UNSENT_ACKS_MAX: usize = 10_000;
/// What an idle connection keeps allocated for its output, for decoding a head, and for streams.
pub(crate) const HTTP2_KEPT_OUTPUT_BYTES_MAX: usize = 32 * 1024;
pub(crate) const HTTP2_KEPT_HEAD_BYTES_MAX: usize = 4 * 1024;
pub(crate) const HTTP2_KEPT_STREAMS_MAX: usize = 128;
/// Header values from this size on are compressed, because nginx limits their encoded size. For
/// shorter ones, that would cost both sides more time than it saves.
pub(crate) const HTTP2_HUFFMAN_BYTES_MIN: usize = 1_024;
/// The longest `:path` that is sent to an endpoint. Common servers accept no longer one.
pub(crate) const HTTP2_PATH_BYTES_MAX: usize = 65_534;
/// How far an encoded header block may exceed its limit and still end only its own stream.
pub(crate) const HTTP2_BLOCK_EXCESS_BYTES_MAX: usize = 128 * 1024;
/// The same for a decoded header block, as a multiple of its limit.
pub(crate) const HTTP2_DECODED_MULTIPLE_MAX: usize = 16;
/// Bytes of decoded headers after which a connection yields, however small their encoding was.
pub(crate) const HTTP2_DECODED_TURN_BYTES: usize = 1024 * 1024;
/// Bytes that a CONTINUATION frame counts at least, so that empty ones cannot go on forever.
pub(crate) const HTTP2_CONTINUATION_COST_MIN: usize = 512;
/// How long a closing connection waits for its peer to close too.
pub(crate) const HTTP2_LINGER_TIME_MAX: Duration = Duration::from_secs(1);
/// The same after a graceful shutdown, when a slow client may still be reading from the kernel's
/// buffers and sending window updates.
pub(crate) const HTTP2_DRAINED_LINGER_TIME_MAX: Duration = Duration::from_secs(60);
/// Bytes that a connection reads before it yields to its streams and to other connections.
pub(crate) const HTTP2_READ_TURN_BYTES: usize = 64 * 1024;
/// Default size of an HTTP/2 message's headers or trailers: gRPC puts error details there.
pub(crate) const HTTP2_HEADER_BYTES_MAX: u32 = 128 * 1024;
/// Default header count in HTTP/2. Browsers send each cookie as a separate header.
pub(crate) const HTTP2_HEADER_COUNT_MAX: u32 = 1_024;
/// Default number of streams that a client may open and reset at once, each second. A cancelled
/// fan-out has hundreds; a rapid reset attack has hundreds of thousands.
pub(crate) const HTTP2_RESETS_PER_SECOND_MAX: u32 = 5_000;
/// Streams on which a client may cause a protocol error before its connection is closed.
pub(crate) const HTTP2_STREAM_ERRORS_MAX: usize = 16_384;
/// Empty DATA frames that a client may send in a row. Every other frame earns it one more.
pub(crate) const HTTP2_EMPTY_FRAMES_MAX: usize = 1_000;
/// Streams on one connection to an endpoint (the minimum that RFC 9113 recommends), and cancelled
/// streams after which it takes no new ones. The sum is below the 200 resets at which Netty, the
/// strictest common server, closes a connection that all callers share.
pub(crate) const HTTP2_UPSTREAM_STREAMS_MAX: usize = 100;
pub(crate) const HTTP2_UPSTREAM_CANCELS_MAX: usize = 96;
/// Idle timeout of an HTTP/2 connection to an endpoint. It can be long, because servers send GOAWAY
/// before they close.
pub(crate) const HTTP2_UPSTREAM_IDLE: Duration = Duration::from_secs(60);
/// Interval between HTTP/2 pings. gRPC servers close connections that ping more often than every 5
/// minutes.
pub(crate) const HTTP2_PING_INTERVAL: Duration = Duration::from_secs(310);
/// Timeout for a ping's acknowledgement, which may be queued behind body data.
pub(crate) const HTTP2_PING_TIME_MAX: Duration = Duration::from_secs(60);
