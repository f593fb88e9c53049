//! What a gateway accepts from the other machines of its fleet.

use std::net::SocketAddr;

use rialto_types::id::{InstanceId, Role, ServiceName, SpiffeId, VipKey};
use rialto_types::local::{EndpointProxy, LocalCaller, LocalTable};
use rialto_types::resource::cluster::trust_domain;
use rialto_types::resource::host::NamePattern;
use rialto_types::resource::service::Transport;
use rialto_types::snapshot::Snapshot;

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum MachineRefusal {
    #[error("`{0}` is not a host of this fleet")]
    UnknownHost(SpiffeId),
    #[error("the token of host {0} does not allow the identity `{1}`")]
    Identity(InstanceId, SpiffeId),
    #[error("`{0}` is not a gateway of this fleet")]
    NotGateway(SpiffeId),
    #[error("{0} has no such port here")]
    Destination(ServiceName),
}

impl MachineRefusal {
    /// The `reason` metric label.
    pub fn label(&self) -> &'static str {
        match self {
            Self::UnknownHost(_) | Self::NotGateway(_) => "unknown_host",
            Self::Identity(..) => "host_identity",
            Self::Destination(_) => "host_destination",
        }
    }
}

/// Returns the host that `peer` is, and the identity of the caller that it asserts.
pub fn verify_host_caller(
    table: &LocalTable,
    peer: &SpiffeId,
    caller: Option<&LocalCaller>,
) -> Result<(InstanceId, Option<SpiffeId>), MachineRefusal> {
    let domain = trust_domain(&table.cluster);
    let host = peer.as_component().filter(|(role, _)| *role == Role::Host && peer.is_in(&domain));
    let listed = host.and_then(|(_, name)| table.fleet.hosts.get_key_value(&name));
    let (host, allowed) = listed.ok_or_else(|| MachineRefusal::UnknownHost(peer.clone()))?;
    let Some(LocalCaller { namespace, account }) = caller else { return Ok((host.clone(), None)) };
    let identity = SpiffeId::workload(&domain, namespace, account);
    match NamePattern::any_matches(allowed, namespace, account.as_str()) {
        true => Ok((host.clone(), Some(identity))),
        false => Err(MachineRefusal::Identity(host.clone(), identity)),
    }
}

/// Only the fleet's own gateways and edges reach an endpoint through its machine's proxy, because
/// they have applied the policies.
pub fn verify_gateway(own: &SpiffeId, peer: &SpiffeId) -> Result<(), MachineRefusal> {
    match peer.as_component() {
        Some((Role::Gateway | Role::Edge, _)) if peer.is_in(&own.trust_domain()) => Ok(()),
        Some(_) | None => Err(MachineRefusal::NotGateway(peer.clone())),
    }
}

/// A host may call what has a virtual IP, as a workload on the gateway's own machine may.
pub fn verify_destination(
    snapshot: &Snapshot,
    destination: &VipKey,
    port: u16,
) -> Result<(), MachineRefusal> {
    let is_served = snapshot.services.get(&destination.service).is_some_and(|entry| {
        entry.ports.iter().any(|it| it.port.get() == port)
            && entry.addresses().any(|(owner, ips, _)| owner == *destination && !ips.is_empty())
    });
    if is_served { Ok(()) } else { Err(MachineRefusal::Destination(destination.service.clone())) }
}

/// Accepts an endpoint on this machine's loopback, or on a host, whose proxy it then returns.
pub fn verify_endpoint(
    table: &LocalTable,
    service: &ServiceName,
    target: SocketAddr,
) -> Result<Option<EndpointProxy>, MachineRefusal> {
    if let Some(proxy) = table.fleet.proxy_of(service, target).filter(|it| it.host.is_some()) {
        return Ok(Some(proxy.clone()));
    }
    let endpoints = table.services.get(service).into_iter().flat_map(|all| all.iter());
    let mut targets = endpoints.filter(|it| it.address.is_loopback()).flat_map(|it| it.targets());
    match targets.any(|it| it == (Transport::Tcp, target)) {
        true => Ok(None),
        false => Err(MachineRefusal::Destination(service.clone())),
    }
}

#[cfg(test)]
mod tests;
