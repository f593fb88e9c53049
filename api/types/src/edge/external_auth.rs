//! Gateway API's `ExternalAuth` filter.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::object::{ObjectRef, parse_field};
use crate::authorizer::AuthorizerOptions;
use crate::resource::validate::{FieldError, invalid};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct ExternalAuth {
    protocol: String,
    backend_ref: ObjectRef,
    http: Option<HttpAuth>,
    grpc: Option<GrpcAuth>,
    #[serde(default)]
    forward_body: ForwardBody,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
struct HttpAuth {
    path: String,
    allowed_headers: Vec<String>,
    allowed_response_headers: Vec<String>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
struct GrpcAuth {
    allowed_headers: Vec<String>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
struct ForwardBody {
    max_size: u16,
}

/// Parses a filter's `externalAuth`.
pub(super) fn parse(
    field: &str,
    value: &Value,
) -> Result<(ObjectRef, AuthorizerOptions), FieldError> {
    let ExternalAuth { protocol, backend_ref, http, grpc, forward_body } =
        parse_field(field, value)?;
    if !matches!((protocol.as_str(), &http, &grpc), ("HTTP", _, None) | ("GRPC", None, _)) {
        invalid(format!("{field}.protocol"), "must be `HTTP` with `http`, or `GRPC` with `grpc`")?;
    }
    let http = http.unwrap_or_default();
    let options = AuthorizerOptions {
        is_grpc: protocol == "GRPC",
        path_prefix: http.path.trim_end_matches('/').into(),
        request_headers: grpc.map_or(http.allowed_headers, |it| it.allowed_headers),
        response_headers: http.allowed_response_headers,
        body_bytes_max: forward_body.max_size,
    };
    options.check(&format!("{field}.{}", protocol.to_lowercase()))?;
    Ok((backend_ref, options))
}
