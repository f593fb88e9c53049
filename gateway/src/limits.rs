//! The bounds of a gateway, each with its unit and its reason, beside those that several packages
//! share.

use std::num::NonZeroUsize;
use std::time::Duration;

pub(crate) use rialto_types::limits::*;

// health and choice

/// A gateway tells its peers of its endpoints' health this often, and at once when it changes.
pub(crate) const SUMMARY_INTERVAL: Duration = Duration::from_secs(1);

// HTTP through the gateway

/// Seconds after which who met a bound may ask again: calls end all the time.
pub(crate) const OVERLOADED_RETRY_AFTER_S: u32 = 1;

/// Default size of an HTTP/1.1 message's headers or trailers; nginx allows 32 KiB, Envoy 60 KiB.
pub(crate) const HTTP1_HEADER_BYTES_MAX: u32 = 48 * 1024;
/// Default number of its headers; Envoy and Apache allow 100. So many are parsed on the stack.
pub(crate) const HTTP1_HEADER_COUNT_MAX: u32 = 128;
/// Default for how long a client may pause its request body: Envoy's stream idle timeout.
pub(crate) const HTTP1_BODY_IDLE_TIME_MAX: Duration = Duration::from_secs(300);
/// Default for how long a response may be silent after a FIN that arrived in the middle of it.
/// Clients that half-close do so right after their request, so this one has almost surely left.
pub(crate) const HTTP1_HALF_CLOSE_TIME_MAX: Duration = Duration::from_secs(2);
/// Names in Connection: each is compared with every field of the head.
pub(crate) const HTTP_CONNECTION_OPTIONS_MAX: usize = 16;
/// Bytes by which the chunk extensions of a body may exceed its data: signatures need 100 a chunk.
pub(crate) const HTTP_CHUNK_EXTENSION_BYTES_MAX: usize = 4 * 1024;
/// Default number of interim (1xx) responses: servers repeat `102 Processing` during long work.
pub(crate) const HTTP_INTERIM_RESPONSES_MAX: u32 = 100;
/// A client connection without a request is closed after this time: longer than the 90 s of Go's
/// client and the 60 s of most others, so that the client, who knows whether it wants another
/// request, closes first.
pub(crate) const HTTP_CLIENT_IDLE: Duration = Duration::from_secs(120);
/// While the gateway stops, an idle client connection is closed after this time: who was about to
/// send gets an answer, and with it the word that the connection closes.
pub(crate) const HTTP_DRAIN_IDLE: Duration = Duration::from_secs(1);
/// After a service was silent for this long, the gateway checks that the client is still there.
/// Most disconnects are events; this finds the rest.
pub(crate) const HTTP_CLIENT_CHECK_INTERVAL: Duration = Duration::from_secs(60);
/// The same while a service does not read an upload, which hides a peer's reset behind it.
pub(crate) const HTTP_BLOCKED_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// A WebSocket's client that was told to go has so long to take leave.
pub(crate) const WEBSOCKET_CLOSE_TIME_MAX: Duration = Duration::from_secs(5);
/// An endpoint whose host acknowledges nothing of what was sent to it for this long is gone: it may
/// have lost power, and no route need bound the time of an answer.
pub(crate) const ENDPOINT_ACK_TIME_MAX: Duration = Duration::from_secs(60);
/// The same on a connection of HTTP/2, which many requests share and none replaces by a new one.
pub(crate) const HTTP2_ACK_TIME_MAX: Duration = Duration::from_secs(5);
/// The same for a request that can be retried, on a connection from the pool: a new connection
/// would have shown at once that the endpoint is gone.
pub(crate) const HTTP_POOLED_ACK_TIME_MAX: Duration = HTTP2_ACK_TIME_MAX;
/// Between two pings of HTTP/2: servers of gRPC end connections that ping more than every 5 min.
pub(crate) const HTTP2_PING_INTERVAL: Duration = Duration::from_secs(310);
/// For the answer to one, which may wait behind content.
pub(crate) const HTTP2_PING_TIME_MAX: Duration = Duration::from_secs(60);
/// Idle connections kept to one endpoint, and to all endpoints of a worker.
pub(crate) const HTTP_UPSTREAM_IDLE_PER_ENDPOINT_MAX: usize = 256;
pub(crate) const HTTP_UPSTREAM_IDLE_MAX: usize = 4_096;
/// Default for when an idle connection to an endpoint is closed: below the 5 s of Node.js, so that
/// we close first.
pub(crate) const HTTP_UPSTREAM_IDLE: Duration = Duration::from_secs(4);
/// The same for a request that cannot be repeated, should the endpoint close at the same moment:
/// below the 2 s of gunicorn, the shortest keep-alive of common servers.
pub(crate) const HTTP_UPSTREAM_IDLE_NO_RETRY: Duration = Duration::from_secs(1);
/// A stream to a peer gateway takes no other request after this time, so that requests follow soon
/// where new flows go, and none waits for one when so many do: a quarter of what one connection may
/// have open.
pub(crate) const HTTP_STREAM_TIME_MAX: Duration = Duration::from_secs(10);
pub(crate) const HTTP_STREAMS_IDLE_MAX: usize = 1_024;
/// A far gateway holds its word that it has taken on a small request for so long, to send it with
/// the response: a tenth of the silence after which the near one looks elsewhere.
pub(crate) const HTTP_ACCEPT_DELAY_MAX: Duration = Duration::from_millis(20);
/// Bytes of content of such a request: less than the near gateway sends before it has that word.
pub(crate) const HTTP_ACCEPT_DELAY_BYTES_MAX: u64 = 16 * 1024;
/// Content that is read of a peer's request while it waits in line: all of most.
pub(crate) const HTTP_PENDING_READ_BYTES: usize = 64 * 1024;
/// What one larger request may leave unread, and all of a worker: part of the window that the
/// streams of an older peer's connection share.
pub(crate) const HTTP_PENDING_STREAM_BYTES_MAX: usize = 8 * 1024 * 1024;
pub(crate) const HTTP_PENDING_UNREAD_BYTES_MAX: usize = 96 * 1024 * 1024;
/// Default number of concurrent streams on a client's connection: an eighth of `FLOWS_MAX`. gRPC
/// servers set no limit, and a channel that meets one hangs instead of connecting again.
pub(crate) const HTTP2_STREAMS_MAX: u32 = 4_096;
/// Default window of a stream, as in nginx and HAProxy: 1 Gbit/s at the 0.5 ms between a workload
/// and its gateway.
pub(crate) const HTTP2_STREAM_WINDOW_BYTES: u32 = 64 * 1024;
/// The largest connection window (RFC 9113 section 6.9.1). The windows of all streams fit into it,
/// so stalled streams never block another one.
pub(crate) const HTTP2_CONNECTION_WINDOW_BYTES: u32 = (1 << 31) - 1;
/// Bytes of one stream that wait for a blocked socket: two frames.
pub(crate) const HTTP2_SEND_BUFFER_BYTES_MAX: usize = 32 * 1024;
/// Bytes of small frames that are gathered into one write.
pub(crate) const HTTP2_WRITE_BATCH_BYTES: usize = 16 * 1024;
/// Bytes that a connection reads before its streams, and other connections, get their turn.
pub(crate) const HTTP2_READ_TURN_BYTES: usize = 64 * 1024;
/// Default size of an HTTP/2 message's headers or trailers: gRPC puts error details there.
pub(crate) const HTTP2_HEADER_BYTES_MAX: u32 = 128 * 1024;
/// Default number of its headers: browsers send each cookie as one.
pub(crate) const HTTP2_HEADER_COUNT_MAX: u32 = 1_024;
/// Default number of streams that a client may open and reset at once, each second. A cancelled
/// fan-out has hundreds; a rapid reset attack has hundreds of thousands.
pub(crate) const HTTP2_RESETS_PER_SECOND_MAX: u32 = 5_000;
/// Frames that are in flight for a stream which the gateway reset are ignored for this long.
pub(crate) const HTTP2_RESET_MEMORY: Duration = Duration::from_secs(10);
/// Streams on which a client may cause a protocol error before its connection is closed.
pub(crate) const HTTP2_STREAM_ERRORS_MAX: usize = 16_384;
/// Empty DATA frames that a client may send in a row. Every other frame earns it one more.
pub(crate) const HTTP2_EMPTY_FRAMES_MAX: usize = 1_000;
/// Streams on one connection to an endpoint (what RFC 9113 asks servers to allow), and cancelled
/// ones after which it takes no new stream. The sum is below the 200 resets at which Netty, the
/// strictest common server, closes a connection that all callers share.
pub(crate) const HTTP2_UPSTREAM_STREAMS_MAX: usize = 100;
pub(crate) const HTTP2_UPSTREAM_CANCELS_MAX: usize = 96;
/// A connection of HTTP/2 to an endpoint is closed after this time without a request. Servers
/// announce before they close one, so that it need not be short.
pub(crate) const HTTP2_UPSTREAM_IDLE: Duration = Duration::from_secs(60);
/// Bytes read from a socket at once.
pub(crate) const HTTP_READ_BYTES_MAX: usize = 32 * 1024;
/// Bytes of a request's content that are kept to send them again.
pub(crate) const REPLAY_BYTES_MAX: usize = 64 * 1024;
/// The same for an HTTP/2 endpoint that may refuse the request unprocessed, as servers do with
/// GOAWAY after some number of requests; Envoy buffers as much.
pub(crate) const REPLAY_UNPROCESSED_BYTES_MAX: usize = 1024 * 1024;
/// How much earlier than the gateway an endpoint may see a caller's deadline pass, by rounding.
pub(crate) const DEADLINE_SKEW: Duration = Duration::from_millis(5);
/// How often it is looked whether the client of a request that is held back still waits.
pub(crate) const HTTP_DELAYED_CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// Copies of requests for a mirror that one worker has under way: they share its time with the
/// requests themselves. The content of one is what is kept to be sent again.
pub(crate) const MIRRORED_REQUESTS_MAX: usize = 256;
/// A mirror has so long to take a copy and to answer, which nobody waits for.
pub(crate) const MIRROR_TIME_MAX: Duration = Duration::from_secs(10);
/// A far gateway that has neither accepted nor refused after the longer of this and
/// `SILENCE_ROUND_TRIPS` is passed over.
pub(crate) const OPEN_RESPONSE_TIME_MIN: Duration = Duration::from_millis(200);
pub(crate) const OPEN_RESPONSE_ROUND_TRIPS: u32 = 3;
/// The same where the peer is heard and only its answer is late: it may still be connecting.
pub(crate) const SLOW_RESPONSE_TIME_MAX: Duration = Duration::from_millis(1_500);
/// After a response that closes the connection, the rest of the request is read and dropped, since
/// many clients read nothing before they have sent it all. The default for how long, and the
/// longest pause in it, are those of nginx.
pub(crate) const HTTP1_LINGER_TIME_MAX: Duration = Duration::from_secs(30);
pub(crate) const HTTP1_LINGER_PAUSE_MAX: Duration = Duration::from_secs(5);

// tunnel

/// UDP payload that path discovery probes for: Ethernet's 1,500 less IPv4 and UDP headers.
pub(crate) const TUNNEL_MTU_MAX: u16 = 1_472;
/// How often a connection is looked at for silence and its window set to the path: a tenth of the
/// silence that ends it.
pub(crate) const TUNNEL_TICK: Duration = Duration::from_millis(100);
/// A quarter of the silence bound, so that three probes are lost before a peer counts as dead.
pub(crate) const TUNNEL_KEEP_ALIVE: Duration = Duration::from_millis(250);
/// QUIC's own timer, in milliseconds, is only the net below the watch, which knows when this
/// process was stopped.
pub(crate) const TUNNEL_IDLE_TIMEOUT_MS: u32 = 10_000;
/// RFC 9002 6.2.2 recommends 333 ms for a path of which nothing is known. Rialto's paths are
/// shorter, and a lost first packet waits three times this.
pub(crate) const TUNNEL_INITIAL_ROUND_TRIP: Duration = Duration::from_millis(100);
/// Paths shorter than this keep the small send window: a large one only costs cache.
pub(crate) const TUNNEL_SHORT_PATH: Duration = Duration::from_millis(3);
/// Deadlines nearer than this get a timer finer than the runtime's, which is a millisecond wide.
pub(crate) const TUNNEL_FINE_TIMER: Duration = Duration::from_millis(4);
/// Datagrams that come from long paths faster than this, in numbers a second, are left to gather
/// for so long between two looks; the rate is taken over the window.
pub(crate) const TUNNEL_BATCH_RATE: f64 = 3_000.0;
pub(crate) const TUNNEL_BATCH_DELAY: Duration = Duration::from_micros(250);
pub(crate) const TUNNEL_BATCH_WINDOW: Duration = Duration::from_millis(10);
/// Bytes of each buffer for received datagrams: the kernel joins up to so many.
pub(crate) const TUNNEL_RECEIVE_BYTES: usize = 64 * 1024;
/// Calls by which one connection sends before others may: some 256 datagrams.
pub(crate) const TUNNEL_SENDS_PER_TURN: usize = 6;
/// Calls by which it reads before flows get their turn: 64 datagrams of a path that joins none.
pub(crate) const TUNNEL_RECEIVES_PER_TURN: usize = 16;
/// Where a long path loses a larger share than this, small sends go out twice. Clean paths lose one
/// packet in 10,000 by bursts alone.
pub(crate) const TUNNEL_DUPLICATE_LOSS: f64 = 0.000_5;
/// The second copy follows after this time, so that one full queue does not drop both.
pub(crate) const TUNNEL_DUPLICATE_DELAY: Duration = Duration::from_millis(1);
/// Datagrams that one connection repeats in `TUNNEL_WATCH_INTERVAL`: 2,000 small requests a second.
pub(crate) const TUNNEL_DUPLICATES_MAX: usize = 200;
/// UDP socket buffers: with the system's default a burst loses packets.
pub(crate) const TUNNEL_SOCKET_BUFFER_BYTES: usize = 8 * 1024 * 1024;
/// Bytes sent and not acknowledged, per connection, on a short path: more falls out of the cache.
pub(crate) const TUNNEL_SEND_WINDOW_BYTES: u64 = 1024 * 1024;
/// The same on a long path: 1 Gbit/s at 100 ms, with as much again to repeat.
pub(crate) const TUNNEL_SEND_WINDOW_BYTES_MAX: u64 = 24 * 1024 * 1024;
/// Bytes that one stream may have in flight or unread: 1 Gbit/s at 28 ms. `quinn-proto` ends the
/// whole connection where unread data has more than 1,024 gaps; what is read leaves none, and a
/// reader would have to wait while every second of 2,048 packets in a row is lost.
pub(crate) const TUNNEL_STREAM_WINDOW_BYTES: u32 = 4 * 1024 * 1024;
/// Bytes of all streams of a connection that wait for others that precede them. A lost packet is
/// repeated after a round trip or two: 1 Gbit/s at 200 ms.
pub(crate) const TUNNEL_REORDER_BYTES_MAX: usize = 64 * 1024 * 1024;
/// QUIC's least window for all streams of a connection. Credit per stream keeps it from filling.
pub(crate) const TUNNEL_CONNECTION_WINDOW_BYTES: usize = 256 * 1024 * 1024;
/// The same for a peer without such credit, before the memory budget adds to it.
pub(crate) const TUNNEL_V1_CONNECTION_WINDOW_BYTES: u32 = TUNNEL_STREAM_WINDOW_BYTES;
/// A stream of such a peer may be stalled once its reader has taken this much: any socket does.
pub(crate) const TUNNEL_V1_STALL_BYTES_MIN: u64 = 16 * 1024;
/// A reader may always take this much of a stream at once: one full write to its socket.
pub(crate) const TUNNEL_READ_BYTES_MIN: usize = 64 * 1024;
/// Smaller writes may use twice the send window, so that they do not queue behind bulk.
pub(crate) const TUNNEL_SMALL_WRITE_BYTES: usize = 4 * 1024;
/// A QUIC connection that has had so many stream halves at once is replaced when it is found idle,
/// which is checked this often: `quinn-proto` keeps some KiB of each stream until the end.
pub(crate) const TUNNEL_REPLACE_HALVES_MIN: usize = 128;
pub(crate) const TUNNEL_REPLACE_INTERVAL: Duration = Duration::from_secs(5);
/// How often streams give back credit that they did not use: longer than any round trip.
pub(crate) const CREDIT_SWEEP_INTERVAL: Duration = Duration::from_secs(1);
/// A connection gives back its spare credit after so many of those intervals without a flow.
pub(crate) const CREDIT_IDLE_SWEEPS: u32 = 10;
/// Bytes of credit updates that may wait for a peer: some twenty for each stream.
pub(crate) const CREDIT_UNSENT_BYTES_MAX: usize = 1024 * 1024;
/// Ports that are tried where any will do, until one is free for UDP and TCP.
pub(crate) const TUNNEL_PORT_ATTEMPTS_MAX: usize = 16;
/// One direction of a flow that passes so many bytes in this time is bulk: 20 Mbit/s. It leaves the
/// connection that small flows use.
pub(crate) const BULK_BYTES: u32 = 256 * 1024;
pub(crate) const BULK_TIME: Duration = Duration::from_millis(100);
/// Flows that ask at once to go on elsewhere; more ask again after `BULK_TIME`.
pub(crate) const MIGRATIONS_PENDING_MAX: usize = 64;
/// Flows that a peer may have open on one connection.
pub(crate) const TUNNEL_STREAMS_MAX: u32 = 4_096;
/// Entries that a connection's table of streams keeps allocated once its flows have left.
pub(crate) const TUNNEL_STREAM_TABLE_ENTRIES: usize = 64;
/// Handshakes under way at once, in all, and so many before addresses must be proved first.
pub(crate) const TUNNEL_HANDSHAKES_MAX: usize = 256;
pub(crate) const TUNNEL_HANDSHAKES_UNVALIDATED: usize = 64;
/// From the first packet to the peer's greeting; a lost packet costs up to a second.
pub(crate) const HANDSHAKE_TIME_MAX: Duration = Duration::from_secs(5);
/// Connections that a worker dials to each peer gateway, and that it accepts from one.
pub(crate) const PEER_CONNECTIONS: usize = 2;
/// The first for all workers of a gateway, but each has one: a peer gateway with one worker accepts
/// 32, and at each new certificate those with long flows stay beside the new ones.
pub(crate) const PEER_CONNECTIONS_TOTAL: usize = 8;
pub(crate) const PEER_CONNECTIONS_MAX: usize = 32;
/// Messages that wait for one connection's control stream.
pub(crate) const PEER_OUTBOX_MAX: usize = 16;
/// Bytes of one message between gateways: a summary of 10,000 services of 100 bytes.
pub(crate) const PEER_MESSAGE_BYTES_MAX: usize = 2 * 1024 * 1024;
/// From the moment that a peer gateway is known, or lost, flows that nobody else can serve wait so
/// long while it is dialled: `CARRIER_HEAD_START`, then handshake and greeting, three round trips
/// of at most 300 ms.
pub(crate) const DIAL_WAIT_MAX: Duration = Duration::from_millis(1_200);
/// First and longest wait before a peer gateway is dialled again.
pub(crate) const DIAL_DELAY_MIN: Duration = Duration::from_millis(50);
pub(crate) const DIAL_DELAY_MAX: Duration = Duration::from_secs(2);
/// Bytes of a stream header's fields: the longest SPIFFE ID has 2,048, the rest needs 700.
pub(crate) const TUNNEL_HEADER_BYTES_MAX: usize = 4_096;
/// Bytes of the reason in a refusal; it ends up in a log line.
pub(crate) const REFUSAL_REASON_BYTES_MAX: usize = 512;
/// Gateways that a flow may pass: the near one, one between two that are behind NAT, the far one.
pub(crate) const TUNNEL_HOPS_MAX: u8 = 3;

// the tunnel over TCP

/// The initial and smallest window of a stream in version 1 of the protocol, which fixes it.
pub(crate) const TLS_V1_STREAM_WINDOW_BYTES: usize = 1024 * 1024;
/// The window of a connection in version 1, and how much is read before it is renewed.
pub(crate) const TLS_V1_CONNECTION_WINDOW_BYTES: usize = 256 * 1024 * 1024;
pub(crate) const TLS_V1_CONNECTION_RENEWAL_BYTES: usize = 4 * 1024 * 1024;
/// How often a connection times a ping, to learn the round trip beyond a TCP proxy.
pub(crate) const TLS_PROBE_INTERVAL: Duration = Duration::from_secs(1);
/// Unread pieces of a stream are joined up to this size, so that tiny ones waste no memory.
pub(crate) const TLS_JOINED_BYTES_MAX: usize = 4 * 1024;
/// Bytes of one stream that wait to be sent: a few reads of its source.
pub(crate) const TLS_STREAM_QUEUE_BYTES_MAX: usize = 256 * 1024;
/// Bytes of all streams that wait; past it a stream may only queue the lesser amount, a record's
/// worth, so that small ones go on.
pub(crate) const TLS_QUEUE_BYTES: usize = 1024 * 1024;
pub(crate) const TLS_STREAM_QUEUE_BYTES_MIN: usize = 16 * 1024;
/// Bytes of frames without data that may wait; a peer that asks for more is not read meanwhile.
pub(crate) const TLS_FRAMES_BYTES_MAX: usize = 64 * 1024;
/// Bytes of a close's reason, the longest frame without a flow's bytes; it ends up in a log line.
pub(crate) const TLS_CLOSE_BYTES_MAX: usize = 512;
/// Payloads up to this size are copied next to their heads: cheaper than a slice of its own.
pub(crate) const TLS_COPIED_BYTES_MAX: usize = 1024;
/// Bytes read from a connection's socket at once: one system call for eight records.
pub(crate) const TLS_READ_BYTES_MAX: usize = 128 * 1024;
/// Bytes that a connection reads before others on its thread get their turn.
pub(crate) const TLS_TURN_BYTES_MAX: usize = 1024 * 1024;
/// Encrypted bytes that wait for the socket: what is encrypted can no longer be overtaken.
pub(crate) const TLS_UNSENT_BYTES_MAX: usize = 128 * 1024;
/// The same inside the kernel.
pub(crate) const TLS_KERNEL_UNSENT_BYTES_MAX: u32 = 128 * 1024;
/// How long a closed connection waits for the peer to take note.
pub(crate) const TLS_CLOSE_TIME_MAX: Duration = Duration::from_secs(1);

// the choice between QUIC and TCP

/// TCP joins the race for a first connection so long after QUIC: an answer over most of the world
/// takes less, and a caller notices little.
pub(crate) const TRANSPORT_HEAD_START: Duration = Duration::from_millis(250);
/// How often it is judged by which carrier a peer gateway is best reached.
pub(crate) const TRANSPORT_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Looks in a row that must agree before a choice once made is changed.
pub(crate) const TRANSPORT_SWITCH_CHECKS: u32 = 3;
/// TCP is taken up on paths shorter than this, and given up again past `TUNNEL_SHORT_PATH`.
pub(crate) const TRANSPORT_SHORT_PATH: Duration = Duration::from_millis(2);
/// Packets lost of a thousand up to which TCP is taken up, and past which it is given up. A few
/// lost packets show nothing.
pub(crate) const TRANSPORT_CLEAN_PER_MILLE: u64 = 1;
pub(crate) const TRANSPORT_LOSSY_PER_MILLE: u64 = 10;
pub(crate) const TRANSPORT_LOST_MIN: u64 = 3;
/// First and longest wait before a carrier that did not get through is tried again.
pub(crate) const TRANSPORT_RETRY_MIN: Duration = Duration::from_secs(5);
pub(crate) const TRANSPORT_RETRY_MAX: Duration = Duration::from_secs(60);

// congestion control of the tunnel

/// What a new path may have in flight: a burst of a hundred new flows.
pub(crate) const CONGESTION_INITIAL_WINDOW_PACKETS: u32 = 200;
/// The queue that a window leaves: shorter, and timers of a millisecond leave pauses.
pub(crate) const CONGESTION_QUEUE_TARGET: Duration = Duration::from_micros(1_500);
/// Delays below this are the hosts', not a queue's.
pub(crate) const CONGESTION_QUEUE_THRESHOLD: Duration = Duration::from_millis(2);
/// How often the path is looked at without a queue of ours, again after a suspicion, and while
/// others keep one: each look costs two round trips at half the rate.
pub(crate) const CONGESTION_PROBE_INTERVAL: Duration = Duration::from_secs(5);
pub(crate) const CONGESTION_REPROBE_DELAY: Duration = Duration::from_secs(1);
pub(crate) const CONGESTION_CONTESTED_PROBE_INTERVAL: Duration = Duration::from_secs(10);
/// Losses within this time are one overflow.
pub(crate) const CONGESTION_CUT_INTERVAL: Duration = Duration::from_secs(1);
/// Without an overflow for so long, the window grows back faster than Cubic's.
pub(crate) const CONGESTION_CALM: Duration = Duration::from_secs(4);
/// Departures that wait for an acknowledgement: more than any window has packets.
pub(crate) const CONGESTION_SEND_RECORDS_MAX: usize = 65_536;

// traffic figures

/// Reports that wait on a gateway without a bridge: the oldest gives way, and is a gap.
pub(crate) const TRAFFIC_REPORTS_WAITING_MAX: usize = 15;
/// Series of services, backends and destinations in a gateway's metrics, of 25 lines each; the
/// rest is summed up, so that a scrape stays below a megabyte.
pub(crate) const TRAFFIC_METRICS_MAX: usize = 256;

// access log

/// Bytes of records that are handed to the writer together, and how long the first one waits.
pub(crate) const ACCESS_LOG_BUFFER_BYTES: usize = 32 * 1024;
/// Room for the line that fills a buffer; a longer one makes it grow.
pub(crate) const ACCESS_LOG_LINE_BYTES: usize = 2 * 1024;
pub(crate) const ACCESS_LOG_DELAY_MAX: Duration = Duration::from_millis(200);
/// An output that takes nothing is tried again this often, and while the gateway stops for so long.
pub(crate) const ACCESS_LOG_RETRY: Duration = Duration::from_secs(1);
pub(crate) const ACCESS_LOG_END_TIME_MAX: Duration = Duration::from_secs(3);
/// Buffers that wait for the writer: 8 MiB, some seconds of a slow disk at full load.
pub(crate) const ACCESS_LOG_BUFFERS_MAX: usize = 256;

// traces

/// Spans that a worker gathers before it hands them over: waking the exporter for each would cost
/// as much as making it. A worker's tick hands over fewer.
pub(crate) const SPAN_BATCH_MAX: usize = 64;

// ports of which nobody has said what they speak

/// If a client is silent this long, the gateway connects to the server to see whether it speaks
/// first. The wait only saves that connection; a request that comes later is still recognised.
pub(crate) const DETECT_TIME_MAX: Duration = Duration::from_millis(50);
/// How long a worker remembers that a port's server speaks first, and that it warned of the port.
pub(crate) const DETECT_PORT_TTL: Duration = Duration::from_secs(3_600);
/// A first line of text that is longer than this is treated as HTTP.
pub(crate) const DETECT_BYTES_MAX: usize = 8 * 1024;
/// Ports that are remembered so.
pub(crate) const DETECT_PORTS_MAX: usize = 4_096;

// TLS that passes through

/// Bytes in which a client must have named the server: a greeting with keys that withstand quantum
/// computers has 2 KiB.
pub(crate) const SERVER_NAME_BYTES_MAX: usize = 16 * 1024;
/// A client that has not greeted by then names no server: others may be waiting for theirs to
/// speak.
pub(crate) const SERVER_NAME_TIME_MAX: Duration = Duration::from_secs(1);

// datagrams

/// Bytes of each buffer into which workloads' datagrams are read: the kernel joins up to so many.
pub(crate) const UDP_RECEIVE_BYTES: usize = 64 * 1024;
/// Bytes of a datagram that may leave joined with others: what every network takes whole.
pub(crate) const UDP_GSO_BYTES_MAX: usize = 1_232;
/// Datagrams of one flow that wait for their turn: a burst of some 300 KB.
pub(crate) const UDP_QUEUE_MAX: usize = 256;
/// Bytes of datagrams that wait inside one connection to a peer gateway, in each direction: what
/// waits longer than 20 ms at 100 Mbit/s is late.
pub(crate) const TUNNEL_DATAGRAMS_BYTES_MAX: usize = 256 * 1024;
/// A flow of datagrams ends after such a silence: without any answer, after one question and its
/// answer, and otherwise. The first and the last are Linux' own for connections that it tracks; the
/// middle one is shorter, because a resolver asks each question from another port.
pub(crate) const UDP_UNANSWERED_IDLE: Duration = Duration::from_secs(30);
pub(crate) const UDP_EXCHANGE_IDLE: Duration = Duration::from_secs(5);
pub(crate) const UDP_IDLE: Duration = Duration::from_secs(120);
/// Default for `udp.flowsPerClientMax`: a third of a worker's outbound flows.
pub(crate) const UDP_FLOWS_PER_CLIENT_DEFAULT: NonZeroUsize = NonZeroUsize::new(1_024).unwrap();
/// Default for `udp.outboundFlowsMax`: it leaves a quarter of one tunnel connection's streams to
/// other calls.
pub(crate) const UDP_OUTBOUND_FLOWS_DEFAULT: NonZeroUsize = NonZeroUsize::new(3_072).unwrap();
/// Default for `udp.inboundFlowsMax`: each flow holds a socket and a local port.
pub(crate) const UDP_INBOUND_FLOWS_DEFAULT: NonZeroUsize = NonZeroUsize::new(4_096).unwrap();
/// A flow counts as active this long after a datagram, because a response may be on its way.
pub(crate) const UDP_ACTIVE_TIME: Duration = Duration::from_secs(2);
/// A worker logs at most one warning about evicted flows in this time.
pub(crate) const UDP_WARNING_INTERVAL: Duration = Duration::from_secs(600);
/// After a flow found nobody to serve it, what its client sends is dropped for so long.
pub(crate) const UDP_REFUSED_TIME: Duration = Duration::from_secs(1);
/// While the gateway stops, answers to datagrams are awaited for so long; what comes from then on
/// is for another gateway.
pub(crate) const UDP_DRAIN_TIME: Duration = Duration::from_millis(500);
/// Turns in which one flow passes what it has before others get theirs.
pub(crate) const UDP_TURNS_MAX: usize = 16;

// flows

/// Flows of one gateway, near and far: each holds a socket and some KiB.
pub(crate) const FLOWS_MAX: i64 = 32_768;
/// From a caller's connection to the answer of some gateway or endpoint.
pub(crate) const FLOW_OPEN_TIME_MAX: Duration = Duration::from_secs(10);
/// Tasks of one pool that have served a stream and wait for the next: a busy moment of a core.
pub(crate) const TASKS_IDLE_MAX: usize = 128;
/// A stream that a peer opened must show its header within this time.
pub(crate) const STREAM_HEADER_TIME_MAX: Duration = Duration::from_secs(5);
/// An endpoint in the own cluster takes a connection within this time or is passed over. A server
/// whose backlog is full drops a SYN, and Linux sends it again after a second.
pub(crate) const ENDPOINT_CONNECT_TIME_MAX: Duration = Duration::from_millis(1_200);
/// Reads of so many bytes are copied out of the worker's buffer: in a microsecond at most, where a
/// buffer of their own would be mostly empty.
pub(crate) const READ_COPIED_BYTES_MAX: usize = 8 * 1024;
/// Chunks that one system call sends: enough for most messages, and for one read of a stream.
pub(crate) const SEND_SLICES_FEW: usize = 4;
pub(crate) const SEND_SLICES_MAX: usize = 128;
/// Bytes that a relay reads from a socket at once.
pub(crate) const RELAY_READ_BYTES_MAX: usize = 64 * 1024;
/// A reset is passed on no sooner than this, and so many round trips, after the last data: it would
/// overtake and destroy what is still on its way. That allows for one lost packet.
pub(crate) const RELAY_RESET_DELAY: Duration = Duration::from_millis(50);
pub(crate) const RELAY_RESET_ROUND_TRIPS: u32 = 3;
/// How long a stalled reader may still take what a relay holds after the sender has reset.
pub(crate) const RELAY_BROKEN_GRACE: Duration = Duration::from_secs(1);
/// Unsent bytes that the kernel takes for a workload's connection. Without a limit it takes 4 MiB
/// from a stalled reader's stream, which counts against the container and hides the stall.
pub(crate) const TCP_UNSENT_BYTES_MAX: u32 = 128 * 1024;
/// Free bytes that the end of each heap may keep: two windows of a short path.
#[cfg(target_env = "gnu")]
pub(crate) const MEMORY_HEAP_SLACK_BYTES: i32 = 2 * 1024 * 1024;
/// How often freed memory is returned to the system, if the process has grown by this much.
pub(crate) const MEMORY_TRIM_INTERVAL: Duration = Duration::from_secs(10);
pub(crate) const MEMORY_TRIM_GROWTH_BYTES_MIN: usize = 8 * 1024 * 1024;
/// A TCP connection of which nothing was heard is probed after this time, and again every quarter.
pub(crate) const TCP_KEEPALIVE: Duration = Duration::from_secs(60);
/// Connections that wait to be accepted on one listener.
pub(crate) const LISTEN_BACKLOG: i32 = 4_096;
/// How often a worker looks at its peers and lets time pass for health: a tenth of the silence
/// after which a peer is dead.
pub(crate) const WORKER_TICK: Duration = Duration::from_millis(100);
/// How long a new flow in Kubernetes waits for its source address to be known: the API server tells
/// of a pod within milliseconds of its address, and a busy one within a second.
pub(crate) const CALLER_WAIT_MAX: Duration = Duration::from_secs(1);
/// Source addresses that were waited for in vain, and for how long they are not waited for again:
/// clients on a node's network, a few per node.
pub(crate) const UNKNOWN_SOURCES_MAX: usize = 1_024;
pub(crate) const UNKNOWN_SOURCE_TTL: Duration = Duration::from_secs(10);
/// Listeners that could not be opened are tried again this often: a person has just routed the
/// range and waits.
pub(crate) const LISTEN_RETRY: Duration = Duration::from_secs(5);
/// How often it is checked whether a peer's certificate has ended: as long as the shortest life.
pub(crate) const CERTIFICATE_CHECK_INTERVAL: Duration = CERTIFICATE_TTL_MIN;
/// The debug page waits for the worker this long: a person waits for it.
pub(crate) const INSPECT_TIME_MAX: Duration = Duration::from_secs(1);
/// Workers of one gateway: with more, the connections that they dial to one peer gateway would come
/// near the 32 that it may accept. More cores are for more gateways.
pub(crate) const WORKERS_MAX: usize = 12;
/// Commands that wait for one worker.
pub(crate) const WORKER_COMMANDS_MAX: usize = 32;

// stopping

/// A stopping gateway closes its listeners when no connection has come for so long after the last
/// EndpointSlice dropped it: kube-proxy needs a second or two to follow.
pub(crate) const HANDOVER_QUIET: Duration = Duration::from_secs(5);
/// It waits so long for an agent that does not say where connections go, as during its restart.
pub(crate) const HANDOVER_UNKNOWN_MAX: Duration = Duration::from_secs(25);
/// Warnings of refused tunnel connections, for each worker and interval: strangers can cause them.
pub(crate) const REFUSAL_WARNINGS_MAX: u32 = 20;
/// The interval of [`REFUSAL_WARNINGS_MAX`].
pub(crate) const REFUSAL_WARNING_INTERVAL: Duration = Duration::from_secs(60);
