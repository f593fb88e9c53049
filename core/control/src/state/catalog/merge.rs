//! Merges the exports of several clusters into one service definition (KEP-1645, "constraints and
//! conflict resolution").
//!
//! The oldest export decides the service's type and traits. Compatible ports are united; a port
//! that conflicts with an older one is not served by the cluster that declares it. Exports of equal
//! age are ordered by cluster name, so the result does not depend on argument order.
//!
//! Conflict messages are part of hashed snapshots, so their wording must not change.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU16;

use rialto_types::id::{ClusterName, Timestamp};
use rialto_types::ordered::{CollectTree as _, SharedSort as _};
use rialto_types::report::ReportedService;
use rialto_types::resource::direct_access::DirectAccessDenial;
use rialto_types::resource::import::{
    Conflict, ConflictReason, ImportPort, ImportProperties, PortProtocol,
};
use rialto_types::resource::owner::Owner;
use rialto_types::resource::service::{AppProtocol, ServiceOrigin, ServicePort, UnsupportedPort};
use rialto_types::resource::stateful::ExportOptions;
use rialto_types::snapshot::{HeadlessEndpoint, UdpServicePort};

use crate::limits;

mod traits;

/// One cluster's export of a service.
#[derive(Debug, Clone)]
pub(crate) struct ClusterExport<'a> {
    pub(crate) cluster: &'a ClusterName,
    pub(crate) since: Timestamp,
    pub(crate) owner: Owner,
    pub(crate) service: &'a ReportedService,
    pub(crate) options: ExportOptions,
}

/// A service's definition, merged from all exporting clusters.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Definition {
    /// The TCP ports that gateways proxy, sorted by number.
    pub ports: Vec<ServicePort>,
    /// The UDP ports that gateways proxy, each with the clusters that serve it.
    udp_clusters: BTreeMap<NonZeroU16, Vec<ClusterName>>,
    pub headless: bool,
    /// The clusters that serve it, each with the ports that it serves.
    pub clusters: BTreeMap<ClusterName, Vec<u16>>,
    pub endpoints: Vec<HeadlessEndpoint>,
    /// All ports in export order, and the other properties of the ServiceImport.
    pub(crate) properties: ImportProperties,
    /// The clusters that export it, each with all ports that it serves.
    pub exporters: BTreeMap<ClusterName, Vec<ImportPort>>,
    /// That of the oldest export that has one.
    pub origin: Option<Box<ServiceOrigin>>,
    pub conflicts: Vec<Conflict>,
    /// Ports that only some clusters have. This is harmless, but the MCS API calls it a conflict.
    pub(crate) partial_ports: Vec<Conflict>,
    /// The cluster with the oldest export.
    pub oldest: Option<ClusterName>,
    /// Whether any export disables failover.
    pub(crate) disables_failover: bool,
    /// The clusters whose export asks for virtual IPs of endpoints.
    pub endpoint_ip_clusters: BTreeSet<ClusterName>,
    /// The clusters whose export denies direct calls.
    pub deny_direct: BTreeMap<ClusterName, DirectAccessDenial>,
}

impl Definition {
    /// Whether each caller is pinned to one endpoint. The MCS API ignores affinity for a headless
    /// service, whose name resolves directly to its endpoints.
    pub fn client_affinity(&self) -> bool {
        !self.headless && self.properties.client_affinity_s.is_some()
    }

    /// Ports that gateways cannot proxy. Empty for a headless service, which bypasses gateways.
    pub fn unsupported_ports(&self) -> Vec<UnsupportedPort> {
        let why = |port: &ImportPort| {
            let is_unreported = || {
                port.protocol == PortProtocol::Udp && !self.udp_clusters.contains_key(&port.port)
            };
            let old_agents = "the agents that export it are older than gateways that carry UDP";
            port.unsupported_reason().or_else(|| is_unreported().then_some(old_agents))
        };
        let ports = self.properties.ports.iter().filter(|_| !self.headless);
        ports.filter_map(|port| Some(UnsupportedPort::new(port, why(port)?))).collect()
    }

    /// The UDP ports, each with the clusters that serve it. Callers reach those of a headless
    /// service directly, without gateways.
    pub fn udp_ports(&self) -> Vec<UdpServicePort> {
        let udp_port = |port: &ImportPort| {
            let clusters = match self.headless {
                true => self.exporters_of(port),
                false => self.udp_clusters.get(&port.port)?.clone(),
            };
            Some(UdpServicePort { name: port.name.clone(), port: port.port, clusters })
        };
        let ports = self.properties.ports.iter().filter(|port| port.protocol == PortProtocol::Udp);
        ports.filter_map(udp_port).collect()
    }

    fn exporters_of(&self, port: &ImportPort) -> Vec<ClusterName> {
        let exporters = self.exporters.iter();
        let serving = exporters
            .filter(|(_, served)| served.iter().any(|existing| is_same_port(existing, port)));
        serving.map(|(cluster, _)| cluster.clone()).collect()
    }

    /// All ports that gateways proxy, TCP ports first.
    pub fn all_ports(&self) -> Vec<ServicePort> {
        let udp = self.udp_ports();
        let udp = udp.iter().filter(|_| !self.headless).map(ServicePort::from);
        self.ports.iter().cloned().chain(udp).collect()
    }

    pub(crate) fn port_numbers(&self) -> BTreeSet<u16> {
        let tcp = self.ports.iter().map(|port| port.port);
        tcp.chain(self.udp_clusters.keys().copied()).map(NonZeroU16::get).collect_tree()
    }

    pub fn conflict_texts(&self) -> Vec<String> {
        self.conflicts.iter().map(|conflict| conflict.message.clone()).collect()
    }
}

pub(crate) fn merge(mut exports: Vec<ClusterExport<'_>>) -> Definition {
    exports.shared_sort_by_key(|export| (export.since, export.cluster));
    exports.dedup_by_key(|export| export.cluster);
    let mut merged = Definition::default();
    let Some(oldest) = exports.first().cloned() else { return merged };
    merged.headless = oldest.service.headless.is_some();
    merged.properties = traits::merge(&exports, merged.headless, &mut merged.conflicts);
    merged.origin = exports.iter().find_map(|export| export.service.origin.clone());
    merge_options(&exports, &mut merged);
    let mut accepted: Vec<(ImportPort, &ClusterName)> = Vec::new();
    for export in &exports {
        let cluster = export.cluster;
        if export.service.headless.is_some() != merged.headless {
            let message = type_conflict(export, &oldest);
            merged.conflicts.push(Conflict { reason: ConflictReason::TypeConflict, message });
        }
        let served = merged.exporters.entry(cluster.clone()).or_default();
        if merged.headless && export.service.headless.is_none() {
            continue;
        }
        for port in declared_ports(export.service) {
            match match_port(&accepted, &port) {
                PortMatch::Same => served.push(port),
                PortMatch::New => {
                    accepted.push((port.clone(), cluster));
                    served.push(port);
                }
                PortMatch::Conflict(why) => {
                    let name = describe(&port);
                    let message = format!(
                        "cluster {cluster}: port {name} {why}; {cluster} gets no traffic on it"
                    );
                    let conflict = Conflict { reason: ConflictReason::PortConflict, message };
                    merged.conflicts.push(conflict);
                }
            }
        }
        let proxied = proxied_ports(export.service, served);
        let (udp, tcp): (Vec<_>, Vec<_>) =
            proxied.into_iter().partition(|port| port.app_protocol == AppProtocol::Udp);
        for port in udp {
            merged.udp_clusters.entry(port.port).or_default().push(cluster.clone());
        }
        for port in &tcp {
            if !merged.ports.iter().any(|existing| existing.port == port.port) {
                merged.ports.push((*port).clone());
            }
        }
        let mut numbers: Vec<u16> = tcp.iter().map(|port| port.port.get()).collect();
        numbers.shared_sort();
        merged.clusters.insert(cluster.clone(), numbers);
        merged.endpoints.extend(export.service.headless.iter().flatten().cloned());
    }
    merged.properties.ports = accepted.into_iter().map(|(port, _)| port).collect();
    merged.partial_ports = partial_ports(&merged);
    merged.ports.shared_sort_by_key(|port| port.port);
    merged.endpoints.shared_sort();
    merged.endpoints.dedup();
    merged
}

/// `exports` must be sorted by age.
fn merge_options(exports: &[ClusterExport<'_>], merged: &mut Definition) {
    merged.oldest = exports.first().map(|export| export.cluster.clone());
    merged.disables_failover = exports.iter().any(|export| export.options.disable_failover);
    let asking = exports.iter().filter(|export| export.options.endpoint_ips);
    merged.endpoint_ip_clusters = asking.map(|export| export.cluster.clone()).collect();
    let denial =
        |it: &ClusterExport<'_>| Some((it.cluster.clone(), it.options.deny_direct.clone()?));
    merged.deny_direct = exports.iter().filter_map(denial).collect_tree();
}

fn partial_ports(merged: &Definition) -> Vec<Conflict> {
    let conflict = |(cluster, served): (&ClusterName, &Vec<ImportPort>)| {
        let is_missing =
            |port: &&ImportPort| !served.iter().any(|existing| is_same_port(existing, port));
        let missing: Vec<String> =
            merged.properties.ports.iter().filter(is_missing).map(describe).collect();
        let message = format!(
            "cluster {cluster}: does not serve {}, which lead to other clusters only",
            missing.join(", ")
        );
        (!missing.is_empty()).then_some(Conflict { reason: ConflictReason::PortConflict, message })
    };
    merged.exporters.iter().filter_map(conflict).collect()
}

/// Compares number and protocol, but not names.
fn is_same_port(one: &ImportPort, other: &ImportPort) -> bool {
    (one.port, one.protocol) == (other.port, other.protocol)
}

fn declared_ports(service: &ReportedService) -> Vec<ImportPort> {
    match &service.export {
        Some(export) => export.traits.ports.clone(),
        None => service.ports.iter().map(ImportPort::from).collect(),
    }
}

/// The service's proxied ports that are in `served`.
fn proxied_ports<'a>(service: &'a ReportedService, served: &[ImportPort]) -> Vec<&'a ServicePort> {
    let is_served = |proxied: &&ServicePort| {
        let protocol = PortProtocol::from(proxied.app_protocol.transport());
        served.iter().any(|port| port.protocol == protocol && port.port == proxied.port)
    };
    service.ports.iter().filter(is_served).collect()
}

enum PortMatch {
    Same,
    New,
    Conflict(String),
}

fn match_port(accepted: &[(ImportPort, &ClusterName)], port: &ImportPort) -> PortMatch {
    let by_name =
        accepted.iter().find(|(existing, _)| port.name.is_some() && existing.name == port.name);
    if let Some((existing, owner)) = by_name
        && !is_same_port(existing, port)
    {
        let is = match existing.protocol == port.protocol {
            true => existing.port.to_string(),
            false => describe(existing),
        };
        return PortMatch::Conflict(format!("is {is} in {owner}, whose export is older"));
    }
    let by_number = accepted.iter().find(|(existing, _)| is_same_port(existing, port));
    let Some((existing, owner)) = by_number else {
        if accepted.len() >= limits::PORTS_PER_SERVICE_MAX {
            let max = limits::PORTS_PER_SERVICE_MAX;
            return PortMatch::Conflict(format!(
                "is beyond the {max} ports that a service may have"
            ));
        }
        return PortMatch::New;
    };
    // A service's only port may be unnamed, so an unnamed port matches by number.
    let names_differ = existing.name.is_some() && port.name.is_some() && existing.name != port.name;
    if names_differ || !is_same_app_protocol(existing, port) {
        let existing = describe(existing);
        return PortMatch::Conflict(format!("is {existing} in {owner}, whose export is older"));
    }
    PortMatch::Same
}

/// Different `appProtocol` names for the same known protocol are equal. A fleet cannot name an
/// opaque protocol such as `mysql`, so a port without a name matches any of those.
fn is_same_app_protocol(one: &ImportPort, other: &ImportPort) -> bool {
    let known = |name: &str| {
        let protocol = AppProtocol::from_kubernetes(name);
        (one.protocol == PortProtocol::Tcp && protocol.is_http()).then_some(protocol)
    };
    match (one.app_protocol.as_deref(), other.app_protocol.as_deref()) {
        (None, None) => true,
        (Some(name), None) | (None, Some(name)) => known(name).is_none(),
        (Some(a), Some(b)) => a == b || known(a).is_some_and(|it| Some(it) == known(b)),
    }
}

/// `NAME:PROTOCOL:NUMBER`, without the name where there is none.
fn describe(port: &ImportPort) -> String {
    let lower = port.protocol.as_str().to_lowercase();
    let protocol = match &port.app_protocol {
        Some(app) if port.protocol == PortProtocol::Tcp => app.clone(),
        Some(app) => format!("{lower}:{app}"),
        None => lower,
    };
    match &port.name {
        Some(name) => format!("{name}:{protocol}:{}", port.port),
        None => format!("{protocol}:{}", port.port),
    }
}

fn type_conflict(export: &ClusterExport<'_>, oldest: &ClusterExport<'_>) -> String {
    let cluster = export.cluster;
    let first = oldest.cluster;
    if oldest.service.headless.is_some() {
        format!(
            "cluster {cluster}: not headless, but headless in {first}, whose export is older; \
             {cluster} gets no traffic"
        )
    } else {
        format!(
            "cluster {cluster}: headless, but not in {first}, whose export is older; it is \
             reached by its virtual IP everywhere"
        )
    }
}

#[cfg(test)]
mod tests;
