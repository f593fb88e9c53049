//! The agent's limits, each with its unit and reason. Also re-exports the shared limits.

use std::ops::RangeInclusive;
use std::time::Duration;

pub(crate) use rialto_types::limits::*;

// control streams

/// How long the control plane may take to commit or reject a report before the session is dropped.
/// Allows for two commits, because the first may have gone to a lost leader.
pub(crate) const REPORT_TIMEOUT: Duration = Duration::from_secs(10);
/// The same for a batch of statements, which the control plane retries across an election.
pub(crate) const STATEMENTS_TIMEOUT: Duration = Duration::from_secs(20);
/// How often statuses are compared with statements, to repair a command that was committed late.
pub(crate) const STATEMENTS_COMPARE_INTERVAL: Duration = Duration::from_secs(10);

// agent

/// The poll interval of a static registry file. One `stat` a second costs nothing, and changes
/// appear to apply at once.
pub(crate) const STATIC_FILE_POLL: Duration = Duration::from_secs(1);
/// The coarsest file system timestamp resolution. A file modified more recently is read again,
/// because a further change could have the same timestamp.
pub(crate) const STATIC_FILE_MTIME_RESOLUTION: Duration = Duration::from_secs(2);
/// Errors shown for one static registry file; a broken file tends to repeat them.
pub(crate) const STATIC_FILE_ERRORS_MAX: usize = 20;
/// Endpoints and callers per cluster: enough for a large cluster plus Rialto's own components.
pub(crate) const ENDPOINTS_PER_CLUSTER_MAX: usize = 50_000;
pub(crate) const CALLERS_PER_CLUSTER_MAX: usize = 50_000;
/// How long a disconnected gateway stays in the report. It outlasts a restart; peers detect a dead
/// gateway within seconds anyway.
pub(crate) const GATEWAY_RETENTION: Duration = Duration::from_secs(60);
/// The capacity of the main loop's queues of health check results and gateway events.
pub(crate) const AGENT_EVENTS_MAX: usize = 1_024;
/// Concurrent active health checks; further ones are queued.
pub(crate) const CHECKS_CONCURRENT_MAX: usize = 256;
/// The offset between first health checks, which keeps them from running in bursts.
pub(crate) const CHECK_SPACING: Duration = Duration::from_millis(4);
/// Results of health checks are published this long after the previous update, at the earliest.
/// Each update costs the agent, its gateways and their peers a pass over all services.
pub(crate) const CHECK_RESULTS_INTERVAL: Duration = Duration::from_millis(100);
/// The health check interval. With two failures, a dead endpoint is removed within 5 s; the
/// gateways' outlier detection is faster still.
pub(crate) const CHECK_INTERVAL_DEFAULT: Duration = Duration::from_secs(2);
pub(crate) const CHECK_INTERVAL_MIN: Duration = Duration::from_millis(100);
pub(crate) const CHECK_INTERVAL_MAX: Duration = Duration::from_secs(3600);
/// The health check timeout, capped at the interval.
pub(crate) const CHECK_TIMEOUT_DEFAULT: Duration = Duration::from_secs(1);
/// Consecutive failures that mark an endpoint unhealthy, and successes that mark it healthy. One
/// lost packet must not move traffic, while one success proves that the endpoint is up.
pub(crate) const CHECK_UNHEALTHY_AFTER_DEFAULT: u32 = 2;
pub(crate) const CHECK_HEALTHY_AFTER_DEFAULT: u32 = 1;
/// The health check of an external server, which is farther away and belongs to somebody else.
pub(crate) const EXTERNAL_CHECK_INTERVAL: Duration = Duration::from_secs(5);
pub(crate) const EXTERNAL_CHECK_TIMEOUT: Duration = Duration::from_secs(3);
/// Concurrent lookups of external servers. Each holds two sockets.
pub(crate) const EXTERNAL_LOOKUPS_MAX: usize = 64;
/// How long one round of lookups may delay its results.
pub(crate) const EXTERNAL_ROUND_TIME_MAX: Duration = Duration::from_secs(10);
/// How often changing addresses of external services are stored; some names change at each lookup.
pub(crate) const EXTERNAL_STORE_INTERVAL: Duration = Duration::from_secs(30);
/// The maximum of both thresholds.
pub(crate) const CHECK_THRESHOLD_MAX: u32 = 100;
/// Bytes of the response headers of a health check.
pub(crate) const CHECK_HEADER_BYTES_MAX: usize = 16 * 1024;

// name resolution

/// Bytes of exported metadata of all services of one source. A full report is one Raft command of
/// at most 4 MiB.
pub(crate) const SOURCE_METADATA_BYTES_MAX: usize = 1024 * 1024;
/// The timeout of one DNS query, and the attempts per name server; the C library's are 5 s and 2.
pub(crate) const RESOLVE_TIMEOUT: Duration = Duration::from_secs(2);
pub(crate) const RESOLVE_ATTEMPTS: usize = 2;
/// Name servers and search domains taken from `resolv.conf`, as in the C library.
pub(crate) const NAME_SERVERS_MAX: usize = 3;
pub(crate) const SEARCH_DOMAINS_MAX: usize = 6;
/// The range of a record's TTL. Consul answers with 0, and a day-long TTL would outlast a move.
pub(crate) const RESOLVE_TTL_MIN: Duration = Duration::from_secs(1);
pub(crate) const RESOLVE_TTL_MAX: Duration = Duration::from_secs(300);
/// How soon a name is resolved again that failed, does not exist, or is in `/etc/hosts`.
pub(crate) const RESOLVE_RETRY: Duration = Duration::from_secs(5);
/// Records taken from one response: more than a load balancer or a service's SRV set has.
pub(crate) const RESOLVE_RECORDS_MAX: usize = 256;

// existing registries

/// Bytes of a registry's response: 50,000 instances of 2 KiB, with headroom.
pub(crate) const REGISTRY_RESPONSE_BYTES_MAX: usize = 128 * 1024 * 1024;
/// The timeout of a request to a registry, other than a long poll.
pub(crate) const REGISTRY_REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// Characters of a registry's own error text that are shown.
pub(crate) const REGISTRY_ERROR_CHARS_MAX: usize = 200;
/// How long instances are kept that a restarted registry does not list. Eureka's clients register
/// again within one lease of 90 s, and Consul's agents within 60 s in a small datacenter.
pub(crate) const REGISTRY_RESTART_GRACE: Duration = Duration::from_secs(90);
/// How often published entries are compared with the registry when nothing changes.
pub(crate) const PUBLISH_RESYNC: Duration = Duration::from_secs(30);
/// Existing registries of one agent; each has its own tasks and its own file.
pub(crate) const SOURCES_MAX: usize = 16;
/// Instances up to which a source has the default health check interval: 200 checks a second.
pub(crate) const SMALL_SOURCE_INSTANCES_MAX: usize = 400;
/// The interval beyond that. Checks share the agent's thread, and would delay changes.
pub(crate) const LARGE_SOURCE_CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// The longest `restartGrace`; a longer one would only keep dead instances.
pub(crate) const REGISTRY_RESTART_GRACE_MAX: Duration = Duration::from_secs(3_600);
/// Bytes of a service's name in a registry: room for a Java package and class.
pub(crate) const REGISTRY_NAME_BYTES_MAX: usize = 255;
/// The fewest instances whose loss between two polls may mean a restart. Fewer are an ordinary
/// deployment, even in a small registry.
pub(crate) const REGISTRY_MASS_LOSS_MIN: usize = 4;
/// How long the first local table waits for sources and names that have no stored result.
pub(crate) const DISCOVERY_START_WAIT: Duration = Duration::from_secs(15);
/// How long a later change waits for a new name, so that its endpoint does not vanish meanwhile.
pub(crate) const DISCOVERY_NAME_WAIT: Duration = Duration::from_millis(500);
/// Names that are kept resolved, and lookups in flight.
pub(crate) const NAMES_MAX: usize = 10_000;
pub(crate) const LOOKUPS_CONCURRENT_MAX: usize = 128;
/// How long Consul may hold a blocking query: less than the idle timeout of common proxies.
pub(crate) const CONSUL_WAIT: Duration = Duration::from_secs(50);
/// How often a Consul server that holds a blocking query is asked whether it has a leader.
pub(crate) const CONSUL_LEADER_INTERVAL: Duration = Duration::from_secs(5);
/// How long stored names wait for the stored snapshot, which says which addresses are virtual.
pub(crate) const NAMES_SNAPSHOT_WAIT: Duration = Duration::from_secs(2);
/// The least time between the starts of two queries, so that a busy catalog is read in batches.
pub(crate) const CONSUL_QUERY_INTERVAL_MIN: Duration = Duration::from_millis(200);
/// Consul's limits for a service's metadata: pairs, and bytes of a key and of a value.
pub(crate) const CONSUL_META_PAIRS_MAX: usize = 64;
pub(crate) const CONSUL_META_KEY_BYTES_MAX: usize = 128;
pub(crate) const CONSUL_META_VALUE_BYTES_MAX: usize = 512;
/// Concurrent writes to a registry; Consul accepts 200 connections from one address.
pub(crate) const PUBLISH_CONCURRENCY: usize = 8;
/// How long to batch changes before publishing them.
pub(crate) const PUBLISH_DEBOUNCE: Duration = Duration::from_millis(50);

// self-registration

/// Registered instances. Each change rewrites one file with all of them.
pub(crate) const REGISTRATIONS_MAX: usize = 10_000;
/// The same for one token by default, so that one team cannot use up the whole limit.
pub(crate) const REGISTRATIONS_PER_TOKEN_DEFAULT: usize = 1_000;
/// Tokens of one agent. Their files are read for each request.
pub(crate) const REGISTRATION_TOKENS_MAX: usize = 64;
/// Characters that a token has at least, so that it cannot be guessed.
pub(crate) const REGISTRATION_TOKEN_CHARS_MIN: usize = 16;
/// The time without a heartbeat after which an instance is removed.
pub(crate) const REGISTRATION_TTL_DEFAULT: Duration = Duration::from_secs(30);
pub(crate) const REGISTRATION_TTL_MIN: Duration = Duration::from_secs(1);
pub(crate) const REGISTRATION_TTL_MAX: Duration = Duration::from_secs(24 * 3_600);
/// Bytes of a request's body, which has a few short fields.
pub(crate) const REGISTRATION_BODY_BYTES_MAX: usize = 4 * 1024;
/// Bytes of a request's headers: the least that hyper accepts.
pub(crate) const REGISTRATION_HEADER_BYTES_MAX: usize = 8 * 1024;
/// Open connections, and those of one address. Each carries one request.
pub(crate) const REGISTRATION_CONNECTIONS_MAX: usize = 512;
pub(crate) const REGISTRATION_CONNECTIONS_PER_ADDRESS_MAX: usize = 64;
/// The lifetime of such a connection.
pub(crate) const REGISTRATION_CONNECTION_TIME_MAX: Duration = Duration::from_secs(10);
/// The pause after `accept` has failed, as it does without free file descriptors.
pub(crate) const REGISTRATION_ACCEPT_PAUSE: Duration = Duration::from_millis(100);

// Eureka and ZooKeeper

/// How often Eureka is read. By default its server renews the response only every 30 s.
pub(crate) const EUREKA_POLL_DEFAULT: Duration = Duration::from_secs(10);
pub(crate) const EUREKA_POLL_RANGE: RangeInclusive<Duration> =
    Duration::from_secs(1)..=Duration::from_secs(300);
/// How often a published instance's lease is renewed. The server's self-preservation expects this.
pub(crate) const EUREKA_RENEW_INTERVAL: Duration = Duration::from_secs(30);
/// How long a published instance outlives the agent, since gateways work without it. The minimum is
/// three renewals; the server's arithmetic overflows at 24 days.
pub(crate) const EUREKA_LEASE_DEFAULT: Duration = Duration::from_secs(3600);
pub(crate) const EUREKA_LEASE_RANGE: RangeInclusive<Duration> =
    Duration::from_secs(90)..=Duration::from_secs(7 * 86_400);
/// The session timeout, which also limits how long a request waits for a lost ensemble.
pub(crate) const ZOOKEEPER_SESSION_TIMEOUT: Duration = Duration::from_secs(20);
/// How long a server may be silent before the next one is tried.
pub(crate) const ZOOKEEPER_CONNECTION_TIMEOUT: Duration = Duration::from_secs(5);
/// How long changes are collected, because a starting provider writes a node for each interface.
pub(crate) const ZOOKEEPER_CHANGE_DELAY: Duration = Duration::from_millis(200);
/// How often all nodes are read again although no watch fired.
pub(crate) const ZOOKEEPER_RESYNC: Duration = Duration::from_secs(300);
/// Directories that are read at a time, and nodes in each. Together they stay below the 1,000
/// outstanding requests at which a server throttles all its clients.
pub(crate) const ZOOKEEPER_REQUESTS_CONCURRENT_MAX: usize = 16;
/// Nodes that are kept: 50,000 instances with four Dubbo interfaces each.
pub(crate) const ZOOKEEPER_NODES_MAX: usize = 250_000;

// edge gateways

/// YAML files in the directory of Gateways and routes; each costs one `stat` a second.
pub(crate) const EDGE_FILES_MAX: usize = 4_096;
/// The nesting of such a file. A backend's header filter is at depth 12.
pub(crate) const EDGE_FILE_DEPTH_MAX: usize = 32;
/// Findings about one namespace's Gateways and routes, so that they hide no other team's.
pub(crate) const EDGE_FINDINGS_MAX: usize = 16;
/// The same for all namespaces, which keeps the agent's diagnostics within one message.
pub(crate) const EDGE_FINDINGS_TOTAL_MAX: usize = 128;
/// How long a route that is in no file keeps its age: editors and deployments replace files.
pub(crate) const EDGE_ROUTE_ABSENCE_MAX: Duration = Duration::from_secs(60);
/// A write is reported once it has been refused for this long. A freed cluster IP takes 2 s.
pub(crate) const REFUSED_WRITE_DELAY: Duration = Duration::from_secs(3);
/// A refused write that is not retried within this time, longer than a resync, is no longer wanted.
pub(crate) const REFUSED_WRITE_TTL: Duration = Duration::from_secs(35);
/// Refused objects that the agent remembers, at under 1 KiB each.
pub(crate) const REFUSED_WRITES_MAX: usize = 4_096;
/// How long an edge's stopping pod keeps listening by default. A cloud load balancer stops using a
/// node after two or three failed checks, which are 5 to 10 s apart.
pub(crate) const EDGE_HANDOVER_TIME: Duration = Duration::from_secs(20);
/// How long its open connections may then take by default, as for gateways.
pub(crate) const EDGE_DRAIN_TIME: Duration = Duration::from_secs(25);
/// The time that it gets beyond those two, before the kubelet kills it.
pub(crate) const EDGE_EXIT_TIME: Duration = Duration::from_secs(10);
/// How long a new pod is ready before an old one stops, so that load balancers have found its node.
pub(crate) const EDGE_READY_TIME_MIN: Duration = Duration::from_secs(10);
/// How far ahead of the agent's clock an edge may move the local table's epoch: more than the clock
/// of an earlier agent was plausibly wrong.
pub(crate) const EDGE_EPOCH_AHEAD_MAX: Duration = Duration::from_secs(7 * 24 * 3_600);
/// Addresses in a Gateway's status; the CRD's own limit.
pub(crate) const GATEWAY_ADDRESSES_MAX: usize = 16;

// agent in Kubernetes

/// Probes of one address of a load balancer, and the time for each. Packets may be lost.
pub(crate) const HOST_PROBE_ATTEMPTS: u32 = 3;
pub(crate) const HOST_PROBE_TIMEOUT: Duration = Duration::from_millis(500);
/// The interval and timeout for resolving a load balancer's host name and probing its addresses.
pub(crate) const HOST_LOOKUP_INTERVAL: Duration = Duration::from_secs(10);
pub(crate) const HOST_LOOKUP_TIMEOUT: Duration = Duration::from_secs(10);
/// The interval of cluster diagnostics. An operator who fixed something checks again soon.
pub(crate) const DIAGNOSE_INTERVAL: Duration = Duration::from_secs(15);
/// The timeout of one query to a gateway, and the attempts per resolver.
pub(crate) const DIAGNOSE_TIMEOUT: Duration = Duration::from_secs(2);
pub(crate) const DIAGNOSE_ATTEMPTS: u32 = 2;
/// Connections made to test the source address; each may reach any gateway.
pub(crate) const DIAGNOSE_PROBES: usize = 4;
/// Bytes of a gateway's response: HTTP headers and an address.
pub(crate) const DIAGNOSE_RESPONSE_BYTES_MAX: u64 = 4 * 1024;
/// Cached objects per kind: as many as the agent may report, including pods and slices that are
/// neither endpoints nor callers.
pub(crate) const KUBERNETES_OBJECTS_MAX: usize = 50_000;
/// Objects per list page, as in kubectl and client-go.
pub(crate) const KUBERNETES_PAGE_OBJECTS: usize = 500;
/// Bytes of one response: a page of 20 KiB pods, with headroom.
pub(crate) const KUBERNETES_RESPONSE_BYTES_MAX: usize = 32 * 1024 * 1024;
/// The backoff for throttled requests, unless the server sends `Retry-After`.
pub(crate) const KUBERNETES_RETRY_MIN: Duration = Duration::from_millis(500);
pub(crate) const KUBERNETES_RETRY_MAX: Duration = Duration::from_secs(5);
pub(crate) const KUBERNETES_RETRIES_MAX: u32 = 3;
/// The timeout of API requests other than watches.
pub(crate) const KUBERNETES_REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// The server-side watch timeout, which spreads load over API server replicas.
pub(crate) const KUBERNETES_WATCH_MAX: Duration = Duration::from_secs(300);
/// The minimum time between the starts of two watches. A watch that ends sooner counts as failed.
pub(crate) const KUBERNETES_WATCH_MIN: Duration = Duration::from_secs(1);
/// The maximum delay between attempts, even if the API server asks for more.
pub(crate) const KUBERNETES_WAIT_MAX: Duration = Duration::from_secs(60);
/// Concurrent writes: few compared with an API server's default of 200 in-flight mutations.
pub(crate) const KUBERNETES_CONCURRENCY: usize = 8;
/// How often to check whether a missing kind has been installed.
pub(crate) const KUBERNETES_MISSING_KIND_POLL: Duration = Duration::from_secs(30);
/// How long to distrust node status after Kubernetes was wrong about the agent's own node. Kubelets
/// report every 10 s, and slices lag behind pods.
pub(crate) const KUBERNETES_NODE_GRACE: Duration = Duration::from_secs(60);
/// The interval of reconciliation when nothing changes.
pub(crate) const KUBERNETES_RESYNC: Duration = Duration::from_secs(30);
/// Attempts to reclaim a deleted Service's address, and the delay between them. Kubernetes frees
/// the address shortly after the deletion.
pub(crate) const KUBERNETES_ADDRESS_TRIES: u32 = 5;
pub(crate) const KUBERNETES_ADDRESS_DELAY: Duration = Duration::from_millis(400);
/// Services with failing endpoints that get a finding, so that a full outage does not list them
/// all.
pub(crate) const FAILING_SERVICES_SHOWN_MAX: usize = 16;
/// Items listed in one finding, so that it fits on a line.
pub(crate) const FINDING_ITEMS_MAX: usize = 8;
/// The connect timeout for probing another cluster's pod. Allows for a slow first packet.
pub(crate) const POD_PROBE_TIMEOUT: Duration = Duration::from_secs(2);
/// The pause between rounds of NetworkPolicies and probes; a round costs two lists per service.
pub(crate) const NETWORK_POLICY_INTERVAL: Duration = Duration::from_secs(15);
/// The same while no export denies direct calls, when a round only looks for leftovers.
pub(crate) const NETWORK_POLICY_IDLE_INTERVAL: Duration = Duration::from_secs(600);
/// Objects in one list of a round, which are all in memory.
pub(crate) const NETWORK_POLICY_OBJECTS_MAX: usize = 50_000;
/// Characters of a condition's message; Kubernetes' own limit.
pub(crate) const KUBERNETES_MESSAGE_CHARS_MAX: usize = 32_768;
/// Endpoints per EndpointSlice, as in Kubernetes' own controller.
pub(crate) const SLICE_ENDPOINTS_MAX: usize = 100;
/// How long to batch changes, so that a rollout causes only some tens of updates.
pub(crate) const KUBERNETES_DEBOUNCE: Duration = Duration::from_millis(20);
/// How long to wait before writing the status of routes and policies. The control plane usually
/// answers within it, which saves the write of a pending status.
pub(crate) const STATUS_DEBOUNCE: Duration = Duration::from_millis(250);
/// The capacity of the queue of watch updates.
pub(crate) const KUBERNETES_UPDATES_MAX: usize = 1_024;
/// The Lease duration (client-go's default) and its renewal interval.
pub(crate) const KUBERNETES_LEASE: Duration = Duration::from_secs(15);
pub(crate) const KUBERNETES_LEASE_RENEW: Duration = Duration::from_secs(4);
/// Findings per component. An edge has up to four each about ports, certificates and routes.
pub(crate) const COMPONENT_FINDINGS_MAX: usize = 24;
/// The poll interval of pod metrics; kubelets measure every 15 s.
pub(crate) const USAGE_POLL: Duration = Duration::from_secs(10);
/// Services whose pod metrics are polled, at three requests each.
pub(crate) const USAGE_SERVICES_MAX: usize = 100;
/// How often a standby agent reads the Lease, so that it takes over within two seconds.
pub(crate) const KUBERNETES_LEASE_POLL: Duration = Duration::from_millis(400);
/// How long a stopping agent tries to release its Lease before leaving it to expire.
pub(crate) const KUBERNETES_LEAVE_TIME_MAX: Duration = Duration::from_secs(2);
/// How often the agent checks that its Secret still holds its identity.
pub(crate) const KUBERNETES_SECRET_POLL: Duration = Duration::from_secs(10);
/// How long past its timeout a watch may stay open before the agent drops it.
pub(crate) const KUBERNETES_WATCH_GRACE: Duration = Duration::from_secs(30);
/// The query interval while the cluster's DNS does not forward Rialto's names. An operator is
/// probably waiting for `rialto check` to pass.
pub(crate) const DIAGNOSE_DNS_RETRY: Duration = Duration::from_secs(1);
/// How often a disconnected agent looks for a new join token.
pub(crate) const TOKEN_FILE_POLL: Duration = Duration::from_secs(1);
/// The timeout of one attempt to redeem that token; the file may hold another by then.
pub(crate) const REJOIN_TIME_MAX: Duration = Duration::from_secs(20);
/// The maximum step by which an agent raises its epoch above its predecessor's. The step differs by
/// agent, so that two with the same predecessor do not choose the same epoch.
pub(crate) const EPOCH_STEP_MAX: u64 = 1_000;

/// Entries in a policy's status, as Gateway API's CRDs allow.
pub(crate) const POLICY_ANCESTORS_MAX: usize = 16;
