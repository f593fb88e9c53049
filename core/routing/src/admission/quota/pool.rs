//! Pooled rate limits: limits with a bucket per cluster or caller that several gateways share.
//!
//! Each gateway reports the demand on its busiest buckets. The leader responds with the gateway's
//! share of each: all that the other gateways leave, and at least an equal share (max-min
//! fairness). A caller that starts to flood several gateways at once exceeds its limit until the
//! next allocation, for about a second.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use rialto_types::id::ClusterName;
use rialto_types::ordered::{CollectTree as _, SharedSort as _};
use rialto_types::quota::{PoolDemand, PoolShare, Quota, WHOLE};
use rialto_types::snapshot::LimitEntry;

use super::equal_share;
use crate::admission::quota::GatewayKey;
use crate::limits;
use crate::runtime::RateLimiter;

#[derive(Debug)]
pub(super) struct PooledLimit {
    limit: LimitEntry,
    limiter: Arc<RateLimiter>,
    sharers: u32,
    /// The average demand on each bucket, as a fraction of the limit.
    demand: BTreeMap<u64, f64>,
    default_share: u32,
    key_shares: BTreeMap<u64, u32>,
    /// When the gateway falls back to an equal share, unless the leader responds first.
    expires: Instant,
}

impl PooledLimit {
    /// Continues from `before`, the same limit in the previous snapshot. The gateway may use all of
    /// a new limit for the few seconds until the leader responds.
    pub(super) fn new(
        limit: &LimitEntry,
        limiter: &Arc<RateLimiter>,
        sharers: u32,
        before: Option<Self>,
        now: Instant,
    ) -> Self {
        let fresh = Self {
            limit: limit.clone(),
            limiter: Arc::clone(limiter),
            sharers,
            demand: BTreeMap::new(),
            default_share: WHOLE,
            key_shares: BTreeMap::new(),
            expires: now + limits::QUOTA_SETTLE_TIME,
        };
        let is_same_limiter = before.as_ref().is_some_and(|it| Arc::ptr_eq(&it.limiter, limiter));
        let pooled = match before {
            Some(Self { demand, default_share: default, key_shares: keys, expires, .. }) => {
                Self { demand, default_share: default, key_shares: keys, expires, ..fresh }
            }
            None => fresh,
        };
        if !is_same_limiter {
            pooled.limiter.set_key_shares(limit, pooled.default_share, &pooled.key_shares, now);
        }
        pooled
    }

    pub(super) fn default_share(&self) -> u32 {
        self.default_share
    }

    pub(super) fn is_valid(&self, now: Instant) -> bool {
        now < self.expires
    }

    pub(super) fn handle_share(&mut self, share: &PoolShare, now: Instant) {
        let bounded = |part: u32| part.clamp(1, WHOLE);
        let keys = share.keys.iter().map(|(key, part)| (*key, bounded(*part)));
        self.set_shares(bounded(share.default), keys.collect_tree(), now);
        self.expires = now + limits::LEASE;
    }

    fn set_shares(&mut self, default: u32, keys: BTreeMap<u64, u32>, now: Instant) {
        if default != self.default_share || !keys.is_empty() || !self.key_shares.is_empty() {
            self.limiter.set_key_shares(&self.limit, default, &keys, now);
        }
        self.default_share = default;
        self.key_shares = keys;
    }

    /// Measures the demand, and reports at most `room` buckets.
    pub(super) fn tick(
        &mut self,
        quota: &Quota,
        elapsed: Duration,
        room: usize,
        now: Instant,
    ) -> PoolDemand {
        let equal = equal_share(self.sharers).max(1);
        if !self.is_valid(now) {
            self.set_shares(equal, BTreeMap::new(), now);
        }
        self.update_demand(elapsed);
        let parts = self.demand.iter().map(|(key, demand)| (*key, to_millionths(*demand)));
        let mut keys: Vec<_> =
            parts.filter(|(_, part)| *part >= limits::QUOTA_DEMAND_MIN).collect();
        keys.shared_sort_by_key(|(_, part)| Reverse(*part));
        let room = room.min(limits::QUOTA_KEYS_MAX);
        let truncated = keys.get(room).is_some_and(|(_, part)| *part > equal);
        keys.truncate(room);
        let scope = self.limit.scope;
        PoolDemand { quota: quota.clone(), scope, sharers: self.sharers, keys, truncated }
    }

    /// An exponential average over the time in which a bucket fills, so that a limit of 100 an hour
    /// remembers a caller for an hour.
    fn update_demand(&mut self, elapsed: Duration) {
        let LimitEntry { per, burst, amount, .. } = &self.limit;
        let fills = per.as_secs_f64() * f64::from(burst.get()) / f64::from(amount.get());
        let over = fills.max(limits::QUOTA_AVERAGE_MIN.as_secs_f64()).max(elapsed.as_secs_f64());
        let decay = 1.0 - elapsed.as_secs_f64() / over;
        self.demand.values_mut().for_each(|demand| *demand *= decay);
        for (key, demand_ns) in self.limiter.take_key_demands() {
            // Demand beyond the limit changes no share, and would be remembered for too long.
            let demand = self.demand.entry(key).or_default();
            *demand = (*demand + demand_ns as f64 / 1e9 / over).min(1.0);
        }
        let has_room = self.demand.len() <= limits::RATE_BUCKETS_MAX;
        let min = if has_room { 1 } else { limits::QUOTA_DEMAND_MIN };
        self.demand.retain(|_, demand| to_millionths(*demand) >= min);
        while self.demand.len() > limits::RATE_BUCKETS_MAX {
            self.demand.pop_last();
        }
    }
}

fn to_millionths(fraction: f64) -> u32 {
    (fraction * f64::from(WHOLE)) as u32
}

/// A limit, and the cluster whose gateways share it; `None` for the whole federation.
type PoolId = (Quota, Option<ClusterName>);

/// The leader's side of all pooled limits.
#[derive(Debug, Default)]
pub(super) struct Pools {
    /// When each was first reported.
    since: BTreeMap<PoolId, Instant>,
}

impl Pools {
    /// The shares of the gateways that report. No pool has more than `sharers_max` gateways.
    pub(super) fn allocate<'a>(
        &mut self,
        demands: impl Iterator<Item = (&'a GatewayKey, &'a [PoolDemand])>,
        sharers_max: u32,
        now: Instant,
    ) -> BTreeMap<&'a GatewayKey, Vec<PoolShare>> {
        let mut pools: BTreeMap<PoolId, Vec<(&GatewayKey, &PoolDemand)>> = BTreeMap::new();
        for (gateway, demands) in demands {
            for demand in demands {
                let cluster = demand.scope.is_cluster().then(|| gateway.cluster.clone());
                pools.entry((demand.quota.clone(), cluster)).or_default().push((gateway, demand));
            }
        }
        self.since.retain(|id, _| pools.contains_key(id));
        let mut shares: BTreeMap<&GatewayKey, Vec<PoolShare>> = BTreeMap::new();
        for (id, members) in pools {
            let since = *self.since.entry(id).or_insert(now);
            let demands: Vec<&PoolDemand> = members.iter().map(|(_, demand)| *demand).collect();
            let sharers = demands.iter().map(|demand| demand.sharers).max().unwrap_or(1);
            let sharers = sharers.min(sharers_max);
            // A gateway that does not report keeps an equal share: it is unreachable, or runs an
            // earlier release. In a new pool it has probably just not reported yet.
            let is_new = now.saturating_duration_since(since) < limits::QUOTA_REPORT_TIMEOUT;
            let reporting = u32::try_from(demands.len()).unwrap_or(u32::MAX);
            let missing = if is_new { 0 } else { sharers.saturating_sub(reporting) };
            let free = WHOLE.saturating_sub(missing * equal_share(sharers));
            // Edges report too, although no snapshot counts them.
            let divided = divide_pool(&demands, free, equal_share(sharers.max(reporting)));
            for ((gateway, _), share) in members.iter().zip(divided) {
                shares.entry(*gateway).or_default().push(share);
            }
        }
        shares.values_mut().for_each(|shares| truncate_shares(shares));
        shares
    }
}

/// Divides `free` between the gateways, returning one share per demand.
fn divide_pool(demands: &[&PoolDemand], free: u32, equal: u32) -> Vec<PoolShare> {
    let mut buckets: BTreeMap<u64, Vec<(u32, usize)>> = BTreeMap::new();
    for (gateway, demand) in demands.iter().enumerate() {
        for (key, part) in demand.keys.iter().take(limits::QUOTA_KEYS_MAX) {
            buckets.entry(*key).or_default().push((*part, gateway));
        }
    }
    let total = |asks: &[(u32, usize)]| asks.iter().map(|(part, _)| u64::from(*part)).sum::<u64>();
    let mut buckets: Vec<(u64, Vec<(u32, usize)>)> = buckets.into_iter().collect();
    buckets.sort_by_cached_key(|(_, asks)| Reverse(total(asks)));
    let is_over = |(_, asks): &(u64, Vec<(u32, usize)>)| total(asks) >= u64::from(free);
    let is_truncated = demands.iter().any(|demand| demand.truncated)
        || buckets.get(limits::QUOTA_KEYS_MAX).is_some_and(is_over);
    buckets.truncate(limits::QUOTA_KEYS_MAX);
    buckets.iter_mut().for_each(|(_, asks)| asks.shared_sort());

    let default = if is_truncated { equal } else { free.max(equal) };
    let share_of = |(gateway, demand): (usize, &&PoolDemand)| {
        let keys = buckets.iter().map(|(key, asks)| {
            let others = asks.iter().filter(|(_, other)| *other != gateway);
            let others: Vec<u32> = others.map(|(part, _)| *part).collect();
            (*key, fair_share(free, &others).max(equal))
        });
        let keys = keys.filter(|(_, part)| *part != default).collect();
        PoolShare { quota: demand.quota.clone(), default, keys }
    };
    demands.iter().enumerate().map(share_of).collect()
}

/// The max-min fair share of a gateway with unlimited demand. `others` holds the other demands in
/// ascending order.
fn fair_share(free: u32, others: &[u32]) -> u32 {
    let mut left = free;
    let mut count = u32::try_from(others.len() + 1).unwrap_or(u32::MAX);
    for demand in others {
        if *demand >= left / count {
            break;
        }
        left -= demand;
        count -= 1;
    }
    left / count
}

/// Keeps one gateway's message within its limit. Buckets that are left out get the smallest share
/// that any of them had.
fn truncate_shares(shares: &mut [PoolShare]) {
    let mut room = limits::QUOTA_MESSAGE_KEYS_MAX;
    for share in shares {
        let omitted = share.keys.split_off(room.min(share.keys.len()));
        share.default = omitted.iter().map(|(_, part)| *part).fold(share.default, u32::min);
        room -= share.keys.len();
    }
}

#[cfg(test)]
mod tests;
