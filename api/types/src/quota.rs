//! Rate limits that several gateways enforce together: their demands, and the shares they get.
//!
//! A share is in millionths of the limit. The leader can therefore divide a limit without knowing
//! the policy, and shares stay valid when the policy changes.

use serde::{Deserialize, Serialize};

use crate::id::ServiceName;
use crate::resource::policy::LimitScope;

/// The share that stands for the whole limit.
pub const WHOLE: u32 = 1_000_000;

/// Identifies a rate limit.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Quota {
    pub service: ServiceName,
    /// Its zero-based index among the service's limits.
    pub place: u32,
}

impl Quota {
    /// The `place` of a service's capacity, which is shared like a limit.
    pub const CAPACITY: u32 = u32::MAX;
}

/// Identifies one allocation of all quotas; the newer one wins.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct QuotaRound {
    /// The Raft term of the leader that made the allocation.
    pub term: u64,
    pub number: u64,
}

/// A gateway's periodic report of demand.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Demands {
    /// The newest allocation that it has received.
    pub seen: QuotaRound,
    pub demands: Vec<Demand>,
    /// Releases before format 8 ignore these, and the gateway then keeps an equal share.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub pooled: Vec<PoolDemand>,
}

/// One gateway's demand for a limit that has a bucket per cluster or per caller.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PoolDemand {
    #[serde(flatten)]
    pub quota: Quota,
    pub scope: LimitScope,
    /// How many gateways share the limit according to its snapshot, including this one.
    pub sharers: u32,
    /// The busiest buckets: the hash of the caller, and the demand in parts of [`WHOLE`].
    pub keys: Vec<(u64, u32)>,
    /// Whether a bucket that needs more than an equal share is missing from `keys`.
    pub truncated: bool,
}

/// What one gateway may use of each bucket of such a limit.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PoolShare {
    #[serde(flatten)]
    pub quota: Quota,
    /// The share of every bucket that is not in `keys`.
    pub default: u32,
    /// Buckets that other gateways use too, each with its smaller share.
    pub keys: Vec<(u64, u32)>,
}

/// One gateway's demand for one limit.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Demand {
    #[serde(flatten)]
    pub quota: Quota,
    /// The current demand, including rejected calls.
    pub asked: u32,
    /// The share that the gateway currently enforces.
    pub held: u32,
    /// How many gateways share the limit according to its snapshot, including this one.
    pub sharers: u32,
}

/// The shares granted to a gateway for one lease.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct QuotaShares {
    pub round: QuotaRound,
    pub shares: Vec<QuotaShare>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub pooled: Vec<PoolShare>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct QuotaShare {
    #[serde(flatten)]
    pub quota: Quota,
    pub part: u32,
}
