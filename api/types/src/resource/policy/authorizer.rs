//! The part of an AccessPolicy that names an external authorizer.

use std::num::NonZeroU16;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::check_path;
use crate::authorizer::AuthorizerOptions;
use crate::id::ServiceName;
use crate::limits;
use crate::resource::validate::{FieldError, check_list, invalid};

/// A server that decides on requests by one of Envoy's `ext_authz` protocols.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ExternalAuthorizer {
    /// An exported service, as `NAMESPACE/NAME`.
    pub service: ServiceName,
    #[schemars(with = "u16")]
    pub port: NonZeroU16,
    pub protocol: AuthorizerProtocol,
    /// For HTTP, what goes before the request's own path.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub path: String,
    /// The request's headers that the authorizer gets. By default that is `Authorization` for
    /// HTTP, and all for gRPC.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub allowed_headers: Vec<String>,
    /// The authorizer's headers that the service gets; none by default. A caller's own headers of
    /// the listed names are removed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub allowed_response_headers: Vec<String>,
    /// Requests that need no approval: each a path, or a prefix that ends with `/*`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub except_paths: Vec<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "UPPERCASE")]
pub enum AuthorizerProtocol {
    Http,
    Grpc,
}

impl ExternalAuthorizer {
    pub fn options(&self) -> AuthorizerOptions {
        AuthorizerOptions {
            is_grpc: self.protocol == AuthorizerProtocol::Grpc,
            path_prefix: self.path.trim_end_matches('/').into(),
            request_headers: self.allowed_headers.clone(),
            response_headers: self.allowed_response_headers.clone(),
            body_bytes_max: 0,
        }
    }

    pub(super) fn check(&self, field: &str) -> Result<(), FieldError> {
        if self.protocol == AuthorizerProtocol::Grpc && !self.path.is_empty() {
            return invalid(format!("{field}.path"), "has no effect with `GRPC`; remove it");
        }
        self.options().check(field)?;
        let field = format!("{field}.exceptPaths");
        check_list(&field, &self.except_paths, limits::POLICY_RULES_MAX, |it, at| {
            check_path(at, it)
        })
    }
}
