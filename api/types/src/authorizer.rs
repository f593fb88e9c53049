//! What a gateway needs to know about an external authorizer.

use serde::{Deserialize, Serialize};

use crate::limits;
use crate::resource::route::{check_header_name, is_normalized_path};
use crate::resource::validate::{FieldError, check_list, invalid};

/// How to ask an authorizer.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct AuthorizerOptions {
    pub is_grpc: bool,
    /// Goes before the client's path. It has no trailing slash.
    pub path_prefix: String,
    /// The client's headers that the authorizer gets. For gRPC, empty means all.
    pub request_headers: Vec<String>,
    /// The headers of an HTTP authorizer that the service gets. Empty means all.
    pub response_headers: Vec<String>,
    /// 0 sends no body. Otherwise a request with a larger one is refused.
    pub body_bytes_max: u16,
}

impl AuthorizerOptions {
    pub(crate) fn check(&self, field: &str) -> Result<(), FieldError> {
        let path = format!("{}/", self.path_prefix);
        let is_plain = path.bytes().all(|it| it.is_ascii_graphic());
        if !(path.starts_with('/') && is_normalized_path(&path) && is_plain) {
            invalid(format!("{field}.path"), "is not a path such as `/check`")?;
        }
        let check = |name: &str, headers: &[String]| {
            let field = format!("{field}.{name}");
            check_list(&field, headers, limits::POLICY_RULES_MAX, |it, at| {
                check_header_name(at, it)
            })
        };
        check("allowedHeaders", &self.request_headers)?;
        check("allowedResponseHeaders", &self.response_headers)
    }
}
