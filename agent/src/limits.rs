//! The bounds of an agent, each with its unit and its reason, beside those that several packages
//! share.

use std::time::Duration;

pub(crate) use rialto_types::limits::*;

// control streams

/// The bridge has decided on a report within this time, or the session is of no use: two commits,
/// because the first may have been for a leader that is gone.
pub(crate) const REPORT_TIMEOUT: Duration = Duration::from_secs(10);

// agent

/// How often a static registry file is looked at: one `stat` a second costs nothing measurable,
/// and a change is live sooner than a person can look.
pub(crate) const STATIC_FILE_POLL: Duration = Duration::from_secs(1);
/// A change within this time of the last look may hide behind an equal time stamp, so that the file
/// is read once more: no file system in use has coarser stamps.
pub(crate) const STATIC_FILE_MTIME_RESOLUTION: Duration = Duration::from_secs(2);
/// Faults of one static registry file that are shown; a broken file tends to repeat itself.
pub(crate) const STATIC_FILE_ERRORS_MAX: usize = 20;
/// Endpoints, and callers, of one cluster: a large one, with room for what its own parts have.
pub(crate) const ENDPOINTS_PER_CLUSTER_MAX: usize = 50_000;
pub(crate) const CALLERS_PER_CLUSTER_MAX: usize = 50_000;
/// A gateway that is gone is still reported this long: longer than a restart, and its peers notice
/// a dead one within seconds by themselves.
pub(crate) const GATEWAY_RETENTION: Duration = Duration::from_secs(60);
/// Results of health checks, and gateways' comings and goings, that wait for the agent's loop.
pub(crate) const AGENT_EVENTS_MAX: usize = 1_024;
/// Active health checks that run at once; more wait for a free place.
pub(crate) const CHECKS_CONCURRENT_MAX: usize = 256;
/// First checks start this far apart, so that many endpoints are not checked in one burst forever.
pub(crate) const CHECK_SPACING: Duration = Duration::from_millis(4);
/// Time between two checks of an endpoint: with two failures a dead one is left within 5 s, and
/// the gateways' own outlier ejection is faster still.
pub(crate) const CHECK_INTERVAL_DEFAULT: Duration = Duration::from_secs(2);
pub(crate) const CHECK_INTERVAL_MIN: Duration = Duration::from_millis(100);
pub(crate) const CHECK_INTERVAL_MAX: Duration = Duration::from_secs(3600);
/// A check that takes longer failed; never longer than its interval.
pub(crate) const CHECK_TIMEOUT_DEFAULT: Duration = Duration::from_secs(1);
/// Checks in a row that must fail before an endpoint is left, and succeed before it is used again:
/// one lost packet must not move traffic, one good answer is proof of life.
pub(crate) const CHECK_UNHEALTHY_AFTER_DEFAULT: u32 = 2;
pub(crate) const CHECK_HEALTHY_AFTER_DEFAULT: u32 = 1;
/// The largest such number.
pub(crate) const CHECK_THRESHOLD_MAX: u32 = 100;
/// Bytes of the head of an answer to a health check.
pub(crate) const CHECK_HEADER_BYTES_MAX: usize = 16 * 1024;

// agent in Kubernetes

/// The host name of a load balancer is looked up this often, as its records live for a minute or
/// so, and one lookup takes at most this long.
pub(crate) const HOST_LOOKUP_INTERVAL: Duration = Duration::from_secs(30);
pub(crate) const HOST_LOOKUP_TIMEOUT: Duration = Duration::from_secs(10);
/// The agent looks at its cluster this often; a person who repaired something looks again soon.
pub(crate) const DIAGNOSE_INTERVAL: Duration = Duration::from_secs(15);
/// One look at a resolver or gateway takes at most this long, and a resolver is asked so often.
pub(crate) const DIAGNOSE_TIMEOUT: Duration = Duration::from_secs(2);
pub(crate) const DIAGNOSE_ATTEMPTS: u32 = 2;
/// Bytes of a DNS answer by UDP that no network cuts (DNS Flag Day 2020).
pub(crate) const DNS_ANSWER_BYTES_MAX: usize = 1_232;
/// Connections by which a Service's gateways are asked for the source address that they see: each
/// goes to any of them.
pub(crate) const DIAGNOSE_PROBES: usize = 4;
/// Bytes of a gateway's answer: an address and the head of an HTTP answer.
pub(crate) const DIAGNOSE_RESPONSE_BYTES_MAX: u64 = 4 * 1024;
/// Objects of one kind that an agent holds: what it may report, with pods and slices that do not
/// count as endpoints or callers.
pub(crate) const KUBERNETES_OBJECTS_MAX: usize = 50_000;
/// Objects of one page of a list, as kubectl and client-go.
pub(crate) const KUBERNETES_PAGE_OBJECTS: usize = 500;
/// Bytes of one answer: a page of pods of 20 KiB, with room.
pub(crate) const KUBERNETES_RESPONSE_BYTES_MAX: usize = 32 * 1024 * 1024;
/// What the API server is too busy for is asked again after such pauses, or as it says itself.
pub(crate) const KUBERNETES_RETRY_MIN: Duration = Duration::from_millis(500);
pub(crate) const KUBERNETES_RETRY_MAX: Duration = Duration::from_secs(5);
pub(crate) const KUBERNETES_RETRIES_MAX: u32 = 3;
/// A request to the API server, watches excepted, has ended after this time.
pub(crate) const KUBERNETES_REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// The server ends a watch after this time at the latest, so that load spreads over its replicas.
pub(crate) const KUBERNETES_WATCH_MAX: Duration = Duration::from_secs(300);
/// A watch that ends sooner than this counts as trouble, and no two begin within it.
pub(crate) const KUBERNETES_WATCH_MIN: Duration = Duration::from_secs(1);
/// The longest wait between two attempts, also when the API server asks for more.
pub(crate) const KUBERNETES_WAIT_MAX: Duration = Duration::from_secs(60);
/// Objects that are written at once: few beside the 200 changes that an API server has under way by
/// default.
pub(crate) const KUBERNETES_CONCURRENCY: usize = 8;
/// How often it is looked whether a kind that the cluster did not have is there.
pub(crate) const KUBERNETES_MISSING_KIND_POLL: Duration = Duration::from_secs(30);
/// A control plane that was wrong of the agent's own node may be wrong of others for so long: a
/// kubelet is heard every 10 s, and slices follow pods.
pub(crate) const KUBERNETES_NODE_GRACE: Duration = Duration::from_secs(60);
/// What we wrote into the cluster is looked at this often, besides at each change.
pub(crate) const KUBERNETES_RESYNC: Duration = Duration::from_secs(30);
/// The address of a deleted Service is free a moment after the Service is gone: so often, and this
/// long apart, it is asked for before another one is taken.
pub(crate) const KUBERNETES_ADDRESS_TRIES: u32 = 5;
pub(crate) const KUBERNETES_ADDRESS_PAUSE: Duration = Duration::from_millis(400);
/// Services whose failing endpoints an agent tells: an outage of all is not told one by one.
pub(crate) const FAILING_SERVICES_SHOWN_MAX: usize = 16;
/// Things that one finding names, so that it stays a line.
pub(crate) const FINDING_ITEMS_MAX: usize = 8;
/// A pod of another cluster answers in this time, or is not reached: as a slow first packet.
pub(crate) const POD_PROBE_TIMEOUT: Duration = Duration::from_secs(2);
/// Characters of a condition's message, as Kubernetes has them.
pub(crate) const KUBERNETES_MESSAGE_CHARS_MAX: usize = 32_768;
/// Endpoints of one EndpointSlice, as Kubernetes' own controller.
pub(crate) const SLICE_ENDPOINTS_MAX: usize = 100;
/// Changes wait this long for others, so that a rollout is folded in some tens of steps.
pub(crate) const KUBERNETES_DEBOUNCE: Duration = Duration::from_millis(20);
/// Changes of all kinds that wait for the store.
pub(crate) const KUBERNETES_UPDATES_MAX: usize = 1_024;
/// A Lease that stood still for so long is free (client-go's default), and how often its holder
/// renews it.
pub(crate) const KUBERNETES_LEASE: Duration = Duration::from_secs(15);
pub(crate) const KUBERNETES_LEASE_RENEW: Duration = Duration::from_secs(4);
/// What one gateway or DNS proxy may tell of its machine: it looks at two things, with room.
pub(crate) const COMPONENT_FINDINGS_MAX: usize = 8;
/// How busy pods are is looked at this often: the kubelets measure every 15 s.
pub(crate) const USAGE_POLL: Duration = Duration::from_secs(10);
/// Services of which it is looked at: three requests each.
pub(crate) const USAGE_SERVICES_MAX: usize = 100;
/// How often a waiting agent looks at the Lease: it takes over within two seconds.
pub(crate) const KUBERNETES_LEASE_POLL: Duration = Duration::from_millis(400);
/// An agent that stops gives up its Lease within this time; else the Lease runs out.
pub(crate) const KUBERNETES_LEAVE_TIME_MAX: Duration = Duration::from_secs(2);
/// How often the agent looks whether its Secret still holds its identity.
pub(crate) const KUBERNETES_SECRET_POLL: Duration = Duration::from_secs(10);
/// A watch that the server has not ended so long after it should have is given up.
pub(crate) const KUBERNETES_WATCH_GRACE: Duration = Duration::from_secs(30);
/// While the cluster's DNS does not forward our names, it is asked this often: somebody is probably
/// waiting for `rialto check` to say that it does.
pub(crate) const DIAGNOSE_DNS_RETRY: Duration = Duration::from_secs(1);
/// How often an agent without a control plane looks for a new join token.
pub(crate) const TOKEN_FILE_POLL: Duration = Duration::from_secs(1);
/// One attempt to redeem it takes at most this long; the file may have another token by then.
pub(crate) const REJOIN_TIME_MAX: Duration = Duration::from_secs(20);
/// An agent raises its epoch by at most so much above its predecessor's, by a draw of its own: two
/// agents that were told the same predecessor must not choose the same epoch.
pub(crate) const EPOCH_STEP_MAX: u64 = 1_000;
