//! An index of all services and clusters, built from the replicated state once per revision.

use std::collections::{BTreeMap, BTreeSet};

use rialto_control::compile::Compilation;
use rialto_control::state::State;
use rialto_types::id::{ClusterName, ResourceName, Revision, ServiceName};
use rialto_types::map::Map;
use rialto_types::ordered::CollectTree as _;
use rialto_types::resource::cluster::GatewayAddress;
use rialto_types::resource::owner::Owner;
use rialto_types::resource::service::{ServiceOrigin, ServicePort};

/// All services and clusters, without their health.
#[derive(Debug, Default)]
pub struct Catalog {
    pub revision: Revision,
    pub services: Map<ServiceName, CatalogService>,
    pub clusters: BTreeMap<ClusterName, CatalogCluster>,
    /// Used to compile the entries of a single service.
    pub(super) compiled: Compilation,
}

#[derive(Debug, Clone, Default, PartialEq)]
pub struct CatalogService {
    pub workspace: Option<ResourceName>,
    pub ports: Vec<ServicePort>,
    /// The clusters that have it.
    pub clusters: BTreeMap<ClusterName, ServicePresence>,
    pub conflicts: Vec<String>,
}

#[derive(Debug, Clone, PartialEq)]
pub struct ServicePresence {
    /// `None` if the cluster does not export it.
    pub exported_by: Option<Owner>,
    /// Whether an `only` keeps all calls away from the cluster.
    pub(super) is_excluded: bool,
    /// The ports of the merged definition that this cluster serves.
    pub ports: Vec<u16>,
    pub(super) origin: Option<Box<ServiceOrigin>>,
}

#[derive(Debug, Clone, PartialEq)]
pub struct CatalogCluster {
    pub region: Option<String>,
    pub(super) is_drained: bool,
    /// Whether its gateways open tunnels on first use.
    pub(super) is_on_demand: bool,
    pub gateways: Vec<GatewayAddress>,
    pub exports: u32,
    /// Whether its agent ever reported.
    pub(super) has_joined: bool,
}

impl Catalog {
    /// Builds the catalog, reusing the unchanged services of `before`, which may be of any
    /// revision.
    pub fn new(state: &State, before: &Self) -> Self {
        let diff = state.diff(before.compiled.state());
        let mut services = before.services.clone();
        let changed: BTreeSet<ServiceName> = match diff.owners {
            true => state.services().chain(before.services.keys()).cloned().collect(),
            false => &diff.services | &diff.failover,
        };
        for name in changed {
            match catalog_service(state, &name) {
                Some(service) => services.insert(name, service),
                None => services.remove(&name),
            };
        }
        let clusters = state.clusters().map(|view| {
            let cluster = CatalogCluster {
                region: view.spec.region.clone(),
                is_drained: view.spec.drained,
                is_on_demand: view.spec.imports.is_on_demand(),
                gateways: view.gateways.to_vec(),
                exports: 0,
                has_joined: view.report_revision.is_some(),
            };
            (view.name.clone(), cluster)
        });
        let mut clusters: BTreeMap<ClusterName, CatalogCluster> = clusters.collect_tree();
        for (cluster, presence) in services.values().flat_map(|service| &service.clusters) {
            if let Some(cluster) =
                clusters.get_mut(cluster).filter(|_| presence.exported_by.is_some())
            {
                cluster.exports += 1;
            }
        }
        let compiled = Compilation::new(state, &before.compiled);
        Self { revision: state.revision(), services, clusters, compiled }
    }

    pub fn revision(&self) -> Revision {
        self.revision
    }
}

/// `None` if no cluster has it.
fn catalog_service(state: &State, name: &ServiceName) -> Option<CatalogService> {
    let (owners, definition) = state.clusters_and_definition(name);
    if owners.is_empty() {
        return None;
    }
    let (udp, is_excluded) = (definition.udp_ports(), state.exclusion(name));
    let presences = owners.into_iter().map(|(cluster, exported_by)| {
        let mut ports = definition.clusters.get(cluster).cloned().unwrap_or_default();
        let served = udp.iter().filter(|port| port.clusters.contains(cluster));
        ports.extend(served.map(|port| port.port.get()));
        let origin = state.service_origin(name, cluster).cloned().map(Box::new);
        let is_excluded = is_excluded(cluster);
        (cluster.clone(), ServicePresence { exported_by, is_excluded, ports, origin })
    });
    Some(CatalogService {
        workspace: state.workspace_of(&name.namespace).cloned(),
        clusters: presences.collect(),
        conflicts: definition.conflict_texts(),
        ports: definition.all_ports(),
    })
}
