//! The order in which a caller's gateway prefers clusters, whatever their health.

use rialto_types::id::ClusterName;
use rialto_types::snapshot::{ServiceEntry, Snapshot};

/// The priority level, 0 first: the local cluster, the policy's order, the local region, all
/// others.
pub(super) fn priority_level(
    snapshot: &Snapshot,
    service: &ServiceEntry,
    own: &ClusterName,
    cluster: &ClusterName,
) -> usize {
    let order = &service.failover.order;
    let is_own_named = order.contains(own);
    let offset = usize::from(!is_own_named);
    if let Some(at) = order.iter().position(|named| named == cluster) {
        return offset + at;
    }
    if cluster == own {
        return 0;
    }
    if service.failover.cheapest {
        let price = round_trip_price(snapshot, own, cluster);
        return price.and_then(|price| usize::try_from(price + 1).ok()).unwrap_or(usize::MAX);
    }
    offset + order.len() + usize::from(!is_same_region(snapshot, own, cluster))
}

pub(super) fn is_same_region(
    snapshot: &Snapshot,
    own: &ClusterName,
    cluster: &ClusterName,
) -> bool {
    let region = |cluster| snapshot.clusters.get(cluster)?.region.as_deref();
    region(cluster).is_some_and(|of_cluster| region(own) == Some(of_cluster))
}

/// The price of a GiB in each direction, in millionths.
pub(super) fn round_trip_price(
    snapshot: &Snapshot,
    own: &ClusterName,
    cluster: &ClusterName,
) -> Option<u64> {
    let (own, other) = (snapshot.clusters.get(own)?, snapshot.clusters.get(cluster)?);
    Some(own.price_to(other)?.millionths() + other.price_to(own)?.millionths())
}
