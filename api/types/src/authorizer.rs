//! What a gateway needs to know about an external authorizer.

use serde::{Deserialize, Serialize};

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
