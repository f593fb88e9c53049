//! The Gateway object (`gateway.networking.k8s.io/v1`).

use std::collections::BTreeMap;
use std::num::NonZeroU16;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::object::{GATEWAY_GROUP, ObjectMeta, ObjectRef, parse_field};
use crate::limits;
use crate::resource::validate::{FieldError, check_count, invalid};

/// A Gateway whose class belongs to Rialto.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Gateway {
    pub meta: ObjectMeta,
    /// The error becomes the Gateway's status.
    pub spec: Result<GatewaySpec, FieldError>,
}

impl Gateway {
    /// Parses and validates a Gateway's `spec`.
    pub fn parse(meta: ObjectMeta, spec: &Value) -> Self {
        let spec = parse_field::<GatewaySpec>("spec", spec);
        Self { meta, spec: spec.and_then(|spec| check_listeners(&spec.listeners).map(|()| spec)) }
    }
}

/// The spec of a Gateway. Fields that Rialto does not support are parsed so that it can say so.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct GatewaySpec {
    #[serde(default)]
    pub gateway_class_name: String,
    pub listeners: Vec<Listener>,
    #[serde(default)]
    pub addresses: Vec<Value>,
    #[serde(default)]
    pub infrastructure: Infrastructure,
    #[serde(default)]
    pub tls: GatewayTls,
    #[serde(default)]
    allowed_listeners: AllowedListeners,
    /// Ignored: a route attaches only through `parentRefs`.
    pub default_scope: Option<String>,
}

impl GatewaySpec {
    /// The namespaces whose ListenerSets may attach; none by default.
    pub fn listener_namespaces(&self) -> AllowedNamespaces {
        let ListenerNamespaces { from, selector } = self.allowed_listeners.namespaces.clone();
        AllowedNamespaces { from: from.unwrap_or(NamespacesFrom::None), selector }
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct AllowedListeners {
    namespaces: ListenerNamespaces,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct ListenerNamespaces {
    from: Option<NamespacesFrom>,
    selector: Option<LabelSelector>,
}

pub(super) fn check_listeners(listeners: &[Listener]) -> Result<(), FieldError> {
    check_count("spec.listeners", listeners.len(), 1, limits::EDGE_LISTENERS_MAX)?;
    for (at, listener) in listeners.iter().enumerate() {
        if listeners[..at].iter().any(|earlier| earlier.name == listener.name) {
            let reason = format!("`{}` is the name of an earlier listener", listener.name);
            return invalid(format!("spec.listeners[{at}].name"), reason);
        }
    }
    Ok(())
}

/// Client certificates: those that clients must present, and the one that backends get.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct GatewayTls {
    frontend: FrontendTls,
    backend: BackendTls,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
struct FrontendTls {
    default: PortTls,
    per_port: Vec<PortOverride>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
struct PortTls {
    validation: Option<FrontendValidation>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct PortOverride {
    port: u16,
    tls: PortTls,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
struct BackendTls {
    client_certificate_ref: Option<ObjectRef>,
}

/// The CAs of the clients' certificates.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct FrontendValidation {
    pub ca_certificate_refs: Vec<ObjectRef>,
    pub mode: ValidationMode,
}

/// Whether a client without a valid certificate is refused.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum ValidationMode {
    #[default]
    AllowValidOnly,
    AllowInsecureFallback,
}

impl GatewayTls {
    pub fn validation(&self, port: u16) -> Option<&FrontendValidation> {
        let own = self.frontend.per_port.iter().find(|it| it.port == port);
        own.map_or(&self.frontend.default, |it| &it.tls).validation.as_ref()
    }

    pub fn validates_clients(&self) -> bool {
        self.frontend != FrontendTls::default()
    }

    pub fn client_certificate(&self) -> Option<&ObjectRef> {
        self.backend.client_certificate_ref.as_ref()
    }
}

/// What to put on the Gateway's Deployment and Service, and where its parameters are.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct Infrastructure {
    pub labels: BTreeMap<String, String>,
    pub annotations: BTreeMap<String, String>,
    /// A ConfigMap of the Gateway's namespace.
    pub parameters_ref: Option<ObjectRef>,
}

/// A port, protocol and hostname on which a Gateway accepts traffic.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Listener {
    pub name: String,
    pub hostname: Option<String>,
    pub port: NonZeroU16,
    /// `HTTP`, `HTTPS`, `TLS`, `TCP` or `UDP`. Any other rejects only this listener.
    pub protocol: String,
    pub tls: Option<ListenerTls>,
    #[serde(default)]
    pub allowed_routes: AllowedRoutes,
}

/// How a listener handles TLS.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct ListenerTls {
    pub mode: TlsMode,
    pub certificate_refs: Vec<ObjectRef>,
    /// Ignored: Rialto defines no option.
    pub options: BTreeMap<String, String>,
}

/// Whether the edge or the backend ends TLS.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum TlsMode {
    #[default]
    Terminate,
    Passthrough,
}

/// The routes that may attach to a listener.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct AllowedRoutes {
    pub namespaces: AllowedNamespaces,
    /// All kinds that suit the protocol by default.
    pub kinds: Vec<RouteGroupKind>,
}

/// The namespaces whose routes or ListenerSets may attach.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct AllowedNamespaces {
    pub from: NamespacesFrom,
    pub selector: Option<LabelSelector>,
}

/// How the namespaces are selected.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum NamespacesFrom {
    All,
    Selector,
    #[default]
    Same,
    None,
}

/// A kind of route, as `allowedRoutes.kinds` and `supportedKinds` name it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RouteGroupKind {
    #[serde(default = "gateway_group")]
    pub group: String,
    pub kind: String,
}

fn gateway_group() -> String {
    GATEWAY_GROUP.into()
}

/// A Kubernetes label selector. An empty one matches everything.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct LabelSelector {
    pub match_labels: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub match_expressions: Vec<LabelRequirement>,
}

/// One of a selector's `matchExpressions`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LabelRequirement {
    pub key: String,
    pub operator: SelectorOperator,
    #[serde(default)]
    pub values: Vec<String>,
}

/// How a requirement compares a label with its values.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum SelectorOperator {
    In,
    NotIn,
    Exists,
    DoesNotExist,
    /// The CRD accepts any text. Such a requirement matches nothing.
    #[serde(other)]
    Unknown,
}

impl LabelSelector {
    /// Whether an object matches; `label` returns the value of one of its labels.
    pub fn matches<'a>(&self, label: impl Fn(&str) -> Option<&'a str>) -> bool {
        let holds = |requirement: &LabelRequirement| {
            let value = label(&requirement.key);
            let is_listed = requirement.values.iter().any(|it| Some(it.as_str()) == value);
            match requirement.operator {
                SelectorOperator::In => is_listed,
                SelectorOperator::NotIn => !is_listed,
                SelectorOperator::Exists => value.is_some(),
                SelectorOperator::DoesNotExist => value.is_none(),
                SelectorOperator::Unknown => false,
            }
        };
        self.match_labels.iter().all(|(key, value)| label(key) == Some(value.as_str()))
            && self.match_expressions.iter().all(holds)
    }
}
