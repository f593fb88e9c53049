//! Translates between Consul's JSON and instances or records. Pure.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::{Value, json};

use crate::adapter::{EXPORT_KEY, Instance, OWNER_KEY, PublishedService, Record, RenderError};
use crate::limits;

/// The service under which Consul lists its own servers.
const CONSUL_SERVICE: &str = "consul";

#[derive(Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(super) struct Node {
    pub(super) node: String,
    pub(super) modify_index: u64,
    address: String,
    meta: Option<BTreeMap<String, String>>,
    locality: Option<Locality>,
}

#[derive(Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct Locality {
    zone: String,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(super) struct Service {
    #[serde(rename = "ID")]
    pub(super) id: String,
    pub(super) service: String,
    pub(super) modify_index: u64,
    /// Set for the proxies and gateways of Consul's own mesh.
    kind: String,
    address: String,
    /// Consul stores any number.
    port: i64,
    /// Since Consul 1.22, instead of `port`.
    ports: Option<Vec<NamedPort>>,
    tags: Option<Vec<String>>,
    meta: Option<BTreeMap<String, String>>,
    weights: Option<Weights>,
    locality: Option<Locality>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct NamedPort {
    port: i64,
    default: bool,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct Weights {
    passing: i64,
    warning: i64,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(super) struct Check {
    pub(super) node: String,
    /// Both are empty for a check of the whole node.
    #[serde(rename = "ServiceID")]
    pub(super) service_id: String,
    pub(super) service_name: String,
    pub(super) status: CheckStatus,
}

/// From best to worst.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum CheckStatus {
    Passing,
    Warning,
    #[default]
    #[serde(other)]
    Critical,
}

/// An item of `/v1/health/service/NAME`.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct HealthEntry {
    node: Node,
    service: Service,
    checks: Option<Vec<Check>>,
}

/// An instance, and what shows whether it is outdated.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct CachedInstance {
    pub(super) node: String,
    pub(super) id: String,
    pub(super) node_index: u64,
    pub(super) service_index: u64,
    /// The worst of the node's checks, and of the instance's own.
    pub(super) statuses: [Option<CheckStatus>; 2],
    /// Whether it is one of Consul's own servers, proxies or gateways.
    pub(super) is_internal: bool,
    pub(super) instance: Instance,
}

impl From<HealthEntry> for CachedInstance {
    fn from(HealthEntry { node, service, checks }: HealthEntry) -> Self {
        let statuses = ["", service.id.as_str()].map(|id| {
            checks.iter().flatten().filter(|it| it.service_id == id).map(|it| it.status).max()
        });
        Self {
            id: service.id.clone(),
            node_index: node.modify_index,
            service_index: service.modify_index,
            statuses,
            is_internal: service.service == CONSUL_SERVICE || !service.kind.is_empty(),
            instance: instance(service, &node, statuses[0].max(statuses[1])),
            node: node.node,
        }
    }
}

/// A tag `KEY=VALUE` counts as metadata, and so does the bare tag `rialto-export`.
fn instance(service: Service, node: &Node, status: Option<CheckStatus>) -> Instance {
    let tags = service.tags.unwrap_or_default();
    let pairs = tags.iter().filter_map(|tag| match tag.eq_ignore_ascii_case(EXPORT_KEY) {
        true => Some((EXPORT_KEY, "true")),
        false => tag.split_once('='),
    });
    let pairs = pairs.map(|(key, value)| (key.to_owned(), value.to_owned()));
    let metadata: BTreeMap<_, _> = pairs.chain(service.meta.unwrap_or_default()).collect();
    let zones = [
        service.locality.as_ref().map(|it| &it.zone),
        metadata.get("zone"),
        node.locality.as_ref().map(|it| &it.zone),
        node.meta.as_ref().and_then(|it| it.get("zone")),
    ];
    let zone = zones.into_iter().flatten().find(|zone| !zone.is_empty()).cloned();
    // As in Consul's DNS, a warning only selects the other weight.
    let weights = service.weights.filter(|it| it.passing > 0);
    let weight = match status {
        None | Some(CheckStatus::Passing) => weights.map_or(1, |it| it.passing),
        Some(CheckStatus::Warning) => weights.map_or(1, |it| it.warning),
        Some(CheckStatus::Critical) => 0,
    };
    let named = service.ports.iter().flatten().min_by_key(|it| !it.default);
    let port = named.filter(|_| service.port == 0).map_or(service.port, |it| it.port);
    Instance {
        service: service.service,
        host: if service.address.is_empty() { node.address.clone() } else { service.address },
        port: port.try_into().unwrap_or_default(),
        is_down: weight < 1,
        zone,
        weight: weight.try_into().ok().filter(|weight| *weight > 1),
        tags,
        metadata,
        ..Instance::default()
    }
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
        port: service.port.into(),
        tags: Some(service.tags.clone()),
        meta: Some(pairs.chain([(OWNER_KEY.into(), owner.into())]).collect()),
        ..Service::default()
    }))
}

/// Parses services by their ID, as a node or a Consul agent has them. `null` stands for none.
pub(super) fn parse_services(by_id: &Value) -> serde_json::Result<Vec<Service>> {
    by_id.as_object().into_iter().flat_map(|all| all.values()).map(Service::deserialize).collect()
}

pub(super) fn parse_own(by_id: &Value, owner: &str) -> serde_json::Result<Vec<Record>> {
    let is_own = |it: &Service| {
        it.meta.as_ref().and_then(|it| it.get(OWNER_KEY)).is_some_and(|it| it == owner)
    };
    Ok(parse_services(by_id)?.into_iter().filter(is_own).map(record).collect())
}

fn record(service: Service) -> Record {
    let Service { id, service, address, port, meta, tags, .. } = service;
    let content = json!({
        "ID": id, "Service": service, "Address": address, "Port": port, "Meta": meta,
        "Tags": tags.unwrap_or_default(),
    });
    Record { id, content }
}
