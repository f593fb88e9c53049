//! The bounds of decisions, each with its unit and its reason, beside those that several packages
//! share.

use std::time::Duration;

pub(crate) use rialto_types::limits::*;

// resources

/// Objects of one kind, so that a list fits in memory and a scan in a millisecond.
pub(crate) const OBJECTS_PER_KIND_MAX: usize = 10_000;
/// A virtual IP rests this long before another service gets it: 2 x the DNS time to live + 60 s
/// at the least; ten minutes also outlive clients that resolve rarely.
pub(crate) const VIP_QUARANTINE: Duration = Duration::from_secs(600);
/// Ports on which gateways listen for imported services, where the platform leads its own addresses
/// there: below the node ports of Kubernetes (30,000) and the ephemeral range of Linux (32,768), so
/// that nothing else takes them.
pub(crate) const GATEWAY_PORT_FIRST: u16 = 20_000;
pub(crate) const GATEWAY_PORTS_MAX: u16 = 10_000;
/// Bytes of those diffs, as JSON: a route may have a megabyte, a thousand of them must not fill a
/// member's memory.
pub(crate) const HISTORY_BYTES_MAX: usize = 16 * 1024 * 1024;
/// Bytes of the reason that a person gives for a change: a sentence or two, kept in the history.
pub(crate) const REASON_BYTES_MAX: usize = 1024;
/// Names of changed objects kept so that a watch can resume: about 10 MB at 100 bytes each.
pub(crate) const JOURNAL_KEYS_MAX: usize = 100_000;
/// Namespaces that one cluster may report.
pub(crate) const NAMESPACES_PER_CLUSTER_MAX: usize = 10_000;

// what the page shows

/// Bytes of a search: it is compared with every service.
pub(crate) const VIEW_SEARCH_BYTES_MAX: usize = 256;
/// Items of the overview that want attention; a person reads the first few.
pub(crate) const VIEW_ATTENTION_MAX: usize = 20;
/// Parts of the overview's sentence about clusters: it is one line.
pub(crate) const VIEW_SENTENCE_PARTS_MAX: usize = 3;
/// Changes beside something else, as the last ones of the overview.
pub(crate) const VIEW_LAST_CHANGES: usize = 10;
/// Entries of the history among which those are looked for.
pub(crate) const VIEW_CHANGES_LOOK_BACK: usize = 400;
/// Lines of the view of changes, by default and at most.
pub(crate) const VIEW_CHANGES_DEFAULT: usize = 50;
pub(crate) const VIEW_CHANGES_MAX: usize = 200;
/// Bytes of the diff of one change: 500 lines, as much as a person scrolls through.
pub(crate) const VIEW_DIFF_BYTES_MAX: usize = 32 * 1024;
/// Subjects that one change names: a revert may touch thousands.
pub(crate) const VIEW_SUBJECTS_MAX: usize = 50;
/// Services that the map draws one by one before it groups them: more do not fit a screen.
pub(crate) const VIEW_UNGROUPED_SERVICES_MAX: usize = 200;
/// Services that it draws one by one if it is told to: a browser lays out so many at once.
pub(crate) const VIEW_TOPOLOGY_SERVICES_MAX: usize = 500;
/// Edges of the map, those with the most requests.
pub(crate) const VIEW_TOPOLOGY_EDGES_MAX: usize = 1_000;
/// Callers of one service that are listed.
pub(crate) const VIEW_CALLERS_MAX: usize = 50;
/// Requests in the time that rates are of, below which only most of them failing says something.
pub(crate) const VIEW_JUDGED_REQUESTS_MIN: u64 = 20;
/// The share of requests that fail from which on a service is degraded: above the noise of
/// restarts, below what callers bear for long.
pub(crate) const VIEW_DEGRADED_ERROR_SHARE: f64 = 0.02;
/// The share from which on it is failing: most of its callers get nothing.
pub(crate) const VIEW_FAILING_ERROR_SHARE: f64 = 0.5;
/// The share of lost packets from which on a link is degraded: TCP's rate drops by then.
pub(crate) const VIEW_DEGRADED_LOSS_SHARE: f64 = 0.01;
/// What a gateway said of its links so long ago is Unknown: a few of its reports are missing.
pub(crate) const VIEW_LINK_AGE_MAX: Duration = Duration::from_secs(10);

// bounds that follow what endpoints can bear

/// The bound is looked at this often, and after so many answers: fewer say more of chance than of
/// the service.
pub(crate) const ADAPTIVE_WINDOW: Duration = Duration::from_millis(250);
pub(crate) const ADAPTIVE_SAMPLES_MIN: u32 = 25;
/// Under a load that does not end, this often it is tried whether fewer requests at once are
/// answered sooner: each time some are refused that need not be.
pub(crate) const ADAPTIVE_PROBE_INTERVAL: Duration = Duration::from_secs(30);
/// It is tried after so many looks in a row with refusals: a chance peak is no lasting load.
pub(crate) const ADAPTIVE_PROBE_AFTER: u32 = 4;
/// When only some requests have become slow, their number is compared after this time and after
/// twice this time. Slow requests of up to this duration have stopped piling up by then.
pub(crate) const ADAPTIVE_BACKLOG_WATCH: Duration = Duration::from_secs(5);
/// A limit for busy endpoints holds for so long after they were busy last. It is learned some ten
/// seconds late that they are busy again.
pub(crate) const USAGE_COOLDOWN: Duration = Duration::from_secs(60);
/// The share of a bound that requests may fill of which no rule says how important they are, and
/// those that matter least: the rest is for who matters more.
pub(crate) const IMPORTANCE_DEFAULT_PERCENT: u32 = 80;
pub(crate) const IMPORTANCE_LOW_PERCENT: u32 = 50;

// limits of the whole federation

/// A gateway that was not heard for so long gets nothing new, and nobody gets what it has: four of
/// its reports are missing.
pub(crate) const QUOTA_REPORT_TIMEOUT: Duration = Duration::from_secs(2);
/// The time between giving back and taking on, when nobody divides: by then the leader has noticed
/// the silence, and all who had more have given back.
pub(crate) const QUOTA_SETTLE_TIME: Duration = Duration::from_secs(4);
/// A gateway that is asked for nothing keeps the equal part divided by this: 2 % for all together.
pub(crate) const QUOTA_RESERVE: u32 = 50;
/// Divisions that may be on their way to a gateway: more than are made in a lease.
pub(crate) const QUOTA_ROUNDS_MAX: usize = 16;
/// Limits of which a gateway tells, of 100 bytes each; the others are divided equally.
pub(crate) const QUOTAS_MAX: usize = 1_024;
/// Callers of one limit whose demand is reported and divided, of 30 bytes each. If more of them
/// need over an equal share, the others get an equal share.
pub(crate) const QUOTA_KEYS_MAX: usize = 1_024;
/// The same for all limits in one message.
pub(crate) const QUOTA_MESSAGE_KEYS_MAX: usize = 8_192;
/// Demand below this many millionths of a limit is not reported: 1 %.
pub(crate) const QUOTA_DEMAND_MIN: u32 = 10_000;
/// Demand is averaged over the time in which a bucket fills, and at least over this time.
pub(crate) const QUOTA_AVERAGE_MIN: Duration = Duration::from_secs(1);

// rollouts

/// Services whose last rollout is remembered, of about a kilobyte each; the one that ended first
/// gives way.
pub(crate) const ROLLOUTS_MAX: usize = 1_024;
/// The time after a step in which gateways learn of it and count what is still of the step before.
pub(crate) const ROLLOUT_SETTLE_TIME: Duration = Duration::from_secs(4);
/// How much longer than `every` a step may wait for its guards by default: enough for 100 requests
/// at 1 % of five requests a second.
pub(crate) const ROLLOUT_OVERTIME_DEFAULT: Duration = Duration::from_secs(3_600);
/// A request without response headers for so long counts as failed for the guards. Few callers
/// wait longer, and long polls are allowed for by comparing with the other backends.
pub(crate) const ROLLOUT_RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
/// The standard errors by which a share must exceed that of the other backends to be no chance.
/// The guards look every two seconds, so the usual two or three would roll healthy backends back.
pub(crate) const ROLLOUT_SIGNIFICANCE: f64 = 3.5;
/// The share of 4xx responses that is taken as normal when no other backend got any requests.
pub(crate) const ROLLOUT_CLIENT_ERRORS_ASSUMED: f64 = 0.5;

// sessions of browsers

/// Sessions that were ended by signing out and are remembered one by one, of 80 bytes each; beyond
/// it those that signed in first end together.
pub(crate) const SESSIONS_ENDED_MAX: usize = 1_024;

// control streams

/// A part that was silent for so long is not shown any more.
pub(crate) const UNREACHABLE_RETENTION: Duration = Duration::from_secs(600);

// agent in Kubernetes

/// What an agent tells of its cluster for people: a dozen findings, with room.
pub(crate) const FINDINGS_MAX: usize = 64;

// DNS

/// Time to live of federated answers, in seconds (the MCS DNS specification's example is 4).
pub(crate) const DNS_TTL_S: u32 = 5;

// health and choice

/// The time of a limit of bytes that one stream books at once: shorter turns cost more timers.
pub(crate) const BYTES_TIME_SLICE: Duration = Duration::from_millis(10);
/// Answers of one flow that may overdraw a limit in a row, because their questions have passed.
pub(crate) const BYTES_RESPONSES_OWED_MAX: u16 = 256;
/// How far all of them together may: less than what has new calls refused.
pub(crate) const BYTES_RESPONSE_OVERDRAFT: Duration = Duration::from_secs(1);
/// While turns are booked further ahead, by some 200 streams, new calls are refused.
pub(crate) const BYTES_WAIT_MAX: Duration = Duration::from_secs(2);

/// An endpoint that comes back gets its full share after this time.
pub(crate) const EJECTION_RETURN_RAMP: Duration = Duration::from_secs(10);
/// An endpoint that served this long after its return has its record wiped.
pub(crate) const EJECTION_RESET_TIME: Duration = Duration::from_secs(300);
/// Requests that callers of other clusters may send at once however small a cluster's capacity is:
/// as many as a page makes.
pub(crate) const CAPACITY_BURST_MIN: u32 = 10;
/// An endpoint's latency counts less and less after it was measured, by e in this time (Finagle's
/// peak EWMA): who was slow gets another chance.
pub(crate) const LATENCY_DECAY_TIME: Duration = Duration::from_secs(10);
/// What an endpoint is taken to need that has not answered yet: more than nearly all do.
pub(crate) const LATENCY_UNKNOWN: Duration = Duration::from_secs(1);
/// Failing endpoints that one gateway remembers; beyond that it ejects no new ones.
pub(crate) const OUTLIERS_MAX: usize = 65_536;
/// What a peer said of its endpoints this long ago is Unknown: several beats lost.
pub(crate) const SUMMARY_AGE_MAX: Duration = Duration::from_secs(5);
/// Service ports that one peer cluster may summarise: its services, with a few ports each.
pub(crate) const SUMMARIES_PER_PEER_MAX: usize = 4 * SERVICES_PER_CLUSTER_MAX;
/// Health notices that wait for their reader; the oldest gives way.
pub(crate) const HEALTH_NOTICES_MAX: usize = 1_024;
/// Records of one kind in a DNS answer: 64 KiB of TCP message hold them with their addresses.
pub(crate) const DNS_RECORDS_MAX: usize = 256;

// traffic figures

/// Steps that are kept: five minutes, what a person looks back at on a wall. Longer is Prometheus'.
pub(crate) const TRAFFIC_STEPS: usize = 150;
/// Entries that a member keeps of one gateway, of about 120 bytes each: 436 in each of 150 steps.
/// Beyond it the oldest steps go.
pub(crate) const TRAFFIC_RING_ENTRIES_MAX: usize = 65_536;
/// Entries that a member keeps of all gateways that report to it, and again of what each other
/// member told it: about 120 MB. Beyond it the gateway with most of them loses its oldest steps.
pub(crate) const TRAFFIC_MEMBER_ENTRIES_MAX: usize = 1_000_000;
/// Gateways whose figures one member keeps; more are not taken.
pub(crate) const TRAFFIC_GATEWAYS_MAX: usize = 4_096;
/// Flows in one answer of the API: more than a person reads.
pub(crate) const TRAFFIC_FLOWS_MAX: usize = 1_000;
/// Values of earlier times: as many as a chart can show.
pub(crate) const TRAFFIC_PAST_STEPS: usize = 120;
/// A Prometheus scrapes this often at best.
pub(crate) const TRAFFIC_PAST_STEP_MIN: Duration = Duration::from_secs(15);
/// Earlier times end at a multiple of this, so that they are nearly now.
pub(crate) const TRAFFIC_PAST_GRID: Duration = Duration::from_secs(60);
/// Rates need two scrapes, which are a minute apart by default.
pub(crate) const TRAFFIC_PAST_WINDOW_MIN: Duration = Duration::from_secs(180);

// a gateway's memory

/// The budget of a gateway without a container limit: a quarter of the chart's limit.
pub(crate) const MEMORY_BUDGET_BYTES: usize = 256 * 1024 * 1024;
/// The budget is this part of a container's limit. The rest is for the kernel's socket buffers, the
/// state of each flow and the configuration.
pub(crate) const MEMORY_CONTAINER_DIVISOR: usize = 4;
/// The smallest budget: one download still gets the window of a short path.
pub const MEMORY_BUDGET_BYTES_MIN: usize = 16 * 1024 * 1024;
/// One buffer takes at most this part of what is free, so that the next one finds room.
pub(crate) const MEMORY_SHARE_DIVISOR: usize = 8;
/// Bytes read from a socket at once when the budget is used up: one page.
pub(crate) const MEMORY_READ_BYTES_MIN: usize = 4 * 1024;
/// Bytes that a new stream may send without credit. The tunnel protocol fixes it.
pub(crate) const WINDOW_INITIAL_BYTES: usize = 32 * 1024;
/// The window that every stream gets whatever the budget says, so that no call waits for another.
pub(crate) const WINDOW_BYTES_MIN: usize = 16 * 1024;
/// The smallest window while the budget has room: smaller ones cost many credit frames.
pub(crate) const WINDOW_STEADY_BYTES: usize = 64 * 1024;
/// The largest window on a short path, where more only falls out of the cache, and on any path:
/// 1 Gbit/s at 30 ms with room for retransmissions.
pub(crate) const WINDOW_SHORT_PATH_BYTES_MAX: usize = 1024 * 1024;
pub(crate) const WINDOW_BYTES_MAX: usize = 16 * 1024 * 1024;
/// The fastest link that windows are sized for: 10 Gbit/s.
pub(crate) const WINDOW_LINK_BYTES_PER_US: usize = 1_250;
/// A window holds what the reader takes in so many round trips: one for the data, one for credit
/// that is not yet granted, and two for lost packets.
pub(crate) const WINDOW_ROUND_TRIPS: usize = 4;
/// The reader's rate is measured over at least this time: busy hosts delay credit for as long.
pub(crate) const WINDOW_SAMPLE_TIME_MIN: Duration = Duration::from_millis(10);
/// When the budget is short, a window is at most this part of what its reader has taken without
/// falling behind. Readers that only filled their socket buffers stay near the minimum.
pub(crate) const WINDOW_STREAK_DIVISOR: usize = 16;
/// One stream borrows at most this part of its connection's spare credit.
pub(crate) const WINDOW_BORROW_DIVISOR: usize = 4;

// command line

/// Names that one line of an error or of the history lists: enough to act on, too few to flood.
pub(crate) const NAMES_SHOWN_MAX: usize = 5;

/// Backends to which one session token is pinned; each adds 32 characters to every request.
pub(crate) const SESSION_PINS_MAX: usize = 8;

// runtime state

/// Endpoints of one service that load balancing tells apart, at 40 bytes each. Beyond it some share
/// their counters.
pub(crate) const ENDPOINT_LOADS_MAX: usize = 1_024;
/// Entries that are searched for an endpoint's counters.
pub(crate) const ENDPOINT_LOAD_PROBES_MAX: usize = 16;
/// How long the counters of an endpoint without calls are kept; by then its latency is stale.
pub(crate) const ENDPOINT_LOAD_KEPT: Duration = Duration::from_secs(60);
/// Callers that one rate limit tells apart, at 16 bytes each. Beyond it some share a bucket.
pub(crate) const RATE_BUCKETS_MAX: usize = 4_096;
/// Cells that are searched for a caller's bucket.
pub(crate) const RATE_PROBES_MAX: usize = 16;
/// Failed requests that a gateway remembers until their retry, at 8 bytes each. With 25 ms of
/// backoff and 10,000 failures a second, 3 % are forgotten too early.
pub(crate) const RECENT_FAILURES_MAX: usize = 8_192;

// attempts and outcomes

/// Attempts at one request, the first included. Most that fail add no load to a service; the retry
/// budget limits those that do.
pub(crate) const REQUEST_ATTEMPTS_MAX: u32 = 8;
/// Gateways and endpoints that one connection or flow of datagrams tries.
pub(crate) const FLOW_ATTEMPTS_MAX: u32 = 6;
/// Endpoints that the destination gateway tries before the call goes to another cluster.
pub(crate) const ENDPOINT_ATTEMPTS_MAX: u32 = 3;
/// A caller that leaves before it has waited this long has cancelled, not given up. Hedging and
/// page changes are faster; hardly any timeout is.
pub(crate) const ABANDONED_WAIT_MIN: Duration = Duration::from_millis(50);
/// The same in the middle of a body, where a lost packet or a slow disk also causes a pause.
pub(crate) const STALLED_BODY_WAIT_MIN: Duration = Duration::from_millis(250);
/// How many times its slowest recent response an endpoint must be silent to count as frozen.
pub(crate) const FROZEN_LATENCY_FACTOR: u32 = 4;
/// The same wait for an endpoint that has never responded to this worker.
pub(crate) const FROZEN_WAIT_UNKNOWN_MIN: Duration = Duration::from_millis(250);
/// Endpoints whose latest response one worker remembers, at about 80 bytes each.
pub(crate) const RESPONSIVE_ENDPOINTS_MAX: usize = 16_384;

// checks

/// Entries behind the leader above which `check` warns: the node's readers notice.
pub(crate) const LAG_WARNING_ENTRIES: u64 = 100;
/// `check` warns this long before a CA expires: an organisation may need weeks to sign the next.
pub(crate) const CA_EXPIRY_WARNING: Duration = Duration::from_secs(30 * 24 * 3600);
/// After a recovery, the lost nodes are told to stop for so long, in case they come back.
pub(crate) const DISMISSAL_TIME_MAX: Duration = Duration::from_secs(30 * 24 * 3600);
/// How long `check` names a copy of an agent after it was refused; a running copy retries sooner.
pub(crate) const AGENT_COPY_SHOWN: Duration = Duration::from_secs(15);
