//! Kubernetes objects, trimmed to what decides who reaches a pod.

use std::collections::BTreeMap;
use std::net::IpAddr;

use rialto_types::edge::LabelSelector;
use rialto_types::resource::service::PortProtocol;
use serde::{Deserialize, Serialize};
use serde_json::Value;

pub type Labels = BTreeMap<String, String>;

/// The API server sets this label on every namespace, and nobody can change it.
pub(super) const NAMESPACE_LABEL: &str = "kubernetes.io/metadata.name";

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct PolicyMetadata {
    pub name: String,
    pub namespace: String,
    pub resource_version: String,
    pub(super) labels: Labels,
}

#[derive(Debug, Clone, Deserialize)]
pub struct NetworkPolicy {
    pub metadata: PolicyMetadata,
    pub spec: NetworkPolicySpec,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct NetworkPolicySpec {
    pub(super) pod_selector: LabelSelector,
    pub(super) policy_types: Vec<String>,
    pub(super) ingress: Vec<NetworkRule>,
    #[serde(skip_serializing)]
    pub(super) egress: Vec<NetworkRule>,
}

impl NetworkPolicy {
    /// `direction` is `Ingress` or `Egress`.
    pub(super) fn restricts(&self, pod: &SelectedPod, direction: &str) -> bool {
        self.metadata.namespace == pod.metadata.namespace
            && self.spec.policy_types.iter().any(|it| it == direction)
            && pod.matches(&self.spec.pod_selector)
    }
}

/// An empty list matches everything.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct NetworkRule {
    #[serde(rename = "from", alias = "to")]
    pub(super) peers: Vec<NetworkPeer>,
    pub(super) ports: Vec<NetworkPort>,
}

impl NetworkRule {
    pub(super) fn has_port(&self, pod: &SelectedPod, (number, protocol): PodPort) -> bool {
        let matches = |it: &NetworkPort| {
            let has_number = |first| (first..=it.end_port.unwrap_or(first)).contains(&number);
            it.protocol == protocol
                && (it.port.is_none() || pod.resolve(it).is_some_and(has_number))
        };
        self.ports.is_empty() || self.ports.iter().any(matches)
    }
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct NetworkPeer {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) namespace_selector: Option<LabelSelector>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) pod_selector: Option<LabelSelector>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) ip_block: Option<Value>,
}

impl NetworkPeer {
    /// Both selectors are in one peer. As two peers, either would admit a pod.
    pub(super) fn pods(namespace: &str, labels: Labels) -> Self {
        let namespace = Labels::from([(NAMESPACE_LABEL.into(), namespace.into())]);
        Self {
            namespace_selector: Some(selector(namespace)),
            pod_selector: Some(selector(labels)),
            ip_block: None,
        }
    }

    /// The one namespace that it is limited to, in a policy of the namespace `own`.
    pub(super) fn namespace<'a>(&'a self, own: &'a str) -> Option<&'a str> {
        match &self.namespace_selector {
            Some(selector) => selector.match_labels.get(NAMESPACE_LABEL).map(String::as_str),
            None => self.ip_block.is_none().then_some(own),
        }
    }

    pub(super) fn pod_label(&self, key: &str) -> Option<&String> {
        self.pod_selector.as_ref()?.match_labels.get(key)
    }
}

pub(super) fn selector(match_labels: Labels) -> LabelSelector {
    LabelSelector { match_labels, match_expressions: Vec::new() }
}

/// The API server fills in the protocol of every kind of port.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct NetworkPort {
    protocol: PortProtocol,
    port: Option<PortOrName>,
    #[serde(skip_serializing)]
    end_port: Option<u16>,
}

impl NetworkPort {
    pub(super) fn new(port: PortOrName, protocol: PortProtocol) -> Self {
        Self { protocol, port: Some(port), end_port: None }
    }
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(untagged)]
pub(super) enum PortOrName {
    Number(u16),
    Name(String),
}

pub(super) type PodPort = (u16, PortProtocol);

/// A Service, for its selector and target ports.
#[derive(Debug, Clone, Deserialize)]
pub struct SelectingService {
    pub(super) spec: SelectingSpec,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub(super) struct SelectingSpec {
    pub(super) selector: Labels,
    ports: Vec<TargetPort>,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
struct TargetPort {
    protocol: PortProtocol,
    target_port: PortOrName,
}

impl SelectingService {
    /// The `labelSelector` that lists its pods.
    pub fn label_selector(&self) -> String {
        let labels = self.spec.selector.iter().map(|(key, value)| format!("{key}={value}"));
        labels.collect::<Vec<_>>().join(",")
    }

    pub(super) fn target_ports(&self) -> Vec<NetworkPort> {
        self.spec
            .ports
            .iter()
            .map(|it| NetworkPort::new(it.target_port.clone(), it.protocol))
            .collect()
    }
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub struct SelectedPod {
    pub(super) metadata: PolicyMetadata,
    pub(super) spec: SelectedPodSpec,
    status: SelectedPodStatus,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct SelectedPodSpec {
    pub(super) host_network: bool,
    pub(super) node_name: String,
    containers: Vec<Container>,
    init_containers: Vec<Container>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
struct Container {
    ports: Vec<ContainerPort>,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
struct ContainerPort {
    name: Option<String>,
    container_port: u16,
    protocol: PortProtocol,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
struct SelectedPodStatus {
    #[serde(rename = "podIP")]
    address: Option<IpAddr>,
    conditions: Vec<Value>,
}

impl SelectedPod {
    pub(super) fn matches(&self, selector: &LabelSelector) -> bool {
        selector.matches(|key| self.metadata.labels.get(key).map(String::as_str))
    }

    pub(super) fn ready_address(&self) -> Option<IpAddr> {
        let is_ready = |it: &Value| it["type"] == "Ready" && it["status"] == "True";
        self.status.address.filter(|_| self.status.conditions.iter().any(is_ready))
    }

    pub(super) fn ports_of(&self, service: &SelectingService) -> Vec<PodPort> {
        service
            .target_ports()
            .iter()
            .filter_map(|it| Some((self.resolve(it)?, it.protocol)))
            .collect()
    }

    fn resolve(&self, port: &NetworkPort) -> Option<u16> {
        match port.port.as_ref()? {
            PortOrName::Number(number) => Some(*number),
            PortOrName::Name(name) => {
                let containers = self.spec.containers.iter().chain(&self.spec.init_containers);
                let mut ports = containers.flat_map(|container| &container.ports);
                let named =
                    ports.find(|it| it.name.as_ref() == Some(name) && it.protocol == port.protocol);
                named.map(|it| it.container_port)
            }
        }
    }
}
