//! An edge's view of the snapshot and the local table.
//!
//! A local Service appears under [`ServiceName::to_local`] as a service that only this cluster
//! exports, so the outbound path serves it without knowing the difference.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Instant;

use rialto_types::edge::{BackendTarget, EdgeBackend, EdgeTable};
use rialto_types::error::Code;
use rialto_types::id::{ClusterName, ServiceName};
use rialto_types::local::{EndpointHealth, LocalTable};
use rialto_types::ordered::CollectTree as _;
use rialto_types::resource::service::{AppProtocol, ServicePort};
use rialto_types::snapshot::{Access, AccessEntry, ServiceEntry, Snapshot, UdpServicePort};

use crate::choose::{self, FlowKind, RouteRequest};
use crate::explain::LocalView;
use crate::failure::fallback;
use crate::rules::default_failover;

/// The snapshot with the edge's local Services added. A service's access policies and limits apply
/// under both names: naming the Service in a route must not bypass them.
pub fn snapshot_view(snapshot: &Snapshot, edge: &EdgeTable, cluster: &ClusterName) -> Snapshot {
    let mut view = snapshot.clone();
    for (service, ports) in &edge.services {
        let local = service.to_local();
        let renamed = |entry: &AccessEntry| AccessEntry { service: local.clone(), ..entry.clone() };
        if let Some(access) = snapshot.access.get(service) {
            let access = match access {
                Access::Policies(entry) => Access::Policies(renamed(entry)),
                Access::Unreadable => Access::Unreadable,
            };
            view.access.insert(local.clone(), access);
        } else if awaits_policies(snapshot, service) {
            let closed = AccessEntry::closed(local.clone(), "not-yet-known-to-the-control-plane");
            view.access.insert(local.clone(), Access::Policies(closed));
        }
        if let Some(entry) = snapshot.traffic.get(service).filter(|entry| entry.covers_edges) {
            view.traffic.insert(local.clone(), entry.for_admission());
        }
        if let Some(entry) = snapshot.access_audit.get(service) {
            view.access_audit.insert(local.clone(), renamed(entry));
        }
        let mut entry = service_entry(local.clone(), ports, cluster);
        if let Some(Access::Policies(access)) = snapshot.access.get(service) {
            entry.failover.boundaries.clone_from(&access.guardrails.boundaries);
        }
        view.services.insert(local, entry);
    }
    view
}

/// Whether a service lacks an access entry only because the snapshot is older than the service.
fn awaits_policies(snapshot: &Snapshot, service: &ServiceName) -> bool {
    let Some(names) = snapshot.names.as_ref().filter(|names| names.upgraded) else { return false };
    let mut guarded = snapshot.owners.iter().flat_map(|owners| &owners.guarded);
    names.namespaces.as_ref().is_some_and(|known| !known.contains(&service.namespace))
        || (names.imports.is_on_demand() && !snapshot.services.contains_key(service))
        || guarded.any(|pattern| pattern.matches(service.namespace.as_str()))
}

/// The local table with the endpoints of the edge's local Services under their local names.
pub fn local_view(table: &LocalTable, edge: &EdgeTable) -> LocalTable {
    let mut view = table.clone();
    let tls = Arc::make_mut(&mut view.tls);
    tls.client_certificate.clone_from(&edge.client_certificate);
    for service in edge.services.keys() {
        tls.ports.extend(table.tls.ports.get(service).map(|it| (service.to_local(), it.clone())));
        if let Some(proxied) = table.fleet.proxied.get(service) {
            Arc::make_mut(&mut view.fleet).proxied.insert(service.to_local(), proxied.clone());
        }
        if table.zones.same_zone.contains(service) {
            Arc::make_mut(&mut view.zones).same_zone.insert(service.to_local());
        }
        if let Some(endpoints) = table.services.get(service) {
            view.services.insert(service.to_local(), Arc::clone(endpoints));
        }
    }
    view
}

/// The ServiceImports and ports that routes lead to, and that no cluster exports.
pub fn missing_imports<'a>(
    snapshot: &Snapshot,
    edge: &'a EdgeTable,
) -> BTreeSet<(&'a ServiceName, u16)> {
    let has_port = |entry: &ServiceEntry, port: u16| {
        let tcp = entry.ports.iter().map(|it| it.port);
        tcp.chain(entry.udp_ports.iter().map(|it| it.port)).any(|it| it.get() == port)
    };
    let targets = edge.rules.iter().flat_map(|it| it.needed_targets());
    let imports = targets.filter_map(|target| match target {
        BackendTarget::Import { service, port } => Some((service, *port)),
        BackendTarget::Local { .. } | BackendTarget::Invalid { .. } => None,
    });
    imports
        .filter(|(name, port)| !snapshot.services.get(*name).is_some_and(|it| has_port(it, *port)))
        .collect_tree()
}

/// Whether a rule fails every call without this port of a ServiceImport.
pub fn is_vital_import(edge: &EdgeTable, service: &ServiceName, port: u16) -> bool {
    let import = BackendTarget::Import { service: service.clone(), port };
    edge.rules.iter().any(|rule| rule.always_fails(|target| *target == import))
}

/// The local Services that routes lead to, and that have no endpoint to call.
pub fn dead_backends<'a>(local: &LocalTable, edge: &'a EdgeTable) -> BTreeSet<&'a ServiceName> {
    let targets = edge.rules.iter().flat_map(|it| it.needed_targets());
    let services = targets.filter_map(|target| match target {
        BackendTarget::Local { service, .. } => Some(service),
        BackendTarget::Import { .. } | BackendTarget::Invalid { .. } => None,
    });
    let endpoints = |name| local.services.get(name).into_iter().flat_map(|all| all.iter());
    services
        .filter(|name| endpoints(*name).all(|it| it.health == EndpointHealth::Unhealthy))
        .collect()
}

/// Why the health path fails, if it does. One working backend is enough: a single broken service
/// must not take a whole site out of its load balancer.
pub fn health_failure(
    edge: &EdgeTable,
    snapshot: &Snapshot,
    LocalView { table, health }: LocalView<'_>,
    now: Instant,
) -> Option<&'static str> {
    if snapshot.clusters.get(&table.cluster).is_some_and(|entry| entry.drained) {
        return Some("the cluster is drained");
    }
    if edge.settings.clients.is_closed {
        return Some("a setting of the Gateway is invalid");
    }
    let can_serve = |backend: &EdgeBackend| {
        let Some((ref service, port)) = backend.target.in_view() else { return false };
        let is_udp = choose::port_protocol(snapshot, service, port).is_none();
        let flow = if is_udp { FlowKind::Udp } else { FlowKind::Tcp { server_name: None } };
        let routed = snapshot.routes.get(service).into_iter().flat_map(|entry| &entry.rules);
        let routed =
            routed.flat_map(|rule| &rule.backends).map(|it| (&it.service, it.port.unwrap_or(port)));
        routed.chain([(service, port)]).any(|(service, port)| {
            let request = RouteRequest { service, port, flow, caller: None, excluded: &[] };
            choose::choose(snapshot, table, health, &request, now, 0).is_ok()
        }) || fallback::configured(snapshot, service, Code::NoHealthyEndpoint).is_some()
    };
    let backends = edge.rules.iter().flat_map(|it| &it.backends);
    let mut backends = backends.filter(|it| it.weight > 0).peekable();
    (backends.peek().is_some() && !backends.any(can_serve)).then_some("no backend can be reached")
}

fn service_entry(name: ServiceName, ports: &[ServicePort], cluster: &ClusterName) -> ServiceEntry {
    let (udp, tcp): (Vec<ServicePort>, Vec<ServicePort>) =
        ports.iter().cloned().partition(|port| port.app_protocol == AppProtocol::Udp);
    let udp_port = |ServicePort { name, port, .. }| UdpServicePort {
        name,
        port,
        clusters: vec![cluster.clone()],
    };
    let numbers = tcp.iter().map(|port| port.port.get()).collect();
    ServiceEntry {
        subset: None,
        name,
        ports: tcp,
        clusters: BTreeMap::from([(cluster.clone(), numbers)]),
        virtual_ips: Vec::new(),
        gateway_ports: BTreeMap::new(),
        headless: None,
        udp_ports: udp.into_iter().map(udp_port).collect(),
        client_affinity: false,
        failover: default_failover(),
        stateful: Default::default(),
    }
}
