//! What one gateway lets through of the limits that it shares with others.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::limits;
use rialto_types::id::ClusterName;
use rialto_types::quota::{Demand, Demands, Quota, Round, Shares};
use rialto_types::snapshot::{LimitEntry, Snapshot};

use super::pool::Pooled;
use super::{clusters_of, equal_part, is_leased};
use crate::runtime::{RateLimiter, Runtime};

/// The shares of one gateway.
#[derive(Debug)]
pub struct Holder {
    ticked: Instant,
    seen: Round,
    held: BTreeMap<Quota, Held>,
    pooled: BTreeMap<Quota, Pooled>,
}

#[derive(Debug)]
struct Held {
    limit: LimitEntry,
    /// The one by which calls are admitted.
    limiter: Arc<RateLimiter>,
    sharers: u32,
    part: u32,
    /// When it was last said what the part is.
    told: Instant,
    asked: u32,
}

impl Holder {
    pub fn new(now: Instant) -> Self {
        Self { ticked: now, seen: Round::default(), held: BTreeMap::new(), pooled: BTreeMap::new() }
    }

    /// Whether there is no limit to share.
    pub fn is_idle(&self) -> bool {
        self.held.is_empty() && self.pooled.is_empty()
    }

    /// What this gateway may let through of each limit; of a pooled one, for a new caller.
    pub fn shares(&self) -> impl Iterator<Item = (&Quota, u32)> {
        let pooled = self.pooled.iter().map(|(quota, pooled)| (quota, pooled.default_share()));
        self.held.iter().map(|(quota, held)| (quota, held.part)).chain(pooled)
    }

    /// Takes up the limits of a snapshot, before any flow is judged by it.
    pub fn serve(
        &mut self,
        snapshot: &Snapshot,
        runtime: &Runtime,
        own: &ClusterName,
        now: Instant,
    ) {
        let mut before = std::mem::take(&mut self.held);
        let mut pooled_before = std::mem::take(&mut self.pooled);
        let mut limits = Vec::new();
        for (service, entry) in snapshot.traffic.iter() {
            let Some(state) = runtime.service(service) else { continue };
            if entry.rate_limits().is_empty() {
                continue;
            }
            let clusters = clusters_of(snapshot, service);
            let gateways = |name: &ClusterName| {
                snapshot.clusters.get(name).map_or(0, |cluster| cluster.gateways.len())
            };
            let everywhere: usize = clusters.iter().map(|name| gateways(name)).sum();
            let serves = clusters.contains(own);
            for (place, (limit, limiter)) in
                (0..).zip(entry.rate_limits().iter().zip(&state.limiters))
            {
                let sharers = if limit.scope.is_cluster() { gateways(own) } else { everywhere };
                let sharers = u32::try_from(sharers).unwrap_or(u32::MAX).max(1);
                if serves && (sharers > 1 || is_leased(limit)) {
                    limits.push((
                        Quota { service: service.clone(), place },
                        limit,
                        limiter,
                        sharers,
                    ));
                } else if limiter.share().is_some() {
                    limiter.set_key_shares(limit, 0, &BTreeMap::new(), now);
                }
            }
        }
        for (quota, limit, limiter, sharers) in limits {
            if !is_leased(limit) {
                let before = pooled_before.remove(&quota);
                self.pooled.insert(quota, Pooled::new(limit, limiter, sharers, before, now));
                continue;
            }
            // A new limit is divided equally. A gateway that has just started does the same, though
            // others may have its part for a moment: refusing calls far below the limit is worse.
            let kept = before.remove(&quota).map(|held| (held.part, held.told, held.asked));
            let (part, told, asked) = kept.unwrap_or((equal_part(sharers), now, 0));
            limiter.resize(limit, part, now);
            let limiter = Arc::clone(limiter);
            self.held
                .insert(quota, Held { limit: limit.clone(), limiter, sharers, part, told, asked });
        }
    }

    /// Takes the shares that the bridge gives, unless newer ones are held.
    pub fn take(&mut self, shares: &Shares, now: Instant) {
        let is_valid = |held: &Held| now.saturating_duration_since(held.told) < limits::LEASE;
        let has_valid =
            self.held.values().any(is_valid) || self.pooled.values().any(|it| it.is_valid(now));
        // A control plane that began anew counts from the beginning.
        if shares.round <= self.seen && has_valid {
            return;
        }
        self.seen = shares.round;
        for share in &shares.shares {
            let Some(held) = self.held.get_mut(&share.quota) else { continue };
            held.told = now;
            held.resize(share.part, now);
        }
        for share in &shares.pooled {
            let Some(pooled) = self.pooled.get_mut(&share.quota) else { continue };
            pooled.take(share, now);
        }
    }

    /// Time has passed. What to tell the bridge.
    pub fn tick(&mut self, now: Instant) -> Demands {
        let passed = now.saturating_duration_since(self.ticked);
        self.ticked = now;
        let demands = self.held.iter_mut().map(|(quota, held)| {
            held.measure(passed);
            held.lapse(now);
            let Held { asked, part, sharers, .. } = *held;
            Demand { quota: quota.clone(), asked, held: part, sharers }
        });
        let demands = demands.take(limits::QUOTAS_MAX).collect();
        let mut room = limits::QUOTA_MESSAGE_KEYS_MAX;
        let pooled = self.pooled.iter_mut().map(|(quota, pooled)| {
            let demand = pooled.tick(quota, passed, room, now);
            room -= demand.keys.len();
            demand
        });
        let mut pooled: Vec<_> = pooled.collect();
        pooled.truncate(limits::QUOTAS_MAX);
        Demands { seen: self.seen, demands, pooled }
    }
}

impl Held {
    fn resize(&mut self, part: u32, now: Instant) {
        let part = part.max(1);
        if part != self.part {
            self.part = part;
            self.limiter.resize(&self.limit, part, now);
        }
    }

    /// Smooths what is asked over a second or two: less would be noise, more would be late.
    fn measure(&mut self, passed: Duration) {
        let asked = self.limit.part_of(self.limiter.take_demand(), passed);
        let smooth = (u64::from(self.asked) * 3 + u64::from(asked)) / 4;
        self.asked = u32::try_from(smooth).unwrap_or(u32::MAX);
    }

    /// Without a word for a lease it comes to its equal part, downwards first.
    fn lapse(&mut self, now: Instant) {
        let silence = now.saturating_duration_since(self.told);
        let equal = equal_part(self.sharers);
        if silence >= limits::LEASE + limits::QUOTA_SETTLES {
            self.resize(equal, now);
        } else if silence >= limits::LEASE {
            self.resize(equal.min(self.part), now);
        }
    }
}
