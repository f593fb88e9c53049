//! The gateway's limits and timeouts, each with its rationale. Also re-exports the shared limits.

use std::num::{NonZeroU32, NonZeroUsize};
use std::time::Duration;

pub(crate) use rialto_gateway_http::limits::{
    ENDPOINT_CONNECT_TIME_MAX, HTTP_CLIENT_IDLE, HTTP1_LINGER_PAUSE_MAX,
};
#[cfg(test)]
pub(crate) use rialto_gateway_http::limits::{HTTP_INTERIM_RESPONSES_MAX, HTTP_UPSTREAM_IDLE};
#[cfg(test)]
pub(crate) use rialto_gateway_io::limits::{EDGE_TLS_UNSENT_BYTES_MAX, TCP_KEEPALIVE};
pub(crate) use rialto_gateway_telemetry::limits::ACCESS_LOG_DELAY_MAX;
pub(crate) use rialto_gateway_tunnel::limits::{
    OUTAGE_MAX_DEFAULT, SLOW_RESPONSE_TIME_MAX, TUNNEL_MTU_MAX, TUNNEL_SEND_WINDOW_BYTES,
    TUNNEL_SHORT_PATH, UDP_QUEUE_MAX,
};
pub(crate) use rialto_types::limits::*;

// HTTP through the gateway

/// `Retry-After` for a request rejected by a limit. Short, because calls finish all the time.
pub(crate) const OVERLOADED_RETRY_AFTER_S: u32 = 1;
/// Idle timeout of a client connection during drain. A client that was about to send a request
/// still gets a response, which tells it that the connection is closing.
pub(crate) const HTTP_DRAIN_IDLE: Duration = Duration::from_secs(1);
/// After a service was silent for this long, the gateway checks that the client is still there.
/// Most disconnects are events; this finds the rest.
pub(crate) const HTTP_CLIENT_CHECK_INTERVAL: Duration = Duration::from_secs(60);
/// The same interval while a service is not reading an upload, whose unread data hides a reset.
pub(crate) const HTTP_BLOCKED_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// A client that reads less than this within `http.stallTimeMax` has stalled.
pub(crate) const HTTP_STALL_BYTES: usize = 64 * 1024;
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
/// After an error response to a larger request body, the endpoint's connection is not reused.
/// Servers read about this much together with the headers.
pub(crate) const HTTP_REFUSED_BODY_BYTES_MAX: u64 = 4 * 1024;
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

// tunnel

/// A TCP client's bytes that are sent before the peer has accepted: half of a new stream's window.
pub(crate) const EARLY_DATA_BYTES_MAX: usize = 16 * 1024;

// traffic metrics

/// Reports queued while the control plane is unreachable. The oldest is dropped and leaves a gap.
pub(crate) const TRAFFIC_REPORTS_WAITING_MAX: usize = 15;
/// Metric series by service, backend and destination, of 25 lines each. The rest are aggregated, so
/// a scrape stays below a megabyte.
pub(crate) const TRAFFIC_METRICS_MAX: usize = 256;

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
/// Interval at which a busy worker publishes its counters and spans.
pub(crate) const WORKER_TICK: Duration = Duration::from_millis(100);
/// How often a worker expires idle connections and adjusts spillover, while it has any.
pub(crate) const UPKEEP_INTERVAL: Duration = Duration::from_secs(1);
/// A worker with nothing to do only checks its peers' certificates.
pub(crate) const IDLE_WORKER_TICK: Duration = CERTIFICATE_CHECK_INTERVAL;
/// How long a new flow in Kubernetes waits for its source address to appear in the local table. The
/// address usually follows that soon; waiting longer would only delay a `postStart` hook.
pub(crate) const CALLER_WAIT_MAX: Duration = Duration::from_secs(1);
/// Size and TTL of the cache of source addresses for which that wait timed out. These are mostly
/// host-network clients, a few per node.
pub(crate) const UNKNOWN_SOURCES_MAX: usize = 1_024;
pub(crate) const UNKNOWN_SOURCE_TTL: Duration = Duration::from_secs(600);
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

/// Default for `reloadDrainTimeMax`. Connection pools usually renew their connections sooner.
pub(crate) const RELOAD_DRAIN_TIME_DEFAULT: Duration = Duration::from_secs(3_600);
/// A replaced process runs at least this long, so that peers can connect to the new one first.
pub(crate) const RELOAD_DRAIN_TIME_MIN: Duration = Duration::from_secs(3);
/// How long a new process waits for the control plane, its agent and its peers. After that it takes
/// over with the documents on disk.
pub(crate) const RELOAD_CONNECT_TIME_MAX: Duration = Duration::from_secs(3);
/// How much longer it waits for the tunnels and certificates that the old process has. After that
/// the reload fails.
pub(crate) const RELOAD_CATCH_UP_TIME_MAX: Duration = Duration::from_secs(12);
/// The drain during which nothing serves a machine's new calls. Ordinary requests finish in it.
pub(crate) const UNSERVED_DRAIN_TIME: Duration = Duration::from_secs(2);
/// How much of a client's own request ID is logged: more than any usual format has.
pub(crate) const EDGE_REQUEST_ID_BYTES_MAX: usize = 128;
/// The TLS handshake with an endpoint, which may be an external service on another continent.
pub(crate) const ENDPOINT_HANDSHAKE_TIME_MAX: Duration = Duration::from_secs(3);
/// An authorizer's whole response. It may have to ask an identity provider.
pub(crate) const AUTHORIZER_TIME_MAX: Duration = Duration::from_secs(5);
/// Its size, which allows for a sign-in page.
pub(crate) const AUTHORIZER_RESPONSE_BYTES_MAX: usize = 256 * 1024;
/// The part of its body that a gRPC client gets. Many refuse headers above 8 KiB.
pub(crate) const DENIAL_MESSAGE_CHARS_MAX: usize = 512;
/// How long `rialto check` names a failing authorizer or a refused certificate.
pub(crate) const RECENT_FAILURE_TIME: Duration = Duration::from_secs(60);
/// The largest `tunnel.outageMax`. Waiting flows hold their memory and their permits.
pub(crate) const OUTAGE_CONFIGURED_MAX: Duration = Duration::from_secs(600);
/// A connection that has been idle for this long is left out of metrics and reports.
pub(crate) const REPORTED_IDLE_MAX: Duration = Duration::from_secs(2);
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
/// How long a request with an unknown `kid` waits for keys. It is longer than the pause between
/// two fetches, so that made-up tokens cannot make a good one miss its fetch.
pub(crate) const JWKS_WAIT_MAX: Duration = Duration::from_secs(4);
/// How often a gateway looks for endpoints of two workspaces; each look reads all endpoints.
pub(crate) const ADDRESS_CHECK_INTERVAL: Duration = Duration::from_secs(3);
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
/// Bytes that are peeked for a PROXY protocol header. `core` accepts none that is longer.
pub(crate) const EDGE_PROXY_HEADER_PEEK_BYTES: usize = 4 * 1024 + 16;
/// How often an edge reads its certificate files. Polling also notices the symbolic links that the
/// kubelet swaps, and works on every file system.
pub(crate) const EDGE_CERTIFICATE_RELOAD_INTERVAL: Duration = Duration::from_secs(2);
/// Edges that one request may pass. Real chains have two or three.
pub(crate) const EDGE_HOPS_MAX: u8 = 8;
/// Services with endpoints at a gateway's own listeners that it reports.
pub(crate) const LOOP_FINDINGS_MAX: usize = 4;
/// The default of `callerGrace` in Kubernetes. A standby agent takes over in half of this time.
pub(crate) const CALLER_GRACE_DEFAULT: Duration = Duration::from_secs(45);
/// The least `callerGrace`: a connected agent confirms the table several times within it.
pub(crate) const CALLER_GRACE_MIN: Duration = Duration::from_secs(10);
/// Findings of one kind that an edge reports, so that its other findings keep their place.
pub(crate) const EDGE_FINDINGS_MAX: usize = 4;
/// How long an open call may continue after its route has replaced its backend. Ordinary requests
/// finish, and a ReferenceGrant that no route uses any more leaves no call open for longer.
pub(crate) const EDGE_REPLACED_BACKEND_TIME_MAX: Duration = Duration::from_secs(25);

// HTTP/2

/// How long a closing connection waits for its peer to close too.
pub(crate) const HTTP2_LINGER_TIME_MAX: Duration = Duration::from_secs(1);
/// The same after a graceful shutdown, when a slow client may still be reading from the kernel's
/// buffers and sending window updates.
pub(crate) const HTTP2_DRAINED_LINGER_TIME_MAX: Duration = Duration::from_secs(60);
/// Bytes that a connection reads before it yields to its streams and to other connections.
pub(crate) const HTTP2_READ_TURN_BYTES: usize = 64 * 1024;
/// Streams on one connection to an endpoint (the minimum that RFC 9113 recommends), and cancelled
/// streams after which it takes no new ones. The sum is below the 200 resets at which Netty, the
/// strictest common server, closes a connection that all callers share.
pub(crate) const HTTP2_UPSTREAM_STREAMS_MAX: usize = 100;
pub(crate) const HTTP2_UPSTREAM_CANCELS_MAX: usize = 96;
/// A request with more than this gets a connection to itself. nginx closes the connection for a
/// header of 8 KiB, and an unread body fills the connection's window, which may have only 64 KiB.
pub(crate) const HTTP2_SHARED_HEADER_BYTES_MAX: usize = 8_000;
pub(crate) const HTTP2_SHARED_BODY_BYTES_MAX: u64 = 32 * 1024;
/// Idle timeout of an HTTP/2 connection to an endpoint. It can be long, because servers send GOAWAY
/// before they close.
pub(crate) const HTTP2_UPSTREAM_IDLE: Duration = Duration::from_secs(60);

/// A request waits for its filter's calls, as for an authorizer.
pub(crate) const FILTER_CALL_TIME_MAX: Duration = AUTHORIZER_TIME_MAX;
