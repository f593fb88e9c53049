//! The limits of operations, each with its unit and reason.

use std::time::Duration;

pub(crate) use rialto_types::limits::*;

// rollouts

/// The time after a step during which gateways receive it and still report traffic of the previous
/// step.
pub(crate) const ROLLOUT_SETTLE_TIME: Duration = Duration::from_secs(4);
/// A request without response headers for so long counts as failed for the guards. Few callers
/// wait longer, and long polls are allowed for by comparing with the other backends.
pub(crate) const ROLLOUT_RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
/// The standard errors by which a rate must exceed that of the other backends to be significant.
/// Guards are evaluated every two seconds, so the usual two or three would roll back healthy
/// backends.
pub(crate) const ROLLOUT_SIGNIFICANCE: f64 = 3.5;
/// The share of 4xx responses that is taken as normal when no other backend got any requests.
pub(crate) const ROLLOUT_CLIENT_ERRORS_ASSUMED: f64 = 0.5;
/// Metrics that end less than this before a staged change are no baseline: clocks differ a little.
pub(crate) const BASELINE_MARGIN: Duration = Duration::from_secs(1);
/// Clusters that `explain` names for one version of a staged object: a line or two.
pub(crate) const STAGED_NAMES_SHOWN_MAX: usize = 12;

// network policies

/// Addresses of one service that are probed, on different nodes if possible.
pub(crate) const DIRECT_ACCESS_PROBES_MAX: usize = 4;

// control plane nodes

/// Entries behind the leader above which `check` warns: the node's readers notice.
pub(crate) const LAG_WARNING_ENTRIES: u64 = 100;
/// A node that is behind and applies nothing for this long is stalled. Elections and reconnections
/// take a few seconds.
pub(crate) const MEMBER_STALL_TIME: Duration = Duration::from_secs(15);
/// How often nodes hash their state during continuous writes. Each hash encodes the whole state.
pub(crate) const STATE_HASH_INTERVAL: Duration = Duration::from_secs(60);
