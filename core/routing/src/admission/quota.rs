//! Distributed rate limiting: divides each limit between the gateways that enforce it.
//!
//! ```text
//!  gateway: QuotaClient ── demands ──▶ its node ──▶ leader: QuotaAllocator
//!               ▲                                      │ by demand, for a lease
//!               └────────── shares ◀── its node ◀──────┘
//! ```
//!
//! A limit with one bucket for the whole federation is leased, so that the shares add up to no more
//! than the limit:
//!
//! - A share grows only by what other gateways are known to have released.
//! - An unreachable gateway's share stays reserved. When its lease expires, it falls back to an
//!   equal share: gateways with more shrink first, then the others grow.
//! - Only the Raft leader allocates. A new leader lets no share grow until the gateways that do not
//!   report to it have fallen back to an equal share.
//! - As an exception, a starting gateway uses an equal share until the leader responds.
//!
//! A limit with a bucket per cluster or caller is pooled (`pool`): each gateway may use what the
//! others do not, so a caller on a single connection gets the whole limit.

mod allocator;
mod client;
mod pool;

use std::collections::BTreeSet;

use rialto_types::id::{ClusterName, InstanceId, ServiceName};
use rialto_types::ordered::CollectTree as _;
use rialto_types::quota::WHOLE;
use rialto_types::snapshot::{FallbackEntry, LimitEntry, LimitKey, Snapshot};

pub use allocator::{DemandReport, QuotaAllocator};
pub use client::QuotaClient;

/// Identifies a gateway within the federation.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct GatewayKey {
    pub cluster: ClusterName,
    pub id: InstanceId,
}

/// Whether a limit has one bucket for the whole federation. All others are pooled.
pub(crate) fn is_leased(limit: &LimitEntry) -> bool {
    !limit.scope.is_cluster() && matches!(limit.each, None | Some(LimitKey::Endpoint))
}

/// Each gateway's share when there is no allocation from the leader.
fn equal_share(sharers: u32) -> u32 {
    WHOLE / sharers.max(1)
}

/// The clusters whose gateways may enforce a service's limits: those that export the service, its
/// fallback, or their route backends.
fn enforcing_clusters<'s>(
    snapshot: &'s Snapshot,
    service: &'s ServiceName,
) -> BTreeSet<&'s ClusterName> {
    let fallback = snapshot.traffic.get(service).and_then(|entry| entry.fallback.as_ref());
    let fallback_service = fallback.and_then(|fallback| match &fallback.value {
        FallbackEntry::Service(service) => Some(service),
        FallbackEntry::Answer(_) => None,
    });
    let dialled = [Some(service), fallback_service].into_iter().flatten();
    let served = dialled.flat_map(|name| {
        let rules = snapshot.routes.get(name).into_iter().flat_map(|routes| &routes.rules);
        let backends = rules.flat_map(|rule| &rule.backends).map(|backend| &backend.service);
        std::iter::once(name).chain(backends)
    });
    let entries = served.filter_map(|name| snapshot.services.get(name));
    entries.flat_map(|entry| entry.clusters.keys()).collect_tree()
}

#[cfg(test)]
mod tests;
