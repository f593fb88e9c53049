//! The bounds of what crosses a process, each with its unit and its reason, beside those that
//! several packages share.

use std::time::Duration;

pub(crate) use rialto_types::limits::*;

// join and identity

/// Certificates of one chain: leaf and issuer, with room for both issuers of a rotation. Counted
/// before any of them is parsed.
pub(crate) const CERTIFICATE_CHAIN_MAX: usize = 4;
/// Anchors of one trust domain: the old and the new issuer of a rotation, with room for one undone.
pub(crate) const ANCHORS_PER_DOMAIN_MAX: usize = 4;
/// Bytes of a certificate request: an ECDSA P-256 request without names has 200.
pub(crate) const CSR_BYTES_MAX: usize = 4 * 1024;
/// Characters of a join token's text: five member addresses of 255 characters, with room.
pub(crate) const JOIN_TOKEN_CHARS_MAX: usize = 4 * 1024;
/// Bytes of a file with a certificate chain and its key: under 3 KiB.
pub(crate) const SVID_FILE_BYTES_MAX: u64 = 64 * 1024;
/// Bytes of a file with anchors: `CLUSTERS_MAX` domains of a few anchors of 800 bytes each.
pub(crate) const BUNDLE_FILE_BYTES_MAX: u64 = 8 * 1024 * 1024;

// subscriptions

/// Deltas on disk beside a small snapshot, in bytes, before it is written whole again.
pub(crate) const SNAPSHOT_JOURNAL_BYTES_MIN: usize = 64 * 1024;

// REST

/// A request body must be whole within this time, however slowly it drips: the largest needs
/// 0.6 Mbit/s, and whoever sends nothing holds a connection no longer than with a slow head.
pub(crate) const REST_BODY_TIMEOUT: Duration = Duration::from_secs(15);
/// Bytes of a connection that are looked at before anybody reads its first request; what follows
/// does not pass through this memory.
pub(crate) const REST_FIRST_BYTES: usize = 512;
/// Handshakes on their way when a listener ends may be done within this time: a round trip within a
/// site. Who comes in it is refused a second later than usual.
pub(crate) const REST_LAST_HANDSHAKES: Duration = Duration::from_millis(5);
/// A connection that a stop finds without any request may still bring one within this time.
pub(crate) const REST_LAST_REQUEST: Duration = Duration::from_millis(500);
/// How often a write of a Cluster is tried when the object changed while its drain was read.
pub(crate) const REST_WRITE_ATTEMPTS_MAX: u32 = 4;
/// Entries of the history, by default.
pub(crate) const REST_HISTORY_DEFAULT: usize = 50;
/// Bytes of one event of a watch: no object of the API is as large.
pub(crate) const REST_EVENT_BYTES_MAX: usize = 4 * 1024 * 1024;
/// Silence after which a watch sends a comment, so that proxies keep it open.
pub(crate) const REST_WATCH_KEEPALIVE: Duration = Duration::from_secs(15);

// what the page shows

/// Silence on a live stream after which it sends a comment: the page tells lost connections by it.
pub(crate) const LIVE_HEARTBEAT: Duration = Duration::from_secs(5);
/// Views of one live stream: a page shows a few at once.
pub(crate) const LIVE_VIEWS_MAX: usize = 8;

// sessions of browsers

/// Bytes of a session's cookie: 250 as it is, with room.
pub(crate) const SESSION_COOKIE_BYTES_MAX: usize = 1024;

// control streams

/// A part that ends tells so within this time: its supervisor waits, and a control plane that is
/// away is no reason to end late.
pub(crate) const LEAVE_TIMEOUT: Duration = Duration::from_secs(1);
/// As many signs of life are missing then: when this end stood still itself, as a process that was
/// stopped, those of the other end may be waiting to be read.
pub(crate) const STREAM_MISSED_MIN: u32 = 3;
/// TLS handshakes that a listener has open at once; more wait in the kernel's queue.
pub(crate) const HANDSHAKES_MAX: usize = 256;
/// gRPC connections of one member: agents, gateways and DNS proxies of the largest federation that
/// share it; more wait in the kernel's queue.
pub(crate) const GRPC_CONNECTIONS_MAX: usize = 4 * 1024;
/// Streams that one gRPC connection has open at once; parts need a handful.
pub(crate) const GRPC_STREAMS_MAX: u32 = 256;
/// A part looks this often whether its certificate has lived half of its life.
pub(crate) const RENEWAL_POLL: Duration = Duration::from_secs(5);
/// A gateway or DNS proxy that has had no connection to its agent for so long reports that, and
/// asks for a new certificate. Longer than the longest backoff between two attempts.
pub(crate) const AGENT_LOST_AFTER: Duration = Duration::from_secs(8);
/// The longest pause before a gateway or DNS proxy dials its agent again: a new agent is to serve
/// all of them within two seconds.
pub(crate) const AGENT_RECONNECT_MAX: Duration = Duration::from_millis(500);
/// TCP connections that are tried to one address, and the time after which the next one starts. A
/// load balancer may still send some of them to a pod that is gone.
pub(crate) const CONNECT_ATTEMPTS_MAX: u32 = 4;
pub(crate) const CONNECT_ATTEMPT_DELAY: Duration = Duration::from_millis(300);
/// Connections without a client certificate, which only joining needs: how many a listener keeps,
/// and for how long. The rest of its connections is left for components that have joined.
pub(crate) const ANONYMOUS_CONNECTIONS_MAX: usize = 1024;
pub(crate) const ANONYMOUS_CONNECTION_TIME_MAX: Duration = Duration::from_secs(60);
/// Two renewals are at least so far apart: a part whose clock is ahead of the bridge's gets
/// certificates of which half is over already, and would ask without a pause.
pub(crate) const RENEWAL_PAUSE: Duration = Duration::from_secs(1);

// agent in Kubernetes

/// The local table is kept on disk at most this often: what is newer than the kept one is told
/// again by the agent.
pub(crate) const LOCAL_TABLE_PERSIST_INTERVAL: Duration = Duration::from_secs(1);

// traces and logs for a collector

/// Batches of records that wait for the exporter; gateways hand over up to 64 records at once, of a
/// KiB each: 16 MiB.
pub(crate) const OTLP_QUEUE_MAX: usize = 256;
/// Records after which a batch is sent at once; collectors take messages of up to 4 MiB.
pub(crate) const OTLP_BATCH_MAX: usize = 512;
/// A batch that is not full is sent after this time: a person waits for the trace of a request.
pub(crate) const OTLP_DELAY_MAX: Duration = Duration::from_secs(1);
/// Bytes of one text in a record, such as a path.
pub(crate) const OTLP_TEXT_BYTES_MAX: usize = 1024;
/// A collector has so long to answer; its own clients wait 10 s by default.
pub(crate) const OTLP_REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// A batch that no collector takes is dropped after this time, which a restart of one needs.
pub(crate) const OTLP_RETRY_TIME_MAX: Duration = Duration::from_secs(30);
/// The first pause before a collector is asked again; each is twice the one before.
pub(crate) const OTLP_BACKOFF_MIN: Duration = Duration::from_millis(250);
/// What is left at the end of a process is sent within this time, of the 5 s that are left of
/// Kubernetes' 30 s after the longest drain.
pub(crate) const OTLP_FLUSH_TIMEOUT: Duration = Duration::from_secs(2);

// servers outside the federation

/// Somebody waits for what is asked there.
pub(crate) const WEB_REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// Of a Prometheus' answer to our questions, which has some KiB.
pub(crate) const WEB_RESPONSE_BYTES_MAX: usize = 1024 * 1024;
