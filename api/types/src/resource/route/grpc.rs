//! GRPCRoute (Gateway API). A gRPC call is a request for `/SERVICE/METHOD`, so each GRPCRoute
//! converts to an HTTPRoute.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    BackendRef, HeaderMatch, HttpFilter, HttpFilterKind, HttpMatch, HttpRouteSpec, HttpRule,
    ParentRef, PathMatch, PathMatchKind, SessionPersistence, ValueMatchKind, pattern,
};
use crate::format::Format;
use crate::id::ResourceName;
use crate::resource::spec::{References, ResourceSpec};
use crate::resource::validate::{FieldError, invalid};

/// Routes gRPC calls to services, by weight and match.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct GrpcRouteSpec {
    pub parent_refs: Vec<ParentRef>,
    pub rules: Vec<GrpcRule>,
}

/// A call that matches any of `matches` goes to one of `backendRefs`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct GrpcRule {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<ResourceName>,
    /// Without the field, the rule matches every call.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub matches: Vec<GrpcMatch>,
    /// RequestHeaderModifier, ResponseHeaderModifier and RequestMirror.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub filters: Vec<HttpFilter>,
    /// If empty, or if all weights are 0, calls fail with UNAVAILABLE.
    #[serde(default)]
    pub backend_refs: Vec<BackendRef>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub session_persistence: Option<SessionPersistence>,
}

/// Every field that is set must match.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct GrpcMatch {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub method: Option<GrpcMethodMatch>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub headers: Vec<HeaderMatch>,
}

/// Set `service`, `method` or both. An unset field matches everything.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct GrpcMethodMatch {
    #[serde(rename = "type")]
    pub kind: ValueMatchKind,
    /// With its package: `shop.v1.Cart`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub service: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub method: Option<String>,
}

impl GrpcRouteSpec {
    /// Converts to the equivalent HTTPRoute.
    pub fn to_http(&self) -> HttpRouteSpec {
        let rules = self.rules.iter().map(GrpcRule::to_http).collect();
        HttpRouteSpec { parent_refs: self.parent_refs.clone(), rules }
    }
}

impl ResourceSpec for GrpcRouteSpec {
    fn check(&self) -> Result<(), FieldError> {
        for (number, rule) in self.rules.iter().enumerate() {
            for (at, condition) in rule.matches.iter().enumerate() {
                let Some(method) = &condition.method else { continue };
                method.check(&format!("spec.rules[{number}].matches[{at}].method"))?;
            }
            for (at, filter) in rule.filters.iter().enumerate() {
                if !is_grpc_filter(filter.kind) {
                    let reason = format!("a GRPCRoute has no filter {}", filter.kind);
                    return invalid(format!("spec.rules[{number}].filters[{at}].type"), reason);
                }
            }
        }
        self.to_http().check()
    }

    fn format(&self) -> Format {
        Format::FIFTH
    }

    fn references(&self, found: &mut References<'_>) {
        self.to_http().references(found);
    }
}

fn is_grpc_filter(kind: HttpFilterKind) -> bool {
    match kind {
        HttpFilterKind::RequestHeaderModifier
        | HttpFilterKind::ResponseHeaderModifier
        | HttpFilterKind::RequestMirror => true,
        HttpFilterKind::RequestRedirect | HttpFilterKind::UrlRewrite | HttpFilterKind::Cors => {
            false
        }
    }
}

impl GrpcRule {
    fn to_http(&self) -> HttpRule {
        let condition = |condition: &GrpcMatch| HttpMatch {
            path: condition.method.as_ref().map(GrpcMethodMatch::to_path),
            headers: condition.headers.clone(),
            ..HttpMatch::default()
        };
        HttpRule {
            name: self.name.clone(),
            matches: self.matches.iter().map(condition).collect(),
            filters: self.filters.clone(),
            backend_refs: self.backend_refs.clone(),
            session_persistence: self.session_persistence.clone(),
            ..HttpRule::default()
        }
    }
}

impl GrpcMethodMatch {
    fn to_path(&self) -> PathMatch {
        const ANY: &str = "[^/]+";
        let service = self.service.as_deref();
        let method = self.method.as_deref();
        let (kind, value) = match (self.kind, service, method) {
            (ValueMatchKind::Exact, Some(service), Some(method)) => {
                (PathMatchKind::Exact, format!("/{service}/{method}"))
            }
            (ValueMatchKind::Exact, Some(service), None) => {
                (PathMatchKind::PathPrefix, format!("/{service}"))
            }
            // Method names contain no regular expression metacharacters.
            (ValueMatchKind::Exact, None, method) => {
                (PathMatchKind::RegularExpression, format!("/{ANY}/{}", method.unwrap_or(ANY)))
            }
            (ValueMatchKind::RegularExpression, service, method) => {
                let service = service.unwrap_or(ANY);
                let method = method.unwrap_or(ANY);
                (PathMatchKind::RegularExpression, format!("/(?:{service})/(?:{method})"))
            }
        };
        PathMatch { kind, value }
    }

    fn check(&self, field: &str) -> Result<(), FieldError> {
        let parts = [("service", &self.service), ("method", &self.method)];
        let parts = parts.map(|(name, value)| (name, value.as_deref()));
        if parts.iter().all(|(_, value)| value.is_none()) {
            return invalid(field, "set `service`, `method` or both");
        }
        for (name, value) in parts {
            let Some(value) = value else { continue };
            let field = format!("{field}.{name}");
            if self.kind == ValueMatchKind::RegularExpression {
                pattern::check(&field, value)?;
                continue;
            }
            let is_word = |word: &str| {
                !word.starts_with(|first: char| first.is_ascii_digit())
                    && !word.is_empty()
                    && word.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
            };
            let is_name =
                if name == "service" { value.split('.').all(is_word) } else { is_word(value) };
            if !is_name {
                return invalid(field, format!("`{value}` is not a valid gRPC {name} name"));
            }
        }
        // Together they may be too large.
        pattern::check(field, &self.to_path().value)
    }
}
