//! Translates between Consul's JSON and instances or records. Pure.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;
use serde_json::value::RawValue;
use serde_json::{Value, json};

use crate::adapter::{
    EXPORT_KEY, Instance, Listing, OWNER_KEY, PublishedService, Record, RenderError,
};
use crate::limits;

/// The service under which Consul lists its own servers.
const CONSUL_SERVICE: &str = "consul";

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Node<'a> {
    node: String,
    address: String,
    #[serde(default, borrow)]
    services: Option<Vec<&'a RawValue>>,
    #[serde(default)]
    checks: Option<Vec<Check>>,
    /// Set for a node that is imported from a peered cluster.
    #[serde(default)]
    peer_name: String,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct Service {
    #[serde(rename = "ID")]
    id: String,
    service: String,
    /// Set for the proxies and gateways of Consul's own mesh.
    kind: String,
    address: String,
    port: u16,
    tags: Option<Vec<String>>,
    meta: Option<BTreeMap<String, String>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Check {
    /// Empty for a check of the whole node.
    #[serde(rename = "ServiceID", default)]
    service_id: String,
    status: String,
}

/// Parses the list of all nodes with their services and checks.
pub(super) fn parse_nodes(body: &[u8]) -> anyhow::Result<Listing> {
    let nodes: Vec<Node<'_>> = serde_json::from_slice(body)?;
    // Consul filters by ACL instead of refusing, and its servers are always nodes.
    anyhow::ensure!(!nodes.is_empty(), "it lists no node; the token needs `node:read`");
    let mut listing = Listing::default();
    let mut has_services = false;
    for node in nodes.iter().filter(|node| node.peer_name.is_empty()) {
        // As in Consul's DNS, a warning does not take an instance out of service.
        let checks = node.checks.iter().flatten();
        let failing = checks.filter(|check| !matches!(&*check.status, "passing" | "warning"));
        let failing: BTreeSet<&str> = failing.map(|check| check.service_id.as_str()).collect();
        for raw in node.services.iter().flatten() {
            has_services = true;
            match serde_json::from_str::<Service>(raw.get()) {
                Err(error) => {
                    listing.skipped.push(format!("a service of {:?}: {error}", node.node))
                }
                Ok(service) if service.service == CONSUL_SERVICE || !service.kind.is_empty() => {}
                Ok(service) => {
                    let is_down = failing.contains("") || failing.contains(service.id.as_str());
                    listing.instances.push(instance(service, &node.address, is_down));
                }
            }
        }
    }
    anyhow::ensure!(
        has_services,
        "it lists no service, not even `consul`; the token needs `service:read`"
    );
    Ok(listing)
}

/// A tag `KEY=VALUE` counts as metadata, and so does the bare tag `rialto-export`.
fn instance(service: Service, node_address: &str, is_down: bool) -> Instance {
    let tags = service.tags.iter().flatten();
    let pairs = tags.filter_map(|tag| match tag.eq_ignore_ascii_case(EXPORT_KEY) {
        true => Some((EXPORT_KEY, "true")),
        false => tag.split_once('='),
    });
    let pairs = pairs.map(|(key, value)| (key.to_owned(), value.to_owned()));
    let metadata = pairs.chain(service.meta.unwrap_or_default()).collect();
    let host = if service.address.is_empty() { node_address.to_owned() } else { service.address };
    let (port, service) = (service.port, service.service);
    Instance { service, host, port, is_down, metadata, ..Instance::default() }
}

/// Leaves out metadata that Consul would reject, such as the keys of Dubbo's interfaces.
pub(super) fn render(service: &PublishedService, owner: &str) -> Result<Record, RenderError> {
    if service.name.eq_ignore_ascii_case(CONSUL_SERVICE) {
        return Err(RenderError::ConsulName);
    }
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-' || byte == b'_';
    let pairs = service.metadata.iter().filter(|(key, value)| {
        (1..=limits::CONSUL_META_KEY_BYTES_MAX).contains(&key.len())
            && key.bytes().all(is_allowed)
            && !key.starts_with("consul-")
            && value.len() <= limits::CONSUL_META_VALUE_BYTES_MAX
    });
    let pairs = pairs.take(limits::CONSUL_META_PAIRS_MAX - 1);
    let pairs = pairs.map(|(key, value)| (key.clone(), value.clone()));
    Ok(record(Service {
        id: format!("rialto.{}.{}", service.service.namespace, service.service.name),
        service: service.name.clone(),
        address: service.address.to_string(),
        port: service.port,
        meta: Some(pairs.chain([(OWNER_KEY.into(), owner.into())]).collect()),
        ..Service::default()
    }))
}

/// Parses one node's services, and returns those of `owner`. An unknown node is `null`.
pub(super) fn parse_own(body: &[u8], owner: &str) -> anyhow::Result<Vec<Record>> {
    let node: Value = serde_json::from_slice(body)?;
    let services = node["Services"].as_object().into_iter().flat_map(|all| all.values());
    let own = services.filter(|service| service["Meta"][OWNER_KEY] == owner);
    own.map(|service| Ok(record(Service::deserialize(service)?))).collect()
}

fn record(service: Service) -> Record {
    let Service { id, service, address, port, meta, .. } = service;
    let content =
        json!({ "ID": id, "Service": service, "Address": address, "Port": port, "Meta": meta });
    Record { id, content }
}
