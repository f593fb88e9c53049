//! The gateway's side of distributed rate limiting: reports demand and applies the shares that it
//! receives.

use std::collections::BTreeMap;
use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::limits;
use rialto_types::id::ClusterName;
use rialto_types::quota::{Demand, Demands, Quota, QuotaRound, QuotaShares};
use rialto_types::snapshot::{LimitEntry, Snapshot};

use super::pool::PooledLimit;
use super::{enforcing_clusters, equal_share, is_leased};
use crate::admission::capacity;
use crate::runtime::{RateLimiter, Runtime, ServiceState};

/// One gateway's shares of all distributed rate limits.
#[derive(Debug)]
pub struct QuotaClient {
    last_tick: Instant,
    last_round: QuotaRound,
    leased: BTreeMap<Quota, LeasedLimit>,
    pooled: BTreeMap<Quota, PooledLimit>,
    /// The services with a capacity of requests in flight, whose demand each tick samples.
    sampled: Vec<(ServiceState, NonZeroU32)>,
}

#[derive(Debug)]
struct LeasedLimit {
    limit: LimitEntry,
    limiter: Arc<RateLimiter>,
    sharers: u32,
    share: u32,
    /// When the lease was last renewed.
    renewed_at: Instant,
    demand: u32,
}

impl QuotaClient {
    pub fn new(now: Instant) -> Self {
        Self {
            last_tick: now,
            last_round: QuotaRound::default(),
            leased: BTreeMap::new(),
            pooled: BTreeMap::new(),
            sampled: Vec::new(),
        }
    }

    /// Whether there is no limit to share.
    pub fn is_idle(&self) -> bool {
        self.leased.is_empty() && self.pooled.is_empty()
    }

    /// This gateway's share of each limit. For a pooled limit, it is the share for a new caller.
    pub fn shares(&self) -> impl Iterator<Item = (&Quota, u32)> {
        let pooled = self.pooled.iter().map(|(quota, pooled)| (quota, pooled.default_share()));
        self.leased.iter().map(|(quota, lease)| (quota, lease.share)).chain(pooled)
    }

    /// Adopts the limits of a snapshot. Call this before any flow is admitted under that snapshot.
    pub fn handle_snapshot(
        &mut self,
        snapshot: &Snapshot,
        runtime: &Runtime,
        own: &ClusterName,
        now: Instant,
    ) {
        let mut before = std::mem::take(&mut self.leased);
        let mut pooled_before = std::mem::take(&mut self.pooled);
        let mut limits = Vec::new();
        self.sampled.clear();
        for (service, entry) in snapshot.traffic.iter() {
            let Some(state) = runtime.service(service) else { continue };
            let capacity = entry.capacity.as_ref().and_then(|all| all.value.get(own));
            if service.is_local() || (entry.rate_limits().is_empty() && capacity.is_none()) {
                continue;
            }
            let clusters = enforcing_clusters(snapshot, service);
            let gateways = |name: &ClusterName| {
                snapshot.clusters.get(name).map_or(0, |cluster| cluster.gateways.len())
            };
            let everywhere: usize = clusters.iter().map(|name| gateways(name)).sum();
            let serves = clusters.contains(own)
                || (entry.covers_edges && snapshot.services.contains_key(&service.to_local()));
            if let Some(capacity) = capacity.filter(|_| serves && entry.covers_edges) {
                let quota = Quota { service: service.clone(), place: Quota::CAPACITY };
                let sharers = u32::try_from(gateways(own)).unwrap_or(u32::MAX).max(1);
                limits.push((quota, &capacity::POOLED, &state.capacity_pool, sharers));
                self.sampled.extend(capacity.requests_in_flight.map(|max| (state.clone(), max)));
            }
            for (place, (limit, limiter)) in
                (0..).zip(entry.rate_limits().iter().zip(&state.limiters))
            {
                let sharers = if limit.scope.is_cluster() { gateways(own) } else { everywhere };
                let sharers = u32::try_from(sharers).unwrap_or(u32::MAX).max(1);
                // Only the leader knows whether an edge shares the limit.
                if serves && (sharers > 1 || entry.covers_edges || is_leased(limit)) {
                    let quota = Quota { service: service.clone(), place };
                    limits.push((quota, limit, limiter, sharers));
                } else if limiter.share().is_some() {
                    limiter.set_key_shares(limit, 0, &BTreeMap::new(), now);
                }
            }
        }
        for (quota, limit, limiter, sharers) in limits {
            if !is_leased(limit) {
                let before = pooled_before.remove(&quota);
                self.pooled.insert(quota, PooledLimit::new(limit, limiter, sharers, before, now));
                continue;
            }
            // A new limit is divided equally. A gateway that has just started does the same,
            // although others may briefly hold its share: rejecting calls far below the limit would
            // be worse.
            let previous =
                before.remove(&quota).map(|lease| (lease.share, lease.renewed_at, lease.demand));
            let (share, renewed_at, demand) = previous.unwrap_or((equal_share(sharers), now, 0));
            limiter.set_share(limit, share, now);
            let limit = limit.clone();
            let limiter = Arc::clone(limiter);
            let leased = LeasedLimit { limit, limiter, sharers, share, renewed_at, demand };
            self.leased.insert(quota, leased);
        }
    }

    /// Applies shares from the control plane, unless newer ones are in effect.
    pub fn handle_shares(&mut self, shares: &QuotaShares, now: Instant) {
        let is_valid =
            |lease: &LeasedLimit| now.saturating_duration_since(lease.renewed_at) < limits::LEASE;
        let has_valid =
            self.leased.values().any(is_valid) || self.pooled.values().any(|it| it.is_valid(now));
        // A restored control plane restarts its round numbers, so accept any round once all leases
        // have expired.
        if shares.round <= self.last_round && has_valid {
            return;
        }
        self.last_round = shares.round;
        for share in &shares.shares {
            let Some(lease) = self.leased.get_mut(&share.quota) else { continue };
            lease.renewed_at = now;
            lease.resize(share.part, now);
        }
        for share in &shares.pooled {
            let Some(pooled) = self.pooled.get_mut(&share.quota) else { continue };
            pooled.handle_share(share, now);
        }
    }

    /// Measures demand and expires leases. Returns the report for the control plane.
    pub fn tick(&mut self, now: Instant) -> Demands {
        let elapsed = now.saturating_duration_since(self.last_tick);
        self.last_tick = now;
        for (state, max) in &self.sampled {
            let used = (state.capacity_in_flight.in_flight(), *max);
            capacity::record_demand(state, used, elapsed, now);
        }
        let demands = self.leased.iter_mut().map(|(quota, lease)| {
            lease.update_demand(elapsed);
            lease.expire_lease(now);
            let LeasedLimit { demand, share: part, sharers, .. } = *lease;
            Demand { quota: quota.clone(), asked: demand, held: part, sharers }
        });
        let demands = demands.take(limits::QUOTAS_MAX).collect();
        let mut keys_left = limits::QUOTA_MESSAGE_KEYS_MAX;
        let pooled = self.pooled.iter_mut().map(|(quota, pooled)| {
            let demand = pooled.tick(quota, elapsed, keys_left, now);
            keys_left -= demand.keys.len();
            demand
        });
        let mut pooled: Vec<_> = pooled.collect();
        pooled.truncate(limits::QUOTAS_MAX);
        Demands { seen: self.last_round, demands, pooled }
    }
}

impl LeasedLimit {
    fn resize(&mut self, part: u32, now: Instant) {
        let part = part.max(1);
        if part != self.share {
            self.share = part;
            self.limiter.set_share(&self.limit, part, now);
        }
    }

    /// Smooths demand over a second or two; less would be noisy and more would lag.
    fn update_demand(&mut self, elapsed: Duration) {
        let demand = self.limit.share_of(self.limiter.take_demand(), elapsed);
        let smooth = (u64::from(self.demand) * 3 + u64::from(demand)) / 4;
        self.demand = u32::try_from(smooth).unwrap_or(u32::MAX);
    }

    /// Falls back to an equal share after the lease expires: shrinks first, and grows later.
    fn expire_lease(&mut self, now: Instant) {
        let age = now.saturating_duration_since(self.renewed_at);
        let equal = equal_share(self.sharers);
        if age >= limits::LEASE + limits::QUOTA_SETTLE_TIME {
            self.resize(equal, now);
        } else if age >= limits::LEASE {
            self.resize(equal.min(self.share), now);
        }
    }
}
