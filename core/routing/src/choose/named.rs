//! Calls to the virtual IP of one named endpoint of a headless service.
//!
//! The caller has chosen the endpoint, so routes, load balancing, outlier detection and failover do
//! not apply. The source gateway only selects a gateway of the endpoint's cluster, and that gateway
//! looks up the host name in its own table.

use std::net::SocketAddr;
use std::time::Instant;

use rialto_types::error::Code;
use rialto_types::id::{EndpointName, ResourceName};
use rialto_types::local::{EndpointHealth, LocalTable};
use rialto_types::snapshot::Snapshot;

use super::cluster::PickContext;
use super::{
    CallError, Choice, DecisionTrace, EndpointRequest, Excluded, RouteRequest, Stage, find_export,
    gateway, local_endpoints,
};
use crate::health::Health;

/// Selects the destination gateway for a local workload's call to an endpoint of another cluster.
pub fn choose_gateway<'a, T: DecisionTrace>(
    snapshot: &'a Snapshot,
    table: &'a LocalTable,
    health: &Health,
    (request, endpoint): (&RouteRequest<'_>, &EndpointName),
    now: Instant,
    draw: u64,
    trace: &mut T,
) -> Result<Choice<'a>, CallError> {
    let RouteRequest { service, port, flow, excluded, .. } = *request;
    let transport = flow.transport();
    let entry = find_export(snapshot, &endpoint.cluster, service, transport, port)?;
    let Some((EndpointName { cluster, .. }, _)) = entry.stateful.endpoints.get_key_value(endpoint)
    else {
        let text = format!("`{service}` has no endpoint `{endpoint}` with a virtual IP");
        return Err(CallError::new(Code::NotExported, text));
    };
    if excluded.contains(&Excluded::Cluster(cluster)) {
        let text = format!("endpoint `{endpoint}` of `{service}` cannot serve port {port}");
        return Err(CallError::new(Code::NoHealthyEndpoint, text));
    }
    let text = format_args!("{cluster}, where the endpoint is: no load balancing or failover");
    trace.step(Stage::Cluster, text);
    let ctx = PickContext {
        snapshot,
        table,
        health,
        endpoints: &[],
        service: entry,
        transport,
        is_request: false,
        port,
        preferred: None,
        inherited: &[],
        affinity: None,
        balancing: None,
        excluded,
        now,
    };
    if let Some(boundary) = ctx.crossed_boundary(cluster) {
        let text = format!("endpoint `{endpoint}` of `{service}` cannot be called: {boundary}");
        return Err(CallError::new(Code::NoHealthyEndpoint, text));
    }
    let target = gateway::choose(&ctx, cluster, draw, trace)?;
    Ok(Choice { backend: &entry.name, port, target, route: None, timeout: None, affinity: None })
}

/// The local address of the endpoint that a peer gateway names. An endpoint that fails its health
/// check is dialled too, as it would be by a client in its own network.
pub fn find_endpoint(
    snapshot: &Snapshot,
    table: &LocalTable,
    request: &EndpointRequest<'_>,
    hostname: &ResourceName,
) -> Result<SocketAddr, CallError> {
    let EndpointRequest { service, transport, port, excluded, .. } = *request;
    let cluster = &table.cluster;
    let entry = find_export(snapshot, cluster, service, transport, port)?;
    if !entry.stateful.endpoint_ip_clusters.contains(cluster) {
        let text = format!("cluster `{cluster}` exports `{service}` without `endpointIps`");
        return Err(CallError::new(Code::NotExported, text));
    }
    // A host has one address in each IP family.
    let named = local_endpoints(table, service).iter();
    let named = named.filter(|endpoint| endpoint.hostname.as_ref() == Some(hostname));
    let ranked = named.filter_map(|endpoint| {
        Some((endpoint.health == EndpointHealth::Unhealthy, endpoint.target(transport, port)?))
    });
    let untried = ranked.filter(|(_, address)| !excluded.contains(&Excluded::Endpoint(*address)));
    untried.min().map(|(_, address)| address).ok_or_else(|| {
        let text = format!("endpoint `{hostname}.{cluster}` of `{service}` is not ready");
        CallError::new(Code::NoHealthyEndpoint, text)
    })
}
