//! Routes in Gateway API's shape (`gateway.networking.k8s.io/v1`), attached to a ServiceImport.

use std::num::NonZeroU16;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::format::Format;
use crate::id::{ClusterName, Namespace, ResourceName, ServiceName};
use crate::limits;
use crate::resource::spec::{Reference, References, ResourceSpec};
use crate::resource::validate::{FieldError, check_count, check_list, invalid};

mod cors;
mod filter;
mod grpc;
mod mirror;
mod pattern;
mod retry;
mod session;

pub use cors::{Cors, CorsOrigin};
pub use filter::{
    HeaderField, HeaderModifier, HttpFilter, HttpFilterKind, PathModifier, Redirect, Rewrite,
    Scheme,
};
pub(crate) use filter::{
    check as check_filters, check_header_name, check_mutable_header, for_format_4,
};
pub use grpc::{GrpcMatch, GrpcMethodMatch, GrpcRouteSpec, GrpcRule};
pub use mirror::{Fraction, MirrorRef, RequestMirror};
pub use pattern::{PatternCache, Patterns};
pub use retry::{HttpRetry, HttpTimeouts};
pub use session::{CookieConfig, CookieLifetime, SessionKind, SessionPersistence};

/// The one kind that a route's parents and backends may have.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum RefKind {
    ServiceImport,
}

/// The one group that a route's parents and backends may have.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum RefGroup {
    #[serde(rename = "multicluster.x-k8s.io")]
    Multicluster,
}

/// The service whose traffic is routed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ParentRef {
    pub group: RefGroup,
    pub kind: RefKind,
    pub name: ResourceName,
    /// The route's own namespace by default; no other is allowed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub namespace: Option<Namespace>,
    /// Every port of the service by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<u16>")]
    pub port: Option<NonZeroU16>,
}

/// A service that gets a share of the traffic.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct BackendRef {
    pub group: RefGroup,
    pub kind: RefKind,
    pub name: ResourceName,
    /// The route's own namespace by default; no other is allowed without a ReferenceGrant, a kind
    /// that does not exist here.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub namespace: Option<Namespace>,
    /// The port that the client dialled by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<u16>")]
    pub port: Option<NonZeroU16>,
    /// The preferred cluster for this share; others serve it while that one cannot. Any by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<ClusterName>,
    /// Share of the traffic, in proportion to the sum of all weights of the rule; 0 means none.
    #[serde(default = "weight_default")]
    pub weight: u32,
}

fn weight_default() -> u32 {
    1
}

/// Routes HTTP requests of a service to services, by weight and match.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct HttpRouteSpec {
    pub parent_refs: Vec<ParentRef>,
    pub rules: Vec<HttpRule>,
}

/// A request that matches any of `matches` goes to one of `backendRefs`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct HttpRule {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<ResourceName>,
    /// Without the field, the rule matches every request.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub matches: Vec<HttpMatch>,
    /// Filters that modify the request and its response.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub filters: Vec<HttpFilter>,
    /// If empty, or if all weights are 0, requests get status 500, as Gateway API specifies.
    #[serde(default)]
    pub backend_refs: Vec<BackendRef>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timeouts: Option<HttpTimeouts>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retry: Option<HttpRetry>,
    /// Keeps a client with the endpoint that served it first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub session_persistence: Option<SessionPersistence>,
}

/// Every field that is set must match.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct HttpMatch {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub path: Option<PathMatch>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub headers: Vec<HeaderMatch>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub query_params: Vec<HeaderMatch>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub method: Option<String>,
}

/// A condition on the request path.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PathMatch {
    #[serde(rename = "type", default)]
    pub kind: PathMatchKind,
    pub value: String,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum PathMatchKind {
    Exact,
    /// Matches whole segments: `/a` matches `/a` and `/a/b`, but not `/ab`.
    #[default]
    PathPrefix,
    /// Must match the whole path; RE2 syntax.
    RegularExpression,
}

/// The name of the rule that a shift makes for callers who send a header.
pub const HEADER_SHIFT_RULE: &str = "by-header";

/// A header or query parameter, and which value it must have.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct HeaderMatch {
    #[serde(rename = "type", default)]
    pub kind: ValueMatchKind,
    /// Header names are compared without regard to case, parameter names exactly.
    pub name: String,
    pub value: String,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum ValueMatchKind {
    #[default]
    Exact,
    /// Must match the whole value; RE2 syntax.
    RegularExpression,
}

/// Routes a service's traffic to backends by weight: TCP in a TCPRoute, UDP in a UDPRoute.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct TcpRouteSpec {
    pub parent_refs: Vec<ParentRef>,
    /// Exactly one rule, as in Gateway API.
    pub rules: Vec<TcpRule>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct TcpRule {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<ResourceName>,
    pub backend_refs: Vec<BackendRef>,
}

/// Routes a service's TLS connections to backends by server name (SNI). TLS is passed through to
/// the workload.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct TlsRouteSpec {
    pub parent_refs: Vec<ParentRef>,
    /// `db.example.com`, or `*.example.com` for all names below it.
    pub hostnames: Vec<String>,
    /// Exactly one rule, as in Gateway API.
    pub rules: Vec<TcpRule>,
}

impl ParentRef {
    /// A reference to a service of the route's own namespace.
    pub fn new(name: ResourceName, port: Option<NonZeroU16>) -> Self {
        let group = RefGroup::Multicluster;
        Self { group, kind: RefKind::ServiceImport, name, namespace: None, port }
    }

    /// The referenced service, for a route in `namespace`.
    pub fn service(&self, namespace: &Namespace) -> ServiceName {
        let namespace = self.namespace.as_ref().unwrap_or(namespace);
        ServiceName::new(namespace.clone(), self.name.clone())
    }
}

impl BackendRef {
    /// A reference to `service` with a share of the traffic.
    pub fn new(name: ResourceName, weight: u32) -> Self {
        Self {
            group: RefGroup::Multicluster,
            kind: RefKind::ServiceImport,
            name,
            namespace: None,
            port: None,
            cluster: None,
            weight,
        }
    }

    /// A share for a cluster that has the service itself.
    pub fn in_cluster(service: &ServiceName, cluster: &ResourceName, weight: u32) -> Self {
        let cluster = cluster.as_str().parse().ok();
        Self { cluster, ..Self::new(service.name.clone(), weight) }
    }

    /// The backend's name in a shift: its cluster if it has one, otherwise its service.
    pub fn shift_name(&self) -> ResourceName {
        let cluster = self.cluster.as_ref().and_then(|cluster| cluster.as_str().parse().ok());
        cluster.unwrap_or_else(|| self.name.clone())
    }

    /// The referenced service, for a route in `namespace`.
    pub fn service(&self, namespace: &Namespace) -> ServiceName {
        let namespace = self.namespace.as_ref().unwrap_or(namespace);
        ServiceName::new(namespace.clone(), self.name.clone())
    }
}

fn check_backends(field: &str, backends: &[BackendRef], at_least: usize) -> Result<(), FieldError> {
    check_count(field, backends.len(), at_least, limits::ROUTE_BACKENDS_MAX)?;
    for (at, backend) in backends.iter().enumerate() {
        if backend.weight > limits::ROUTE_WEIGHT_MAX {
            let max = limits::ROUTE_WEIGHT_MAX;
            let reason = format!("{} is above the largest weight {max}", backend.weight);
            return invalid(format!("{field}[{at}].weight"), reason);
        }
    }
    Ok(())
}

/// Adds a route's parents, backends, mirrors and clusters. `rules` are their backends and filters.
fn add_references<'a>(
    found: &mut References<'_>,
    parents: &[ParentRef],
    rules: impl Iterator<Item = (&'a [BackendRef], &'a [HttpFilter])> + Clone,
) {
    for (at, parent) in parents.iter().enumerate() {
        let field = format!("spec.parentRefs[{at}]");
        found.add_service(field, parent.namespace.as_ref(), &parent.name);
    }
    let backends = rules.clone().enumerate().flat_map(|(rule, (backends, _))| {
        let field = move |at| format!("spec.rules[{rule}].backendRefs[{at}]");
        backends.iter().enumerate().map(move |(at, backend)| (field(at), backend))
    });
    for (field, backend) in backends.clone() {
        found.add_service(field, backend.namespace.as_ref(), &backend.name);
    }
    for (rule, (_, filters)) in rules.enumerate() {
        for (at, filter) in filters.iter().enumerate() {
            let Some(RequestMirror { backend_ref, .. }) = &filter.request_mirror else { continue };
            let field = format!("spec.rules[{rule}].filters[{at}].requestMirror.backendRef");
            found.add_service(field, backend_ref.namespace.as_ref(), &backend_ref.name);
        }
    }
    for (field, backend) in backends {
        if let Some(cluster) = &backend.cluster {
            found.add(format!("{field}.cluster"), Reference::Cluster(cluster.clone()));
        }
    }
}

impl HttpRule {
    /// Whether the rule only picks a backend: no filters, timeouts, retries or session persistence.
    pub fn is_plain(&self) -> bool {
        self.filters.is_empty()
            && self.timeouts.is_none()
            && self.retry.is_none()
            && self.session_persistence.is_none()
    }

    /// Whether it takes every request: it has no matches, or one such as `PathPrefix /`.
    pub fn matches_everything(&self) -> bool {
        let is_empty = |condition: &HttpMatch| condition.normalized() == HttpMatch::default();
        self.matches.is_empty() || self.matches.iter().any(is_empty)
    }

    /// Whether the gateway responds with a redirect.
    pub fn redirects(&self) -> bool {
        self.filters.iter().any(|filter| filter.request_redirect.is_some())
    }

    fn format(&self) -> Format {
        // No `..`: a new field must be given its format.
        let Self { name: _, matches, filters, backend_refs, timeouts, retry, session_persistence } =
            self;
        // Earlier gateways apply it, but earlier control plane nodes reject it in a revert.
        if filters.iter().any(HttpFilter::strips_prefix) {
            return Format::EIGHTH;
        }
        let bounds_attempts =
            timeouts.as_ref().is_some_and(|timeouts| timeouts.backend_request.is_some());
        if bounds_attempts
            || retry.is_some()
            || session_persistence.is_some()
            || matches.iter().any(HttpMatch::has_pattern)
        {
            return Format::FIFTH;
        }
        let of_filters = filters.iter().map(HttpFilter::format).max().unwrap_or_default();
        let divided = if has_cluster(backend_refs) { Format::FOURTH } else { Format::FIRST };
        of_filters.max(divided)
    }
}

impl ResourceSpec for HttpRouteSpec {
    fn check(&self) -> Result<(), FieldError> {
        check_count("spec.parentRefs", self.parent_refs.len(), 1, limits::ROUTE_PARENTS_MAX)?;
        check_count("spec.rules", self.rules.len(), 1, limits::ROUTE_RULES_MAX)?;
        pattern::check_count(&self.rules)?;
        for (at, rule) in self.rules.iter().enumerate() {
            let field = format!("spec.rules[{at}]");
            check_backends(&format!("{field}.backendRefs"), &rule.backend_refs, 0)?;
            let matches = format!("{field}.matches");
            check_list(&matches, &rule.matches, limits::ROUTE_MATCHES_MAX, HttpMatch::check)?;
            filter::check(&format!("{field}.filters"), rule)?;
            if let Some(timeouts) = &rule.timeouts {
                timeouts.check(&format!("{field}.timeouts"))?;
            }
            if let Some(retry) = &rule.retry {
                retry.check(&format!("{field}.retry"))?;
            }
            if let Some(session) = &rule.session_persistence {
                session.check(&format!("{field}.sessionPersistence"))?;
            }
        }
        Ok(())
    }

    fn format(&self) -> Format {
        self.rules.iter().map(HttpRule::format).max().unwrap_or_default()
    }

    fn references(&self, found: &mut References<'_>) {
        let rules = self.rules.iter().map(|rule| (&rule.backend_refs[..], &rule.filters[..]));
        add_references(found, &self.parent_refs, rules);
    }
}

impl HttpMatch {
    /// The same match without `PathPrefix /`, which Gateway API makes the default path.
    #[must_use]
    pub fn normalized(&self) -> Self {
        let is_default =
            |path: &PathMatch| path.kind == PathMatchKind::PathPrefix && path.value == "/";
        Self { path: self.path.clone().filter(|path| !is_default(path)), ..self.clone() }
    }

    fn check(&self, field: &str) -> Result<(), FieldError> {
        if let Some(path) = &self.path {
            path.check(&format!("{field}.path.value"))?;
        }
        check_count(&format!("{field}.headers"), self.headers.len(), 0, limits::ROUTE_MATCHES_MAX)?;
        let count = self.query_params.len();
        check_count(&format!("{field}.queryParams"), count, 0, limits::ROUTE_MATCHES_MAX)?;
        for (list, conditions) in [("headers", &self.headers), ("queryParams", &self.query_params)]
        {
            for (at, condition) in conditions.iter().enumerate().filter(|(_, it)| it.is_pattern()) {
                pattern::check(&format!("{field}.{list}[{at}].value"), &condition.value)?;
            }
        }
        if let Some(method) = &self.method {
            check_method(&format!("{field}.method"), method)?;
        }
        Ok(())
    }
}

impl PathMatch {
    fn check(&self, field: &str) -> Result<(), FieldError> {
        if self.is_pattern() {
            return pattern::check(field, &self.value);
        }
        if !self.value.starts_with('/') {
            return invalid(field, format!("`{}` must start with `/`", self.value));
        }
        if !is_normalized_path(&self.value) {
            let reason = "must not contain `//`, `.` or `..` segments, `%2F`, `?` or `#`";
            return invalid(field, reason);
        }
        Ok(())
    }
}

/// RFC 9110, section 9.1: methods are case-sensitive tokens; the registered ones are upper-case.
pub(crate) fn check_method(field: &str, method: &str) -> Result<(), FieldError> {
    if !method.is_empty() && method.len() <= 32 && method.bytes().all(|b| b.is_ascii_uppercase()) {
        return Ok(());
    }
    invalid(field, format!("`{method}` is not a method: expected upper-case letters, as `GET`"))
}

/// Whether a path is unambiguous: no empty or dot segment, and no encoded slash.
pub fn is_normalized_path(path: &str) -> bool {
    let bytes = path.as_bytes();
    let encoded = |w: &[u8]| {
        w[0] == b'%' && matches!(&w[1..], b"2F" | b"2f" | b"5C" | b"5c" | b"2E" | b"2e" | b"00")
    };
    !bytes.windows(2).any(|w| w == b"//")
        && !bytes.windows(3).any(encoded)
        && !bytes.iter().any(|b| matches!(b, b'?' | b'#' | b'\\'))
        && !path.split('/').any(|segment| segment == "." || segment == "..")
}

fn has_cluster(backends: &[BackendRef]) -> bool {
    backends.iter().any(|backend| backend.cluster.is_some())
}

impl ResourceSpec for TcpRouteSpec {
    fn check(&self) -> Result<(), FieldError> {
        check_count("spec.parentRefs", self.parent_refs.len(), 1, limits::ROUTE_PARENTS_MAX)?;
        check_count("spec.rules", self.rules.len(), 1, 1)?;
        check_backends("spec.rules[0].backendRefs", &self.rules[0].backend_refs, 1)
    }

    fn format(&self) -> Format {
        let is_new = self.rules.iter().any(|rule| has_cluster(&rule.backend_refs));
        if is_new { Format::FOURTH } else { Format::FIRST }
    }

    fn references(&self, found: &mut References<'_>) {
        let rules = self.rules.iter().map(|rule| (&rule.backend_refs[..], &[][..]));
        add_references(found, &self.parent_refs, rules);
    }
}

impl ResourceSpec for TlsRouteSpec {
    fn check(&self) -> Result<(), FieldError> {
        check_count("spec.parentRefs", self.parent_refs.len(), 1, limits::ROUTE_PARENTS_MAX)?;
        check_count("spec.hostnames", self.hostnames.len(), 1, limits::ROUTE_HOSTNAMES_MAX)?;
        for (at, hostname) in self.hostnames.iter().enumerate() {
            if !is_hostname_pattern(hostname) {
                let reason = format!(
                    "`{hostname}` is not a TLS server name: expected one such as `db.example.com` \
                     or `*.example.com`"
                );
                return invalid(format!("spec.hostnames[{at}]"), reason);
            }
        }
        check_count("spec.rules", self.rules.len(), 1, 1)?;
        check_backends("spec.rules[0].backendRefs", &self.rules[0].backend_refs, 1)
    }

    fn format(&self) -> Format {
        Format::FIFTH
    }

    fn references(&self, found: &mut References<'_>) {
        let rules = self.rules.iter().map(|rule| (&rule.backend_refs[..], &[][..]));
        add_references(found, &self.parent_refs, rules);
    }
}

/// Whether the text is a hostname, or `*.` and a hostname.
pub fn is_hostname_pattern(text: &str) -> bool {
    is_hostname(text.strip_prefix("*.").unwrap_or(text))
}

/// RFC 6066, section 3: a DNS name without a dot at its end, and no IP address.
fn is_hostname(name: &str) -> bool {
    let is_label = |label: &str| {
        let inner = |b: u8| b.is_ascii_alphanumeric() || b == b'-' || b == b'_';
        (1..=63).contains(&label.len())
            && label.bytes().all(inner)
            && !label.starts_with('-')
            && !label.ends_with('-')
    };
    name.len() <= 253
        && name.split('.').all(is_label)
        && name.parse::<std::net::Ipv4Addr>().is_err()
}

#[cfg(test)]
mod tests;
