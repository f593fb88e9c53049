//! Decides which Services and slices to write for `cluster.local` names. Pure.

use std::collections::BTreeMap;
use std::net::IpAddr;

use rialto_types::id::ServiceName;
use rialto_types::resource::import::IpFamily;
use rialto_types::resource::service::{PortProtocol, ServicePort as ExportedPort};
use rialto_types::snapshot::ServiceEntry;
use serde_json::{Value, json};

use super::observe::{LABEL, LocalObjects, LocalService, is_placeholder};
use crate::kubernetes::mcs::MANAGER;
use crate::kubernetes::object::{Service, ServicePort, SliceEndpoint, SlicePort};

/// Differs from the manager of imports' slices, which deletes the slices that it does not know.
const SLICE_MANAGER: &str = "rialto-cluster-local";

#[derive(Debug, Clone, PartialEq)]
pub(super) enum Write {
    /// Fails if the object exists, so that it never replaces somebody's.
    Create {
        path: String,
        object: Value,
    },
    Apply {
        path: String,
        object: Value,
    },
    Patch {
        path: String,
        patch: Value,
    },
    Delete {
        path: String,
        version: String,
    },
}

#[derive(Debug, Default, PartialEq)]
pub(super) struct Plan {
    pub(super) writes: Vec<Write>,
    /// Why names do not work, each with the fix and the service.
    pub(super) problems: Vec<(String, &'static str, ServiceName)>,
}

pub(super) fn plan(wanted: &BTreeMap<ServiceName, &ServiceEntry>, objects: &LocalObjects) -> Plan {
    let mut plan = Plan::default();
    for (name, local) in objects {
        let mut entry = wanted.get(name).copied();
        if let Some((problem, fix)) = entry.and_then(|entry| find_obstacle(entry, local)) {
            let text = format!("{name} does not reach other clusters: {problem}");
            plan.problems.push((text, fix, name.clone()));
            entry = None;
        }
        plan.writes.extend(plan_service(name, entry, local.service.as_ref()));
        plan.writes.extend(plan_slice(name, entry, local));
    }
    plan
}

fn find_obstacle(
    entry: &ServiceEntry,
    local: &LocalService,
) -> Option<(&'static str, &'static str)> {
    let use_clusterset = "call its `clusterset.local` name, or an alias in another domain";
    if entry.headless.is_some() {
        return Some(("it is headless", use_clusterset));
    }
    let spec = &local.service.as_ref().filter(|service| !is_placeholder(service))?.spec;
    let family = gateway_family(&local.gateways);
    if &*spec.cluster_ip == "None" || &*spec.kind == "ExternalName" {
        Some(("its Service here has no cluster IP", use_clusterset))
    } else if spec.internal_traffic_policy.as_deref() == Some("Local") {
        Some(("its Service here has `internalTrafficPolicy: Local`", use_clusterset))
    } else if family.is_some_and(|family| !spec.ip_families.contains(&family)) {
        Some(("its Service here lacks the gateways' IP family", "add the family to the Service"))
    } else if !spec.ports.iter().any(|port| is_exported(entry, port)) {
        Some(("no port of its Service here is exported", "use the same port numbers everywhere"))
    } else {
        None
    }
}

/// Creates, updates, releases or deletes the placeholder. Other Services are never written.
fn plan_service(
    name: &ServiceName,
    entry: Option<&ServiceEntry>,
    live: Option<&Service>,
) -> Option<Write> {
    let collection = format!("/api/v1/namespaces/{}/services", name.namespace);
    let ports = entry.map(placeholder_ports).filter(|ports| !ports.is_empty());
    let Some(live) = live else {
        let object = json!({
            "apiVersion": "v1",
            "kind": "Service",
            "metadata": {"name": name.name, "namespace": name.namespace, "labels": {LABEL: ""}},
            "spec": {"ports": ports_json(&ports?)},
        });
        return Some(Write::Create { path: collection, object });
    };
    live.metadata.labels.get(LABEL)?;
    let path = format!("{collection}/{}", name.name);
    let version = live.metadata.resource_version.to_string();
    if !is_placeholder(live) {
        // Somebody has applied their own Service over it. It must not be deleted with the release.
        let metadata =
            json!({"resourceVersion": version, "labels": {LABEL: null}, "ownerReferences": null});
        return Some(Write::Patch { path, patch: json!({"metadata": metadata}) });
    }
    let Some(ports) = ports else { return Some(Write::Delete { path, version }) };
    if ports == live.spec.ports && live.metadata.spec_owners.by_update {
        // A server-side apply conflicts with every owned field, and with all fields of an object
        // without managers. So the agent keeps only its label.
        let manager = json!({
            "manager": MANAGER, "operation": "Update", "apiVersion": "v1", "fieldsType": "FieldsV1",
            "fieldsV1": {"f:metadata": {"f:labels": {format!("f:{LABEL}"): {}}}},
        });
        let metadata = json!({"resourceVersion": version, "managedFields": [manager]});
        return Some(Write::Patch { path, patch: json!({"metadata": metadata}) });
    }
    let patch =
        json!({"metadata": {"resourceVersion": version}, "spec": {"ports": ports_json(&ports)}});
    (ports != live.spec.ports).then_some(Write::Patch { path, patch })
}

fn plan_slice(
    name: &ServiceName,
    entry: Option<&ServiceEntry>,
    local: &LocalService,
) -> Option<Write> {
    let collection = format!("/apis/discovery.k8s.io/v1/namespaces/{}", name.namespace);
    let path = |slice: &str| format!("{collection}/endpointslices/{slice}");
    let ports = entry.zip(local.service.as_ref()).map(|(entry, it)| slice_ports(entry, it));
    let ports = ports.filter(|ports| !ports.is_empty() && !local.has_ready_endpoint);
    let live = local.own_slice.as_ref();
    let Some((ports, family)) = ports.zip(gateway_family(&local.gateways)) else {
        let metadata = &live?.metadata;
        let version = metadata.resource_version.to_string();
        return Some(Write::Delete { path: path(&metadata.name), version });
    };
    let of_family = local.gateways.iter().filter(|it| family_of(it) == Some(family));
    let endpoints: Vec<SliceEndpoint> =
        of_family.map(|it| SliceEndpoint { hostname: None, pod: None, ..it.clone() }).collect();
    if live.is_some_and(|it| {
        it.endpoints.as_ref() == Some(&endpoints) && it.ports.as_ref() == Some(&ports)
    }) {
        return None;
    }
    let endpoints = endpoints.iter().map(|endpoint| {
        let SliceEndpoint { addresses, conditions: it, node_name, zone, has_hints, .. } = endpoint;
        let conditions =
            json!({"ready": it.ready, "serving": it.serving, "terminating": it.terminating});
        // With `externalTrafficPolicy: Local`, a node uses only the endpoints that name it.
        let mut value =
            json!({"addresses": addresses, "conditions": conditions, "nodeName": node_name});
        if let Some(zone) = zone {
            value["zone"] = json!(zone);
            if *has_hints {
                value["hints"] = json!({"forZones": [{"name": zone}]});
            }
        }
        value
    });
    let ports =
        ports.iter().map(|it| json!({"name": it.name, "port": it.port, "protocol": it.protocol}));
    let slice = format!("{}-rialto-gateways", name.name);
    let labels = json!({
        LABEL: "",
        "kubernetes.io/service-name": name.name,
        "endpointslice.kubernetes.io/managed-by": SLICE_MANAGER,
    });
    let object = json!({
        "apiVersion": "discovery.k8s.io/v1",
        "kind": "EndpointSlice",
        "metadata": {"name": slice, "namespace": name.namespace, "labels": labels},
        "addressType": family,
        "endpoints": endpoints.collect::<Vec<_>>(),
        "ports": ports.collect::<Vec<_>>(),
    });
    Some(Write::Apply { path: path(&slice), object })
}

fn exported_ports(entry: &ServiceEntry) -> impl Iterator<Item = (ExportedPort, &'static str)> {
    let ports = entry.ports.iter().cloned().chain(entry.udp_ports.iter().map(ExportedPort::from));
    ports.map(|port| {
        let protocol = PortProtocol::from(port.app_protocol.transport()).as_str();
        (port, protocol)
    })
}

fn is_exported(entry: &ServiceEntry, local: &ServicePort) -> bool {
    exported_ports(entry)
        .any(|(port, protocol)| port.port.get() == local.port && *protocol == *local.protocol)
}

fn placeholder_ports(entry: &ServiceEntry) -> Vec<ServicePort> {
    let has_several = exported_ports(entry).count() > 1;
    let port = |(port, protocol): (ExportedPort, &str)| {
        // A Service with several ports must name them all.
        let made_up = || format!("{}-{}", protocol.to_lowercase(), port.port);
        let name = port.name.as_ref().map(ToString::to_string);
        let name = name.or_else(|| has_several.then(made_up)).unwrap_or_default();
        let (name, protocol) = (name.into(), protocol.into());
        ServicePort { name, port: port.port.get(), protocol, ..ServicePort::default() }
    };
    exported_ports(entry).map(port).collect()
}

fn ports_json(ports: &[ServicePort]) -> Vec<Value> {
    ports
        .iter()
        .map(|it| json!({"name": it.name, "port": it.port, "protocol": it.protocol}))
        .collect()
}

/// A slice's ports belong to the Service's ports of the same name, so they take the local names.
fn slice_ports(entry: &ServiceEntry, service: &Service) -> Vec<SlicePort> {
    let exported = service.spec.ports.iter().filter(|port| is_exported(entry, port));
    let to_gateway = |port: &ServicePort| {
        Some(SlicePort {
            name: Some(port.name.clone()),
            port: Some(*entry.gateway_ports.get(&port.port)?),
            protocol: Some(port.protocol.clone()),
        })
    };
    exported.filter_map(to_gateway).collect()
}

fn gateway_family(gateways: &[SliceEndpoint]) -> Option<IpFamily> {
    gateways.iter().find_map(family_of)
}

fn family_of(endpoint: &SliceEndpoint) -> Option<IpFamily> {
    endpoint.addresses.first()?.parse::<IpAddr>().ok().map(IpFamily::of)
}

#[cfg(test)]
mod tests;
