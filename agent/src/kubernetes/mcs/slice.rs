//! Builds the EndpointSlices of imports, at least one per source cluster. Pure.
//!
//! Endpoints stay in their cluster. The slice of a service with a virtual IP has that address as
//! its only endpoint, and the gateways balance behind it. The slices of a headless service list its
//! pods.

use std::collections::BTreeMap;
use std::net::IpAddr;

use rialto_types::id::{ClusterName, ServiceName};
use rialto_types::resource::import::{ImportPort, IpFamily, PortProtocol};
use rialto_types::snapshot::{HeadlessEndpoint, ImportEntry, ServiceEntry};
use rialto_wire::digest::{hex, sha256};
use serde_json::{Value, json};

use super::super::owner::OwnerRef;
use super::MANAGER;
use super::live::{MANAGED_BY, with_digest};
use crate::limits;

/// The label that names a slice's controller.
pub(super) const SLICE_MANAGED_BY: &str = "endpointslice.kubernetes.io/managed-by";
const SERVICE_LABEL: &str = "multicluster.kubernetes.io/service-name";
const CLUSTER_LABEL: &str = "multicluster.kubernetes.io/source-cluster";

#[derive(Debug, Clone, PartialEq)]
pub(super) struct Slice {
    pub(super) service: ServiceName,
    cluster: ClusterName,
    pub(super) family: IpFamily,
    pub(super) endpoints: Value,
    pub(super) ports: Value,
}

/// Returns an import's slices by namespace and name.
pub(super) fn build(
    entry: &ImportEntry,
    service: &ServiceEntry,
    addresses: &[IpAddr],
) -> BTreeMap<(String, String), Slice> {
    let mut slices = BTreeMap::new();
    for (cluster, served) in &entry.clusters {
        for family in [IpFamily::V4, IpFamily::V6] {
            let groups = match &service.headless {
                Some(endpoints) => headless_groups(endpoints, cluster, family),
                None => virtual_ip_groups(addresses, family),
            };
            let is_supported = |port: &&ImportPort| entry.headless || service.proxies_port(port);
            let supported: Vec<&ImportPort> = served.iter().filter(is_supported).collect();
            if supported.is_empty() && !entry.headless {
                continue;
            }
            let chunks = groups.iter().flat_map(|(targets, endpoints)| {
                let chunks = endpoints.chunks(limits::SLICE_ENDPOINTS_MAX);
                chunks.map(move |endpoints| (targets, endpoints))
            });
            for (at, (targets, endpoints)) in chunks.enumerate() {
                let ports: Vec<Value> = supported.iter().map(|it| port_json(it, targets)).collect();
                let slice = Slice {
                    service: entry.service.clone(),
                    cluster: cluster.clone(),
                    family,
                    endpoints: json!(endpoints),
                    ports: json!(ports),
                };
                let namespace = entry.service.namespace.to_string();
                slices.insert((namespace, slice_name(&slice, at)), slice);
            }
        }
    }
    slices
}

/// Target ports by service port, where the two differ.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
struct TargetPorts {
    tcp: BTreeMap<u16, u16>,
    udp: BTreeMap<u16, u16>,
}

/// Endpoints grouped by target ports, because a slice has one set of ports.
type EndpointGroups = BTreeMap<TargetPorts, Vec<Value>>;

fn virtual_ip_groups(addresses: &[IpAddr], family: IpFamily) -> EndpointGroups {
    let address = addresses.iter().find(|address| IpFamily::of(**address) == family);
    // Only the gateways know whether the service has ready endpoints.
    let endpoint =
        |address| (TargetPorts::default(), vec![json!({"addresses": [address], "conditions": {}})]);
    address.map(endpoint).into_iter().collect()
}

fn headless_groups(
    endpoints: &[HeadlessEndpoint],
    cluster: &ClusterName,
    family: IpFamily,
) -> EndpointGroups {
    let is_of = |endpoint: &&HeadlessEndpoint| {
        endpoint.cluster == *cluster && IpFamily::of(endpoint.address) == family
    };
    let mut groups = EndpointGroups::new();
    for endpoint in endpoints.iter().filter(is_of) {
        let mut value = json!({"addresses": [endpoint.address], "conditions": {"ready": true}});
        if let Some(hostname) = &endpoint.hostname {
            value["hostname"] = json!(hostname);
        }
        let targets = TargetPorts { tcp: endpoint.ports.clone(), udp: endpoint.udp_ports.clone() };
        groups.entry(targets).or_default().push(value);
    }
    groups
}

fn port_json(port: &ImportPort, targets: &TargetPorts) -> Value {
    let name = port.name.as_ref().map(ToString::to_string).unwrap_or_default();
    let number = port.port.get();
    let target = match port.protocol {
        PortProtocol::Tcp => targets.tcp.get(&number),
        PortProtocol::Udp => targets.udp.get(&number),
        // No known client dials SCTP ports.
        PortProtocol::Sctp => None,
    };
    let target = target.unwrap_or(&number);
    let mut value = json!({"name": name, "port": target, "protocol": port.protocol});
    if let Some(app) = &port.app_protocol {
        value["appProtocol"] = json!(app);
    }
    value
}

/// Returns a readable name. The hash keeps truncated names unique.
fn slice_name(slice: &Slice, at: usize) -> String {
    let Slice { service, cluster, family, .. } = slice;
    let key = format!("{service} {cluster} {} {at}", family.as_str());
    let readable: String = service.name.as_str().chars().take(63).collect();
    format!("{readable}-{cluster}-{}", &hex(&sha256(key.as_bytes()))[..8])
}

/// Builds the EndpointSlice manifest, owned by its import. It omits `kubernetes.io/service-name`,
/// so that it belongs to no Service and kube-proxy ignores it.
pub(super) fn manifest(name: &str, slice: &Slice, owner: &OwnerRef) -> Value {
    let object = json!({
        "apiVersion": "discovery.k8s.io/v1",
        "kind": "EndpointSlice",
        "metadata": {
            "name": name,
            "namespace": slice.service.namespace,
            "labels": {
                SERVICE_LABEL: slice.service.name,
                CLUSTER_LABEL: slice.cluster,
                SLICE_MANAGED_BY: MANAGER,
                MANAGED_BY: MANAGER,
            },
            "annotations": {},
        },
        "addressType": slice.family,
        "endpoints": slice.endpoints,
        "ports": slice.ports,
    });
    with_digest(object, Some(owner))
}
