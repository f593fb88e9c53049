//! The limits of HTTP messages and connections, each with its unit and reason.

use std::time::Duration;

pub(crate) use rialto_gateway_io::limits::READ_COPIED_BYTES_MAX;
pub(crate) use rialto_types::limits::*;

// HTTP through the gateway

/// Default size of an HTTP/1.1 message's headers or trailers; nginx allows 32 KiB, Envoy 60 KiB.
pub(crate) const HTTP1_HEADER_BYTES_MAX: u32 = 48 * 1024;
/// Default header count; Envoy and Apache allow 100. Up to this many are parsed on the stack.
pub(crate) const HTTP1_HEADER_COUNT_MAX: u32 = 128;
/// Default for how long a client may pause its request body: Envoy's stream idle timeout.
pub(crate) const HTTP1_BODY_IDLE_TIME_MAX: Duration = Duration::from_secs(300);
/// Default idle timeout of a response after the client sent a FIN during it. Clients that
/// half-close do so right after their request, so this one has almost surely left.
pub(crate) const HTTP1_HALF_CLOSE_TIME_MAX: Duration = Duration::from_secs(2);
/// Options in a `Connection` header. Each is compared with every header of the message.
pub(crate) const HTTP_CONNECTION_OPTIONS_MAX: usize = 16;
/// Bytes by which the chunk extensions of a body may exceed its data: signatures need 100 a chunk.
pub(crate) const HTTP_CHUNK_EXTENSION_BYTES_MAX: usize = 4 * 1024;
/// Default number of interim (1xx) responses: servers repeat `102 Processing` during long work.
pub const HTTP_INTERIM_RESPONSES_MAX: u32 = 100;
/// Idle timeout of a client connection. It exceeds the 90 s of Go's client and the 60 s of most
/// others, so the client, which knows whether it has another request, closes first.
pub const HTTP_CLIENT_IDLE: Duration = Duration::from_secs(120);
/// Default idle timeout of a connection to an endpoint. Below the 5 s of Node.js, so the gateway
/// closes first.
pub const HTTP_UPSTREAM_IDLE: Duration = Duration::from_secs(4);
/// After a response that closes the connection, the rest of the request is read and discarded,
/// because many clients read nothing until they have sent it all. The default duration and the
/// longest pause match nginx.
pub(crate) const HTTP1_LINGER_TIME_MAX: Duration = Duration::from_secs(30);
pub const HTTP1_LINGER_PAUSE_MAX: Duration = Duration::from_secs(5);

// flows

/// Connect timeout for a local endpoint, after which it is skipped. A server with a full backlog
/// drops the SYN, and Linux retransmits it after a second.
pub const ENDPOINT_CONNECT_TIME_MAX: Duration = Duration::from_millis(1_200);
/// The lists of headers that a thread keeps for reuse, and their length. Few messages have more.
pub(crate) const HTTP_POOLED_HEADER_LISTS_MAX: usize = 128;
pub(crate) const HTTP_POOLED_HEADERS: usize = 48;
/// The room that the first edit of a head reserves. It holds the forwarding or the trace headers.
pub(crate) const HTTP_HEAD_EDIT_BYTES: usize = 512;

// HTTP/2

/// Default number of concurrent streams on a client's connection: an eighth of `FLOWS_MAX`. gRPC
/// servers set no limit, and a channel that reaches one blocks instead of opening a new connection.
pub(crate) const HTTP2_STREAMS_MAX: u32 = 4_096;
/// Default window of a stream, as in nginx and HAProxy: 1 Gbit/s at the 0.5 ms between a workload
/// and its gateway.
pub(crate) const HTTP2_STREAM_WINDOW_BYTES: u32 = 64 * 1024;
/// What a stream's window may grow by at an edge: 1 Gbit/s at 130 ms.
pub(crate) const HTTP2_EXTRA_WINDOW_BYTES_MAX: usize = 16 * 1024 * 1024;
/// For a body of unknown length, it grows by this multiple of what has been forwarded at speed.
pub(crate) const HTTP2_WINDOW_GROWTH_FACTOR: usize = 32;
/// The round trip to a client until it has acknowledged the settings.
pub(crate) const HTTP2_INITIAL_ROUND_TRIP: Duration = Duration::from_millis(100);
/// A slow reader catches up in bursts, so its endpoint's connection is avoided this much longer.
pub(crate) const HTTP2_HELD_UP_TIME: Duration = Duration::from_millis(250);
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
/// Interval between HTTP/2 pings. gRPC servers close connections that ping more often than every 5
/// minutes.
pub(crate) const HTTP2_PING_INTERVAL: Duration = Duration::from_secs(310);
/// Timeout for a ping's acknowledgement, which may be queued behind body data.
pub(crate) const HTTP2_PING_TIME_MAX: Duration = Duration::from_secs(60);
