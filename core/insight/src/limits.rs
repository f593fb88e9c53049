//! The limits of views, checks and plans, each with its unit and reason.

use std::time::Duration;

pub(crate) use rialto_control::limits::STATEMENTS_PER_CLUSTER_MAX;
pub(crate) use rialto_routing::limits::REQUEST_ATTEMPTS_MAX;
pub(crate) use rialto_types::limits::*;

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
/// Nodes above which the map groups services by namespace, then by cluster: about one screen.
pub(crate) const MAP_UNGROUPED_MAX: usize = 30;
/// Nodes of the map for what is selected, and for its neighbours: about two screens together.
pub(crate) const MAP_NODES_MAX: usize = 50;
pub(crate) const MAP_NEIGHBOURS_MAX: usize = 24;
/// Edges of the map; more cannot be told apart.
pub(crate) const MAP_EDGES_MAX: usize = 80;
/// Links that are listed with the map: all those between eight clusters.
pub(crate) const MAP_LINKS_MAX: usize = 56;
/// Problems that are listed beside the map, and how many of them may be clusters or links.
pub(crate) const MAP_PROBLEMS_MAX: usize = 10;
pub(crate) const MAP_CAUSES_MAX: usize = 4;
/// Callers of one service that are listed.
pub(crate) const VIEW_CALLERS_MAX: usize = 50;
/// Changes on a service's page: a rollout of ten steps, and what came before it.
pub(crate) const VIEW_SERVICE_CHANGES_MAX: usize = 25;
/// Statuses, and backends, that one chart shows. More colours cannot be told apart.
pub(crate) const VIEW_STATUSES_MAX: usize = 6;
pub(crate) const VIEW_BACKENDS_MAX: usize = 4;
/// Probable causes of one sort, such as clusters or statuses, so that all fit on the first screen.
pub(crate) const VIEW_CAUSES_MAX: usize = 3;
/// A service has become slow if the median p95 of this many last steps, 20 seconds, exceeds its
/// usual one by this factor and by these milliseconds. Less is the noise of a busy machine.
pub(crate) const VIEW_SLOW_STEPS: usize = 10;
pub(crate) const VIEW_SLOW_FACTOR: f64 = 3.0;
pub(crate) const VIEW_SLOW_RISE_MS: f64 = 100.0;
/// How long before a service became unhealthy a change is suspected: the window of rates, and as
/// long again for the change to reach the gateways.
pub(crate) const VIEW_SUSPECT_CHANGE_TIME: Duration = Duration::from_secs(60);
/// Endpoints of one headless service that are listed; the page is sent again on every change.
pub(crate) const VIEW_HEADLESS_ENDPOINTS_MAX: usize = 100;
/// People that `can-i` suggests asking for a permission; nobody asks more.
pub(crate) const REVIEW_GRANTORS_MAX: usize = 10;
/// Subjects in one answer of `who-can`, about 200 KiB.
pub(crate) const REVIEW_HOLDERS_MAX: usize = 1_000;
/// Example calls authorized for one service in one answer. A policy with ten rules needs hundreds.
pub(crate) const REVIEW_CHECKS_PER_SERVICE_MAX: usize = 20_000;
/// The same for all operations of an API: 200 for each of the most that it can have.
pub(crate) const API_REVIEW_CHECKS_MAX: usize = 100_000;
/// Rules, or their paths, that one line about an operation names.
pub(crate) const API_REASONS_MAX: usize = 3;
/// Names compared to find who gains access by one change: about a second of one core. Lifting the
/// isolation of 2,000 services in a tenant of 100 namespaces fits.
pub(crate) const GAINS_COMPARISONS_MAX: usize = 150_000_000;
/// What one decision costs apart from its rules, in compared names.
pub(crate) const GAINS_DECISION_COST: usize = 20;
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

// traffic metrics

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

// checks

/// `check` warns this long before a CA expires: an organisation may need weeks to sign the next.
pub(crate) const CA_EXPIRY_WARNING: Duration = Duration::from_secs(30 * 24 * 3600);
/// Clusters, or pairs of them, that one line of `rialto check` names.
pub(crate) const CHECK_NAMES_MAX: usize = 4;
/// Problems with one cause that are listed one by one. More become one line.
pub(crate) const UNGROUPED_PROBLEMS_MAX: usize = 8;

/// How long a caller counts as served after its last served call, so that a daily job does too.
pub(crate) const CALLER_SERVED_TIME: Duration = Duration::from_secs(25 * 3600);
/// How long suggestions and plans know of a caller, so that they know of a weekly job too.
pub(crate) const CALLER_MEMORY: Duration = Duration::from_secs(30 * 24 * 3600);
/// Served callers that a node remembers, at about 250 bytes each, and those of one service.
pub(crate) const CALLERS_MAX: usize = 100_000;
pub(crate) const CALLERS_PER_SERVICE_MAX: usize = 1_024;
/// Backends that are remembered for one caller of a service: the last few versions.
pub(crate) const CALLER_BACKENDS_MAX: usize = 4;
/// How long after a service's last served call its removal needs attention. It may be intended.
pub(crate) const CALLER_CUT_OFF_TIME: Duration = Duration::from_secs(15 * 60);
/// Refusals in a row after which a served caller needs attention. One or two may be wrong requests.
pub(crate) const CALLER_REFUSALS_MIN: u64 = 3;
/// A workload may have lost its identity if unknown callers of its cluster began to be denied at
/// most this long after its last call. A pod's restart fits into it.
pub(crate) const CALLER_HANDOVER_TIME: Duration = Duration::from_secs(60);
/// Its last call may also be reported this much later: gateways learn and report at their own pace.
pub(crate) const CALLER_HANDOVER_OVERLAP: Duration = Duration::from_secs(6);
/// It has stopped calling after this time, five reports, and this multiple of its last pause.
pub(crate) const CALLER_QUIET_TIME: Duration = Duration::from_secs(10);
pub(crate) const CALLER_QUIET_PAUSES: u32 = 2;
/// After this long without a denial, the next denial of unknown callers counts as their first.
pub(crate) const CALLER_DENIALS_MEMORY: Duration = Duration::from_secs(120);

// taps

/// Calls that all busy gateways together send for one poll, of which a tenth is delivered. The
/// surplus lets one busy gateway use what the quiet ones leave.
pub(crate) const TAP_CALLS_COLLECTED_MAX: usize = 10 * TAP_CALLS_PER_POLL_MAX;
/// One in so many gateways counts as busy in any case, which bounds a sudden burst.
pub(crate) const TAP_BUSY_DIVISOR: usize = 10;
/// Uncovered gateways that one warning names, and warnings of one update.
pub(crate) const TAP_NAMED_MAX: usize = 10;
