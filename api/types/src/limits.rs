//! Limits that several packages share, each with its unit and reason. Each package has its own
//! `limits.rs` for the rest.
//!
//! Wire format sizes are next to their decoders, and the demo's constants are in the demo.

use std::num::NonZeroU32;
use std::time::Duration;

// text

/// Characters of bad input that an error quotes: enough to recognise it, too few to flood a log.
pub const ERROR_TEXT_CHARS_MAX: usize = 120;
/// Bytes of all labels, or all annotations, of one object (Kubernetes allows 256 KiB in all).
pub const METADATA_BYTES_MAX: usize = 64 * 1024;
/// Characters of a `description` without a warning: a page of text. The history repeats it.
pub const DESCRIPTION_CHARS_MAX: usize = 4_096;

// resources

/// Clusters of one federation: a snapshot names each of them.
pub const CLUSTERS_MAX: usize = 1_000;
/// Services that one cluster may report. Every control plane node holds the state in memory.
pub const SERVICES_PER_CLUSTER_MAX: usize = 10_000;
/// Ports of one service, as a ServiceImport of Kubernetes.
pub const PORTS_PER_SERVICE_MAX: usize = 64;
/// Labels of one endpoint or selector: as many as Consul allows in a service's metadata.
pub const ENDPOINT_LABELS_MAX: usize = 64;
/// Host names in one ServiceAlias. Each is an entry in every cluster's snapshot.
pub const ALIAS_HOSTNAMES_MAX: usize = 16;
/// Addresses of one external service. Each is an endpoint with a health check.
pub const EXTERNAL_ADDRESSES_MAX: usize = 64;
/// DNS servers of one external service, as many as `resolv.conf` allows.
pub const EXTERNAL_NAME_SERVERS_MAX: usize = 3;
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
/// Listeners of one Gateway (Gateway API: 64).
pub const EDGE_LISTENERS_MAX: usize = 64;
/// Listeners of one Gateway with all its ListenerSets. Each is compared with all earlier ones.
pub const EDGE_MERGED_LISTENERS_MAX: usize = 1_024;
/// Hostnames of one route at an edge (Gateway API: 1,024 for a TLSRoute, 16 for others).
pub const EDGE_HOSTNAMES_MAX: usize = 1_024;
/// Ranges of an edge's trusted proxies. They are searched in order; a CDN publishes a few hundred.
pub const EDGE_TRUSTED_PROXIES_MAX: usize = 512;
/// Proxies in front of an edge. More than a few is a typing error, and would trust clients.
pub const EDGE_TRUSTED_HOPS_MAX: u8 = 8;
/// Rules of one route (Gateway API: 16).
pub const ROUTE_RULES_MAX: usize = 16;
/// Matches of one rule, headers or parameters of one match (Gateway API: 64 and 16).
pub const ROUTE_MATCHES_MAX: usize = 64;
/// Filters of one rule (Gateway API: 16).
pub const ROUTE_FILTERS_MAX: usize = 16;
/// Bytes of the name of a session's cookie or header (Gateway API: 128).
pub const SESSION_NAME_BYTES_MAX: usize = 128;
/// Regular expressions of one route: each takes up to a millisecond to compile in every gateway.
pub const ROUTE_PATTERNS_MAX: usize = 128;
/// Bytes of a compiled regular expression: some thousand characters of text. With the reverse
/// automata, all of one route take about 11 MiB, however many parents it has.
pub const ROUTE_PATTERN_BYTES_MAX: usize = 64 * 1024;
/// Bytes of DFA cache that each worker may keep for one regular expression.
pub const ROUTE_PATTERN_CACHE_BYTES_MAX: usize = 256 * 1024;
/// Retries that a route may configure. With the first try, this is a gateway's maximum of attempts.
pub const ROUTE_RETRIES_MAX: u32 = 7;
/// Retries if a route enables them without a number, as in Envoy.
pub const ROUTE_RETRIES_DEFAULT: u32 = 1;
/// The longest backoff between retries; the client is waiting too.
pub const ROUTE_BACKOFF_MAX: Duration = Duration::from_secs(10);
/// The first backoff if the route sets none, as in Envoy.
pub const ROUTE_BACKOFF_DEFAULT: Duration = Duration::from_millis(25);
/// Targets of one policy (Gateway API: 16).
pub const POLICY_TARGETS_MAX: usize = 16;
/// Rules of one policy, and sources or operations of one rule: evaluated one by one per request.
pub const POLICY_RULES_MAX: usize = 64;
/// Bytes of a JWT issuer, audience, key URL, claim name or claim value. Real ones have under 200.
pub const JWT_TEXT_BYTES_MAX: usize = 512;
/// Bytes of a key set in a policy, which every snapshot carries: some 8 RSA keys with certificates.
pub const JWKS_INLINE_BYTES_MAX: usize = 16 * 1024;
/// Namespaces of one workspace.
pub const WORKSPACE_NAMESPACES_MAX: usize = 1_000;
/// Bytes of a user's or group's name: the longest `sub` claim of OpenID Connect.
pub const SUBJECT_BYTES_MAX: usize = 255;
/// Subjects of one RoleBinding. Larger sets of people belong in a group.
pub const BINDING_SUBJECTS_MAX: usize = 256;
/// How long an API token is valid unless its creator says otherwise.
pub const API_TOKEN_TTL_DEFAULT: Duration = Duration::from_secs(30 * 86_400);
/// The longest validity of an API token: a year, so that a forgotten one ends.
pub const API_TOKEN_TTL_MAX: Duration = Duration::from_secs(366 * 86_400);
/// Envoy's overprovisioning factor of 1.4: spill starts below 72 % healthy.
pub const OVERPROVISIONING_PERCENT_DEFAULT: u32 = 140;
/// The utilization above which a cluster passes requests on. Queues grow quickly beyond it.
pub const SPILLOVER_PERCENT_DEFAULT: u32 = 80;
/// The price of a GiB: enough for any currency.
pub const PRICE_MAX: f64 = 1e6;
/// Regions in one cluster's price list; the largest cloud has about 70.
pub const PRICED_REGIONS_MAX: usize = 128;
/// Bytes of a region's name in a price list, as in a Kubernetes label.
pub const REGION_BYTES_MAX: usize = 63;
/// Consecutive 5xx responses that eject an endpoint by default (Envoy's `consecutive_5xx`).
pub const OUTLIER_ERRORS_DEFAULT: u32 = 5;
/// Consecutive refused, reset or timed-out connections that eject an endpoint. Lower, because a
/// dead process fails immediately.
pub const OUTLIER_CONNECTION_FAILURES_DEFAULT: u32 = 2;
/// The highest consecutive-failure threshold of a policy; longer runs never occur by chance.
pub const OUTLIER_FAILURES_MAX: u32 = 1_000;
/// The longest idle timeout of a policy; anything longer is effectively no timeout.
pub const IDLE_TIMEOUT_MAX: Duration = Duration::from_secs(7 * 24 * 3_600);
/// Calls in one outlier detection sample; with fewer, chance would eject healthy endpoints.
pub const EJECTION_SAMPLE_DEFAULT: u32 = 50;
/// Requests that may queue for one service in a gateway; each occupies a flow.
pub const PENDING_MAX: u32 = 10_000;
/// The default queue timeout: long enough for a burst, not for an overload.
pub const PENDING_TIMEOUT_DEFAULT: Duration = Duration::from_secs(1);
/// The longest queue timeout: longer than most clients wait.
pub const PENDING_TIMEOUT_MAX: Duration = Duration::from_secs(60);
/// Percentage of requests that may be retried after they may have been delivered. Keeps retries
/// from multiplying the load on a failing service.
pub const RETRY_PERCENT_DEFAULT: u32 = 20;
/// The default burst of such retries: a busy minute of a small service.
pub const RETRY_BURST_DEFAULT: u32 = 50;
/// The largest retry burst of a policy; more would limit nothing.
pub const RETRY_BURST_MAX: u32 = 100_000;
/// The first ejection; each further one is twice as long.
pub const EJECTION_TIME_DEFAULT: Duration = Duration::from_secs(5);
/// The longest ejection (Envoy's `max_ejection_time`).
pub const EJECTION_TIME_MAX: Duration = Duration::from_secs(300);
/// Percentage of a service's endpoints in one cluster that may be ejected at once, so that a common
/// failure does not concentrate the load on a few.
pub const EJECTED_PERCENT_DEFAULT: u32 = 50;
/// The default time over which a recovered cluster regains its share; the first calls warm caches
/// and open connections.
pub const FAILBACK_DEFAULT: Duration = Duration::from_secs(10);
/// The longest slow start or failback ramp.
pub const RAMP_MAX: Duration = Duration::from_secs(15 * 60);
/// Rate limits of one policy; every matching one is evaluated for each request.
pub const RATE_LIMITS_MAX: usize = 16;
/// The longest rate limit period; with longer ones a gateway restart would forget too much.
pub const RATE_PERIOD_MAX: Duration = Duration::from_secs(3600);
/// The default floor of the adaptive concurrency limit; less would reject a healthy service's
/// random bursts.
pub const ADAPTIVE_MIN_DEFAULT: NonZeroU32 = NonZeroU32::new(8).expect("not 0");
/// The default ceiling of the adaptive concurrency limit: the flows of a gateway.
pub const ADAPTIVE_MAX_DEFAULT: NonZeroU32 = NonZeroU32::new(10_000).expect("not 0");
/// Injected faults of one policy; each call is evaluated against all of them.
pub const FAULTS_MAX: usize = 16;
/// The longest duration of an injected fault, so that a forgotten one expires.
pub const FAULT_TIME_MAX: Duration = Duration::from_secs(3600);
/// The longest injected delay: longer than most clients wait.
pub const FAULT_DELAY_MAX: Duration = Duration::from_secs(60);
/// Bytes of a fallback response body; every gateway holds it in memory.
pub const FALLBACK_BYTES_MAX: usize = 16 * 1024;
/// Revisions whose diff every control plane node keeps in memory for `history` and `revert`.
pub const HISTORY_ENTRIES_MAX: usize = 1_000;
/// Changes of reports, tokens and membership in the history. They have their own ring buffer, so
/// that a noisy agent cannot evict what `revert` needs.
pub const AUDIT_ENTRIES_MAX: usize = 1_000;
/// Refused writes, sign-ins, sign-outs and backups in the history, typically 200 bytes each.
pub const EVENT_ENTRIES_MAX: usize = 2_000;
/// One actor's share of them, so that a failing script evicts only its own entries.
pub const EVENT_ENTRIES_PER_ACTOR_MAX: usize = 100;
/// Evicted events that the state keeps for the signed audit log: far more than commit while a node
/// writes one batch of lines.
pub const EVENT_ENTRIES_EVICTED_MAX: usize = 2_000;
/// Older changes that all workspaces together keep in reserve: those of 40 busy ones.
pub const HISTORY_RESERVED_MAX: usize = 2_000;
/// All entries of the history.
pub const HISTORY_RETAINED_MAX: usize =
    HISTORY_ENTRIES_MAX + HISTORY_RESERVED_MAX + AUDIT_ENTRIES_MAX + EVENT_ENTRIES_MAX;
/// Control plane nodes: five are enough, plus two during a replacement.
pub const MEMBERS_MAX: usize = 7;

// join and identity

/// The default lifetime of a join token.
pub const JOIN_TOKEN_TTL_DEFAULT: Duration = Duration::from_secs(15 * 60);
/// The longest life of a join token.
pub const JOIN_TOKEN_TTL_MAX: Duration = Duration::from_secs(24 * 3600);
/// The longest lifetime of a token that is kept in a Secret until a change in Git is merged.
/// Earlier releases allow [`JOIN_TOKEN_TTL_MAX`].
pub const JOIN_TOKEN_TTL_LONG_MAX: Duration = Duration::from_secs(90 * 24 * 3600);
/// Certificates live this long and are renewed at half of it.
pub const CERTIFICATE_TTL: Duration = Duration::from_secs(24 * 3600);
/// How long a known component's certificate stays trusted after it expires, so that calls continue
/// if the control plane is down for a week of holidays.
pub const CERTIFICATE_GRACE: Duration = Duration::from_secs(7 * 24 * 3600);
/// The shortest certificate lifetime; half of it is left for retrying a renewal.
pub const CERTIFICATE_TTL_MIN: Duration = Duration::from_secs(10);
/// The lifetime of CA certificates, the trust anchors.
pub const ISSUER_TTL: Duration = Duration::from_secs(10 * 365 * 24 * 3600);
/// The tolerated clock skew; certificates are backdated by this much.
pub const CLOCK_SKEW_MAX: Duration = Duration::from_secs(300);
/// The clock skew that causes a warning: a tenth of the maximum, and more than any synchronised
/// machine has.
pub const CLOCK_SKEW_WARNING: Duration = Duration::from_secs(30);
/// Bytes of a file of cached addresses: control plane nodes, or the gateways last seen.
pub const ADDRESS_FILE_BYTES_MAX: u64 = 64 * 1024;

// REST

/// Bytes of a request body: the largest route has 16 rules of 64 matches.
pub const REST_BODY_BYTES_MAX: usize = 1024 * 1024;
/// Items of one page, by default and at most.
pub const REST_PAGE_DEFAULT: usize = 100;
pub const REST_PAGE_MAX: usize = 500;
/// A write waits this long for its commit.
pub const COMMIT_TIMEOUT: Duration = Duration::from_secs(5);

// browser sessions

/// A sign-in lasts a working day.
pub const SESSION_TTL: Duration = Duration::from_secs(12 * 3600);
/// How long a user has at the identity provider, for a password and a second factor.
pub const OIDC_FLOW_TTL: Duration = Duration::from_secs(900);
/// The lifetime of a single-use sign-in code: long enough to walk to another screen.
pub const SIGN_IN_CODE_TTL: Duration = Duration::from_secs(600);

// control streams

/// Bytes of one gRPC message: a full report of 10,000 services of 200 bytes, with room.
pub const GRPC_MESSAGE_BYTES_MAX: usize = 8 * 1024 * 1024;
/// Messages that wait for one subscriber; a full queue closes its stream, which then resumes.
pub const SUBSCRIBER_QUEUE: usize = 64;
/// A component that has not been seen for this long is unreachable (`Silent`).
pub const LEASE: Duration = Duration::from_secs(6);
/// The heartbeat interval: three heartbeats fit in one lease.
pub const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(2);
/// The heartbeat intervals over which a component judges whether it is starved of CPU. Enough to
/// bridge the samples that happen to be on time.
pub const STARVATION_SAMPLES: usize = 8;
/// A stream is closed after receiving nothing for this long: a lease, plus a second for a heartbeat
/// in transit.
pub const STREAM_IDLE_TIMEOUT: Duration = Duration::from_secs(7);
/// First and longest wait between two attempts to connect; jittered.
pub const RECONNECT_BACKOFF_MIN: Duration = Duration::from_millis(100);
pub const RECONNECT_BACKOFF_MAX: Duration = Duration::from_secs(5);
/// The timeout for establishing a TLS or gRPC connection.
pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Connections that wait for a control plane node or an agent to accept them.
pub const LISTEN_BACKLOG: u32 = 1024;
/// The idle time before a gRPC keepalive ping, and the ping's timeout. A dead peer is detected
/// within two leases, even on a connection that has no lease.
pub const GRPC_KEEPALIVE_INTERVAL: Duration = Duration::from_secs(5);
pub const GRPC_KEEPALIVE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a listener pauses when `accept` fails, as it does without a free file descriptor.
pub const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);
/// At shutdown, calls in flight may take this long to end before their connections are cut.
pub const SHUTDOWN_GRACE: Duration = Duration::from_secs(5);

// agent

/// Bytes of a static registry file: 10,000 services of 400 bytes.
pub const STATIC_FILE_BYTES_MAX: u64 = 4 * 1024 * 1024;
/// Bytes of a message with a whole `LocalTable`, at up to 300 bytes per endpoint or caller.
pub const LOCAL_TABLE_BYTES_MAX: usize = 32 * 1024 * 1024;

// agent in Kubernetes

/// Characters of each text of a finding: a few lines on a terminal.
pub const FINDING_TEXT_CHARS_MAX: usize = 1_000;
/// The summary of a cluster's own rules: about 200.
pub const LOCAL_RULES_BYTES_MAX: usize = 32 * 1024;
/// Those of all agents of one control plane node, which share a gRPC message with their health.
pub const LOCAL_RULES_TOTAL_BYTES_MAX: usize = 512 * 1024;
/// A cluster's list of Gateways, routes and certificates: about 500 of them.
pub const INVENTORY_BYTES_MAX: usize = 64 * 1024;
/// Those of all agents of one control plane node, which share a gRPC message with their health.
pub const INVENTORY_TOTAL_BYTES_MAX: usize = 512 * 1024;
/// Endpoints that one gateway lists: with 300 bytes each, a small part of a gRPC message.
pub const ENDPOINTS_LISTED_MAX: usize = 2_000;
/// Those of all clusters in one response.
pub const ENDPOINTS_LISTED_TOTAL_MAX: usize = 20_000;
/// Certificates that one component reports: its own, and one for each of 255 host names.
pub const COMPONENT_CERTIFICATES_MAX: usize = 256;
/// An edge warns this long before a certificate expires, but only in the last sixth of its
/// lifetime, because ACME clients renew when a third is left.
pub const EDGE_CERTIFICATE_WARNING_TIME: Duration = Duration::from_secs(14 * 24 * 3_600);
pub const EDGE_CERTIFICATE_WARNING_DIVISOR: u32 = 6;

/// Exceptions of one export, and labels or ports of one exception; they are sent with its import.
pub const DIRECT_ACCESS_ITEMS_MAX: usize = 16;
/// Addresses in one round of probes. With the concurrency below, a round takes at most 16 s.
pub const PROBE_ADDRESSES_MAX: usize = 2_048;
/// Sockets that a round of probes has open at a time.
pub const PROBE_CONCURRENCY: usize = 256;
/// How long a probe waits for a connection; long enough for one lost SYN.
pub const PROBE_CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// The client IP affinity timeout if a Service sets none (Kubernetes: 3 hours).
pub const KUBERNETES_AFFINITY_S_DEFAULT: u32 = 10_800;

// health and load balancing

/// A peer gateway gets no calls once it has been unresponsive for the longer of this and
/// `PEER_SILENCE_PTOS` probe timeouts.
pub const PEER_SILENCE_MIN: Duration = Duration::from_secs(1);
/// Probe timeouts (RFC 9002, section 6.2) of silence.
pub const PEER_SILENCE_PTOS: u32 = 3;
/// Interval at which a tunnel connection's liveness is checked and its windows are resized. A tenth
/// of `PEER_SILENCE_MIN`.
pub const TUNNEL_TICK: Duration = Duration::from_millis(100);
/// A quarter of `PEER_SILENCE_MIN`, so three probes must be lost before a peer counts as dead.
pub const TUNNEL_KEEP_ALIVE: Duration = Duration::from_millis(250);

// HTTP/1.1 through the gateway

/// The time allowed for receiving all headers, counted from their first byte.
pub const HTTP_HEAD_TIMEOUT: Duration = Duration::from_secs(15);

// traffic statistics

/// How often a gateway reports statistics, and the step of a time series. Short enough to show a
/// change at once, long enough to stay near a thousand reports a second.
pub const TRAFFIC_INTERVAL: Duration = Duration::from_secs(2);
/// The default window of rates: long enough for the p95 of a slow service, yet still current.
pub const TRAFFIC_WINDOW_DEFAULT: Duration = Duration::from_secs(30);
/// The longest window of rates: everything that is retained.
pub const TRAFFIC_WINDOW_MAX: Duration = Duration::from_secs(300);
/// How far back Prometheus is queried: a month.
pub const TRAFFIC_HISTORY_MAX: Duration = Duration::from_secs(31 * 24 * 3600);
/// A gateway that has not reported for this long is unreachable: a lease, as for any component.
pub const TRAFFIC_STALE_AFTER: Duration = LEASE;
/// The longest reporting interval. A worker that stalls for longer starts over, leaving a gap.
pub const TRAFFIC_SPAN_MAX: Duration = Duration::from_secs(60);
/// Distinct (caller, service, backend, destination) entries in one report, at 300 bytes of JSON
/// each. The rest are aggregated.
pub const TRAFFIC_ENTRIES_MAX: usize = 1_024;
/// Distinct statuses in one entry of a report, at 20 bytes of JSON each. A service rarely has five.
pub const TRAFFIC_STATUSES_MAX: usize = 16;
/// Peer gateways in one report.
pub const TRAFFIC_LINKS_MAX: usize = 1_024;

// global rate limits

/// How often gateways report demand and receive their shares. Shares follow a change in demand
/// within two seconds, at two small messages per interval.
pub const QUOTA_INTERVAL: Duration = Duration::from_millis(500);

// rollouts

/// The shortest step: gateways need a moment to apply new weights, and report every two seconds.
pub const ROLLOUT_STEP_MIN: Duration = Duration::from_secs(10);
/// The longest step; anything longer is a manual rollout.
pub const ROLLOUT_STEP_MAX: Duration = Duration::from_secs(30 * 24 * 3600);
/// Guards of one rollout: enough for two on each metric.
pub const ROLLOUT_GUARDS_MAX: usize = 8;
/// The default number of requests before guards can pass. With fewer, one error exceeds 1%.
pub const ROLLOUT_REQUESTS_DEFAULT: u64 = 100;
/// The default duration of each stage of a staged change: as long as the metrics that are retained.
pub const STAGE_TIME_DEFAULT: Duration = Duration::from_secs(300);
/// Stages of one change; a stage may have many clusters.
pub const STAGES_MAX: usize = 16;
/// Objects of one staged change: the routes and policies of a dozen services.
pub const STAGED_OBJECTS_MAX: usize = 64;
/// Callers whose denials a staged change accepts, at about 100 bytes each.
pub const STAGED_CALLERS_MAX: usize = 128;

// Imports on demand

/// How long a requested service stays imported without use: long enough for a daily job whose
/// client never resolves a name again. The least is the TTL of a DNS answer.
pub const IMPORT_IDLE_TIMEOUT_DEFAULT: Duration = Duration::from_secs(24 * 3_600);
pub const IMPORT_IDLE_TIMEOUT_MIN: Duration = Duration::from_secs(5);
pub const IMPORT_IDLE_TIMEOUT_MAX: Duration = Duration::from_secs(90 * 24 * 3_600);
/// Services in a cluster's `spec.imports.always`, which every one of its components gets.
pub const IMPORTS_ALWAYS_MAX: usize = 1_000;
/// Services in one request for imports, which becomes one command of the log.
pub const IMPORT_REQUEST_SERVICES_MAX: usize = 1_000;
/// How long a first lookup waits for its import. Resolvers give up after 5 s.
pub const IMPORT_WAIT_MAX: Duration = Duration::from_secs(4);
/// How often a component looks for imports that it has used.
pub const IMPORT_RENEWAL_INTERVAL: Duration = Duration::from_secs(1);

/// Ranges in one list of allowed or denied clients. Each request is compared with all of them.
pub const EDGE_CLIENT_RANGES_MAX: usize = 256;
/// One `ca.crt`: about forty certificates. It travels in every table that uses it.
pub const CA_BUNDLE_BYTES_MAX: usize = 64 * 1024;
/// The CA certificates of a cluster's BackendTLSPolicies: a quarter of the largest message.
pub const BACKEND_TLS_BYTES_MAX: usize = 2 * 1024 * 1024;

/// Machines of one fleet. Each keeps a connection to every agent.
pub const HOSTS_PER_FLEET_MAX: usize = 2_000;
/// Identities, and services, in one token for hosts. A fleet's table repeats them for each host.
pub const HOST_PATTERNS_MAX: usize = 16;
/// Services of one host, which probes them every second.
pub const HOST_SERVICES_MAX: usize = 64;
/// A host is not forgotten while it reconnects, and is not kept once its certificate is useless.
pub const HOST_FORGET_AFTER_MIN: Duration = Duration::from_secs(10);
pub const HOST_FORGET_AFTER_MAX: Duration = CERTIFICATE_GRACE;
/// How often an agent asks for its fleet's members, and so how long a revocation takes.
pub const FLEET_POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How long the control plane holds the poll of a fleet's only machine. Below the idle timeouts of
/// common proxies.
pub const FLEET_POLL_WAIT_MAX: Duration = Duration::from_secs(20);

/// The path at which an export names its OpenAPI document. It is stored in Raft.
pub const API_SOURCE_PATH_BYTES_MAX: usize = 256;
/// Operations of one service in the API catalog. Access is reviewed for each at every request.
pub const API_OPERATIONS_MAX: usize = 500;
/// An operation's path and method, and its summary or an API's title: a line of a table.
pub const API_PATH_BYTES_MAX: usize = 256;
pub const API_METHOD_BYTES_MAX: usize = 16;
pub const API_TEXT_CHARS_MAX: usize = 160;
/// Why an API could not be fetched.
pub const API_ERROR_CHARS_MAX: usize = 400;
/// Services of one cluster whose API is fetched. Each costs a request in every interval.
pub const APIS_PER_CLUSTER_MAX: usize = 500;
/// One cluster's operations as JSON, which a control plane node keeps in memory.
pub const API_LISTINGS_BYTES_MAX: usize = 2 * 1024 * 1024;
/// How often an agent fetches an API again. APIs change with deployments, not by the second.
pub const API_FETCH_INTERVAL: Duration = Duration::from_secs(60);
/// An older list is stale, even if no failure was reported: two fetches are then overdue.
pub const API_STALE_AFTER: Duration = Duration::from_secs(180);

/// WebAssembly filters in one policy or setting. A request passes them one after the other.
pub(crate) const WASM_FILTERS_MAX: usize = 4;
/// The services that one filter may call. Every cluster gets their entries.
pub(crate) const WASM_UPSTREAMS_MAX: usize = 8;
/// A filter's configuration is copied into the entry of each of its services.
pub(crate) const WASM_CONFIGURATION_BYTES_MAX: usize = 16 * 1024;
/// A filter's URL and names; enough for a signed URL.
pub(crate) const WASM_TEXT_BYTES_MAX: usize = 2048;

/// How often a tap collects calls from the gateways: often enough to look live.
pub const TAP_POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Calls that one poll delivers, so 200 a second: more than anybody reads.
pub const TAP_CALLS_PER_POLL_MAX: usize = 100;
/// A gateway drops a tap that is not polled for this long. It outlasts two slow polls.
pub const TAP_LEASE: Duration = Duration::from_secs(5);
/// How long a tap lasts, so that a forgotten one ends.
pub const TAP_TIME_DEFAULT: Duration = Duration::from_secs(600);
pub const TAP_TIME_MAX: Duration = Duration::from_secs(3600);
/// Bytes of each text in a tapped call or a filter, such as a path or an error message.
pub const TAP_TEXT_BYTES_MAX: usize = 512;
/// Statuses in one filter: more than the classes and outcomes together.
pub(crate) const TAP_STATUSES_MAX: usize = 16;
/// Failed attempts that a tapped call lists; its count of attempts includes all.
pub const TAP_ATTEMPTS_MAX: usize = 8;
