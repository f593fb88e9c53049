//! The limits and constants of `core`, each with its unit and rationale. Re-exports those that
//! several crates share.

use std::time::Duration;

pub(crate) use rialto_types::limits::*;

// statements between agent and control plane

/// Statements, keys or statuses in one message or command, which is then applied in milliseconds.
pub(crate) const STATEMENT_BATCH_ITEMS_MAX: usize = 500;
/// Their bytes, unless a single one is larger: well below the limits of gRPC and Raft.
pub(crate) const STATEMENT_BATCH_BYTES_MAX: usize = 512 * 1024;
/// How long an agent is disconnected before its statements stop blocking other clusters' changes:
/// twice the time after which a standby agent takes over.
pub(crate) const SILENCE_DELAY: Duration = Duration::from_secs(30);
/// How long it is connected before they count again: enough to send its current statements.
pub(crate) const SILENCE_END_DELAY: Duration = Duration::from_secs(10);

// resources

/// Objects of one kind, so that a list fits in memory and a scan in a millisecond.
pub(crate) const OBJECTS_PER_KIND_MAX: usize = 10_000;
/// ServiceAliases, and likewise ExternalServices. An agent gets all of its external services in one
/// message, and a Kubernetes cluster's DNS configuration lists every host name.
pub(crate) const NAMING_OBJECTS_MAX: usize = 2_000;
/// Guardrails of one scope. Each adds its rules to every call of every service below it.
pub(crate) const GUARDRAILS_PER_SCOPE_MAX: usize = 8;
/// How long a released virtual IP is unused before another service gets it. The minimum is 2 x the
/// DNS TTL + 60 s; ten minutes also covers clients that resolve rarely.
pub(crate) const VIP_QUARANTINE: Duration = Duration::from_secs(600);
/// The ports on which gateways listen for imported services when the platform forwards its own
/// addresses to them. They are below Kubernetes' node ports (30,000) and Linux's ephemeral range
/// (32,768), so that nothing else takes them.
pub(crate) const GATEWAY_PORT_FIRST: u16 = 20_000;
pub(crate) const GATEWAY_PORTS_MAX: u16 = 10_000;

/// Endpoints of one service that have virtual IPs of their own. In every Kubernetes cluster each
/// costs a Service, and a gateway port for each of its ports.
pub(crate) const ENDPOINT_IPS_MAX: usize = 256;
/// Those endpoints times their ports: a tenth of a cluster's gateway ports.
pub(crate) const ENDPOINT_PORTS_MAX: usize = 1_024;

/// How long an endpoint that is not ready keeps its virtual IPs. A day covers a pod that waits for
/// a node or a volume; the endpoints that a scale-down removed expire after it.
pub(crate) const ENDPOINT_IP_RETENTION: Duration = Duration::from_secs(24 * 3600);
/// Bytes of diffs in the history, as JSON. A route may have a megabyte, and a thousand of them must
/// not fill a node's memory.
pub(crate) const HISTORY_BYTES_MAX: usize = 16 * 1024 * 1024;
/// The initial buffer for an encoded command; the write of a small object fits.
pub(crate) const COMMAND_BYTES_TYPICAL: usize = 256;
/// The initial buffer for an encoded change; the largest size that glibc's allocator caches.
pub(crate) const HISTORY_ENTRY_BYTES_TYPICAL: usize = 1024;
/// Bytes of the reason that a user gives for a change: a sentence or two, stored in the history.
pub(crate) const REASON_BYTES_MAX: usize = 1024;
/// Names of changed objects kept so that a watch can resume: about 10 MB at 100 bytes each.
pub(crate) const JOURNAL_KEYS_MAX: usize = 100_000;
/// Namespaces that one cluster may report.
pub(crate) const NAMESPACES_PER_CLUSTER_MAX: usize = 10_000;

// statements

/// Statements of one cluster, granted or not: five routes and policies for each of 2,000 services.
pub(crate) const STATEMENTS_PER_CLUSTER_MAX: usize = 10_000;
/// Bytes of one statement, as JSON: several times a route with all its rules.
pub(crate) const STATED_SPEC_BYTES_MAX: usize = 128 * 1024;
/// Bytes of one cluster's statements, which every node keeps in memory: 3 KiB for each.
pub(crate) const STATEMENT_BYTES_PER_CLUSTER_MAX: usize = 32 * 1024 * 1024;
/// Characters kept of a statement's uid, field manager or error: a few sentences.
pub(crate) const STATEMENT_TEXT_CHARS_MAX: usize = 1024;
/// Targets that an invalid AccessPolicy denies. Having more than `POLICY_TARGETS_MAX` may be what
/// made it invalid.
pub(crate) const STATEMENT_TARGETS_MAX: usize = 4 * POLICY_TARGETS_MAX;
/// List entries compared or copied to intersect two versions of an ALLOW policy, so that the result
/// stays within a few MB. Equal rules cost nothing, and calls that need more steps are denied.
pub(crate) const POLICY_INTERSECTION_STEPS_MAX: usize = 50_000;

// web UI

/// Bytes of a search string, which is compared with every service.
pub(crate) const VIEW_SEARCH_BYTES_MAX: usize = 256;
/// Items in the overview's attention list; users read only the first few.
pub(crate) const VIEW_ATTENTION_MAX: usize = 20;
/// Clauses in the overview's one-line summary of clusters.
pub(crate) const VIEW_SENTENCE_PARTS_MAX: usize = 3;
/// Recent changes shown alongside other content, as on the overview.
pub(crate) const VIEW_LAST_CHANGES: usize = 10;
/// History entries that are searched for those changes.
pub(crate) const VIEW_CHANGES_LOOK_BACK: usize = 400;
/// The default and maximum number of rows in the changes view.
pub(crate) const VIEW_CHANGES_DEFAULT: usize = 50;
pub(crate) const VIEW_CHANGES_MAX: usize = 200;
/// Bytes of the diff of one change: about 500 lines.
pub(crate) const VIEW_DIFF_BYTES_MAX: usize = 32 * 1024;
/// Objects listed for one change; a revert may touch thousands.
pub(crate) const VIEW_SUBJECTS_MAX: usize = 50;
/// Services that the map draws individually before it groups them; more do not fit on a screen.
pub(crate) const VIEW_UNGROUPED_SERVICES_MAX: usize = 200;
/// Services that the map draws individually on request; a browser can lay out this many at once.
pub(crate) const VIEW_TOPOLOGY_SERVICES_MAX: usize = 500;
/// Edges of the map; those with the most requests are kept.
pub(crate) const VIEW_TOPOLOGY_EDGES_MAX: usize = 1_000;
/// Callers of one service that are listed.
pub(crate) const VIEW_CALLERS_MAX: usize = 50;
/// Endpoints of one headless service that are listed; the page is sent again on every change.
pub(crate) const VIEW_HEADLESS_ENDPOINTS_MAX: usize = 100;
/// People that `can-i` suggests asking for a permission; nobody asks more.
pub(crate) const REVIEW_GRANTORS_MAX: usize = 10;
/// Subjects in one answer of `who-can`, about 200 KiB.
pub(crate) const REVIEW_HOLDERS_MAX: usize = 1_000;
/// Example calls authorized for one service in one answer. A policy with ten rules needs hundreds.
pub(crate) const REVIEW_CHECKS_PER_SERVICE_MAX: usize = 20_000;
/// Services and groups of callers in one page of the access matrix, about 500 KiB.
pub(crate) const MATRIX_ROWS_MAX: usize = 100;
pub(crate) const MATRIX_COLUMNS_MAX: usize = 50;
/// Below this many requests in the rate window, the error rate is significant only if most requests
/// fail.
pub(crate) const VIEW_SAMPLE_REQUESTS_MIN: u64 = 20;
/// The error rate at which a service is degraded: above the noise of restarts, below what callers
/// tolerate for long.
pub(crate) const VIEW_DEGRADED_ERROR_SHARE: f64 = 0.02;
/// The error rate at which a service is failing.
pub(crate) const VIEW_FAILING_ERROR_SHARE: f64 = 0.5;
/// The packet loss at which a link is degraded; TCP throughput drops by then.
pub(crate) const VIEW_DEGRADED_LOSS_SHARE: f64 = 0.01;
/// Link statistics older than this are Unknown: several of the gateway's reports are missing.
pub(crate) const VIEW_LINK_AGE_MAX: Duration = Duration::from_secs(10);

// adaptive concurrency limits

/// The minimum duration and number of responses of a sample window; smaller samples are mostly
/// noise.
pub(crate) const ADAPTIVE_WINDOW: Duration = Duration::from_millis(250);
pub(crate) const ADAPTIVE_SAMPLES_MIN: u32 = 25;
/// The interval between probes with a lower limit under sustained load. Each probe rejects some
/// requests needlessly.
pub(crate) const ADAPTIVE_PROBE_INTERVAL: Duration = Duration::from_secs(30);
/// Consecutive windows with rejections before a probe; a short peak is not sustained load.
pub(crate) const ADAPTIVE_PROBE_AFTER: u32 = 4;
/// When only some requests have become slow, their number is compared after this time and after
/// twice this time. Slow requests of up to this duration have stopped piling up by then.
pub(crate) const ADAPTIVE_BACKLOG_WATCH: Duration = Duration::from_secs(5);
/// How long a usage-based rate limit stays active after the endpoints were last busy. Usage reports
/// lag by about ten seconds.
pub(crate) const USAGE_COOLDOWN: Duration = Duration::from_secs(60);
/// The percentage of a limit that requests of default and of low importance may fill. The rest is
/// reserved for more important requests.
pub(crate) const IMPORTANCE_DEFAULT_PERCENT: u32 = 80;
pub(crate) const IMPORTANCE_LOW_PERCENT: u32 = 50;

// federation-wide rate limits

/// After this time without a report (four missed), a gateway gets no new share, and its current
/// share stays reserved.
pub(crate) const QUOTA_REPORT_TIMEOUT: Duration = Duration::from_secs(2);
/// When leases expire, the delay between shrinking to an equal share and growing to it. By then the
/// leader has noticed, and all gateways with larger shares have shrunk.
pub(crate) const QUOTA_SETTLE_TIME: Duration = Duration::from_secs(4);
/// A gateway without demand keeps an equal share divided by this: 2 % for all gateways together.
pub(crate) const QUOTA_RESERVE_DIVISOR: u32 = 50;
/// Unacknowledged allocation rounds per gateway: more than happen in one lease.
pub(crate) const QUOTA_ROUNDS_MAX: usize = 16;
/// Rate limits that a gateway reports, at 100 bytes each; the others are divided equally.
pub(crate) const QUOTAS_MAX: usize = 1_024;
/// Callers of one limit whose demand is reported and divided, of 30 bytes each. If more of them
/// need over an equal share, the others get an equal share.
pub(crate) const QUOTA_KEYS_MAX: usize = 1_024;
/// The same, summed over all limits in one message.
pub(crate) const QUOTA_MESSAGE_KEYS_MAX: usize = 8_192;
/// Demand below this many millionths of a limit is not reported: 1 %.
pub(crate) const QUOTA_DEMAND_MIN: u32 = 10_000;
/// Demand is averaged over the time in which a bucket fills, and at least over this time.
pub(crate) const QUOTA_AVERAGE_MIN: Duration = Duration::from_secs(1);

// rollouts

/// Services whose last rollout is stored, at about a kilobyte each. The one that ended first is
/// evicted.
pub(crate) const ROLLOUTS_MAX: usize = 1_024;
/// The time after a step during which gateways receive it and still report traffic of the previous
/// step.
pub(crate) const ROLLOUT_SETTLE_TIME: Duration = Duration::from_secs(4);
/// How much longer than `every` a step may wait for its guards by default: enough for 100 requests
/// at 1 % of five requests a second.
pub(crate) const ROLLOUT_OVERTIME_DEFAULT: Duration = Duration::from_secs(3_600);
/// How long a rollout waits for a stated route that was deleted. A sync that replaces an object
/// creates it again within seconds.
pub(crate) const ROLLOUT_ROUTE_GRACE: Duration = Duration::from_secs(30);
/// A request without response headers for so long counts as failed for the guards. Few callers
/// wait longer, and long polls are allowed for by comparing with the other backends.
pub(crate) const ROLLOUT_RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
/// The standard errors by which a rate must exceed that of the other backends to be significant.
/// Guards are evaluated every two seconds, so the usual two or three would roll back healthy
/// backends.
pub(crate) const ROLLOUT_SIGNIFICANCE: f64 = 3.5;
/// The share of 4xx responses that is taken as normal when no other backend got any requests.
pub(crate) const ROLLOUT_CLIENT_ERRORS_ASSUMED: f64 = 0.5;

// browser sessions

/// Signed-out sessions in the single list of formats before the eighth, at 80 bytes each. Beyond
/// this, the oldest sessions are all revoked together.
pub(crate) const SESSIONS_ENDED_MAX: usize = 1_024;
/// Signed-out sessions of one actor, enough for a token that a team shares. Beyond this, that
/// actor's oldest sessions are all revoked together.
pub(crate) const SESSIONS_ENDED_PER_ACTOR_MAX: usize = 256;
/// Signed-out sessions of all actors, about 1 MB. At this limit no actor's list grows.
pub(crate) const SESSIONS_ENDED_TOTAL_MAX: usize = 8_192;
/// Actors with signed-out sessions, at 100 bytes each: every API token and every signed-in person.
pub(crate) const SESSIONS_ENDED_ACTORS_MAX: usize = OBJECTS_PER_KIND_MAX + OIDC_SESSIONS_MAX;
/// OpenID Connect sessions in the state, typically 1 to 10 KiB each. Beyond this, the oldest ends.
pub(crate) const OIDC_SESSIONS_MAX: usize = 2_048;
/// Sessions of one user: a few browsers and terminals.
pub(crate) const OIDC_SESSIONS_PER_USER_MAX: usize = 16;
/// Bytes of all group names of one user: 900 UUIDs.
pub(crate) const GROUPS_BYTES_MAX: usize = 32 * 1024;
/// How far the identity provider's clock may be off; Kerberos allows the same.
pub(crate) const OIDC_CLOCK_SKEW_MAX: Duration = Duration::from_secs(300);
/// How far the clock of an AccessPolicy's JWT issuer may be off; Envoy allows the same.
pub(crate) const JWT_CLOCK_SKEW_MAX: Duration = Duration::from_secs(60);
/// Bytes of an end user's token. One with 200 groups has about 12 KiB.
pub(crate) const JWT_BYTES_MAX: usize = 16 * 1024;

// control streams

/// A component that has been unreachable for this long is no longer shown.
pub(crate) const UNREACHABLE_RETENTION: Duration = Duration::from_secs(600);

// agent in Kubernetes

/// Findings that an agent reports for its cluster: about a dozen, plus headroom.
pub(crate) const FINDINGS_MAX: usize = 64;

// DNS

/// Time to live of federated answers, in seconds (the MCS DNS specification's example is 4).
pub(crate) const DNS_TTL_S: u32 = 5;

// health and load balancing

/// The time slice of a bandwidth limit that one stream reserves at once; shorter slices need more
/// timers.
pub(crate) const BYTES_TIME_SLICE: Duration = Duration::from_millis(10);
/// Consecutive UDP responses of one flow that may overdraw a bandwidth limit because their requests
/// were admitted.
pub(crate) const BYTES_RESPONSES_OWED_MAX: u16 = 256;
/// How far these responses may overdraw it in total; less than `BYTES_WAIT_MAX`.
pub(crate) const BYTES_RESPONSE_OVERDRAFT: Duration = Duration::from_secs(1);
/// New calls are rejected while bandwidth is reserved further ahead than this, which takes about
/// 200 streams.
pub(crate) const BYTES_WAIT_MAX: Duration = Duration::from_secs(2);

/// The time over which an endpoint ramps up to its full share after an ejection.
pub(crate) const EJECTION_RETURN_RAMP: Duration = Duration::from_secs(10);
/// An endpoint's ejection count is reset after this long without an ejection or failure.
pub(crate) const EJECTION_RESET_TIME: Duration = Duration::from_secs(300);
/// The minimum burst for remote callers, however small a cluster's capacity is: about one web
/// page's requests.
pub(crate) const CAPACITY_BURST_MIN: u32 = 10;
/// The decay time constant of an endpoint's latency (Finagle's peak EWMA), so that a slow endpoint
/// gets another chance.
pub(crate) const LATENCY_DECAY_TIME: Duration = Duration::from_secs(10);
/// The latency assumed for an endpoint that has not responded yet: higher than nearly all real
/// ones.
pub(crate) const LATENCY_UNKNOWN: Duration = Duration::from_secs(1);
/// Failing endpoints that one gateway remembers; beyond that it ejects no new ones.
pub(crate) const OUTLIERS_MAX: usize = 65_536;
/// A peer's health summary older than this is Unknown: several heartbeats were lost.
pub(crate) const SUMMARY_AGE_MAX: Duration = Duration::from_secs(5);
/// Service ports that one peer cluster may summarise: its services, with a few ports each.
pub(crate) const SUMMARIES_PER_PEER_MAX: usize = 4 * SERVICES_PER_CLUSTER_MAX;
/// Unread health notices; the oldest is dropped first.
pub(crate) const HEALTH_NOTICES_MAX: usize = 1_024;
/// Records of one type in a DNS answer: with their addresses they fit in a 64 KiB TCP message.
pub(crate) const DNS_RECORDS_MAX: usize = 256;

// traffic metrics

/// Steps that are retained: five minutes, enough for a live dashboard. Prometheus has longer
/// history.
pub(crate) const TRAFFIC_STEPS: usize = 150;
/// Entries and links that a node retains per gateway, at about 60 bytes each: 436 in each of 150
/// steps. Beyond this, the oldest steps are dropped.
pub(crate) const TRAFFIC_RING_ENTRIES_MAX: usize = 65_536;
/// The same for all gateways that report to a node, and again for each other node: about 30 MB.
/// Beyond this, the gateway with the most entries loses its oldest steps.
pub(crate) const TRAFFIC_MEMBER_ENTRIES_MAX: usize = 500_000;
/// What remains after that limit was exceeded: it leaves room for some dozen reports.
pub(crate) const TRAFFIC_MEMBER_ENTRIES_AFTER_EVICTION: usize = 498_000;
/// The largest report that a node also keeps as JSON, one for each gateway: about 100 entries.
/// At the limit of gateways, that is 128 MiB.
pub(crate) const TRAFFIC_DOCUMENT_BYTES_MAX: usize = 32 * 1024;
/// Gateways whose metrics one node retains; further ones are ignored.
pub(crate) const TRAFFIC_GATEWAYS_MAX: usize = 4_096;
/// Reports that one poll of the other nodes aims at: about ten milliseconds of work.
pub(crate) const TRAFFIC_REPORTS_PER_POLL: usize = 64;
/// Polls of each other node within one reporting interval.
pub(crate) const TRAFFIC_POLLS_MAX: u32 = 10;
/// Flows in one API response.
pub(crate) const TRAFFIC_FLOWS_MAX: usize = 1_000;
/// Routing and access decisions in one plan or rehearsal: a few seconds of one core. Losing one of
/// 50 clusters with 2,000 services takes about a twentieth of this.
pub(crate) const PLAN_DECISIONS_MAX: usize = 4_000_000;
/// Entries in each list of a plan, which keeps a response below about a megabyte.
pub(crate) const PLAN_ENTRIES_MAX: usize = 1_000;
/// Callers listed for one stranded service: one in each of 50 clusters.
pub(crate) const PLAN_CALLERS_MAX: usize = 50;
/// Services named in one caveat: a line or two.
pub(crate) const PLAN_NAMES_MAX: usize = 10;
/// Ports of one service that a plan evaluates; few services have more than two.
pub(crate) const PLAN_PORTS_MAX: usize = 16;
/// Sample requests for one service's routes, and again for its access policies: five methods
/// combined with fifty paths.
pub(crate) const PLAN_REQUESTS_MAX: usize = 256;
/// Endpoints that stand for a cluster's own in a plan. More are scaled down, to within 0.1 %.
pub(crate) const PLAN_ENDPOINTS_MAX: u32 = 1_000;
/// Rounds in which overflow settles between clusters. Most cases need fewer than five.
pub(crate) const PLAN_OVERFLOW_ROUNDS_MAX: usize = 40;
/// Distinct sets of full clusters that a plan follows for one attempt; exact up to six clusters.
pub(crate) const PLAN_RETRY_PATHS_MAX: usize = 20;
/// A plan says so if this fraction of the observed calls went elsewhere than it computes.
pub(crate) const PLAN_DEVIATION_MAX: f64 = 0.2;
/// With fewer observed calls than this, such a deviation can be chance.
pub(crate) const PLAN_DEVIATION_CALLS_MIN: u64 = 100;
/// Points in a historical series: as many as a chart can show.
pub(crate) const TRAFFIC_HISTORY_POINTS: usize = 120;
/// The shortest scrape interval expected of Prometheus.
pub(crate) const TRAFFIC_HISTORY_STEP_MIN: Duration = Duration::from_secs(15);
/// Historical ranges end at a multiple of this, which is still close to now.
pub(crate) const TRAFFIC_HISTORY_ALIGN: Duration = Duration::from_secs(60);
/// Rates need two scrapes, which are a minute apart by default.
pub(crate) const TRAFFIC_HISTORY_WINDOW_MIN: Duration = Duration::from_secs(180);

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
/// HTTP/2 headers that are accepted even when the budget is used up; few requests have more.
pub(crate) const MEMORY_HEADER_BYTES_MIN: usize = 8 * 1024;
/// Bytes that a new stream may send without credit. The tunnel protocol fixes it.
pub(crate) const WINDOW_INITIAL_BYTES: usize = 32 * 1024;
/// The window that every stream gets regardless of the budget, so that no call waits for another.
pub(crate) const WINDOW_BYTES_MIN: usize = 16 * 1024;
/// The smallest window while the budget has room: smaller ones cost many credit frames.
pub(crate) const WINDOW_STEADY_BYTES: usize = 64 * 1024;
/// The largest window on a short path, where more only falls out of the cache, and on any path:
/// 1 Gbit/s at 100 ms with room for retransmissions.
pub(crate) const WINDOW_SHORT_PATH_BYTES_MAX: usize = 1024 * 1024;
pub(crate) const WINDOW_BYTES_MAX: usize = 48 * 1024 * 1024;
/// Credit is granted at least this often, because what is read but not granted is lost to the path.
pub(crate) const WINDOW_GRANT_BYTES_MAX: usize = 1024 * 1024;
/// A reader may seem to take this much without reading: Linux's usual largest receive buffer.
pub(crate) const WINDOW_UNPROVEN_BYTES: usize = 6 * 1024 * 1024;
/// The same on a long path, where waiting for more proof costs much time. A receive buffer grows
/// beyond this only if its application reads, or sets the size.
pub(crate) const WINDOW_LONG_PATH_UNPROVEN_BYTES: usize = 512 * 1024;
/// The fastest link that windows are sized for: 10 Gbit/s.
pub(crate) const WINDOW_LINK_BYTES_PER_US: usize = 1_250;
/// A window holds what the reader takes in so many round trips: one for the data, one for credit
/// that is not yet granted, and two for lost packets. That is doubled, because a loss also pauses
/// the reader, whose rate then seems lower, and because the rate doubles in slow start.
pub(crate) const WINDOW_ROUND_TRIPS: usize = 8;
/// A window is at most this multiple of what its reader has taken without falling behind.
pub(crate) const WINDOW_STREAK_FACTOR: usize = 4;
/// From this round trip on, a new sender's rate can grow eightfold in a round trip, and a lost
/// packet hides that from the reader for another. The multiple is larger there, and so is the
/// number of round trips during a stream's first bytes.
pub(crate) const WINDOW_LONG_PATH: Duration = Duration::from_millis(50);
pub(crate) const WINDOW_LONG_PATH_STREAK_FACTOR: usize = 16;
pub(crate) const WINDOW_START_ROUND_TRIPS: usize = 24;
pub(crate) const WINDOW_START_BYTES: u64 = 8 * 1024 * 1024;
/// The reader's rate is measured over at least this time: busy hosts delay credit for as long.
pub(crate) const WINDOW_SAMPLE_TIME_MIN: Duration = Duration::from_millis(10);
/// When the budget is short, a window is at most this fraction of what its reader has consumed
/// without falling behind. Readers that only filled their socket buffers stay near the minimum.
pub(crate) const WINDOW_STREAK_DIVISOR: usize = 16;
/// One stream borrows at most this part of its connection's spare credit.
pub(crate) const WINDOW_BORROW_DIVISOR: usize = 4;

// command line

/// Names listed in one line of an error or of the history.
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
pub(crate) const ENDPOINT_LOAD_TTL: Duration = Duration::from_secs(60);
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
/// A node that is behind and applies nothing for this long is stalled. Elections and reconnections
/// take a few seconds.
pub(crate) const MEMBER_STALL_TIME: Duration = Duration::from_secs(15);
/// How often nodes hash their state during continuous writes. Each hash encodes the whole state.
pub(crate) const STATE_HASH_INTERVAL: Duration = Duration::from_secs(60);
/// `check` warns this long before a CA expires: an organisation may need weeks to sign the next.
pub(crate) const CA_EXPIRY_WARNING: Duration = Duration::from_secs(30 * 24 * 3600);
/// After a restore, how long the lost nodes are told to stop if they come back.
pub(crate) const DISMISSAL_TIME_MAX: Duration = Duration::from_secs(30 * 24 * 3600);
/// How long `check` reports a duplicate agent after it was rejected; a running duplicate retries
/// sooner.
pub(crate) const DUPLICATE_AGENT_TTL: Duration = Duration::from_secs(15);

/// Client addresses whose request rate an edge remembers: about 8 MiB.
pub(crate) const EDGE_CLIENTS_MAX: usize = 131_072;
/// Bytes of a PROXY protocol header. The extensions of cloud load balancers take a few hundred.
pub(crate) const PROXY_HEADER_BYTES_MAX: usize = 4_096;
/// Bytes of a version 1 header, with its CRLF (PROXY protocol, section 2.1).
pub(crate) const PROXY_LINE_BYTES_MAX: usize = 107;

/// Clusters, or pairs of them, that one line of `rialto check` names.
pub(crate) const CHECK_NAMES_MAX: usize = 4;

/// How long a tunnel that was opened on demand outlives its last call. Opening it again costs a
/// call two round trips, and keeping it costs keep-alive packets and health summaries.
pub(crate) const TUNNEL_IDLE_TIMEOUT: Duration = Duration::from_secs(300);

// congestion control of the tunnel

/// Initial congestion window: enough for a burst of a hundred new flows.
pub(crate) const CONGESTION_INITIAL_WINDOW_PACKETS: u32 = 200;
/// The queueing delay that the initial window may cause on a link that is known to be slow. Other
/// tunnels on that link close after a second of silence.
pub(crate) const CONGESTION_INITIAL_QUEUE_MAX: Duration = Duration::from_millis(200);
/// In slow start, a window leaves in a burst that takes this part of the round trip, but no less
/// than this time, in which the hosts' delays are small.
pub(crate) const CONGESTION_BURST_DIVISOR: u32 = 8;
pub(crate) const CONGESTION_BURST_TIME_MIN: Duration = Duration::from_millis(5);
/// Bursts are no faster than 1.2 Gbit/s. Above that, the window only doubles.
pub(crate) const CONGESTION_BURST_BYTES_PER_SECOND_MAX: f64 = 150e6;
/// The range of the queueing delay that the window allows for, so that late acknowledgements do not
/// leave the link idle. Within it, the delay is an eighth of the round trip. A long path
/// exceeds it, with a sixteenth.
pub(crate) const CONGESTION_QUEUE_TARGET_MIN: Duration = Duration::from_micros(1_500);
pub(crate) const CONGESTION_QUEUE_TARGET_MAX: Duration = Duration::from_micros(2_500);
/// The smallest window while the queue drains, as a fraction of the usual one.
pub(crate) const CONGESTION_DRAIN_GAIN_MIN: f64 = 0.85;
/// Smaller delays are attributed to the hosts, not to a queue.
pub(crate) const CONGESTION_QUEUE_THRESHOLD: Duration = Duration::from_millis(2);
/// Intervals between RTT probes: normally, after a probe suggested competing traffic, and while
/// that traffic keeps a queue. Each probe costs two round trips at half the rate.
pub(crate) const CONGESTION_PROBE_INTERVAL: Duration = Duration::from_secs(5);
pub(crate) const CONGESTION_REPROBE_DELAY: Duration = Duration::from_secs(1);
pub(crate) const CONGESTION_CONTESTED_PROBE_INTERVAL: Duration = Duration::from_secs(10);
/// Losses within this time count as one queue overflow.
pub(crate) const CONGESTION_CUT_INTERVAL: Duration = Duration::from_secs(1);
/// After this long without an overflow, the window grows faster than Cubic's.
pub(crate) const CONGESTION_CALM_TIME: Duration = Duration::from_secs(4);
/// Send records awaiting acknowledgement: more than any window has packets.
pub(crate) const CONGESTION_SEND_RECORDS_MAX: usize = 65_536;
/// Maximum factor that compensates for late timers: about 5 ms with bursts of 2 ms.
pub(crate) const PACING_SLACK_MAX: f64 = 4.0;
/// From this round trip on, a path without overflows is paced 1.5 times as fast.
pub(crate) const PACING_LONG_PATH: Duration = Duration::from_millis(10);

// liveness of tunnel connections

/// A congested connection may be idle for this many times its queueing delay. That leaves time
/// for the peer's second and third probe.
pub(crate) const IDLE_QUEUE_DELAYS: u32 = 12;
/// The longest idle time on a congested path. It equals QUIC's own idle timeout.
pub(crate) const CONGESTED_IDLE_TIME_MAX: Duration = Duration::from_secs(10);
/// A QUIC ping is overdue after this many probe timeouts, so one lost packet is not congestion.
pub(crate) const PING_OVERDUE_PTOS: u32 = 2;
/// The least such time. It equals TCP's shortest retransmission timeout.
pub(crate) const PING_OVERDUE_MIN: Duration = Duration::from_millis(200);
/// A connection that receives this much in one `TUNNEL_TICK` carries more than pings. It is less
/// than one full packet.
pub(crate) const BUSY_TICK_BYTES_MIN: u64 = 1_000;

// the tunnel over TCP

/// How long the data in each of a connection's two send queues should take to leave. It is twice
/// the interval at which a gateway adjusts them.
pub(crate) const SEND_QUEUE_TIME: Duration = Duration::from_millis(200);
/// Bounds of those queues, both powers of two. The largest is one write of eight full TLS records;
/// the smallest keeps the records' overhead below 2 %.
pub(crate) const SEND_QUEUE_BYTES_MAX: usize = 128 * 1024;
pub(crate) const SEND_QUEUE_BYTES_MIN: usize = 16 * 1024;
/// TLS records in a full queue. Streams take turns of one record.
pub(crate) const SEND_QUEUE_RECORDS: usize = 8;
