//! A gateway's mutable runtime state: calls in flight, token buckets and wait queues.
//!
//! ```text
//!   Snapshot (immutable: policies) ───────────┐
//!   LocalTable (immutable: endpoints) ────────┼──> GatewayView ──> admission, retry
//!   Runtime (counters, shared by workers) ────┘
//! ```
//!
//! The gateway owns one [`Runtime`] and derives the next from it for each new snapshot, so that
//! counters survive unrelated changes. The rules that use the counters are in other modules.

mod adaptive;
mod concurrency;
mod endpoints;
mod failures;
mod rate;
mod retries;
mod spent;

use std::sync::Arc;
use std::sync::atomic::AtomicU32;

use rialto_types::id::ServiceName;
use rialto_types::local::LocalTable;
use rialto_types::map::Map;
use rialto_types::snapshot::{LimitEntry, Snapshot, TrafficEntry};

pub(crate) use adaptive::{AdaptiveLimit, OutstandingRequest, SampleWindow, Slowdown};
pub(crate) use concurrency::{ConcurrencyLimit, ConcurrencySlot, QueueTicket, WaitQueue};
pub(crate) use endpoints::{CountedCall, EndpointLoad, EndpointStats, decay, endpoint_key};
pub use failures::RecentFailures;
pub(crate) use rate::{RateGate, RateLimiter, TokenBucket};
pub(crate) use retries::DefaultBudgets;
pub use spent::SpentTokens;

/// The configuration and state on which a gateway bases its decisions about a call.
#[derive(Debug, Clone, Copy)]
pub struct GatewayView<'a> {
    pub snapshot: &'a Snapshot,
    pub local: &'a LocalTable,
    pub runtime: &'a Runtime,
}

/// The counters of one gateway, for the policies of one snapshot. Clones share the counters.
#[derive(Debug, Clone, Default)]
pub struct Runtime {
    /// The policies that `services` was made for.
    policies: Map<ServiceName, TrafficEntry>,
    services: Map<ServiceName, ServiceState>,
    failures: Arc<RecentFailures>,
    pub(crate) retry_budgets: Arc<DefaultBudgets>,
}

/// The counters of a service that has a TrafficPolicy.
#[derive(Debug, Clone, Default)]
pub struct ServiceState {
    pub requests: ConcurrencyLimit,
    pub connections: ConcurrencyLimit,
    pub queue: WaitQueue,
    pub adaptive: AdaptiveLimit,
    pub(crate) capacity_in_flight: ConcurrencyLimit,
    pub(crate) capacity_rate: Arc<RateGate>,
    /// The demand on the capacity, and what the cluster's other gateways and edges leave of it.
    pub(crate) capacity_pool: Arc<RateLimiter>,
    pub endpoints: EndpointStats,
    /// What is spent of the service's own retry budget, in hundredths of a retry.
    pub(crate) retries_spent: Arc<AtomicU32>,
    /// One for each rate limit, in the policy's order.
    pub(crate) limiters: Vec<Arc<RateLimiter>>,
}

impl Runtime {
    /// The counters for a new snapshot. The cost grows with the policies that changed.
    #[must_use]
    pub fn for_snapshot(&self, snapshot: &Snapshot) -> Self {
        let mut next = Self { policies: snapshot.traffic.clone(), ..self.clone() };
        for difference in snapshot.traffic.diff_since(&self.policies) {
            let service = difference.key;
            let Some(entry) = snapshot.traffic.get(service) else {
                next.services.remove(service);
                continue;
            };
            let state = self.services.get(service).cloned().unwrap_or_default();
            let before = self.policies.get(service).map_or(&[][..], TrafficEntry::rate_limits);
            let limiters = carry_over(before, &state.limiters, entry.rate_limits());
            next.services.insert(service.clone(), ServiceState { limiters, ..state });
        }
        next
    }

    /// The endpoints at which requests recently failed.
    pub fn failures(&self) -> &RecentFailures {
        &self.failures
    }

    pub fn service(&self, service: &ServiceName) -> Option<&ServiceState> {
        self.services.get(service)
    }
}

impl<'a> GatewayView<'a> {
    /// A service's TrafficPolicy and its counters; `None` if it has no policy.
    pub fn policy(&self, service: &ServiceName) -> Option<(&'a TrafficEntry, &'a ServiceState)> {
        // An edge's local Service has the counters of the service's own name.
        let entry = self.snapshot.traffic.get(service)?;
        Some((entry, self.runtime.service(&entry.service)?))
    }
}

/// The limiters for a new list of rate limits. A limit keeps its buckets, regardless of its
/// position in the list, if it is unchanged or only its callers have changed.
fn carry_over(
    before: &[LimitEntry],
    limiters: &[Arc<RateLimiter>],
    after: &[LimitEntry],
) -> Vec<Arc<RateLimiter>> {
    let mut unclaimed: Vec<_> = before.iter().zip(limiters).collect();
    let mut reused = vec![None; after.len()];
    for is_match in [LimitEntry::eq, LimitEntry::has_same_rate] {
        for (limit, reused) in after.iter().zip(&mut reused).filter(|(_, reused)| reused.is_none())
        {
            let found = unclaimed.iter().position(|(old, _)| is_match(old, limit));
            *reused = found.map(|at| Arc::clone(unclaimed.remove(at).1));
        }
    }
    reused.into_iter().map(Option::unwrap_or_default).collect()
}

#[cfg(test)]
mod tests;
