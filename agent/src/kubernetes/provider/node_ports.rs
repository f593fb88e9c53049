//! The addresses of gateways behind Services of type NodePort. Pure.

use std::collections::{BTreeMap, HashMap};
use std::net::SocketAddr;

use rialto_types::id::InstanceId;

use super::registry::{GATEWAY_LABEL, RegistryInputs};
use crate::kubernetes::object::{ObjectKey, Pod};

/// Gives a gateway the address of its pod's node if it advertises none, or if it advertises another
/// node, which `externalTrafficPolicy: Local` makes drop its packets.
pub(super) fn follow_pods(
    sources: &RegistryInputs<'_>,
    pods: &HashMap<ObjectKey, Pod>,
    gateways: &mut BTreeMap<InstanceId, SocketAddr>,
) {
    let namespace = sources.context.namespace.as_str();
    let own = sources
        .services
        .values()
        .filter(|it| &*it.spec.kind == "NodePort" && &*it.metadata.namespace == namespace);
    let moved = own.filter_map(|service| {
        let name = service.metadata.labels.get(GATEWAY_LABEL)?;
        let id: InstanceId = name.parse().ok()?;
        let node = pods.get(&(namespace.into(), name.as_str().into()))?.status.host_ip?;
        let port = service.spec.ports.first()?.node_port?;
        let is_node_port = |stated: &SocketAddr| {
            stated.port() == port && pods.values().any(|it| it.status.host_ip == Some(stated.ip()))
        };
        let is_local = service.spec.external_traffic_policy.as_deref() == Some("Local");
        let follows = service.metadata.annotations.advertise.is_none()
            || (is_local && gateways.get(&id).is_some_and(is_node_port));
        follows.then_some((id, SocketAddr::new(node, port)))
    });
    let moved: Vec<_> = moved.collect();
    gateways.extend(moved);
}
