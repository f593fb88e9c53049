//! The limits of the data plane's decisions, each with its unit and reason.

use std::time::Duration;

pub(crate) use rialto_types::limits::*;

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

// browser sessions

/// Bytes of all group names of one user: 900 UUIDs.
pub(crate) const GROUPS_BYTES_MAX: usize = 32 * 1024;
/// How far the identity provider's clock may be off; Kerberos allows the same.
pub(crate) const OIDC_CLOCK_SKEW_MAX: Duration = Duration::from_secs(300);
/// How far the clock of an AccessPolicy's JWT issuer may be off; Envoy allows the same.
pub(crate) const JWT_CLOCK_SKEW_MAX: Duration = Duration::from_secs(60);
/// Bytes of an end user's token. One with 200 groups has about 12 KiB.
pub(crate) const JWT_BYTES_MAX: usize = 16 * 1024;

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
/// The weight of the latest response in an endpoint's rejection rate: about eight responses count.
pub(crate) const REJECTION_SMOOTHING: f64 = 0.125;
/// An endpoint that rejects more than this loses weight and counts as full, whatever it reports.
pub(crate) const REJECTION_RATE_TOLERATED: f64 = 0.2;
/// In a cluster's mean utilization, an endpoint counts for at most this much above the median.
pub(crate) const UTILIZATION_SPREAD_MAX: f64 = 0.5;
/// How long an endpoint must report before its weight counts, and how long that lasts (gRFC A58).
pub(crate) const LOAD_REPORT_BLACKOUT: Duration = Duration::from_secs(10);
pub(crate) const LOAD_REPORT_EXPIRY: Duration = Duration::from_secs(180);
/// The factor by which a reported weight may differ from the median, so that an endpoint with a
/// wrong report neither gets all calls nor too few to correct it.
pub(crate) const LOAD_WEIGHT_SPREAD_MAX: f64 = 20.0;
/// How long a reported utilization counts for spillover. Unlike a weight, it changes with traffic.
pub(crate) const UTILIZATION_AGE_MAX: Duration = Duration::from_secs(10);
/// The part of its error that spillover corrects each second. Reports lag by about three seconds,
/// and a higher gain would overshoot.
pub(crate) const SPILLOVER_GAIN: f64 = 0.15;
/// The error, as a factor, beyond which spillover reacts no faster: 7 % a second.
pub(crate) const SPILLOVER_ERROR_MAX: f64 = 1.6;
/// The share of its requests that a full cluster keeps, so that its reports keep coming.
pub(crate) const SPILLOVER_SHARE_MIN: f64 = 0.05;
/// Endpoints of two workspaces that a finding names; they fit its text.
pub(crate) const SHARED_ADDRESSES_SHOWN_MAX: usize = 5;
/// Services whose spent retries a gateway remembers, at 60 bytes each: more than a cluster has.
pub(crate) const RETRYING_SERVICES_MAX: usize = 16_384;
/// Failing endpoints of one service that a gateway remembers; beyond that it ejects no new ones.
pub(crate) const OUTLIERS_MAX: usize = 65_536;
/// A summary becomes Unknown this long after the last gateway that reported it has gone silent.
pub(crate) const SUMMARY_AGE_MAX: Duration = Duration::from_secs(5);
/// Service ports that one peer cluster may summarise: its services, with a few ports each.
pub(crate) const SUMMARIES_PER_PEER_MAX: usize = 4 * SERVICES_PER_CLUSTER_MAX;
/// Unread health notices; the oldest is dropped first.
pub(crate) const HEALTH_NOTICES_MAX: usize = 1_024;
/// Records of one type in a DNS answer: with their addresses they fit in a 64 KiB TCP message.
pub(crate) const DNS_RECORDS_MAX: usize = 256;

// command line

/// Backends to which one session token is pinned; each adds 32 characters to every request.
pub(crate) const SESSION_PINS_MAX: usize = 8;

// runtime state

/// Endpoints of one service that load balancing tells apart, at 96 bytes each. Beyond it some share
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
pub const REQUEST_ATTEMPTS_MAX: u32 = 8;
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

/// Client addresses whose request rate an edge remembers: about 8 MiB.
pub(crate) const EDGE_CLIENTS_MAX: usize = 131_072;
/// Bytes of a PROXY protocol header. The extensions of cloud load balancers take a few hundred.
pub(crate) const PROXY_HEADER_BYTES_MAX: usize = 4_096;
/// Bytes of a version 1 header, with its CRLF (PROXY protocol, section 2.1).
pub(crate) const PROXY_LINE_BYTES_MAX: usize = 107;
/// How long a tunnel that was opened on demand outlives its last call. Opening it again costs a
/// call two round trips, and keeping it costs keep-alive packets and health summaries.
pub(crate) const TUNNEL_IDLE_TIMEOUT: Duration = Duration::from_secs(300);

/// The longest silence after which a peer gateway still gets calls, however slow its path is.
pub(crate) const PEER_SILENCE_MAX: Duration = Duration::from_secs(10);
/// No server gives up on a client that has paused for less than this.
pub(crate) const CLIENT_STALL_MIN: Duration = Duration::from_secs(1);

/// Missing authorizers that one gateway reports. Many services usually share one.
pub(crate) const AUTHORIZER_FINDINGS_MAX: usize = 8;
/// Listeners that the summary of a route names: what fits on a line.
pub(crate) const SUMMARY_LISTENERS_MAX: usize = 3;
