//! The agent's limits, each with its unit and reason. Also re-exports the shared limits.

use std::time::Duration;

pub(crate) use rialto_discovery::limits::*;

// control streams

/// How long the control plane may take to commit or reject a report before the session is dropped.
/// Allows for two commits, because the first may have gone to a lost leader.
pub(crate) const REPORT_TIMEOUT: Duration = Duration::from_secs(10);
/// The same for a batch of statements, which the control plane retries across an election.
pub(crate) const STATEMENTS_TIMEOUT: Duration = Duration::from_secs(20);
/// How often statuses are compared with statements, to repair a command that was committed late.
pub(crate) const STATEMENTS_COMPARE_INTERVAL: Duration = Duration::from_secs(10);

// agent

/// How long a disconnected gateway stays in the report. It outlasts a restart; peers detect a dead
/// gateway within seconds anyway.
pub(crate) const GATEWAY_RETENTION: Duration = Duration::from_secs(60);
/// The capacity of the main loop's queues of health check results and gateway events.
pub(crate) const AGENT_EVENTS_MAX: usize = 1_024;
/// Concurrent active health checks; further ones are queued.
pub(crate) const CHECKS_CONCURRENT_MAX: usize = 256;
/// The offset between first health checks, which keeps them from running in bursts.
pub(crate) const CHECK_SPACING: Duration = Duration::from_millis(4);
/// A health check starts up to this much early, to share a wake-up with others: a dozen of them.
pub(crate) const CHECK_BATCH_TIME: Duration = Duration::from_millis(50);
/// Results of health checks are published this long after the previous update, at the earliest.
/// Each update costs the agent, its gateways and their peers a pass over all services.
pub(crate) const CHECK_RESULTS_INTERVAL: Duration = Duration::from_millis(100);
/// The health check of an external server, which is farther away and belongs to somebody else.
pub(crate) const EXTERNAL_CHECK_INTERVAL: Duration = Duration::from_secs(5);
pub(crate) const EXTERNAL_CHECK_TIMEOUT: Duration = Duration::from_secs(3);
/// Concurrent lookups of external servers. Each holds two sockets.
pub(crate) const EXTERNAL_LOOKUPS_MAX: usize = 64;
/// How long one round of lookups may delay its results.
pub(crate) const EXTERNAL_ROUND_TIME_MAX: Duration = Duration::from_secs(10);
/// How often changing addresses of external services are stored; some names change at each lookup.
pub(crate) const EXTERNAL_STORE_INTERVAL: Duration = Duration::from_secs(30);
/// Bytes of the response headers of a health check.
pub(crate) const CHECK_HEADER_BYTES_MAX: usize = 16 * 1024;

// edge gateways

/// YAML files in the directory of Gateways and routes; each costs one `stat` a second.
pub(crate) const EDGE_FILES_MAX: usize = 4_096;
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
/// How long the EndpointSlice of an edge's stopping pod may wait behind those of the gateways.
pub(crate) const EDGE_SLICE_WAIT_MAX: Duration = Duration::from_secs(300);
/// How long an edge's stopping pod keeps listening by default. A cloud load balancer stops using a
/// node after two or three failed checks, which are 5 to 10 s apart.
pub(crate) const EDGE_HANDOVER_TIME: Duration = Duration::from_secs(20);
/// How long its open connections may then take by default, as for gateways.
pub(crate) const EDGE_DRAIN_TIME: Duration = Duration::from_secs(25);
/// The time that it gets beyond those three, before the kubelet kills it.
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
/// Identities of starting pods in the local table. A gateway tries each for a denied, unknown
/// caller; pods beyond it get 403 instead of 503 until their address is known.
pub(crate) const PENDING_CALLERS_MAX: usize = 512;
/// The interval of reconciliation when nothing changes.
pub(crate) const KUBERNETES_RESYNC: Duration = Duration::from_secs(30);
/// Attempts to reclaim a deleted Service's address, and the delay between them. Kubernetes frees
/// the address shortly after the deletion.
pub(crate) const KUBERNETES_ADDRESS_TRIES: u32 = 5;
pub(crate) const KUBERNETES_ADDRESS_DELAY: Duration = Duration::from_millis(400);
/// Services with failing endpoints that get a finding, so that a full outage does not list them
/// all.
pub(crate) const FAILING_SERVICES_SHOWN_MAX: usize = 16;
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
/// A machine keeps its endpoints for this long after its last message, so a reload loses none.
pub(crate) const MACHINE_GRACE: Duration = Duration::from_secs(5);
/// `check` names a refused copy of a gateway machine for longer than systemd waits to restart it.
pub(crate) const MACHINE_COPY_REPORTED_FOR: Duration = Duration::from_secs(60);
/// The interval of heartbeats between agents, and of their attempts to connect.
pub(crate) const MACHINE_HEARTBEAT: Duration = Duration::from_millis(500);
/// Changes of other machines are collected for this long, because a thousand may start together.
pub(crate) const ROSTER_INTERVAL: Duration = Duration::from_millis(200);
/// How often the agent tests that the port of a host with services can be reached.
pub(crate) const HOST_PROBE_INTERVAL: Duration = Duration::from_secs(10);
/// One host's report, and the findings in it.
pub(crate) const HOST_REPORT_BYTES_MAX: usize = 256 * 1024;
pub(crate) const HOST_FINDINGS_MAX: usize = 8;
/// Machines that one finding names.
pub(crate) const MACHINES_NAMED_MAX: usize = 5;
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

// the API catalog

/// One attempt to fetch an API. A framework may generate its document at the first request.
pub(crate) const API_FETCH_TIMEOUT: Duration = Duration::from_secs(10);
/// Attempts at a time, each of which may hold a whole document in memory.
pub(crate) const API_FETCHES_CONCURRENT_MAX: usize = 4;
/// The least time between attempts for one service, however often its endpoints change.
pub(crate) const API_FETCH_GAP: Duration = Duration::from_secs(3);
/// Early attempts after a failure, for a server that is still starting.
pub(crate) const API_RETRIES_MAX: u32 = 3;
/// The least time between reports to the control plane, each of which has all operations.
pub(crate) const API_REPORT_GAP: Duration = Duration::from_secs(2);
