//! Routes whose parent is a Gateway.
//!
//! Their rules are parsed and validated as those of a ServiceImport's routes are. Only references
//! differ: they may have any kind and namespace, and one that is invalid does not reject the route.

use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::external_auth;
use super::object::parse_field;
use super::object::{GATEWAY_GROUP, MULTICLUSTER_GROUP, ObjectMeta, ObjectName, ObjectRef};
use crate::authorizer::AuthorizerOptions;
use crate::id::Namespace;
use crate::limits;
use crate::resource::route::{
    self, GrpcRouteSpec, HttpFilter, HttpFilterKind, HttpRouteSpec, HttpRule, TcpRouteSpec,
};
use crate::resource::spec::ResourceSpec;
use crate::resource::validate::{FieldError, check_count, invalid};

/// The kinds of route that can attach to a Gateway.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum RouteKind {
    Http,
    Grpc,
    Tls,
    Tcp,
    Udp,
}

impl RouteKind {
    pub const ALL: [Self; 5] = [Self::Http, Self::Grpc, Self::Tls, Self::Tcp, Self::Udp];

    /// The kind's name in Kubernetes.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Http => "HTTPRoute",
            Self::Grpc => "GRPCRoute",
            Self::Tls => "TLSRoute",
            Self::Tcp => "TCPRoute",
            Self::Udp => "UDPRoute",
        }
    }

    /// The kind that has this name in Kubernetes.
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.as_str() == name)
    }

    /// Whether it routes requests rather than connections.
    pub fn is_http(self) -> bool {
        matches!(self, Self::Http | Self::Grpc)
    }
}

/// Identifies a route.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RouteKey {
    pub kind: RouteKind,
    pub name: ObjectName,
}

impl fmt::Display for RouteKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.kind.as_str(), self.name)
    }
}

/// A route of any kind. Parse it once for each version; compilation reads it many times.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EdgeRoute {
    pub kind: RouteKind,
    pub meta: ObjectMeta,
    /// The parents that are Gateways or ListenerSets, of any class.
    pub parents: Vec<GatewayParentRef>,
    /// In lower case. Empty means all hostnames.
    pub hostnames: Vec<String>,
    /// The error becomes the route's status.
    pub rules: Result<Vec<EdgeRouteRule>, FieldError>,
}

/// A reference to a Gateway or ListenerSet. It serializes to the `parentRef` of a status entry.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct GatewayParentRef {
    #[serde(default = "parent_group")]
    pub group: String,
    #[serde(default = "parent_kind")]
    pub kind: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub namespace: Option<Namespace>,
    pub name: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub section_name: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub port: Option<u16>,
}

fn parent_group() -> String {
    GATEWAY_GROUP.into()
}

fn parent_kind() -> String {
    "Gateway".into()
}

impl GatewayParentRef {
    /// Whether an edge's route may have a parent of this kind.
    pub fn supports(kind: &str) -> bool {
        matches!(kind, "Gateway" | "ListenerSet")
    }

    /// The referenced object, for a reference from `namespace`.
    pub fn target(&self, namespace: &Namespace) -> ObjectName {
        let namespace = self.namespace.as_ref().unwrap_or(namespace).clone();
        ObjectName { namespace, name: self.name.clone() }
    }
}

/// One rule of a route.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EdgeRouteRule {
    /// Matches, filters, timeouts and retries; empty for TLS, TCP and UDP routes. It has no
    /// backends, and the targets of its mirrors are placeholders.
    pub http: HttpRule,
    pub backends: Vec<EdgeBackendRef>,
    /// The targets of the mirror filters, in their order.
    pub mirrors: Vec<ObjectRef>,
    /// The error is a filter that is invalid or unknown, such as `ExtensionRef`. It must not be
    /// skipped, so the rule's requests fail (Gateway API, HTTPRouteFilter).
    pub authorizer: Result<Option<(ObjectRef, AuthorizerOptions)>, FieldError>,
    pub fault: Option<RuleFault>,
}

/// Why a rule is invalid.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RuleFault {
    pub error: FieldError,
    /// Whether its matches are valid. Their requests then fail, and reach no wider rule.
    pub has_matches: bool,
}

/// A backend of any kind that gets a share of a rule's traffic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EdgeBackendRef {
    pub target: ObjectRef,
    pub weight: u32,
    /// Header modifiers that apply after the rule's own.
    pub filters: Vec<HttpFilter>,
}

impl EdgeRoute {
    /// Parses and validates a route's `spec`. A route without `parents` is not for an edge.
    pub fn parse(kind: RouteKind, meta: ObjectMeta, spec: &Value) -> Self {
        let parents = items(spec, "parentRefs").iter();
        let parents = parents
            .filter_map(|parent| GatewayParentRef::deserialize(parent).ok())
            .filter(|parent| {
                parent.group == GATEWAY_GROUP && GatewayParentRef::supports(&parent.kind)
            })
            .collect();
        let (hostnames, rules) = match parse_hostnames(kind, spec) {
            Ok(hostnames) => (hostnames, parse_rules(kind, spec)),
            Err(error) => (Vec::new(), Err(error)),
        };
        Self { kind, meta, parents, hostnames, rules }
    }

    /// Why rules of a route that has valid ones too are not served.
    pub fn faults(&self) -> impl Iterator<Item = &FieldError> {
        self.rules.iter().flatten().flat_map(|rule| &rule.fault).map(|fault| &fault.error)
    }

    /// The route's kind and name.
    pub fn key(&self) -> RouteKey {
        RouteKey { kind: self.kind, name: self.meta.name.clone() }
    }
}

fn items<'a>(object: &'a Value, field: &str) -> &'a [Value] {
    object.get(field).and_then(Value::as_array).map_or(&[], Vec::as_slice)
}

fn parse_hostnames(kind: RouteKind, spec: &Value) -> Result<Vec<String>, FieldError> {
    let Some(hostnames) = spec.get("hostnames") else { return Ok(Vec::new()) };
    let hostnames: Vec<String> = parse_field("spec.hostnames", hostnames)?;
    let has_hostnames = !matches!(kind, RouteKind::Tcp | RouteKind::Udp);
    let max = if has_hostnames { limits::EDGE_HOSTNAMES_MAX } else { 0 };
    check_count("spec.hostnames", hostnames.len(), 0, max)?;
    for (at, hostname) in hostnames.iter().enumerate() {
        if !route::is_hostname_pattern(hostname) {
            let reason = format!(
                "`{hostname}` is not a hostname: expected one such as `shop.example.com` or \
                 `*.example.com`"
            );
            invalid(format!("spec.hostnames[{at}]"), reason)?;
        }
    }
    Ok(hostnames.iter().map(|hostname| hostname.to_ascii_lowercase()).collect())
}

fn parse_rules(kind: RouteKind, spec: &Value) -> Result<Vec<EdgeRouteRule>, FieldError> {
    const FIELDS: [&str; 4] = ["parentRefs", "hostnames", "rules", "useDefaultGateways"];
    let mut fields = spec.as_object().into_iter().flat_map(|fields| fields.keys());
    if let Some(unknown) = fields.find(|field| !FIELDS.contains(&field.as_str())) {
        invalid(format!("spec.{unknown}"), "is not a field of a route; remove it")?;
    }
    let mut rules: Vec<Value> = match spec.get("rules") {
        Some(rules) => parse_field("spec.rules", rules)?,
        None => Vec::new(),
    };
    // Gateway API's default is one rule that matches everything and has no backend.
    if rules.is_empty() && kind.is_http() {
        rules.push(json!({}));
    }
    if kind.is_http() && rules.len() <= limits::ROUTE_RULES_MAX {
        parse_valid_rules(kind, rules)
    } else {
        parse_all_rules(kind, rules)
    }
}

/// Reduces each invalid rule to its matches, or else to nothing. Fails if no valid rule remains.
fn parse_valid_rules(
    kind: RouteKind,
    mut written: Vec<Value>,
) -> Result<Vec<EdgeRouteRule>, FieldError> {
    let mut rules = written.clone();
    let mut faults: Vec<Option<RuleFault>> = vec![None; rules.len()];
    loop {
        let error = match parse_all_rules(kind, rules.clone()) {
            Ok(parsed) => {
                let marked = parsed.into_iter().zip(faults);
                return Ok(marked.map(|(rule, fault)| EdgeRouteRule { fault, ..rule }).collect());
            }
            Err(error) => error,
        };
        let is_named = |at: &usize| error.field.starts_with(&format!("spec.rules[{at}]"));
        let Some(at) = (0..rules.len()).find(is_named) else { return Err(error) };
        let has_matches = faults[at].is_none();
        let matches = if has_matches { rules[at].get("matches") } else { None };
        rules[at] = matches.map_or_else(|| json!({}), |it| json!({ "matches": it }));
        let before = faults[at].replace(RuleFault { error: error.clone(), has_matches });
        let is_stuck = before.is_some_and(|it| !it.has_matches || is_protective(&mut written[at]));
        if is_stuck || faults.iter().all(Option::is_some) {
            return Err(error);
        }
    }
}

/// Whether a rule may exist to keep requests from the route's other rules.
fn is_protective(rule: &mut Value) -> bool {
    items(rule, "backendRefs").is_empty() || !take_external_filters(rule).is_empty()
}

fn parse_all_rules(
    kind: RouteKind,
    mut rules: Vec<Value>,
) -> Result<Vec<EdgeRouteRule>, FieldError> {
    let mut parsed = Vec::new();
    for (at, rule) in rules.iter_mut().enumerate() {
        parsed.push(take_references(kind, &format!("spec.rules[{at}]"), rule)?);
    }
    let spec = json!({ "parentRefs": [placeholder()], "rules": rules });
    let http_rules = match kind {
        RouteKind::Http => parse_checked::<HttpRouteSpec>(&spec)?.rules,
        RouteKind::Grpc => parse_checked::<GrpcRouteSpec>(&spec)?.to_http().rules,
        RouteKind::Tls | RouteKind::Tcp | RouteKind::Udp => {
            parse_checked::<TcpRouteSpec>(&spec)?;
            Vec::new()
        }
    };
    for (rule, http) in parsed.iter_mut().zip(http_rules) {
        rule.http = HttpRule { backend_refs: Vec::new(), ..http };
    }
    Ok(parsed)
}

fn parse_checked<T: ResourceSpec + serde::de::DeserializeOwned + Serialize>(
    spec: &Value,
) -> Result<T, FieldError> {
    let spec: T = parse_field("spec", spec)?;
    spec.check().map(|()| spec)
}

/// A reference that a ServiceImport's route may have.
fn placeholder() -> Value {
    json!({ "group": MULTICLUSTER_GROUP, "kind": "ServiceImport", "name": "placeholder" })
}

/// Moves a rule's references out of it, and leaves placeholders.
fn take_references(
    kind: RouteKind,
    field: &str,
    rule: &mut Value,
) -> Result<EdgeRouteRule, FieldError> {
    if rule.get("sessionPersistence").is_some() {
        let reason =
            "is not supported at an edge; set it on a route of the backend's ServiceImport";
        invalid(format!("{field}.sessionPersistence"), reason)?;
    }
    // A rule's name may have dots here, and nothing refers to it.
    if let Some(fields) = rule.as_object_mut() {
        fields.remove("name");
    }
    let mut authorizer = parse_authorizer(kind, field, &take_external_filters(rule));
    let mut backends = Vec::new();
    let listed = rule.get_mut("backendRefs").and_then(Value::as_array_mut);
    for (at, value) in listed.into_iter().flatten().enumerate() {
        let mut written = std::mem::replace(value, placeholder());
        if !take_external_filters(&mut written).is_empty() {
            let field = format!("{field}.backendRefs[{at}].filters");
            authorizer = invalid(field, "a backend can only have header modifiers").map(|()| None);
        }
        let backend = parse_backend(kind, &format!("{field}.backendRefs[{at}]"), written)?;
        value["weight"] = backend.weight.into();
        backends.push(backend);
    }
    let mut mirrors = Vec::new();
    let filters = rule.get_mut("filters").and_then(Value::as_array_mut);
    for (at, filter) in filters.into_iter().flatten().enumerate() {
        let Some(target) = filter.pointer_mut("/requestMirror/backendRef") else { continue };
        let field = format!("{field}.filters[{at}].requestMirror.backendRef");
        mirrors.push(parse_field(&field, target)?);
        *target = placeholder();
    }
    Ok(EdgeRouteRule { http: HttpRule::default(), backends, mirrors, authorizer, fault: None })
}

/// Takes the filters that refer to other objects out of a rule or backend.
fn take_external_filters(owner: &mut Value) -> Vec<Value> {
    let is_external = |it: &mut Value| {
        matches!(it.get("type").and_then(Value::as_str), Some("ExtensionRef" | "ExternalAuth"))
    };
    let filters = owner.get_mut("filters").and_then(Value::as_array_mut);
    filters.map_or_else(Vec::new, |filters| filters.extract_if(.., is_external).collect())
}

fn parse_authorizer(
    kind: RouteKind,
    rule: &str,
    filters: &[Value],
) -> Result<Option<(ObjectRef, AuthorizerOptions)>, FieldError> {
    let field = format!("{rule}.filters");
    let reason = match filters {
        [] => return Ok(None),
        _ if filters.iter().any(|it| it["type"] == "ExtensionRef") => {
            "Rialto has no filter ExtensionRef; remove it"
        }
        [only] if kind.is_http() => {
            let field = format!("{field}[].externalAuth");
            return external_auth::parse(&field, &only["externalAuth"]).map(Some);
        }
        _ => "only a rule for requests can have an ExternalAuth filter, and only one",
    };
    Err(FieldError { field, reason: reason.into() })
}

fn parse_backend(
    kind: RouteKind,
    field: &str,
    mut backend: Value,
) -> Result<EdgeBackendRef, FieldError> {
    let mut take = |name: &str| backend.as_object_mut().and_then(|fields| fields.remove(name));
    let weight = take("weight").map_or(Ok(1), |it| parse_field(&format!("{field}.weight"), &it))?;
    let filters_field = format!("{field}.filters");
    let filters: Vec<HttpFilter> =
        take("filters").map_or(Ok(Vec::new()), |it| parse_field(&filters_field, &it))?;
    let is_supported = |filter: &HttpFilter| {
        let kinds = [HttpFilterKind::RequestHeaderModifier, HttpFilterKind::ResponseHeaderModifier];
        kind.is_http() && kinds.contains(&filter.kind)
    };
    if let Some(filter) = filters.iter().find(|filter| !is_supported(filter)) {
        let reason =
            format!("a backend cannot have the filter {}; move it to the rule", filter.kind);
        invalid(filters_field.as_str(), reason)?;
    }
    let rule = HttpRule { filters, ..HttpRule::default() };
    route::check_filters(&filters_field, &rule)?;
    Ok(EdgeBackendRef { target: parse_field(field, &backend)?, weight, filters: rule.filters })
}
