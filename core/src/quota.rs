//! Rate limits, divided between the gateways that serve.
//!
//! ```text
//!  gateway: Holder ── demands ──▶ its member ──▶ leader: Divider
//!               ▲                                    │ by demand, for a lease
//!               └────────── shares ◀── its member ◀──┘
//! ```
//!
//! A limit with one bucket for the whole federation is leased, so that the shares add up to no more
//! than the limit:
//!
//! - A share grows only by what others are known to have given back.
//! - A silent gateway keeps its room. After a lease without a word it goes on with an equal part:
//!   first those give back that have more, then the others take it.
//! - One member divides, the leader. A new one lets nobody have more until whoever it does not hear
//!   has come to its equal part.
//! - The exception is a gateway that starts: it has an equal part until it hears the leader.
//!
//! A limit with a bucket for each cluster or caller is pooled (`pool`): each gateway may use what
//! the others do not, so a caller on a single connection gets the whole limit.

mod allocator;
mod client;
mod pool;

use std::collections::BTreeSet;

use rialto_types::id::{ClusterName, ServiceName};
use rialto_types::object::{Kind, Spec};
use rialto_types::quota::WHOLE;
use rialto_types::snapshot::{FallbackEntry, LimitEntry, LimitKey, Snapshot};

use crate::state::State;

pub use allocator::{DemandReport, QuotaAllocator};
pub use client::QuotaClient;

/// Whether any policy has a rate limit: otherwise nobody need speak of it.
pub fn is_used(state: &State) -> bool {
    state.resources(Kind::TrafficPolicy).any(|resource| {
        let Spec::TrafficPolicy(spec) = &resource.spec else { return false };
        !spec.limits.is_empty()
    })
}

/// Whether a limit has one bucket for the whole federation. All others are pooled.
pub(crate) fn is_leased(limit: &LimitEntry) -> bool {
    !limit.scope.is_cluster() && matches!(limit.each, None | Some(LimitKey::Endpoint))
}

/// What each of so many gateways has when nobody divides.
fn equal_share(sharers: u32) -> u32 {
    WHOLE / sharers.max(1)
}

/// The clusters whose gateways may have to judge calls of a service: its own, and those of what
/// stands behind its routes or in for it.
fn enforcing_clusters<'s>(
    snapshot: &'s Snapshot,
    service: &'s ServiceName,
) -> BTreeSet<&'s ClusterName> {
    let fallback = snapshot.traffic.get(service).and_then(|entry| entry.fallback.as_ref());
    let fallback_service = fallback.and_then(|fallback| match &fallback.says {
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
    entries.flat_map(|entry| entry.clusters.keys()).collect()
}

#[cfg(test)]
mod tests;
