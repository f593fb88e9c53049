//! The leader's side of distributed rate limiting: allocates shares to gateways by demand.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Instant;

use rialto_types::ordered::{CollectTree as _, SharedSort as _};
use rialto_types::quota::{Demand, Demands, Quota, QuotaRound, QuotaShare, QuotaShares, WHOLE};

use super::equal_share;
use super::pool::Pools;
use crate::admission::quota::GatewayKey;
use crate::limits;

/// A gateway's reported demand, and when it was received.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DemandReport {
    pub received_at: Instant,
    pub demands: Demands,
}

/// Allocates rate limit shares during one leader's term.
#[derive(Debug)]
pub struct QuotaAllocator {
    began: Instant,
    round: QuotaRound,
    /// The number of known gateways. It caps the count that any gateway can claim.
    sharers_max: u32,
    gateways: BTreeMap<GatewayKey, GatewayLease>,
    pools: Pools,
}

#[derive(Debug)]
struct GatewayLease {
    report: DemandReport,
    /// Shares that were sent but not yet acknowledged.
    unacked: VecDeque<QuotaShares>,
}

impl QuotaAllocator {
    /// Creates an empty allocator for the leader of `term`.
    pub fn new(term: u64, now: Instant) -> Self {
        let round = QuotaRound { term, number: 0 };
        Self {
            began: now,
            round,
            sharers_max: u32::MAX,
            gateways: BTreeMap::new(),
            pools: Pools::default(),
        }
    }

    pub fn term(&self) -> u64 {
        self.round.term
    }

    /// Sets the number of known gateways.
    pub fn set_gateway_count(&mut self, gateways: u32) {
        self.sharers_max = gateways;
    }

    /// Records a gateway's report, unless a newer one is stored.
    pub fn handle_report(&mut self, gateway: GatewayKey, mut report: DemandReport) {
        report.demands.demands.truncate(limits::QUOTAS_MAX);
        report.demands.pooled.truncate(limits::QUOTAS_MAX);
        report.demands.demands.shared_sort_by(|one, other| one.quota.cmp(&other.quota));
        let lease = self.gateways.entry(gateway);
        let lease = lease
            .or_insert_with(|| GatewayLease { report: report.clone(), unacked: VecDeque::new() });
        if report.received_at >= lease.report.received_at {
            let seen = report.demands.seen;
            lease.unacked.retain(|shares| shares.round > seen);
            lease.report = report;
        }
    }

    /// Runs an allocation round. Returns the new shares of each gateway that is reporting.
    pub fn allocate(&mut self, now: Instant) -> BTreeMap<GatewayKey, QuotaShares> {
        self.round.number += 1;
        let is_leased = |lease: &GatewayLease| {
            lease.report_age(now) < limits::LEASE + limits::QUOTA_REPORT_TIMEOUT
        };
        self.gateways.retain(|_, lease| is_leased(lease));
        let demands = self.gateways.values().flat_map(|lease| &lease.report.demands.demands);
        let quotas: BTreeSet<Quota> = demands.map(|demand| demand.quota.clone()).collect_tree();
        let mut allocated: BTreeMap<GatewayKey, QuotaShares> = BTreeMap::new();
        for quota in quotas {
            for (gateway, part) in self.shares_of(&quota, now) {
                let shares = allocated.entry(gateway).or_default();
                shares.round = self.round;
                shares.shares.push(QuotaShare { quota: quota.clone(), part });
            }
        }
        for (gateway, shares) in &allocated {
            let Some(lease) = self.gateways.get_mut(gateway) else { continue };
            lease.unacked.push_back(shares.clone());
            if lease.unacked.len() > limits::QUOTA_ROUNDS_MAX {
                lease.unacked.pop_front();
            }
        }
        let is_live = |lease: &GatewayLease| lease.report_age(now) < limits::QUOTA_REPORT_TIMEOUT;
        let live = self.gateways.iter().filter(|(_, lease)| is_live(lease));
        let demands = live.map(|(gateway, lease)| (gateway, &lease.report.demands.pooled[..]));
        for (gateway, pooled) in self.pools.allocate(demands, self.sharers_max, now) {
            let shares = allocated.entry(gateway.clone()).or_default();
            shares.round = self.round;
            shares.pooled = pooled;
        }
        allocated
    }

    fn shares_of(&self, quota: &Quota, now: Instant) -> Vec<(GatewayKey, u32)> {
        let mut live = Vec::new();
        let mut stale = Vec::new();
        for (gateway, lease) in &self.gateways {
            let Some(demand) = lease.demand(quota) else { continue };
            let claim = QuotaClaim { demand: demand.asked, max_held: lease.max_held(demand) };
            if lease.report_age(now) < limits::QUOTA_REPORT_TIMEOUT {
                live.push((gateway, claim, demand.sharers));
            } else {
                stale.push(claim);
            }
        }
        let sharers = live.iter().map(|(_, _, sharers)| *sharers).max().unwrap_or(1);
        let sharers = sharers.min(self.sharers_max);
        let equal = equal_share(sharers);
        let missing = usize::try_from(sharers).unwrap_or(usize::MAX);
        let missing = missing.saturating_sub(live.len() + stale.len());
        let reserved: u64 = stale.iter().map(|claim| u64::from(claim.max_held.max(equal))).sum();
        let reserved = reserved + u64::from(equal) * u64::try_from(missing).unwrap_or(u64::MAX);
        let free = u64::from(WHOLE).saturating_sub(reserved);

        // A gateway that is not reporting may hold any share from a previous leader.
        let is_all = missing == 0 && stale.is_empty();
        let wait =
            limits::QUOTA_REPORT_TIMEOUT + if is_all { Default::default() } else { limits::LEASE };
        let is_settled = now.saturating_duration_since(self.began) >= wait;

        let claims: Vec<QuotaClaim> = live.iter().map(|(_, claim, _)| *claim).collect();
        let parts = rebalance(free, &claims, is_settled);
        live.into_iter().zip(parts).map(|((name, ..), part)| (name.clone(), part)).collect()
    }
}

impl GatewayLease {
    fn report_age(&self, now: Instant) -> std::time::Duration {
        now.saturating_duration_since(self.report.received_at)
    }

    fn demand(&self, quota: &Quota) -> Option<&Demand> {
        let demands = &self.report.demands.demands;
        let at = demands.binary_search_by(|demand| demand.quota.cmp(quota)).ok()?;
        Some(&demands[at])
    }

    /// The largest share that the gateway may be using now.
    fn max_held(&self, demand: &Demand) -> u32 {
        let shares = self.unacked.iter().flat_map(|shares| &shares.shares);
        let given = shares.filter(|share| share.quota == demand.quota).map(|share| share.part);
        given.max().unwrap_or(0).max(demand.held)
    }
}

/// One gateway's claim on a limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct QuotaClaim {
    demand: u32,
    max_held: u32,
}

/// Shrinks shares at once, but grows them only by what is already free.
fn rebalance(free: u64, claims: &[QuotaClaim], may_grow: bool) -> Vec<u32> {
    let target = shares_by_demand(free, claims);
    let taken: u64 = claims.iter().map(|claim| u64::from(claim.max_held)).sum();
    let available = if may_grow { free.saturating_sub(taken) } else { 0 };
    let lacks = |(target, claim): (&u64, &QuotaClaim)| target.saturating_sub(claim.max_held.into());
    let lacking: u64 = target.iter().zip(claims).map(lacks).sum();
    let parts = target.iter().zip(claims).map(|(target, claim)| {
        let lack = lacks((target, claim));
        let grown = u64::from(claim.max_held) + lack * available.min(lacking) / lacking.max(1);
        u32::try_from(grown.min(*target)).unwrap_or(WHOLE)
    });
    parts.collect()
}

/// Gives each gateway its demand plus 25 %. If demand exceeds the limit, shares are proportional to
/// demand. Each gateway keeps a small minimum, so that its first caller is served.
fn shares_by_demand(free: u64, claims: &[QuotaClaim]) -> Vec<u64> {
    let count = u64::try_from(claims.len()).unwrap_or(u64::MAX).max(1);
    let min = free / count / u64::from(limits::QUOTA_RESERVE_DIVISOR);
    let wants = claims.iter().map(|claim| u64::from(claim.demand).max(min));
    let wanted = wants.clone().sum::<u64>().max(1);
    if wanted <= free {
        let headroom = (free - wanted).min(wanted / 4);
        return raise_lowest(wants.map(|want| want + headroom * want / wanted).collect(), free);
    }
    let asked: u64 = claims.iter().map(|claim| u64::from(claim.demand)).sum();
    let rest = free - min * count;
    claims.iter().map(|claim| min + rest * u64::from(claim.demand) / asked.max(1)).collect()
}

/// Distributes the rest of `free` to the smallest shares. Traffic that fits in an equal share can
/// then move to any gateway at any time, as it does when another gateway restarts.
fn raise_lowest(parts: Vec<u64>, free: u64) -> Vec<u64> {
    let mut descending = parts.clone();
    descending.shared_sort_by(|one, other| other.cmp(one));
    let mut left = free;
    let mut count = descending.len() as u64;
    for part in descending {
        if part * count <= left {
            break;
        }
        left = left.saturating_sub(part);
        count -= 1;
    }
    let level = left.checked_div(count).unwrap_or(0);
    parts.into_iter().map(|part| part.max(level)).collect()
}
