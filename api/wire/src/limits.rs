//! The wire protocols' limits, each with its unit and reason. Also re-exports the shared limits.

use std::time::Duration;

pub(crate) use rialto_types::limits::*;

// join and identity

/// Certificates per chain: a leaf and its CA, with headroom for both CAs of a rotation. Checked
/// before any is parsed.
pub(crate) const CERTIFICATE_CHAIN_MAX: usize = 4;
/// Trust anchors per trust domain: the old and new CA of a rotation, with headroom for a reverted
/// one.
pub(crate) const ANCHORS_PER_DOMAIN_MAX: usize = 4;
/// Bytes of a certificate request: an ECDSA P-256 request without names has 200.
pub(crate) const CSR_BYTES_MAX: usize = 4 * 1024;
/// Characters of a join token: five node addresses of 255 characters, with headroom.
pub(crate) const JOIN_TOKEN_CHARS_MAX: usize = 4 * 1024;
/// Bytes of a file with a certificate chain and its key: under 3 KiB.
pub(crate) const SVID_FILE_BYTES_MAX: u64 = 64 * 1024;
/// Bytes of a file with anchors: `CLUSTERS_MAX` domains of a few anchors of 800 bytes each.
pub(crate) const BUNDLE_FILE_BYTES_MAX: u64 = 8 * 1024 * 1024;

// subscriptions

/// The minimum bytes of journalled deltas before a snapshot is rewritten in full.
pub(crate) const SNAPSHOT_JOURNAL_BYTES_MIN: usize = 64 * 1024;

// control streams

/// The timeout of the shutdown notice. The supervisor is waiting, and an unreachable control plane
/// must not delay the exit.
pub(crate) const LEAVE_TIMEOUT: Duration = Duration::from_secs(1);
/// Heartbeats that must be missed before a stream times out. After this process was paused, the
/// peer's heartbeats may be waiting unread.
pub(crate) const STREAM_MISSED_MIN: u32 = 3;
/// How much earlier or later than its interval a server sends a heartbeat, to meet the client's.
pub(crate) const HEARTBEAT_SLACK: Duration = Duration::from_millis(250);
/// Time between two warnings that `accept` fails.
pub(crate) const ACCEPT_WARNING_INTERVAL: Duration = Duration::from_secs(10);
/// TLS handshakes that a listener has open at once; more wait in the kernel's queue.
pub(crate) const HANDSHAKES_MAX: usize = 256;
/// gRPC connections per control plane node, sized for its share of the largest federation. More
/// wait in the kernel's queue.
pub const GRPC_CONNECTIONS_MAX: usize = 4 * 1024;
/// Concurrent streams per gRPC connection; components need only a few.
pub(crate) const GRPC_STREAMS_MAX: u32 = 256;
/// How often a component checks whether its certificate is due for renewal: with every second
/// heartbeat.
pub(crate) const RENEWAL_POLL: Duration = Duration::from_secs(4);
/// A gateway or DNS proxy that has had no connection to its agent for so long reports that, and
/// asks for a new certificate. Longer than the longest backoff between two attempts.
pub(crate) const AGENT_LOST_AFTER: Duration = Duration::from_secs(8);
/// The maximum delay before a gateway or DNS proxy redials its agent, so that a new agent serves
/// all of them within two seconds.
pub(crate) const AGENT_RECONNECT_MAX: Duration = Duration::from_millis(500);
/// TCP connections that are tried to one address, and the time after which the next one starts. A
/// load balancer may still send some of them to a pod that is gone.
pub(crate) const CONNECT_ATTEMPTS_MAX: u32 = 4;
pub(crate) const CONNECT_ATTEMPT_DELAY: Duration = Duration::from_millis(300);
/// Bytes and headers of a proxy's response to CONNECT, which usually has one line.
pub(crate) const PROXY_RESPONSE_BYTES_MAX: usize = 16 * 1024;
pub(crate) const PROXY_RESPONSE_HEADERS_MAX: usize = 64;
/// Time between two warnings about the proxy, because gateways redial several times a second.
pub(crate) const PROXY_WARNING_INTERVAL: Duration = Duration::from_secs(30);
/// How long a connection to a registry may idle and still be used; servers wait at least 5 s.
pub const WEB_IDLE_TIME_MAX: Duration = Duration::from_secs(2);
/// The interval and timeout for resolving a gateway's advertised host name.
pub const ADVERTISE_LOOKUP_INTERVAL: Duration = Duration::from_secs(5);
/// Connections without a client certificate, which only joining needs: how many a listener keeps,
/// and for how long. The rest of its connections is left for components that have joined.
pub(crate) const ANONYMOUS_CONNECTIONS_MAX: usize = 1024;
pub(crate) const ANONYMOUS_CONNECTION_TIME_MAX: Duration = Duration::from_secs(60);
/// The minimum time between renewals. A component whose clock is ahead of the control plane's gets
/// certificates that are already due, and would otherwise renew in a tight loop.
pub(crate) const RENEWAL_INTERVAL_MIN: Duration = Duration::from_secs(1);

// starvation

/// A timer that fires later than this was kept waiting. An idle machine needs a millisecond or two.
pub(crate) const TIMER_LATENESS_MAX: Duration = Duration::from_millis(10);
/// From this lateness on, the process was paused: a quarter of the shortest common timeout.
pub(crate) const PAUSE_MIN: Duration = Duration::from_millis(250);
/// A thread that waits for a CPU this much of the time is starved. One that shares two cores with
/// three other busy threads waits for half of it.
pub(crate) const STARVED_QUEUE_PERCENT: u32 = 75;
/// Starved samples among the last `STARVATION_SAMPLES` that make a process starved. A single pause
/// is over when it is noticed, and leaves nothing to fix.
pub(crate) const STARVED_SAMPLES_MIN: usize = 2;
/// Steps of a timeout. A pause costs the peer at most one, and a starved process gets this many
/// turns, which is enough for a TLS handshake and a request.
pub(crate) const TIMEOUT_STEPS: u32 = 10;

// agent in Kubernetes

/// The minimum time between disk writes of the local table. The agent resends anything newer.
pub(crate) const LOCAL_TABLE_PERSIST_INTERVAL: Duration = Duration::from_secs(1);

// traces and logs for a collector

/// Queued batches in the exporter. Gateways submit up to 64 records of 1 KiB at once, so this is 16
/// MiB.
pub(crate) const OTLP_QUEUE_MAX: usize = 256;
/// Records after which a batch is sent at once; collectors take messages of up to 4 MiB.
pub(crate) const OTLP_BATCH_MAX: usize = 512;
/// The maximum delay of a partial batch, kept short because users wait for traces.
pub(crate) const OTLP_DELAY_MAX: Duration = Duration::from_secs(1);
/// Bytes of one text in a record, such as a path.
pub(crate) const OTLP_TEXT_BYTES_MAX: usize = 1024;
/// The export request timeout; OpenTelemetry's own clients default to 10 s.
pub(crate) const OTLP_REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a batch is retried before it is dropped: enough for a collector restart.
pub(crate) const OTLP_RETRY_TIME_MAX: Duration = Duration::from_secs(30);
/// The first retry delay, which doubles each time.
pub(crate) const OTLP_BACKOFF_MIN: Duration = Duration::from_millis(250);
/// The timeout of the final flush. The longest drain leaves 5 s of Kubernetes' 30 s grace period.
pub(crate) const OTLP_FLUSH_TIMEOUT: Duration = Duration::from_secs(2);

// servers outside the federation

/// The request timeout, kept short because a user is waiting.
pub(crate) const WEB_REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// Bytes of a response. Prometheus' responses to Rialto's queries have a few KiB.
pub(crate) const WEB_RESPONSE_BYTES_MAX: usize = 1024 * 1024;
/// Keys with which one token is tried. Only a token without `kid` needs more than one.
pub(crate) const JWT_KEYS_TRIED_MAX: usize = 16;

/// A TCP segment whose packet is smaller than QUIC's smallest, so that it passes any usable path.
pub(crate) const SMALL_SEGMENT_BYTES: u32 = 1_160;
/// The QUIC version with which an agent probes the addresses of a gateway. It is reserved (RFC 9000
/// section 15), so the gateway responds with a Version Negotiation packet and keeps no state.
pub const TUNNEL_PROBE_VERSION: u32 = 0x7a6a_5a4a;

/// How often the client certificate for endpoints is read again, as often as an edge's own.
pub(crate) const ENDPOINT_CERTIFICATE_INTERVAL: Duration = Duration::from_secs(2);
/// How long a failed handshake with an endpoint is reported after it last happened.
pub(crate) const ENDPOINT_TLS_FINDING_TIME: Duration = Duration::from_secs(60);
/// TLS configurations for endpoints: more than a cluster has policies. Beyond it, all are dropped.
pub(crate) const ENDPOINT_TLS_CONFIGS_MAX: usize = 4_096;
/// Policies with failed handshakes in one report: a screenful.
pub(crate) const ENDPOINT_TLS_FINDINGS_MAX: usize = 16;
/// Imports that wait for the control plane. Callers can name services that do not exist.
pub(crate) const IMPORTS_DUE_MAX: usize = 200_000;
