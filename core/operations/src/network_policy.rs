//! The NetworkPolicy of an export that denies direct calls, and the evidence that it works.
//!
//! ```text
//! denial, Service, edges ──▶ desired ──▶ the agent writes it
//! all policies, pods ──▶ probe_targets ──▶ the agent and the gateways connect ──▶ verdict
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use rialto_routing::imports::call_targets;
use rialto_types::edge::{BackendTarget, EdgeTable};
use rialto_types::id::{GatewayName, ServiceName};
use rialto_types::ordered::CollectTree as _;
use rialto_types::resource::direct_access::{
    DirectAccessDenial, DirectAccessException, DirectAccessStatus,
};
use rialto_types::resource::service::PortProtocol;
use rialto_types::snapshot::Snapshot;
use serde_json::{Value, json};

mod evidence;
mod object;

pub use evidence::{ProbeOutcomes, Surroundings};
pub use object::{Labels, NetworkPolicy, NetworkPolicySpec, SelectedPod, SelectingService};
use object::{NetworkPeer, NetworkPort, NetworkRule, PortOrName};

/// Marks the policies that the agent writes. Its value is the Service's name.
pub const MANAGED_LABEL: &str = "rialto.dev/direct-access";
const EDGE_LABEL: &str = "gateway.networking.k8s.io/gateway-name";

/// The pods that enforce access policies, and so may connect.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AdmittedProxies {
    /// The namespace and labels of the gateways.
    pub namespace: String,
    pub labels: Labels,
    /// `None` until the Gateways are compiled.
    pub edges: Option<EdgeReach>,
}

/// The services that each Gateway can call; `None` if the agent does not know its edges' table.
pub type EdgeReach = BTreeMap<GatewayName, Option<BTreeSet<ServiceName>>>;

/// Anyone can give a pod of their own namespace an edge's labels, so only the Gateways that lead to
/// a service are admitted to it.
pub fn edge_reach(
    tables: &BTreeMap<GatewayName, Option<Arc<EdgeTable>>>,
    snapshot: &Snapshot,
) -> EdgeReach {
    let reach = |table: &EdgeTable| {
        let (mut local, mut unvisited) = (Vec::new(), Vec::new());
        for target in table.rules.iter().flat_map(|rule| rule.targets()) {
            match target {
                BackendTarget::Import { service, .. } => unvisited.push(service),
                BackendTarget::Local { service, .. } => {
                    local.push(service.clone());
                    unvisited.extend(call_targets(None, snapshot.traffic.get(service)));
                }
                BackendTarget::Invalid { .. } => {}
            }
        }
        let mut reached = BTreeSet::new();
        while let Some(next) = unvisited.pop() {
            if reached.insert(next.clone()) {
                unvisited
                    .extend(call_targets(snapshot.routes.get(next), snapshot.traffic.get(next)));
            }
        }
        reached.extend(local);
        reached
    };
    tables.iter().map(|(name, table)| (name.clone(), table.as_deref().map(reach))).collect_tree()
}

pub fn policy_name(service: &ServiceName) -> String {
    format!("rialto-direct-{}", service.name)
}

/// The service for which the agent wrote the policy. A user's copy of it has another name.
pub fn managed_service(policy: &NetworkPolicy) -> Option<ServiceName> {
    let metadata = &policy.metadata;
    let name = metadata.labels.get(MANAGED_LABEL)?.parse().ok()?;
    let service = ServiceName::new(metadata.namespace.parse().ok()?, name);
    (policy_name(&service) == metadata.name).then_some(service)
}

impl AdmittedProxies {
    /// The policy for a service, or why it can have none. It opens no port that neither the Service
    /// nor an exception names: policies add up, so that would undo a namespace's default deny.
    pub fn desired(
        &self,
        (name, service): (&ServiceName, &SelectingService),
        denial: &DirectAccessDenial,
        current: Option<&NetworkPolicy>,
    ) -> Result<NetworkPolicySpec, DirectAccessStatus> {
        // An empty selector would close every pod of the namespace.
        if service.spec.selector.is_empty() {
            return Err(DirectAccessStatus::open("its Service has no selector"));
        }
        let mut peers = vec![NetworkPeer::pods(&self.namespace, self.labels.clone())];
        peers.extend(self.edges_of(name, current).iter().map(edge_peer));
        let mut ingress = vec![NetworkRule { peers, ports: service.target_ports() }];
        ingress.extend(denial.exceptions.iter().filter_map(|it| exception_rule(it, service)));
        // A rule without ports would open all of them.
        ingress.retain(|rule| !rule.ports.is_empty());
        let pod_selector = object::selector(service.spec.selector.clone());
        Ok(NetworkPolicySpec {
            pod_selector,
            policy_types: vec!["Ingress".into()],
            ingress,
            egress: Vec::new(),
        })
    }

    /// An edge whose table is unknown keeps serving its last one, and so stays admitted.
    fn edges_of(
        &self,
        service: &ServiceName,
        current: Option<&NetworkPolicy>,
    ) -> BTreeSet<GatewayName> {
        let proxies = current.and_then(|policy| policy.spec.ingress.first());
        let admitted = proxies.into_iter().flat_map(|rule| &rule.peers).filter_map(|peer| {
            let namespace = peer.namespace(service.namespace.as_str())?.parse().ok()?;
            Some(GatewayName { namespace, name: peer.pod_label(EDGE_LABEL)?.parse().ok()? })
        });
        let admitted: BTreeSet<GatewayName> = admitted.collect_tree();
        let Some(edges) = &self.edges else { return admitted };
        let calling = edges.iter().filter(|(gateway, reach)| {
            reach.as_ref().map_or_else(|| admitted.contains(gateway), |it| it.contains(service))
        });
        calling.map(|(gateway, _)| gateway.clone()).collect_tree()
    }
}

fn edge_peer(gateway: &GatewayName) -> NetworkPeer {
    let labels = [("app.kubernetes.io/name", "rialto-edge"), (EDGE_LABEL, gateway.name.as_str())];
    let labels = labels.map(|(key, value)| (key.to_owned(), value.to_owned()));
    NetworkPeer::pods(gateway.namespace.as_str(), labels.into())
}

fn exception_rule(
    exception: &DirectAccessException,
    service: &SelectingService,
) -> Option<NetworkRule> {
    let peer = match &exception.namespace {
        Some(namespace) => NetworkPeer::pods(namespace.as_str(), exception.pod_labels.clone()),
        None => {
            let ip_block = Some(json!({"cidr": exception.cidr?.trunc()}));
            NetworkPeer { ip_block, ..NetworkPeer::default() }
        }
    };
    let tcp = exception.ports.iter().flatten().map(|port| (port, PortProtocol::Tcp));
    let udp = exception.udp_ports.iter().flatten().map(|port| (port, PortProtocol::Udp));
    let own = tcp
        .chain(udp)
        .map(|(port, protocol)| NetworkPort::new(PortOrName::Number(port.get()), protocol));
    let ports = if exception.has_target_ports() { service.target_ports() } else { own.collect() };
    Some(NetworkRule { peers: vec![peer], ports })
}

/// The object to create, or to replace `current` with.
pub fn manifest(
    service: &ServiceName,
    spec: &NetworkPolicySpec,
    current: Option<&NetworkPolicy>,
) -> Value {
    json!({
        "apiVersion": "networking.k8s.io/v1",
        "kind": "NetworkPolicy",
        "metadata": {
            "name": policy_name(service),
            "namespace": service.namespace,
            "resourceVersion": current.map_or("", |it| &it.metadata.resource_version),
            "labels": {MANAGED_LABEL: service.name, "app.kubernetes.io/managed-by": "rialto-agent"},
        },
        "spec": spec,
    })
}

#[cfg(test)]
mod tests;
