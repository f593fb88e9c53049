//! Whether a gateway should take a connection at all, before anything is known of its calls.

use std::time::Instant;

use rialto_types::id::{ClusterName, ServiceName};
use rialto_types::local::{EndpointHealth, LocalTable};
use rialto_types::resource::service::AppProtocol;
use rialto_types::snapshot::{ServiceEntry, Snapshot};

use super::{PeerId, boundary, local_endpoints, protocol_of};
use crate::health::{GatewayState, Health, PeerRef};

/// Whether the gateway should accept connections on this port. If every cluster reports that all
/// its endpoints fail their health checks, a TCP client is better refused than accepted and reset.
/// HTTP ports stay open, to return an error response. So do ports with a route or fallback, and
/// ports of a cluster that is only unreachable, because it may return while the client waits.
pub fn should_accept(
    snapshot: &Snapshot,
    table: &LocalTable,
    health: &Health,
    (service, port): (&ServiceName, u16),
    now: Instant,
) -> bool {
    let Some(entry) = snapshot.services.get(service) else { return false };
    let protocol = protocol_of(entry, port);
    let is_http = protocol.is_none_or(AppProtocol::is_declared_http);
    let has_fallback = protocol.is_some_and(AppProtocol::is_http)
        && snapshot.traffic.get(service).is_some_and(|policies| policies.fallback.is_some());
    is_http
        || has_fallback
        || snapshot.routes.contains_key(service)
        || live_clusters(snapshot, table, health, (entry, port), now).next().is_some()
}

/// Whether another gateway of this cluster might do better: some cluster could serve the port, or
/// a backend of its route, but this gateway has a tunnel to none of them. Or this cluster has
/// the port, and this gateway reaches no endpoint at all. `unreachable` lists the peers that have
/// failed without `health` knowing it yet.
pub fn is_cut_off(
    snapshot: &Snapshot,
    table: &LocalTable,
    (health, unreachable): (&Health, &[PeerId]),
    (service, port): (&ServiceName, u16),
    now: Instant,
) -> bool {
    let is_reachable = |cluster: &ClusterName| {
        let gateways = snapshot.clusters.get(cluster).map_or(&[][..], |it| &it.gateways);
        *cluster == table.cluster
            || gateways.iter().any(|it| {
                let state = health.gateway_state(PeerRef { cluster, gateway: &it.id });
                matches!(state, GatewayState::Up { .. } | GatewayState::Unknown)
                    && !unreachable.iter().any(|to| to.cluster == *cluster && to.gateway == it.id)
            })
    };
    let rules = snapshot.routes.get(service).into_iter().flat_map(|entry| &entry.rules);
    let rules = rules.filter(|rule| !rule.udp && rule.port.is_none_or(|it| it == port));
    let backends = rules.flat_map(|rule| &rule.backends).filter(|it| it.weight > 0);
    let backends = backends.map(|it| (&it.service, it.port.unwrap_or(port), true));
    // The endpoints of a service with a route do not make up for its backends.
    let is_unrouted = backends.clone().next().is_none();
    let (mut is_served, mut is_local) = (false, false);
    for (backend, port, gets_calls) in backends.chain([(service, port, is_unrouted)]) {
        let Some(entry) = snapshot.services.get(backend) else { continue };
        let mut live = live_clusters(snapshot, table, health, (entry, port), now).peekable();
        let is_live = live.peek().is_some();
        if is_live && !live.any(is_reachable) {
            return true;
        }
        is_served |= gets_calls && is_live;
        is_local |=
            gets_calls && entry.clusters.get(&table.cluster).is_some_and(|it| it.contains(&port));
    }
    // One failed backend is no reason: every gateway would report it for every connection.
    is_local && !is_served
}

/// The clusters that may serve the port, and are not known to lack a healthy endpoint.
fn live_clusters<'a>(
    snapshot: &'a Snapshot,
    table: &'a LocalTable,
    health: &'a Health,
    (entry, port): (&'a ServiceEntry, u16),
    now: Instant,
) -> impl Iterator<Item = &'a ClusterName> {
    let own = &table.cluster;
    let exporters = entry.clusters.iter().filter(move |(_, ports)| ports.contains(&port));
    exporters.map(|(cluster, _)| cluster).filter(move |&cluster| {
        if !entry.stateful.allows(own, cluster)
            || boundary::crossed(snapshot, &entry.failover.boundaries, (own, cluster)).is_some()
        {
            return false;
        }
        if cluster != own {
            return !health.is_dead(cluster, &entry.name, port, now);
        }
        let mut endpoints = local_endpoints(table, &entry.name).iter();
        !table.is_from_agent() || endpoints.any(|it| it.health != EndpointHealth::Unhealthy)
    })
}
