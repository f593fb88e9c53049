//! The gateway's limits and timeouts, each with its rationale. Also re-exports the shared limits.

use std::num::{NonZeroU32, NonZeroUsize};
use std::time::Duration;

pub(crate) use rialto_types::limits::*;

mod http2;

pub(crate) use http2::*;

// health and load balancing

/// Interval between health summaries to peer gateways. A change is also sent immediately.
pub(crate) const SUMMARY_INTERVAL: Duration = Duration::from_secs(1);

// HTTP through the gateway

/// `Retry-After` for a request rejected by a limit. Short, because calls finish all the time.
pub(crate) const OVERLOADED_RETRY_AFTER_S: u32 = 1;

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
pub(crate) const HTTP_INTERIM_RESPONSES_MAX: u32 = 100;
/// Idle timeout of a client connection. It exceeds the 90 s of Go's client and the 60 s of most
/// others, so the client, which knows whether it has another request, closes first.
pub(crate) const HTTP_CLIENT_IDLE: Duration = Duration::from_secs(120);
/// Idle timeout of a client connection during drain. A client that was about to send a request
/// still gets a response, which tells it that the connection is closing.
pub(crate) const HTTP_DRAIN_IDLE: Duration = Duration::from_secs(1);
/// After a service was silent for this long, the gateway checks that the client is still there.
/// Most disconnects are events; this finds the rest.
pub(crate) const HTTP_CLIENT_CHECK_INTERVAL: Duration = Duration::from_secs(60);
/// The same interval while a service is not reading an upload, whose unread data hides a reset.
pub(crate) const HTTP_BLOCKED_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Time that a WebSocket client gets to close after the gateway has asked it to.
pub(crate) const WEBSOCKET_CLOSE_TIME_MAX: Duration = Duration::from_secs(5);
/// An endpoint is considered dead if its host acknowledges no sent data for this long. The host may
/// have lost power, and routes need not have a timeout.
pub(crate) const ENDPOINT_ACK_TIME_MAX: Duration = Duration::from_secs(60);
/// The same timeout for an HTTP/2 connection, which many requests share and none would replace.
pub(crate) const HTTP2_ACK_TIME_MAX: Duration = Duration::from_secs(5);
/// The same timeout for a retryable request on a pooled connection. A new connection would have
/// shown immediately that the endpoint is gone.
pub(crate) const HTTP_POOLED_ACK_TIME_MAX: Duration = HTTP2_ACK_TIME_MAX;
/// Idle connections kept to one endpoint, and to all endpoints of a worker.
pub(crate) const HTTP_UPSTREAM_IDLE_PER_ENDPOINT_MAX: usize = 256;
pub(crate) const HTTP_UPSTREAM_IDLE_MAX: usize = 4_096;
/// Default idle timeout of a connection to an endpoint. Below the 5 s of Node.js, so the gateway
/// closes first.
pub(crate) const HTTP_UPSTREAM_IDLE: Duration = Duration::from_secs(4);
/// The same timeout for a request that cannot be retried if the endpoint closes concurrently. Below
/// the 2 s of gunicorn, the shortest keep-alive of common servers.
pub(crate) const HTTP_UPSTREAM_IDLE_NO_RETRY: Duration = Duration::from_secs(1);
/// Maximum age at which a tunnel stream is reused, so requests soon move to the connection that new
/// flows use. Idle streams are limited to a quarter of one connection's streams.
pub(crate) const HTTP_STREAM_TIME_MAX: Duration = Duration::from_secs(10);
pub(crate) const HTTP_STREAMS_IDLE_MAX: usize = 1_024;
/// The destination gateway delays its acceptance of a small request this long, to send it with the
/// response. A tenth of the timeout after which the source gateway tries another peer.
pub(crate) const HTTP_ACCEPT_DELAY_MAX: Duration = Duration::from_millis(20);
/// Maximum body of such a request: less than the source gateway sends before it is accepted.
pub(crate) const HTTP_ACCEPT_DELAY_BYTES_MAX: u64 = 16 * 1024;
/// Body bytes read from a peer's request while it is queued. Covers most requests entirely.
pub(crate) const HTTP_PENDING_READ_BYTES: usize = 64 * 1024;
/// Bytes that one larger queued request, and all those of a worker, may leave unread. They use up
/// the window that all streams of an older peer's connection share.
pub(crate) const HTTP_PENDING_STREAM_BYTES_MAX: usize = 8 * 1024 * 1024;
pub(crate) const HTTP_PENDING_UNREAD_BYTES_MAX: usize = 96 * 1024 * 1024;
/// Bytes read from a socket at once.
pub(crate) const HTTP_READ_BYTES_MAX: usize = 32 * 1024;
/// Bytes of a request body that are buffered for retries.
pub(crate) const REPLAY_BYTES_MAX: usize = 64 * 1024;
/// The same for an HTTP/2 endpoint that may refuse the request unprocessed, as servers do with
/// GOAWAY after some number of requests; Envoy buffers as much.
pub(crate) const REPLAY_UNPROCESSED_BYTES_MAX: usize = 1024 * 1024;
/// How much earlier than the gateway an endpoint may see a caller's deadline pass, by rounding.
pub(crate) const DEADLINE_SKEW: Duration = Duration::from_millis(5);
/// Interval at which the gateway checks that the client of a delayed request is still connected.
pub(crate) const HTTP_DELAYED_CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// Mirrored requests in flight per worker; they compete with real requests for its time. Their
/// bodies come from the retry buffer.
pub(crate) const MIRRORED_REQUESTS_MAX: usize = 256;
/// Timeout of a mirrored request. No client waits for it.
pub(crate) const MIRROR_TIME_MAX: Duration = Duration::from_secs(10);
/// A destination gateway is skipped if it neither accepts nor refuses a stream within this time or
/// `OPEN_RESPONSE_ROUND_TRIPS`, whichever is longer.
pub(crate) const OPEN_RESPONSE_TIME_MIN: Duration = Duration::from_millis(200);
pub(crate) const OPEN_RESPONSE_ROUND_TRIPS: u32 = 3;
/// The same timeout for a peer that replies to pings. It may still be connecting.
pub(crate) const SLOW_RESPONSE_TIME_MAX: Duration = Duration::from_millis(1_500);
/// After a response that closes the connection, the rest of the request is read and discarded,
/// because many clients read nothing until they have sent it all. The default duration and the
/// longest pause match nginx.
pub(crate) const HTTP1_LINGER_TIME_MAX: Duration = Duration::from_secs(30);
pub(crate) const HTTP1_LINGER_PAUSE_MAX: Duration = Duration::from_secs(5);

// tunnel

/// Largest UDP payload that path MTU discovery probes: 1,500 minus the IPv4 and UDP headers.
pub(crate) const TUNNEL_MTU_MAX: u16 = 1_472;
/// The ticks at which a new QUIC connection measures the round trip of small packets, from which
/// congestion control recognises a slow link. Early ones may queue behind other handshakes.
pub(crate) const TUNNEL_RTT_PROBE_TICKS: [u64; 4] = [2, 5, 10, 20];
/// QUIC's own idle timeout. Only a backstop for the liveness check, which accounts for time in
/// which this process was suspended.
pub(crate) const TUNNEL_IDLE_TIMEOUT_MS: u32 = 10_000;
/// RFC 9002 6.2.2 recommends 333 ms for an unknown path. Rialto's paths are shorter, and a lost
/// first packet is retransmitted after three times this value. That must be well within
/// `TRANSPORT_HEAD_START`, or one lost packet would make UDP look blocked.
pub(crate) const TUNNEL_INITIAL_ROUND_TRIP: Duration = Duration::from_millis(50);
/// Paths with a shorter RTT keep the small send window; a large one only wastes CPU cache.
pub(crate) const TUNNEL_SHORT_PATH: Duration = Duration::from_millis(3);
/// Closer deadlines use a high-resolution timer, because the runtime's has 1 ms granularity.
pub(crate) const TUNNEL_FINE_TIMER: Duration = Duration::from_millis(4);
/// Above this many datagrams a second from long paths, the driver reads its socket at intervals.
/// The rate is measured over the window.
pub(crate) const TUNNEL_BATCH_RATE: f64 = 3_000.0;
pub(crate) const TUNNEL_BATCH_WINDOW: Duration = Duration::from_millis(10);
/// The interval is a small part of the round trip, and less than the queueing delay that the
/// peer's congestion window allows for.
pub(crate) const TUNNEL_BATCH_ROUND_TRIP_DIVISOR: u32 = 20;
pub(crate) const TUNNEL_BATCH_INTERVAL_MAX: Duration = Duration::from_millis(1);
/// Datagrams a second in a peer's burst: 5 Gbit/s. A small socket buffer shortens the interval, so
/// that such a burst does not overflow it.
pub(crate) const TUNNEL_BURST_RATE: f64 = 400_000.0;
/// Size of each datagram receive buffer: the most that the kernel coalesces (GRO).
pub(crate) const TUNNEL_RECEIVE_BYTES: usize = 64 * 1024;
/// Send calls for one connection before it yields to others: about 256 datagrams.
pub(crate) const TUNNEL_SENDS_PER_TURN: usize = 6;
/// Receive calls before the driver yields to flows: 128 datagrams without GRO.
pub(crate) const TUNNEL_RECEIVES_PER_TURN: usize = 8;
/// Loss rate above which small transmits on a long path are sent twice. Clean paths lose one packet
/// in 10,000 from bursts alone.
pub(crate) const TUNNEL_DUPLICATE_LOSS: f64 = 0.000_5;
/// The second copy follows after this time, so that one full queue does not drop both.
pub(crate) const TUNNEL_DUPLICATE_DELAY: Duration = Duration::from_millis(1);
/// Datagrams that one connection duplicates per `TUNNEL_TICK`: 2,000 small requests a second.
pub(crate) const TUNNEL_DUPLICATES_MAX: usize = 200;
/// Bytes of bursts that one connection sends twice per `TUNNEL_TICK`: a hundred requests of 1 KiB.
pub(crate) const TUNNEL_BURST_BYTES_MAX: u64 = 128 * 1024;
/// The pause that ends a burst. A sender that waits for acknowledgements pauses for one round trip.
pub(crate) const TUNNEL_BURST_PAUSE_ROUND_TRIPS: u32 = 3;
/// UDP socket buffers: with the system's default a burst loses packets.
pub(crate) const TUNNEL_SOCKET_BUFFER_BYTES: usize = 8 * 1024 * 1024;
/// Unacknowledged bytes per connection on a short path. More would not fit in the CPU cache.
pub(crate) const TUNNEL_SEND_WINDOW_BYTES: u64 = 1024 * 1024;
/// The same on a long path, in congestion windows. Data behind a lost packet stays buffered, so it
/// takes one for what is in flight, two for a packet that is lost twice, and one to write ahead.
pub(crate) const TUNNEL_SEND_WINDOW_FLIGHTS: u64 = 4;
/// That many round trips of 1 Gbit/s at 100 ms.
pub(crate) const TUNNEL_SEND_WINDOW_BYTES_MAX: u64 = 48 * 1024 * 1024;
/// Bytes that one stream may have in flight or unread: 1 Gbit/s at 115 ms. `quinn-proto` closes the
/// connection if unread data has more than 1,024 gaps. Data that was read leaves no gaps, so that
/// takes a reader that stalls at full speed while every eleventh packet is lost.
pub(crate) const TUNNEL_STREAM_WINDOW_BYTES: u32 = 16 * 1024 * 1024;
/// The same for a version 1 peer, which fills it for every stalled reader.
pub(crate) const TUNNEL_V1_STREAM_WINDOW_BYTES: u32 = 4 * 1024 * 1024;
/// How long after a dial to such a peer further dials offer that window. Short, because an upgraded
/// peer may come back at the same address.
pub(crate) const TUNNEL_V1_PEER_REMEMBERED: Duration = Duration::from_secs(10);
/// Out-of-order bytes buffered across all streams of a connection. A lost packet is retransmitted
/// after one or two round trips: 1 Gbit/s at 200 ms.
pub(crate) const TUNNEL_REORDER_BYTES_MAX: usize = 64 * 1024 * 1024;
/// Minimum QUIC connection-level receive window. Per-stream credit keeps it from filling.
pub(crate) const TUNNEL_CONNECTION_WINDOW_BYTES: usize = 256 * 1024 * 1024;
/// The same for a version 1 peer, which has no such credit. The memory budget may add to it.
pub(crate) const TUNNEL_V1_CONNECTION_WINDOW_BYTES: u32 = TUNNEL_V1_STREAM_WINDOW_BYTES;
/// A version 1 stream can count as stalled only after this much was read; any socket accepts that.
pub(crate) const TUNNEL_V1_STALL_BYTES_MIN: u64 = 16 * 1024;
/// A reader may always take this much of a stream at once: one full write to its socket.
pub(crate) const TUNNEL_READ_BYTES_MIN: usize = 64 * 1024;
/// Smaller writes may use twice the send window, so they do not queue behind bulk transfers.
pub(crate) const TUNNEL_SMALL_WRITE_BYTES: usize = 4 * 1024;
/// A QUIC connection whose peak reached this many stream halves is replaced when idle, which is
/// checked at this interval. `quinn-proto` keeps a few KiB per stream until the connection closes.
pub(crate) const TUNNEL_REPLACE_HALVES_MIN: usize = 128;
pub(crate) const TUNNEL_REPLACE_INTERVAL: Duration = Duration::from_secs(5);
/// Interval at which streams return unused credit. Longer than any round trip.
pub(crate) const CREDIT_SWEEP_INTERVAL: Duration = Duration::from_secs(1);
/// A connection returns its spare credit after this many intervals without a flow.
pub(crate) const CREDIT_IDLE_SWEEPS: u32 = 10;
/// Bytes of credit updates that may be queued for a peer: about twenty per stream.
pub(crate) const CREDIT_UNSENT_BYTES_MAX: usize = 1024 * 1024;
/// With port 0, the number of attempts to find a port that is free for both UDP and TCP.
pub(crate) const TUNNEL_PORT_ATTEMPTS_MAX: usize = 16;
/// A direction of a flow is bulk if it transfers this many bytes in this time (20 Mbit/s). It then
/// migrates away from the connection that small flows use.
pub(crate) const BULK_BYTES: u32 = 256 * 1024;
pub(crate) const BULK_TIME: Duration = Duration::from_millis(100);
/// Queued migration requests. Flows that find the queue full try again after `BULK_TIME`.
pub(crate) const MIGRATIONS_PENDING_MAX: usize = 64;
/// A TCP client's bytes that are sent before the peer has accepted: half of a new stream's window.
pub(crate) const EARLY_DATA_BYTES_MAX: usize = 16 * 1024;
/// Flows that a peer may have open on one connection.
pub(crate) const TUNNEL_STREAMS_MAX: u32 = 4_096;
/// The limit of a QUIC connection until a quarter of it is used. `quinn-proto` allocates for every
/// permitted stream, which is over 300 KB for each connection at the full limit.
pub(crate) const QUIC_STREAMS_INITIAL: u32 = 800;
/// Capacity that a connection's stream table keeps when it has no flows.
pub(crate) const TUNNEL_STREAM_TABLE_ENTRIES: usize = 64;
/// Concurrent handshakes in total, and the number above which peers must validate their address.
pub(crate) const TUNNEL_HANDSHAKES_MAX: usize = 256;
pub(crate) const TUNNEL_HANDSHAKES_UNVALIDATED: usize = 64;
/// Time from the first packet to the peer's `Hello`. A lost packet costs up to a second.
pub(crate) const HANDSHAKE_TIME_MAX: Duration = Duration::from_secs(5);
/// The same for QUIC to a peer that was last reached only over TCP. After a failed TCP dial, the
/// next one waits for this.
pub(crate) const BLOCKED_HANDSHAKE_TIME_MAX: Duration = Duration::from_secs(1);
/// Connections that a worker dials to each peer gateway.
pub(crate) const PEER_CONNECTIONS: usize = 2;
/// Connections that all workers together dial to one peer, although each dials at least one. A peer
/// with one worker accepts 32, and after a certificate renewal, connections with long flows stay
/// open next to the new ones.
pub(crate) const PEER_CONNECTIONS_TOTAL: usize = 8;
pub(crate) const PEER_CONNECTIONS_MAX: usize = 32;
/// Messages that wait for one connection's control stream.
pub(crate) const PEER_OUTBOX_MAX: usize = 16;
/// Bytes of one message between gateways: a summary of 10,000 services of 100 bytes.
pub(crate) const PEER_MESSAGE_BYTES_MAX: usize = 2 * 1024 * 1024;
/// After a peer gateway is added or lost, flows with no other target wait this long for a
/// connection: `TRANSPORT_HEAD_START`, plus three round trips of up to 300 ms for the handshake and
/// `Hello`.
pub(crate) const DIAL_WAIT_MAX: Duration = Duration::from_millis(1_200);
/// Initial and maximum backoff before a peer gateway is dialled again.
pub(crate) const DIAL_DELAY_MIN: Duration = Duration::from_millis(50);
pub(crate) const DIAL_DELAY_MAX: Duration = Duration::from_secs(2);
/// How long a direct connection may take before a relay is tried too. It leaves time for both
/// transports, and for the relayed handshake within `DIAL_WAIT_MAX`.
pub(crate) const RELAY_DELAY: Duration = Duration::from_millis(500);
/// Connections that one worker relays for other clusters, leaving room for its own calls.
pub(crate) const RELAYED_CONNECTIONS_MAX: usize = 4_096;
/// How often a worker looks for a way to the peers that it has not dialled.
pub(crate) const POOL_UPKEEP_INTERVAL: Duration = Duration::from_millis(100);
/// A connection that has been idle for longer has missed a keep-alive, and is not borrowed.
pub(crate) const BORROW_IDLE_MAX: Duration = Duration::from_millis(400);
/// Bytes of a stream header's fields: the longest SPIFFE ID has 2,048, the rest needs 700.
pub(crate) const TUNNEL_HEADER_BYTES_MAX: usize = 4_096;
/// Bytes of the reason in a refusal; it ends up in a log line.
pub(crate) const REFUSAL_REASON_BYTES_MAX: usize = 512;
/// Gateways that a flow may pass: the source, one relay for gateways behind NAT, the destination.
pub(crate) const TUNNEL_HOPS_MAX: u8 = 3;

// the tunnel over TCP

/// The initial and smallest window of a stream in version 1 of the protocol, which fixes it.
pub(crate) const TLS_V1_STREAM_WINDOW_BYTES: usize = 1024 * 1024;
/// The window of a connection in version 1, and how much is read before it is renewed.
pub(crate) const TLS_V1_CONNECTION_WINDOW_BYTES: usize = 256 * 1024 * 1024;
pub(crate) const TLS_V1_CONNECTION_RENEWAL_BYTES: usize = 4 * 1024 * 1024;
/// Interval between timed pings, which measure the RTT past a TCP proxy.
pub(crate) const TLS_PROBE_INTERVAL: Duration = Duration::from_secs(1);
/// The retransmission timeout of a path through a proxy or relay, in round trips of those pings.
pub(crate) const TLS_INDIRECT_RTO_ROUND_TRIPS: u32 = 2;
/// The least such timeout through a relay. A relayed connection is one stream, which falls silent
/// while a lost packet is repeated. A dead leg has its own liveness check, and resets that stream.
pub(crate) const TLS_RELAYED_RTO_MIN: Duration = Duration::from_secs(5);
/// Unread chunks of a stream are merged up to this size, so tiny ones do not waste memory.
pub(crate) const TLS_MERGED_BYTES_MAX: usize = 4 * 1024;
/// Bytes of one stream that wait to be sent: a few reads of its source.
pub(crate) const TLS_STREAM_QUEUE_BYTES_MAX: usize = 256 * 1024;
/// Queued bytes of all streams. Above it, each stream may queue only the minimum, one TLS record,
/// so small flows still make progress.
pub(crate) const TLS_QUEUE_BYTES: usize = 1024 * 1024;
pub(crate) const TLS_STREAM_QUEUE_BYTES_MIN: usize = 16 * 1024;
/// Bytes of queued control frames. Above it, the connection stops reading from the peer.
pub(crate) const TLS_FRAMES_BYTES_MAX: usize = 64 * 1024;
/// Maximum length of a close reason, which is logged. `Close` is the largest control frame.
pub(crate) const TLS_CLOSE_BYTES_MAX: usize = 512;
/// Payloads up to this size are copied after their frame header, which is cheaper than a slice.
pub(crate) const TLS_COPIED_BYTES_MAX: usize = 1024;
/// Writes up to this size are framed at once, while such frames fill less than one record.
pub(crate) const TLS_DIRECT_WRITE_BYTES_MAX: usize = 2 * 1024;
pub(crate) const TLS_DIRECT_FRAMES_BYTES_MAX: usize = 15 * 1024;
/// Bytes read from a connection's socket at once: one system call for eight records.
pub(crate) const TLS_READ_BYTES_MAX: usize = 128 * 1024;
/// Bytes that a connection reads before it yields to other tasks on its thread.
pub(crate) const TLS_TURN_BYTES_MAX: usize = 1024 * 1024;
/// How long a closing connection waits for the peer to close its side.
pub(crate) const TLS_CLOSE_TIME_MAX: Duration = Duration::from_secs(1);
/// How long a stopping gateway waits for its QUIC connections to close. They take three probe
/// timeouts, which are many seconds after a stalled peer has inflated the round-trip time.
pub(crate) const QUIC_CLOSE_TIME_MAX: Duration = Duration::from_secs(1);

// transport selection: QUIC or TCP

/// Head start of the preferred transport before the other is dialled too. Longer than most round
/// trips worldwide, and barely noticeable to a caller.
pub(crate) const TRANSPORT_HEAD_START: Duration = Duration::from_millis(250);
/// Interval at which the preferred transport for each peer gateway is evaluated.
pub(crate) const TRANSPORT_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Consecutive evaluations that must agree before the transport is switched again.
pub(crate) const TRANSPORT_SWITCH_CHECKS: u32 = 3;
/// TCP is chosen below this RTT, and abandoned at `TUNNEL_SHORT_PATH`.
pub(crate) const TRANSPORT_SHORT_PATH: Duration = Duration::from_millis(2);
/// Loss per thousand packets up to which TCP is chosen, and above which it is abandoned. Fewer than
/// `TRANSPORT_LOST_MIN` lost packets are ignored.
pub(crate) const TRANSPORT_CLEAN_PER_MILLE: u64 = 1;
pub(crate) const TRANSPORT_LOSSY_PER_MILLE: u64 = 10;
pub(crate) const TRANSPORT_LOST_MIN: u64 = 3;
/// Initial and maximum backoff before a blocked transport is retried.
pub(crate) const TRANSPORT_RETRY_MIN: Duration = Duration::from_secs(5);
pub(crate) const TRANSPORT_RETRY_MAX: Duration = Duration::from_secs(60);

// traffic metrics

/// Reports queued while the control plane is unreachable. The oldest is dropped and leaves a gap.
pub(crate) const TRAFFIC_REPORTS_WAITING_MAX: usize = 15;
/// Metric series by service, backend and destination, of 25 lines each. The rest are aggregated, so
/// a scrape stays below a megabyte.
pub(crate) const TRAFFIC_METRICS_MAX: usize = 256;

// access log

/// Bytes of records passed to the writer in one batch, and the longest that a record waits.
pub(crate) const ACCESS_LOG_BUFFER_BYTES: usize = 32 * 1024;
/// Spare capacity for the line that fills a buffer. A longer line makes the buffer grow.
pub(crate) const ACCESS_LOG_LINE_BYTES: usize = 2 * 1024;
pub(crate) const ACCESS_LOG_DELAY_MAX: Duration = Duration::from_millis(200);
/// Retry interval for a failing output, and how long shutdown waits for it.
pub(crate) const ACCESS_LOG_RETRY: Duration = Duration::from_secs(1);
pub(crate) const ACCESS_LOG_END_TIME_MAX: Duration = Duration::from_secs(3);
/// Buffers that wait for the writer: 8 MiB, some seconds of a slow disk at full load.
pub(crate) const ACCESS_LOG_BUFFERS_MAX: usize = 256;

// traces

/// Spans that a worker batches for the exporter, because waking it costs as much as creating a
/// span. Each worker tick flushes a partial batch.
pub(crate) const SPAN_BATCH_MAX: usize = 64;

// protocol detection

/// If a client is silent this long, the gateway connects to the server to see whether it speaks
/// first. The wait only saves that connection; a request that comes later is still recognised.
pub(crate) const DETECT_TIME_MAX: Duration = Duration::from_millis(50);
/// How long a worker remembers that a port's server speaks first, and that it warned of the port.
pub(crate) const DETECT_PORT_TTL: Duration = Duration::from_secs(3_600);
/// A first line of text that is longer than this is treated as HTTP.
pub(crate) const DETECT_BYTES_MAX: usize = 8 * 1024;
/// Ports in a worker's detection cache.
pub(crate) const DETECT_PORTS_MAX: usize = 4_096;

// TLS passthrough

/// Bytes within which a client must send SNI. A ClientHello with post-quantum keys has 2 KiB.
pub(crate) const SERVER_NAME_BYTES_MAX: usize = 16 * 1024;
/// A client that has sent no ClientHello by then is treated as having no SNI. It may be waiting for
/// the server to speak first.
pub(crate) const SERVER_NAME_TIME_MAX: Duration = Duration::from_secs(1);

// datagrams

/// Size of each buffer for workloads' datagrams: the most that the kernel coalesces (GRO).
pub(crate) const UDP_RECEIVE_BYTES: usize = 64 * 1024;
/// Largest datagram that is sent in a batch (GSO): a size that no network fragments.
pub(crate) const UDP_GSO_BYTES_MAX: usize = 1_232;
/// Datagrams queued per flow: a burst of about 300 KB.
pub(crate) const UDP_QUEUE_MAX: usize = 256;
/// Bytes of datagrams queued in one tunnel connection, per direction. This is 20 ms at 100 Mbit/s;
/// older datagrams would be too late.
pub(crate) const TUNNEL_DATAGRAMS_BYTES_MAX: usize = 256 * 1024;
/// Idle timeouts of a UDP flow: with no response, after one request and response, and otherwise.
/// The first and last match Linux conntrack. The middle one is shorter, because a resolver sends
/// each query from a new port.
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
/// After a flow was refused, its client's datagrams are dropped for this long.
pub(crate) const UDP_REFUSED_TIME: Duration = Duration::from_secs(1);
/// During shutdown, how long the gateway waits for responses to datagrams. Later datagrams are left
/// to another gateway.
pub(crate) const UDP_DRAIN_TIME: Duration = Duration::from_millis(500);
/// Batches that one flow relays before it yields to others.
pub(crate) const UDP_TURNS_MAX: usize = 16;

// flows

/// Flows per gateway, outbound and inbound together. Each holds a socket and a few KiB.
pub(crate) const FLOWS_MAX: i64 = 32_768;
/// Time from a client's connection until a gateway or endpoint accepts or refuses the flow.
pub(crate) const FLOW_OPEN_TIME_MAX: Duration = Duration::from_secs(10);
/// Idle tasks that a task pool keeps for reuse: enough for a burst on one core.
pub(crate) const TASKS_IDLE_MAX: usize = 128;
/// The same for tasks that serve clients' connections, which arrive in smaller bursts.
pub(crate) const CLIENT_TASKS_IDLE_MAX: usize = 16;
/// Timeout for the header of a stream that a peer opened.
pub(crate) const STREAM_HEADER_TIME_MAX: Duration = Duration::from_secs(5);
/// Connect timeout for a local endpoint, after which it is skipped. A server with a full backlog
/// drops the SYN, and Linux retransmits it after a second.
pub(crate) const ENDPOINT_CONNECT_TIME_MAX: Duration = Duration::from_millis(1_200);
/// Reads up to this size are copied out of the worker's buffer. That takes at most a microsecond,
/// and a dedicated buffer would be mostly empty.
pub(crate) const READ_COPIED_BYTES_MAX: usize = 8 * 1024;
/// Small buffers are cut from blocks. A block is small, because one long request can hold it.
pub(crate) const ARENA_BLOCK_BYTES: usize = 4 * 1024;
pub(crate) const ARENA_PIECE_BYTES_MAX: usize = 1024;
/// The lists of headers that a thread keeps for reuse, and their length. Few messages have more.
pub(crate) const HTTP_POOLED_HEADER_LISTS_MAX: usize = 128;
pub(crate) const HTTP_POOLED_HEADERS: usize = 24;
/// The room that the first edit of a head reserves. It holds the forwarding or the trace headers.
pub(crate) const HTTP_HEAD_EDIT_BYTES: usize = 256;
/// Up to this size, copying chunks into one buffer costs less than a vectored send.
pub(crate) const SEND_JOINED_BYTES_MAX: usize = 2 * 1024;
/// Chunks that one system call sends: enough for most messages, and for one read of a stream.
pub(crate) const SEND_SLICES_FEW: usize = 4;
pub(crate) const SEND_SLICES_MAX: usize = 128;
/// Bytes that a relay reads from a socket at once.
pub(crate) const RELAY_READ_BYTES_MAX: usize = 64 * 1024;
/// A reset is forwarded no sooner than this delay, and this many round trips, after the last data.
/// Otherwise it would discard data in flight. The delay allows for one lost packet.
pub(crate) const RELAY_RESET_DELAY: Duration = Duration::from_millis(50);
pub(crate) const RELAY_RESET_ROUND_TRIPS: u32 = 3;
/// How long a stalled reader may still read a relay's buffered data after the sender has reset.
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
/// Idle time before the first TCP keepalive probe. Further probes follow every quarter of it.
pub(crate) const TCP_KEEPALIVE: Duration = Duration::from_secs(60);
/// Connections that wait to be accepted on one listener.
pub(crate) const LISTEN_BACKLOG: i32 = 4_096;
/// Interval at which a worker checks its peers and runs health timers. A tenth of the idle time
/// after which a peer is dead.
pub(crate) const WORKER_TICK: Duration = Duration::from_millis(100);
/// How long a new flow in Kubernetes waits for its source address to appear in the local table. The
/// API server reports a pod's address within milliseconds, or within a second under load.
pub(crate) const CALLER_WAIT_MAX: Duration = Duration::from_secs(1);
/// Size and TTL of the cache of source addresses for which that wait timed out. These are mostly
/// host-network clients, a few per node.
pub(crate) const UNKNOWN_SOURCES_MAX: usize = 1_024;
pub(crate) const UNKNOWN_SOURCE_TTL: Duration = Duration::from_secs(10);
/// Retry interval for listeners that failed to open. Short, because an operator who has just added
/// the route is waiting.
pub(crate) const LISTEN_RETRY: Duration = Duration::from_secs(5);
/// Interval between checks for expired peer certificates: the shortest certificate lifetime.
pub(crate) const CERTIFICATE_CHECK_INTERVAL: Duration = CERTIFICATE_TTL_MIN;
/// How long the debug endpoint waits for the workers. Short, because a person is waiting.
pub(crate) const INSPECT_TIME_MAX: Duration = Duration::from_secs(1);
/// Workers per gateway. With more, their connections to one peer would approach the 32 that it
/// accepts. To use more cores, run more gateways.
pub(crate) const WORKERS_MAX: usize = 12;
/// Commands that wait for one worker.
pub(crate) const WORKER_COMMANDS_MAX: usize = 32;

// shutdown

/// A stopping gateway closes its listeners once it is in no EndpointSlice and no connection has
/// arrived for this long. kube-proxy needs a second or two to catch up.
pub(crate) const HANDOVER_QUIET: Duration = Duration::from_secs(5);
/// How long it waits if the agent does not report the routing state, as during an agent restart.
pub(crate) const HANDOVER_UNKNOWN_MAX: Duration = Duration::from_secs(25);
/// Warnings about refused tunnel connections, per worker and interval. Unauthenticated clients can
/// trigger them.
pub(crate) const REFUSAL_WARNINGS_MAX: u32 = 20;
/// The interval of [`REFUSAL_WARNINGS_MAX`].
pub(crate) const REFUSAL_WARNING_INTERVAL: Duration = Duration::from_secs(60);
/// The largest UDP payload over IPv4.
pub(crate) const UDP_PAYLOAD_BYTES_MAX: usize = 65_507;
/// The least time between two fetches of a key set. Any client can cause one with a made-up `kid`.
pub(crate) const JWKS_FETCH_INTERVAL_MIN: Duration = Duration::from_secs(2);
/// How long a request with an unknown `kid` waits for keys. It is longer than
/// [`JWKS_FETCH_INTERVAL_MIN`], so that made-up tokens cannot make a good one miss its fetch.
pub(crate) const JWKS_WAIT_MAX: Duration = Duration::from_secs(4);
/// The time for one fetch, including DNS and TLS.
pub(crate) const JWKS_FETCH_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a key that its issuer has withdrawn may stay in use.
pub(crate) const JWKS_REFRESH_INTERVAL: Duration = Duration::from_secs(300);
/// The pause after a failed fetch, unless a request needs the keys sooner.
pub(crate) const JWKS_RETRY_INTERVAL: Duration = Duration::from_secs(15);
/// Bytes of a stored key set: the most that the HTTP client accepts.
pub(crate) const JWKS_FILE_BYTES_MAX: u64 = 1024 * 1024;
/// Failing key sets that a gateway reports, so that its other findings keep their place.
pub(crate) const JWKS_FINDINGS_MAX: usize = 4;
/// Total length of the verified tokens whose claims a worker caches: some 4,000 typical tokens.
pub(crate) const JWT_CACHE_BYTES_MAX: usize = 4 * 1024 * 1024;

/// Default time for an edge client's PROXY header and TLS handshake: a few round trips on a slow
/// mobile link, with retransmissions.
pub(crate) const EDGE_HANDSHAKE_TIME_MAX: Duration = Duration::from_secs(10);
/// The largest value of `handshakeTimeMax`. A longer one would limit nothing.
pub(crate) const EDGE_HANDSHAKE_TIME_CONFIGURED_MAX: Duration = Duration::from_secs(3_600);
/// Default streams on one connection to an edge. Browsers open about 100, and a few connections
/// from the internet must not be able to use up `FLOWS_MAX`.
pub(crate) const EDGE_CLIENT_STREAMS_MAX: NonZeroU32 = NonZeroU32::new(256).expect("not 0");
/// Default time for which a stopping edge keeps listening. kube-proxy needs a second or two.
pub(crate) const EDGE_HANDOVER_TIME: Duration = Duration::from_secs(5);
/// Encrypted bytes that wait for one client's socket: two TLS records, or less while the memory
/// budget is short.
pub(crate) const EDGE_TLS_UNSENT_BYTES_MAX: usize = 32 * 1024;
/// What rustls holds of one client's data: a record, and the start of the next.
pub(crate) const EDGE_TLS_UNREAD_BYTES_MAX: usize = 20 * 1024;
/// Charged to the memory budget during a TLS handshake, for its messages and key exchange.
pub(crate) const EDGE_TLS_HANDSHAKE_BYTES: usize = 16 * 1024;
/// Chunks that are encrypted at once: two records of chunks that each came in one QUIC packet.
pub(crate) const EDGE_TLS_SLICES_MAX: usize = 32;
/// Bytes that are peeked for a PROXY protocol header. `core` accepts none that is longer.
pub(crate) const EDGE_PROXY_HEADER_PEEK_BYTES: usize = 4 * 1024 + 16;
/// How often an edge reads its certificate files. Polling also notices the symbolic links that the
/// kubelet swaps, and works on every file system.
pub(crate) const EDGE_CERTIFICATE_RELOAD_INTERVAL: Duration = Duration::from_secs(2);
/// Bytes of a certificate or key file: the most that a Kubernetes Secret holds.
pub(crate) const EDGE_CERTIFICATE_FILE_BYTES_MAX: u64 = 1024 * 1024;
/// Findings of one kind that an edge reports, so that its other findings keep their place.
pub(crate) const EDGE_FINDINGS_MAX: usize = 4;
/// How long an open call may continue after its route has replaced its backend. Ordinary requests
/// finish, and a ReferenceGrant that no route uses any more leaves no call open for longer.
pub(crate) const EDGE_REPLACED_BACKEND_TIME_MAX: Duration = Duration::from_secs(25);
