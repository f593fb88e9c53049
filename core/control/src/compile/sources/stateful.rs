//! The parts of a service's entry that `endpointIps` and `disableFailover` change.

use std::collections::BTreeMap;

use rialto_types::id::{ClusterName, EndpointName, VipKey};
use rialto_types::ordered::{CollectTree as _, SharedSort as _};
use rialto_types::resource::stateful::{ClusterPinning, EndpointAddresses, StatefulEntry};
use rialto_types::snapshot::HeadlessEndpoint;

use super::{CompiledService, ServiceAddresses};
use crate::state::State;
use crate::state::catalog::merge::Definition;

/// The addresses at which `cluster` reaches the named endpoints of other clusters.
pub(super) fn endpoint_addresses(
    state: &State,
    cluster: &ClusterName,
    service: &CompiledService,
) -> BTreeMap<EndpointName, EndpointAddresses> {
    let addresses = |name: &EndpointName| {
        let key = VipKey::endpoint(&service.name, name);
        let virtual_ips = state.virtual_ips_of(&key, cluster);
        let gateway_ports = state.gateway_ports_of(&key, cluster);
        (name.clone(), EndpointAddresses { virtual_ips, gateway_ports })
    };
    service.named_endpoints.iter().filter(|it| it.cluster != *cluster).map(addresses).collect_tree()
}

pub(super) fn entry(service: &CompiledService, addresses: &ServiceAddresses) -> StatefulEntry {
    let definition = &service.definition;
    let resolve = |pinning: &ClusterPinning| match &addresses.cluster {
        Some(cluster) => pinning.resolved_for(cluster),
        None => pinning.clone(),
    };
    let asking = definition.endpoint_ip_clusters.iter().filter(|_| definition.headless);
    StatefulEntry {
        pinning: service.pinning.as_ref().map(resolve),
        endpoint_ip_clusters: asking.cloned().collect(),
        endpoints: addresses.endpoints.clone(),
    }
}

/// The ready endpoints at the addresses that the snapshot's cluster dials. An endpoint that should
/// have a virtual IP and has none is left out, because its own address may be another host here.
pub(super) fn headless_endpoints(
    definition: &Definition,
    addresses: &ServiceAddresses,
) -> Vec<HeadlessEndpoint> {
    let mut endpoints = Vec::with_capacity(definition.endpoints.len());
    for endpoint in
        definition.endpoints.iter().filter(|it| !addresses.forbidden.contains(&it.cluster))
    {
        let is_remote = addresses.cluster.as_ref().is_some_and(|own| *own != endpoint.cluster);
        if !is_remote || !definition.endpoint_ip_clusters.contains(&endpoint.cluster) {
            endpoints.push(endpoint.clone());
            continue;
        }
        let bound = endpoint.name().and_then(|name| addresses.endpoints.get(&name));
        let virtual_ips = bound.into_iter().flat_map(|it| &it.virtual_ips);
        // A virtual IP has the service's ports; the destination gateway maps them.
        endpoints.extend(virtual_ips.map(|address| HeadlessEndpoint {
            address: *address,
            ports: BTreeMap::new(),
            udp_ports: BTreeMap::new(),
            ..endpoint.clone()
        }));
    }
    endpoints.shared_sort();
    endpoints.dedup();
    endpoints
}
