//! What one gateway lets through of the federation's limits.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::limits;
use rialto_types::id::ClusterName;
use rialto_types::quota::{Demand, Demands, Quota, Round, Shares};
use rialto_types::snapshot::{LimitEntry, Snapshot};

use super::{clusters_of, equal_part};
use crate::runtime::{RateLimiter, Runtime};

/// The shares of one gateway.
#[derive(Debug)]
pub struct Holder {
    began: Instant,
    ticked: Instant,
    seen: Round,
    held: BTreeMap<Quota, Held>,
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
        Self { began: now, ticked: now, seen: Round::default(), held: BTreeMap::new() }
    }

    /// Whether there is no limit to share.
    pub fn is_idle(&self) -> bool {
        self.held.is_empty()
    }

    /// What this gateway may let through of each limit.
    pub fn shares(&self) -> impl Iterator<Item = (&Quota, u32)> {
        self.held.iter().map(|(quota, held)| (quota, held.part))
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
        for (service, entry) in snapshot.traffic.iter() {
            let Some(state) = runtime.service(service) else { continue };
            let limits = entry.rate_limits().iter().zip(&state.limiters);
            let shared = (0..).zip(limits).filter(|(_, (limit, _))| !limit.scope.is_cluster());
            let mut shared = shared.peekable();
            if shared.peek().is_none() {
                continue;
            }
            let clusters = clusters_of(snapshot, service);
            if !clusters.contains(own) {
                continue;
            }
            let gateways = clusters.iter().filter_map(|name| snapshot.clusters.get(*name));
            let gateways = gateways.map(|cluster| cluster.gateways.len()).sum::<usize>();
            let sharers = u32::try_from(gateways).unwrap_or(u32::MAX).max(1);
            for (place, (limit, limiter)) in shared {
                let quota = Quota { service: service.clone(), place };
                let held = before.remove(&quota).unwrap_or_else(|| self.begin(limit, sharers, now));
                let held =
                    Held { limit: limit.clone(), limiter: Arc::clone(limiter), sharers, ..held };
                limiter.resize(limit, held.part, now);
                self.held.insert(quota, held);
            }
        }
    }

    /// A limit that is new to all gateways is divided equally. One that has just started cannot
    /// know that, and others may have its part.
    fn begin(&self, limit: &LimitEntry, sharers: u32, now: Instant) -> Held {
        let equal = equal_part(sharers);
        let is_new_here = now.saturating_duration_since(self.began) < limits::QUOTA_SETTLES;
        let (part, told) = if is_new_here {
            (equal / limits::QUOTA_RESERVE, self.began.checked_sub(limits::LEASE))
        } else {
            (equal, Some(now))
        };
        let told = told.unwrap_or(self.began);
        Held { limit: limit.clone(), limiter: Arc::default(), sharers, part, told, asked: 0 }
    }

    /// Takes the shares that the bridge gives, unless newer ones are held.
    pub fn take(&mut self, shares: &Shares, now: Instant) {
        let is_leased = |held: &Held| now.saturating_duration_since(held.told) < limits::LEASE;
        // A control plane that began anew counts from the beginning.
        if shares.round <= self.seen && self.held.values().any(is_leased) {
            return;
        }
        self.seen = shares.round;
        for share in &shares.shares {
            let Some(held) = self.held.get_mut(&share.quota) else { continue };
            held.told = now;
            held.resize(share.part, now);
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
        Demands { seen: self.seen, demands }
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
