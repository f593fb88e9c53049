//! Callers that have no identity yet. Kubernetes publishes a pod's address only when all its
//! containers have started, and the first of them may call long before that.

use std::net::IpAddr;

use rialto_types::id::{ServiceName, SpiffeId};
use rialto_types::local::LocalTable;
use rialto_types::snapshot::Snapshot;

use super::{CallerInfo, Operation, authorize};
use crate::choose::HttpRequest;
use crate::jwt::BearerToken;

/// Whether a new flow from an unknown address should wait for its identity. If the identity can
/// decide the call, it waits even though no pod is starting, because the table may lag.
pub fn is_worth_waiting(
    snapshot: &Snapshot,
    table: &LocalTable,
    source: IpAddr,
    service: &ServiceName,
) -> bool {
    let has_rules = snapshot.access.contains_key(service)
        || snapshot.routes.contains_key(service)
        || snapshot.traffic.contains_key(service);
    !table.unidentified.nodes.contains(&source.to_canonical())
        && (has_rules || !table.unidentified.pending.is_empty())
}

/// Whether a denied caller may be a pod that the service allows once its address is known. This
/// only makes the denial retryable, and never admits a call.
pub fn may_become_allowed(
    snapshot: &Snapshot,
    table: &LocalTable,
    caller: &CallerInfo,
    service: &ServiceName,
    http: HttpRequest<'_>,
) -> bool {
    let is_unknown = |address| {
        !table.callers.contains_key(&address) && !table.unidentified.nodes.contains(&address)
    };
    if caller.identity.is_some() || !caller.address.is_some_and(is_unknown) {
        return false;
    }
    let Some(cluster) = snapshot.clusters.get(&table.cluster) else { return false };
    let http = Some(HttpRequest { token: BearerToken::ASSUMED, ..http });
    let operation = Operation { service, backend: service, http };
    table.unidentified.pending.iter().any(|pod| {
        let identity =
            Some(SpiffeId::workload(&cluster.trust_domain, &pod.namespace, &pod.account));
        authorize(snapshot, &CallerInfo { identity, ..caller.clone() }, &operation).allowed
    })
}
