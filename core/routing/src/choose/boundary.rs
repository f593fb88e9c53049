//! `only` and `sameRegion`: the clusters that a service's calls must not reach.
//!
//! A boundary follows the request. It also holds for the backends of the service's route, and for
//! the fallback, mirrors and authorizers that get the request or its headers.

use std::collections::BTreeSet;

use rialto_types::id::{ClusterName, ServiceName};
use rialto_types::snapshot::{Access, Boundary, Snapshot};

/// The boundaries of an exported service.
pub fn of<'a>(snapshot: &'a Snapshot, service: &ServiceName) -> &'a [Boundary] {
    snapshot.services.get(service).map_or(&[], |entry| &entry.failover.boundaries)
}

/// The first boundary that a call from one cluster to another would cross.
#[inline]
pub fn crossed<'b>(
    snapshot: &Snapshot,
    boundaries: impl IntoIterator<Item = &'b Boundary>,
    call: (&ClusterName, &ClusterName),
) -> Option<&'b Boundary> {
    let region_of = |name: &ClusterName| snapshot.clusters.get(name)?.region.as_deref();
    boundaries.into_iter().find(|boundary| !boundary.allows(call, region_of))
}

/// The snapshot in which `target` also has the boundaries of `origins`, whose request it gets.
/// `None` if that changes nothing.
pub fn inherit<'s>(
    snapshot: &Snapshot,
    own: &ClusterName,
    origins: impl IntoIterator<Item = &'s ServiceName>,
    target: &ServiceName,
) -> Option<Snapshot> {
    let all = origins.into_iter().flat_map(|origin| of(snapshot, origin));
    let mut added: Vec<Boundary> =
        all.filter(|it| !of(snapshot, target).contains(it)).cloned().collect();
    if added.is_empty() {
        return None;
    }
    // The gateway that asks the target's own authorizers does not know where the request is from.
    for boundary in &mut added {
        if authorizing_clusters(snapshot, target)
            .any(|it| crossed(snapshot, [&*boundary], (own, it)).is_some())
        {
            boundary.only = Some(Vec::new());
        }
    }
    let mut confined = snapshot.clone();
    confined.services.get_mut(target)?.failover.boundaries.extend(added);
    Some(confined)
}

fn authorizing_clusters<'a>(
    snapshot: &'a Snapshot,
    service: &'a ServiceName,
) -> impl Iterator<Item = &'a ClusterName> {
    let with_backends = move |service: &'a ServiceName| {
        let rules = snapshot.routes.get(service).into_iter().flat_map(|it| &it.rules);
        rules.flat_map(|rule| &rule.backends).map(|it| &it.service).chain([service])
    };
    let guarded = with_backends(service).flat_map(|it| snapshot.with_whole(it));
    let entries = guarded.filter_map(|it| match snapshot.access.get(it) {
        Some(Access::Policies(entry)) => Some(entry),
        Some(Access::Unreadable) | None => None,
    });
    let asked = entries.flat_map(|it| it.requirements.called_services()).flat_map(with_backends);
    asked.filter_map(|it| snapshot.services.get(it)).flat_map(|it| it.clusters.keys())
}

/// The first boundary that a call from `own` would cross by passing `relay`. A call that begins in
/// the relay's cluster is there already.
pub fn crossed_by_relay<'b>(
    snapshot: &Snapshot,
    boundaries: impl IntoIterator<Item = &'b Boundary>,
    (own, relay): (&ClusterName, &ClusterName),
) -> Option<&'b Boundary> {
    crossed(snapshot, boundaries, (own, relay)).filter(|_| own != relay)
}

/// The `relays` that are closed to more services than another one is. All services share a tunnel.
pub fn avoided_relays(
    snapshot: &Snapshot,
    own: &ClusterName,
    relays: &BTreeSet<ClusterName>,
) -> BTreeSet<ClusterName> {
    if relays.len() < 2 {
        return BTreeSet::new();
    }
    let closed_to = |relay| {
        let all = snapshot.services.values().map(|it| &it.failover.boundaries);
        all.filter_map(|it| crossed_by_relay(snapshot, it, (own, relay))).count()
    };
    let counts: Vec<_> = relays.iter().map(|it| (closed_to(it), it)).collect();
    let least = counts.iter().min().map_or(0, |(count, _)| *count);
    counts.into_iter().filter(|(count, _)| *count > least).map(|(_, it)| it.clone()).collect()
}
