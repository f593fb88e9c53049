//! The limits of the control plane's decisions, each with its unit and reason.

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

// budgets of workspaces

/// A fifth of what the federation may have of one kind: five objects for each of 400 services.
pub(crate) const BUDGET_OBJECTS_DEFAULT: usize = 2_000;
/// 2 KiB for each of those objects. Decoded, that is up to 30 MiB in every component.
pub(crate) const BUDGET_BYTES_DEFAULT: usize = 4 * 1024 * 1024;
/// Four full routes, and up to 45 MiB in every gateway.
pub(crate) const BUDGET_PATTERNS_DEFAULT: usize = 512;
/// Each WebAssembly filter may take 32 MiB in every worker of a gateway that runs it.
pub(crate) const BUDGET_FILTERS_DEFAULT: usize = 8;
/// The part of a budget from which `check` warns.
pub(crate) const BUDGET_WARNING_PERCENT: usize = 90;
/// Names in one warning, so that it fits a line or two.
pub(crate) const PROBLEM_NAMES_MAX: usize = 3;
/// A workspace's statements may take this many times its budget, so refused ones get a status.
pub(crate) const BUDGET_STATEMENTS_FACTOR: usize = 2;
/// Further ones, each of which closes a service: a twentieth of a cluster's statements.
pub(crate) const BUDGET_DENIALS_MAX: usize = 500;
/// Refused statements that are tried in vain after one change, which bounds its cost.
pub(crate) const BUDGET_RETRIES_MAX: usize = 16;
/// Bytes that compilation adds to a rule, and to an entry of `from`: field names and the origin.
pub(crate) const COMPILED_RULE_BYTES: usize = 128;
pub(crate) const COMPILED_SOURCE_BYTES: usize = 48;
/// The services for which a Guardrail's rate limits are charged; the real number keeps changing.
pub(crate) const GUARDRAIL_SERVICES_ASSUMED: usize = 64;
/// Clusters in a FailoverPolicy's weights that need not exist yet. Each multiplies every backend.
pub(crate) const WEIGHTS_UNKNOWN_MAX: usize = 8;
/// Compiled bytes of one service, whatever the budget: an entry must fit one message.
pub(crate) const SERVICE_BYTES_MAX: usize = GRPC_MESSAGE_BYTES_MAX - 64 * 1024;
/// A workspace's changes, and their bytes, that stay after others have filled the history.
pub(crate) const HISTORY_RESERVE_ENTRIES_MAX: usize = 50;
pub(crate) const HISTORY_RESERVE_BYTES_MAX: usize = 512 * 1024;
/// Bytes of all reserves: half as much again as the history.
pub(crate) const HISTORY_RESERVED_BYTES_MAX: usize = HISTORY_BYTES_MAX / 2;

// statements

/// Statements of one cluster, granted or not: five routes and policies for each of 2,000 services.
pub const STATEMENTS_PER_CLUSTER_MAX: usize = 10_000;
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

// rollouts

/// Services whose last rollout is stored, at about a kilobyte each. The one that ended first is
/// evicted.
pub(crate) const ROLLOUTS_MAX: usize = 1_024;
/// How much longer than `every` a step may wait for its guards by default: enough for 100 requests
/// at 1 % of five requests a second.
pub(crate) const ROLLOUT_OVERTIME_DEFAULT: Duration = Duration::from_secs(3_600);
/// Staged changes under way in one workspace, or in a namespace without one. Halted changes never
/// end by themselves, so one team could otherwise take all of `ROLLOUTS_MAX`.
pub(crate) const STAGED_PER_WORKSPACE_MAX: usize = 128;
/// The share of errors, and of denials, that a staged change without guards may add: 1 %.
pub(crate) const STAGED_FAILURES_DEFAULT_PPM: u32 = 10_000;
/// The share of a stage's calls that a TrafficPolicy may drive to other clusters by default: 10 %.
pub(crate) const STAGED_FAILOVER_DEFAULT_PPM: u32 = 100_000;
/// How long a rollout waits for a stated route that was deleted. A sync that replaces an object
/// creates it again within seconds.
pub(crate) const ROLLOUT_ROUTE_GRACE: Duration = Duration::from_secs(30);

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

// control streams

/// A component that has been unreachable for this long is no longer shown.
pub(crate) const UNREACHABLE_RETENTION: Duration = Duration::from_secs(600);

// agent in Kubernetes

/// Findings that an agent reports for its cluster: about a dozen, plus headroom.
pub(crate) const FINDINGS_MAX: usize = 64;
/// How old a probe may be when its agent reports it: two of the longest rounds, and their pause.
pub(crate) const DIRECT_ACCESS_RESULT_AGE_MAX: Duration = Duration::from_secs(90);
/// How long such a report counts. An agent repeats it after every lease.
pub(crate) const DIRECT_ACCESS_REPORT_AGE_MAX: Duration = Duration::from_secs(30);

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
/// Points in a historical series: as many as a chart can show.
pub(crate) const TRAFFIC_HISTORY_POINTS: usize = 120;
/// The shortest scrape interval expected of Prometheus.
pub(crate) const TRAFFIC_HISTORY_STEP_MIN: Duration = Duration::from_secs(15);
/// Historical ranges end at a multiple of this, which is still close to now.
pub(crate) const TRAFFIC_HISTORY_ALIGN: Duration = Duration::from_secs(60);
/// Rates need two scrapes, which are a minute apart by default.
pub(crate) const TRAFFIC_HISTORY_WINDOW_MIN: Duration = Duration::from_secs(180);

// command line

/// Names listed in one line of an error or of the history.
pub(crate) const NAMES_SHOWN_MAX: usize = 5;

// checks

/// After a restore, how long the lost nodes are told to stop if they come back.
pub(crate) const DISMISSAL_TIME_MAX: Duration = Duration::from_secs(30 * 24 * 3600);
/// How long `check` reports a duplicate agent after it was rejected; a running duplicate retries
/// sooner.
pub(crate) const DUPLICATE_AGENT_TTL: Duration = Duration::from_secs(15);

/// Machines of all fleets. Control plane nodes exchange their states in one message.
pub(crate) const HOSTS_MAX: usize = 20_000;

/// The services that a warning about a Guardrail names; `rialto check` lists them all.
pub(crate) const STRANDED_NAMES_MAX: usize = 5;

/// How long a heartbeat's report of starvation counts. Longer than a lease, because it also
/// explains why the next heartbeat is late.
pub const STARVATION_REPORT_TTL: Duration = Duration::from_secs(20);
