//! Derives the desired MCS objects from the snapshot. Pure.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

use rialto_types::id::{ClusterName, ServiceName, VipKey};
use rialto_types::ordered::CollectTree as _;
use rialto_types::report::VirtualIps;
use rialto_types::resource::import::{ImportPort, IpFamily};
use rialto_types::snapshot::{ImportEntry, ServiceEntry, Snapshot};
use serde_json::{Value, json};

use super::super::owner::OwnerRef;
use super::condition;
use super::live::{MANAGED_BY, with_digest};
use super::slice::{self, Slice};
use super::{Exports, MANAGER};
use crate::kubernetes::condition::ConditionSpec;
use crate::refused_exports::RefusedExports;

const FIELDS_SINCE_0_4_0: [&str; 3] =
    ["ipFamilies", "internalTrafficPolicy", "trafficDistribution"];

/// The schema version of the ServiceImport CRD, named after the mcs-api release that replaced it.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, PartialOrd)]
pub(super) enum CrdVersion {
    #[default]
    Current,
    /// The status does not say whether there are slices.
    Before0_5_2,
    /// The status has no conditions, and the spec no IP families and no hints for traffic.
    Before0_4_0,
}

#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct Desired {
    pub(super) imports: BTreeMap<ServiceName, Import>,
    /// By namespace and name.
    pub(super) slices: BTreeMap<(String, String), Slice>,
    pub(super) exports: BTreeMap<ServiceName, Vec<ConditionSpec>>,
    /// Services with unsupported ports, and those ports.
    pub(super) unsupported: Vec<String>,
    /// One sample pod of each other cluster whose pods are dialled directly.
    pub(super) sample_pods: BTreeMap<ClusterName, SocketAddr>,
}

/// A ServiceImport.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Import {
    pub(super) labels: BTreeMap<String, String>,
    pub(super) annotations: BTreeMap<String, String>,
    pub(super) spec: Value,
    pub(super) clusters: Vec<String>,
    pub(super) ready: ConditionSpec,
}

pub(super) fn build(
    snapshot: &Snapshot,
    virtual_ips: &VirtualIps,
    exports: &Exports,
    refused: &RefusedExports,
) -> Desired {
    let mut desired = Desired::default();
    let Some(names) = &snapshot.names else { return desired };
    for (name, entry) in &snapshot.imports {
        let Some(service) = snapshot.services.get(name) else { continue };
        let addresses = virtual_ips.get(&VipKey::service(name));
        let addresses = addresses.map(Vec::as_slice).unwrap_or_default();
        desired.imports.insert(name.clone(), build_import(entry, service, addresses));
        desired.slices.extend(slice::build(entry, service, addresses));
        let left = condition::unsupported_ports(entry);
        if !left.is_empty() {
            desired.unsupported.push(format!("{name} {}", left.join(", ")));
        }
        for (cluster, address) in headless_pods(service) {
            if *cluster != names.cluster {
                desired.sample_pods.entry(cluster.clone()).or_insert(address);
            }
        }
    }
    for (name, state) in exports {
        let entry = snapshot.imports.get(name);
        let claims = condition::for_export(state, entry, &names.cluster, refused.reason(name));
        desired.exports.insert(name.clone(), claims);
    }
    desired
}

/// Where the pods of a headless service listen for its first port, by cluster.
fn headless_pods(service: &ServiceEntry) -> impl Iterator<Item = (&ClusterName, SocketAddr)> {
    let pods = service.headless.iter().flatten();
    let direct = pods.filter(|it| !service.stateful.endpoint_ip_clusters.contains(&it.cluster));
    direct.filter_map(|endpoint| {
        let port = *service.clusters.get(&endpoint.cluster)?.first()?;
        Some((&endpoint.cluster, SocketAddr::new(endpoint.address, endpoint.target_port(port))))
    })
}

fn build_import(entry: &ImportEntry, service: &ServiceEntry, addresses: &[IpAddr]) -> Import {
    let traits = &entry.traits;
    let kind = if entry.headless { "Headless" } else { "ClusterSetIP" };
    let mut spec = json!({
        "type": kind,
        "ports": traits.ports.iter().map(port_json).collect::<Vec<_>>(),
        "sessionAffinity": if traits.client_affinity_s.is_some() { "ClientIP" } else { "None" },
    });
    if let Some(seconds) = traits.client_affinity_s {
        spec["sessionAffinityConfig"] = json!({"clientIP": {"timeoutSeconds": seconds}});
    }
    if let Some(policy) = &traits.internal_traffic_policy {
        spec["internalTrafficPolicy"] = json!(policy);
    }
    if let Some(distribution) = &traits.traffic_distribution {
        spec["trafficDistribution"] = json!(distribution);
    }
    // `ipFamilies` and `ips` correspond by index.
    let families: Vec<IpFamily> = match entry.headless {
        true => traits.ip_families.clone(),
        false => addresses.iter().copied().map(IpFamily::of).collect(),
    };
    if !families.is_empty() {
        spec["ipFamilies"] = json!(families);
    }
    if !entry.headless && !addresses.is_empty() {
        spec["ips"] = json!(addresses);
    }
    let labels = traits.labels.iter().filter(|(key, value)| is_label(key, value));
    let mut labels: BTreeMap<String, String> =
        labels.map(|(key, value)| (key.clone(), value.clone())).collect_tree();
    labels.insert(MANAGED_BY.into(), MANAGER.into());
    let annotations = traits.annotations.iter().filter(|(key, _)| is_label_key(key));
    Import {
        labels,
        annotations: annotations.map(|(key, value)| (key.clone(), value.clone())).collect(),
        spec,
        clusters: entry.clusters.keys().map(ToString::to_string).collect(),
        ready: ready_condition(entry, service, addresses),
    }
}

fn port_json(port: &ImportPort) -> Value {
    let mut value = json!({"port": port.port, "protocol": port.protocol});
    if let Some(name) = &port.name {
        value["name"] = json!(name);
    }
    if let Some(app) = &port.app_protocol {
        value["appProtocol"] = json!(app);
    }
    value
}

fn ready_condition(
    entry: &ImportEntry,
    service: &ServiceEntry,
    addresses: &[IpAddr],
) -> ConditionSpec {
    if !service.stateful.endpoints.is_empty() {
        let endpoints = service.stateful.endpoints.iter();
        let mut pending = endpoints.filter(|(_, addresses)| addresses.virtual_ips.is_empty());
        let Some((name, _)) = pending.next() else {
            let message = "its named endpoints in other clusters have virtual IPs".into();
            return ConditionSpec::new("Ready", true, "Ready", message);
        };
        let message = format!("endpoint {name} has no virtual IP yet");
        return ConditionSpec::new("Ready", false, "Pending", message);
    }
    if entry.headless {
        let message = "its name resolves to its pods' addresses, which are reachable if the \
             clusters' pod networks are routed to each other";
        return ConditionSpec::new("Ready", true, "Ready", message.into());
    }
    let left = condition::unsupported_message(entry);
    let without = |port: &&ImportPort| {
        service.proxies_port(port) && !service.gateway_ports.contains_key(&port.port.get())
    };
    let starved = entry.traits.ports.iter().filter(without);
    let starved =
        starved.map(|port| format!("port {} waits for a free port on the gateways", port.port));
    let remarks: Vec<String> = left.into_iter().chain(starved).collect();
    if !addresses.is_empty() {
        return ConditionSpec::new("Ready", true, "Ready", remarks.join("; "));
    }
    if remarks.is_empty() {
        let message = "its virtual IP is not known yet".into();
        return ConditionSpec::new("Ready", false, "Pending", message);
    }
    ConditionSpec::new("Ready", false, "Pending", remarks.join("; "))
}

pub(super) fn manifest(
    version: &str,
    form: CrdVersion,
    name: &ServiceName,
    import: &Import,
    owner: Option<&OwnerRef>,
) -> Value {
    let mut object = json!({
        "apiVersion": version,
        "kind": "ServiceImport",
        "metadata": {
            "name": name.name,
            "namespace": name.namespace,
            "labels": import.labels,
            "annotations": import.annotations,
        },
        "spec": import.spec,
    });
    downgrade(&mut object, form);
    with_digest(object, owner)
}

/// Removes the fields that this CRD version lacks.
pub(super) fn downgrade(import: &mut Value, form: CrdVersion) {
    if form >= CrdVersion::Before0_4_0
        && let Some(spec) = import["spec"].as_object_mut()
    {
        spec.retain(|field, _| !FIELDS_SINCE_0_4_0.contains(&field.as_str()));
    }
}

/// Validates a label from another cluster. An invalid one would make the API server reject the
/// whole import.
fn is_label(key: &str, value: &str) -> bool {
    is_label_key(key) && (value.is_empty() || is_label_text(value))
}

fn is_label_key(key: &str) -> bool {
    match key.split_once('/') {
        None => is_label_text(key),
        Some((prefix, name)) => {
            let is_part = |part: &str| {
                let inner = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
                !part.is_empty()
                    && part.chars().all(inner)
                    && !part.starts_with('-')
                    && !part.ends_with('-')
            };
            prefix.len() <= 253 && prefix.split('.').all(is_part) && is_label_text(name)
        }
    }
}

fn is_label_text(text: &str) -> bool {
    let is_end = |c: Option<char>| c.is_some_and(|c| c.is_ascii_alphanumeric());
    let inner = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.');
    text.len() <= 63
        && text.chars().all(inner)
        && is_end(text.chars().next())
        && is_end(text.chars().last())
}

#[cfg(test)]
mod tests;
