//! The bounds that several packages share, each with its unit and its reason. A package's own are
//! in its `limits.rs`.
//!
//! What is no bound is elsewhere: sizes of formats beside their decoders, and the demo's own
//! numbers in the demo.

use std::num::NonZeroU32;
use std::time::Duration;

// text

/// Characters of a bad input that an error repeats: enough to recognise it, too few to flood a log.
pub const ERROR_TEXT_CHARS_MAX: usize = 120;
/// Bytes of all labels, or all annotations, of one object (Kubernetes allows 256 KiB in all).
pub const METADATA_BYTES_MAX: usize = 64 * 1024;

// resources

/// Clusters of one federation: a snapshot names each of them.
pub const CLUSTERS_MAX: usize = 1_000;
/// Services that one cluster may report; the state is held in memory by every member.
pub const SERVICES_PER_CLUSTER_MAX: usize = 10_000;
/// Ports of one service, as a ServiceImport of Kubernetes.
pub const PORTS_PER_SERVICE_MAX: usize = 64;
/// Endpoints of one headless service and cluster that DNS answers by name.
pub const HEADLESS_ENDPOINTS_MAX: usize = 1_000;
/// Gateways of one cluster.
pub const GATEWAYS_PER_CLUSTER_MAX: usize = 32;
/// Backends of one rule (Gateway API: 16).
pub const ROUTE_BACKENDS_MAX: usize = 16;
/// The largest weight (Gateway API: 1,000,000).
pub const ROUTE_WEIGHT_MAX: u32 = 1_000_000;
/// Parents of one route (Gateway API: 32).
pub const ROUTE_PARENTS_MAX: usize = 32;
/// Names of one TLSRoute (Gateway API: 16).
pub const ROUTE_HOSTNAMES_MAX: usize = 16;
/// Rules of one route (Gateway API: 16).
pub const ROUTE_RULES_MAX: usize = 16;
/// Matches of one rule, headers or parameters of one match (Gateway API: 64 and 16).
pub const ROUTE_MATCHES_MAX: usize = 64;
/// Filters of one rule (Gateway API: 16).
pub const ROUTE_FILTERS_MAX: usize = 16;
/// Bytes of the name of a session's cookie or header (Gateway API: 128).
pub const SESSION_NAME_BYTES_MAX: usize = 128;
/// Regular expressions of one route: each takes up to a millisecond to compile, once a snapshot in
/// every gateway.
pub const ROUTE_PATTERNS_MAX: usize = 128;
/// Bytes of a compiled regular expression: some thousand characters of text. All of one route take
/// 8 MiB at most.
pub const ROUTE_PATTERN_BYTES_MAX: usize = 64 * 1024;
/// Bytes that each worker may keep to compare with it quickly.
pub const ROUTE_PATTERN_CACHE_BYTES_MAX: usize = 256 * 1024;
/// Repeats of one request that a route may ask for: with the first they are as many attempts as a
/// gateway makes.
pub const ROUTE_RETRIES_MAX: u32 = 7;
/// The same where it asks and says no number, as with Envoy.
pub const ROUTE_RETRIES_DEFAULT: u32 = 1;
/// The longest wait between two of them: the client waits, too.
pub const ROUTE_BACKOFF_MAX: Duration = Duration::from_secs(10);
/// The first wait where the route states none, as with Envoy.
pub const ROUTE_BACKOFF_DEFAULT: Duration = Duration::from_millis(25);
/// Targets of one policy (Gateway API: 16).
pub const POLICY_TARGETS_MAX: usize = 16;
/// Rules of one policy, and sources or operations of one rule: evaluated one by one per request.
pub const POLICY_RULES_MAX: usize = 64;
/// Namespaces of one workspace.
pub const WORKSPACE_NAMESPACES_MAX: usize = 1_000;
/// Envoy's overprovisioning factor of 1.4: spill starts below 72 % healthy.
pub const OVERPROVISIONING_PERCENT_DEFAULT: u32 = 140;
/// Answers of status 5xx in a row after which an endpoint is ejected, as long as no policy says
/// otherwise (Envoy's `consecutive_5xx`).
pub const OUTLIER_ERRORS_DEFAULT: u32 = 5;
/// Refused, broken or timed-out connections in a row after which it is: fewer, because a process
/// that is gone shows itself at once.
pub const OUTLIER_CONNECTION_FAILURES_DEFAULT: u32 = 2;
/// The most failures in a row that a policy may wait for: more never come in a row by chance.
pub const OUTLIER_FAILURES_MAX: u32 = 1_000;
/// The longest idle time of connections that a policy states: who keeps them for longer keeps them.
pub const IDLE_MAX: Duration = Duration::from_secs(7 * 24 * 3_600);
/// Calls of an endpoint that are judged together: of fewer, chance would eject good ones.
pub const EJECTION_SAMPLE_DEFAULT: u32 = 50;
/// Requests that may wait for one service in a gateway: each holds one of its flows.
pub const PENDING_MAX: u32 = 10_000;
/// How long they wait, unless a policy says it: a peak passes, an overload does not.
pub const PENDING_TIME_DEFAULT: Duration = Duration::from_secs(1);
/// And at most: longer than most clients bear.
pub const PENDING_TIME_MAX: Duration = Duration::from_secs(60);
/// Share of the requests that may be sent again after they may have been delivered: a service that
/// fails for everyone must not get a multiple of its load.
pub const RETRY_PERCENT_DEFAULT: u32 = 20;
/// Such retries that may come at once: a busy minute of a small service.
pub const RETRY_BURST_DEFAULT: u32 = 50;
/// The most that a policy may say: more would bound nothing.
pub const RETRY_BURST_MAX: u32 = 100_000;
/// The first ejection; each further one is twice as long.
pub const EJECTION_DEFAULT: Duration = Duration::from_secs(5);
/// The longest ejection (Envoy's `max_ejection_time`).
pub const EJECTION_MAX: Duration = Duration::from_secs(300);
/// Of a service's endpoints in one cluster at most this share is ejected at once, so that a fault
/// that all share does not pile the load on a few.
pub const EJECTED_PERCENT_DEFAULT: u32 = 50;
/// The time in which a cluster that could not serve gets its share back, unless a policy says
/// otherwise: caches fill and connections are made by the first calls.
pub const FAILBACK_DEFAULT: Duration = Duration::from_secs(10);
/// The longest time in which a share grows: who is new for longer is never done.
pub const RAMP_MAX: Duration = Duration::from_secs(15 * 60);
/// Rate limits of one policy: all that fit are looked at for each request.
pub const RATE_LIMITS_MAX: usize = 16;
/// The longest time that a rate is of: beyond it a restart of a gateway forgets too much.
pub const RATE_TIME_MAX: Duration = Duration::from_secs(3600);
/// Requests that may wait for a service in one gateway however slow it gets: fewer would refuse the
/// chance peaks of a service that is well.
pub const ADAPTIVE_MIN_DEFAULT: NonZeroU32 = NonZeroU32::new(8).expect("not 0");
/// And however fast it is: the flows of a gateway.
pub const ADAPTIVE_MAX_DEFAULT: NonZeroU32 = NonZeroU32::new(10_000).expect("not 0");
/// Faults on demand of one policy: each call draws for all.
pub const FAULTS_MAX: usize = 16;
/// The longest time that a fault on demand lasts: who forgets it finds it gone.
pub const FAULT_TIME_MAX: Duration = Duration::from_secs(3600);
/// The longest wait that it puts in front of a call: longer than most clients bear.
pub const FAULT_DELAY_MAX: Duration = Duration::from_secs(60);
/// Bytes of an answer that stands in for a service: every gateway holds it.
pub const FALLBACK_BYTES_MAX: usize = 16 * 1024;
/// Revisions whose diff is kept for `history` and `revert`: memory of every member.
pub const HISTORY_ENTRIES_MAX: usize = 1_000;
/// Refused writes and changed reports that the audit keeps. A ring of their own: a chatty agent
/// or a failing script must not push out what `revert` needs.
pub const AUDIT_ENTRIES_MAX: usize = 1_000;
/// Members of the control plane: more than five only cost, two more while replacing.
pub const MEMBERS_MAX: usize = 7;

// join and identity

/// A join token can be redeemed this long unless said otherwise.
pub const JOIN_TOKEN_TTL_DEFAULT: Duration = Duration::from_secs(15 * 60);
/// The longest life of a join token.
pub const JOIN_TOKEN_TTL_MAX: Duration = Duration::from_secs(24 * 3600);
/// The longest lifetime of a token that is kept in a Secret until a change in Git is merged.
/// Earlier releases allow [`JOIN_TOKEN_TTL_MAX`].
pub const JOIN_TOKEN_TTL_LONG_MAX: Duration = Duration::from_secs(90 * 24 * 3600);
/// Certificates live this long and are renewed at half of it.
pub const CERTIFICATE_TTL: Duration = Duration::from_secs(24 * 3600);
/// After its end a certificate is believed for so long, from parts that are known: a control plane
/// may be away over a week of holidays, and calls go on.
pub const CERTIFICATE_GRACE: Duration = Duration::from_secs(7 * 24 * 3600);
/// The shortest life: half of it is left for a renewal that must be tried again.
pub const CERTIFICATE_TTL_MIN: Duration = Duration::from_secs(10);
/// Issuer certificates, the anchors of trust domains.
pub const ISSUER_TTL: Duration = Duration::from_secs(10 * 365 * 24 * 3600);
/// Clocks may differ by this much: certificates are valid from so long ago.
pub const CLOCK_SKEW_MAX: Duration = Duration::from_secs(300);
/// A difference that people are warned of: a tenth of it, and more than any machine has whose clock
/// is synchronised.
pub const CLOCK_SKEW_WARNING: Duration = Duration::from_secs(30);
/// Bytes of a small file of our own: addresses of members, or of the gateways last seen.
pub const CONTACTS_FILE_BYTES_MAX: u64 = 64 * 1024;

// REST

/// Bytes of a request body: the largest route has 16 rules of 64 matches.
pub const REST_BODY_BYTES_MAX: usize = 1024 * 1024;
/// Items of one page, by default and at most.
pub const REST_PAGE_DEFAULT: usize = 100;
pub const REST_PAGE_MAX: usize = 500;
/// A write waits this long for its commit.
pub const COMMIT_TIMEOUT: Duration = Duration::from_secs(5);

// sessions of browsers

/// A sign-in lasts a working day.
pub const SESSION_TTL: Duration = Duration::from_secs(12 * 3600);
/// A one-use code to sign in with: long enough to walk to another screen.
pub const SIGN_IN_CODE_TTL: Duration = Duration::from_secs(600);

// control streams

/// Bytes of one gRPC message: a full report of 10,000 services of 200 bytes, with room.
pub const GRPC_MESSAGE_BYTES_MAX: usize = 8 * 1024 * 1024;
/// Messages that wait for one subscriber; a full queue closes its stream, which then resumes.
pub const SUBSCRIBER_QUEUE: usize = 64;
/// A part that was not heard for this long is Silent.
pub const LEASE: Duration = Duration::from_secs(6);
/// Parts say that they live this often: three may be lost within one lease.
pub const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(2);
/// A stream on which the other side was silent for so long is ended: a lease, and a second for a
/// sign of life on its way.
pub const STREAM_IDLE_TIMEOUT: Duration = Duration::from_secs(7);
/// First and longest wait between two attempts to connect; jittered.
pub const RECONNECT_BACKOFF_MIN: Duration = Duration::from_millis(100);
pub const RECONNECT_BACKOFF_MAX: Duration = Duration::from_secs(5);
/// A TLS or gRPC connection is made within this time or given up.
pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Connections that wait for a control plane node or an agent to accept them.
pub const LISTEN_BACKLOG: u32 = 1024;
/// Silence on a gRPC connection after which it is probed, and how long the answer may take: a dead
/// peer is noticed within two leases even where no lease runs.
pub const GRPC_KEEPALIVE_INTERVAL: Duration = Duration::from_secs(5);
pub const GRPC_KEEPALIVE_TIMEOUT: Duration = Duration::from_secs(5);
/// A listener that cannot accept (no file descriptor is free) rests this long.
pub const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);
/// At shutdown, calls in flight may take this long to end before their connections are cut.
pub const SHUTDOWN_GRACE: Duration = Duration::from_secs(5);

// agent

/// Bytes of a static registry file: 10,000 services of 400 bytes.
pub const STATIC_FILE_BYTES_MAX: u64 = 4 * 1024 * 1024;
/// Bytes of a message with a whole `LocalTable`: both at up to 300 bytes each.
pub const LOCAL_TABLE_BYTES_MAX: usize = 32 * 1024 * 1024;

// agent in Kubernetes

/// Characters of each of its texts: some lines on a terminal.
pub const FINDING_TEXT_CHARS_MAX: usize = 1_000;
/// Seconds that a client stays with an endpoint where a Service does not say (Kubernetes: 3 hours).
pub const KUBERNETES_AFFINITY_S_DEFAULT: u32 = 10_800;

// health and choice

/// A peer gateway that was silent for the longer of this and `PEER_SILENCE_PTOS` probe timeouts is
/// offered nothing.
pub const PEER_SILENCE_MIN: Duration = Duration::from_secs(1);
/// Probe timeouts (RFC 9002, section 6.2) of silence.
pub const PEER_SILENCE_PTOS: u32 = 3;

// HTTP/1.1 through the gateway

/// A head that has begun must be whole within this time, however slowly it drips.
pub const HTTP_HEAD_TIMEOUT: Duration = Duration::from_secs(15);

// traffic figures

/// A gateway tells what it counted this often; also the step of a series: short enough that a
/// person sees a change at once, long enough that a thousand reports a second stay bearable.
pub const TRAFFIC_STEP: Duration = Duration::from_secs(2);
/// The time that rates are of unless said otherwise: long enough for a 95th percentile of a slow
/// service, short enough to be called now.
pub const TRAFFIC_WINDOW_DEFAULT: Duration = Duration::from_secs(30);
/// The longest time that rates can be of: all that is kept.
pub const TRAFFIC_WINDOW_MAX: Duration = Duration::from_secs(300);
/// How far back a Prometheus is asked: a month.
pub const TRAFFIC_PAST_MAX: Duration = Duration::from_secs(31 * 24 * 3600);
/// A gateway that has not reported for so long is silent: a lease, as for every other part.
pub const TRAFFIC_SILENCE: Duration = LEASE;
/// One interval: a worker that was held up longer than this starts anew, which is a gap.
pub const TRAFFIC_SPAN_MAX: Duration = Duration::from_secs(60);
/// Callers, services, backends and destinations that a gateway tells apart in one report, of 300
/// bytes each as JSON; the rest is summed up.
pub const TRAFFIC_ENTRIES_MAX: usize = 1_024;
/// Peer gateways in one report.
pub const TRAFFIC_LINKS_MAX: usize = 1_024;

// limits of the whole federation

/// Gateways tell what is asked of them, and get their shares, this often: demand that moves is
/// followed within two seconds, for two small messages each.
pub const QUOTA_STEP: Duration = Duration::from_millis(500);

// rollouts

/// The least time of a step: gateways take a moment to divide anew, and tell what they count every
/// two seconds.
pub const ROLLOUT_STEP_MIN: Duration = Duration::from_secs(10);
/// The longest time of a step: who waits longer means to steer by hand.
pub const ROLLOUT_STEP_MAX: Duration = Duration::from_secs(30 * 24 * 3600);
/// Guards of one rollout: each figure twice, with room.
pub const ROLLOUT_GUARDS_MAX: usize = 8;
/// Requests before guards say that a backend is well, unless said otherwise: of fewer, one error
/// alone would be more than a hundredth.
pub const ROLLOUT_REQUESTS_DEFAULT: u64 = 100;
