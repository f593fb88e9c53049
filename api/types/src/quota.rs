//! Rate limits that several gateways keep together: their demands, and the shares they get.
//!
//! A share is so many parts of a million of the limit, whatever that is: who divides need not know
//! the policy, and a changed one finds its shares in place.

use serde::{Deserialize, Serialize};

use crate::id::ServiceName;
use crate::policy::LimitScope;

/// The parts of a whole limit.
pub const WHOLE: u32 = 1_000_000;

/// Which limit.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Quota {
    pub service: ServiceName,
    /// Its place among the limits of the service, from 0.
    pub place: u32,
}

/// A division of all quotas; the newer one counts.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct QuotaRound {
    /// Of the leader that divided.
    pub term: u64,
    pub number: u64,
}

/// What a gateway says, every moment.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Demands {
    /// The newest division that it has.
    pub seen: QuotaRound,
    pub demands: Vec<Demand>,
    /// Releases before format 8 ignore these, and the gateway then keeps an equal share.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub pooled: Vec<PoolDemand>,
}

/// What callers ask at one gateway of a limit that has a bucket per cluster or per caller.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PoolDemand {
    #[serde(flatten)]
    pub quota: Quota,
    pub scope: LimitScope,
    /// Gateways that share the limit, this one too, as its snapshot has them.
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

/// What it says of one limit.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Demand {
    #[serde(flatten)]
    pub quota: Quota,
    /// What callers want at present, refused or not.
    pub asked: u32,
    /// What it lets through.
    pub held: u32,
    /// Gateways that share the limit, this one too, as its snapshot has them.
    pub sharers: u32,
}

/// What a gateway is given, for a lease.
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
