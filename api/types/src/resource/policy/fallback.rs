//! Fallbacks for a service that no cluster can serve.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::TargetRef;
use crate::limits;
use crate::resource::validate::{FieldError, check_number, invalid};

/// What callers get while no cluster can serve the service. Set exactly one field.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct Fallback {
    /// Another service of the same namespace, at the port that the client dialled.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backend_ref: Option<TargetRef>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub answer: Option<FixedResponse>,
}

/// A fixed response.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[schemars(rename = "StatedAnswer")]
pub struct FixedResponse {
    /// 200 to 599, except statuses that have no body.
    pub status: u16,
    /// At most 16 KiB.
    pub body: String,
    pub content_type: String,
}

impl Default for FixedResponse {
    fn default() -> Self {
        let content_type = "text/plain; charset=utf-8".into();
        Self { status: 503, body: String::new(), content_type }
    }
}

impl Fallback {
    pub(super) fn check(&self, targets: &[TargetRef]) -> Result<(), FieldError> {
        let at = |field: &str| format!("spec.fallback{field}");
        let answer = match (&self.backend_ref, &self.answer) {
            (None, Some(answer)) => answer,
            (Some(backend), None) if targets.contains(backend) => {
                return invalid(at(".backendRef"), "must not be one of the policy's targets");
            }
            (Some(_), None) => return Ok(()),
            (Some(_), Some(_)) | (None, None) => {
                return invalid(at(""), "needs exactly one of `answer` and `backendRef`");
            }
        };
        check_number(&at(".answer.status"), answer.status.into(), 200, 599)?;
        if matches!(answer.status, 204 | 205 | 304) {
            let reason = format!("a response with status {} has no body", answer.status);
            return invalid(at(".answer.status"), reason);
        }
        if answer.body.len() > limits::FALLBACK_BYTES_MAX {
            let count = answer.body.len();
            let most = limits::FALLBACK_BYTES_MAX;
            return invalid(at(".answer.body"), format!("has {count} bytes, at most {most}"));
        }
        let kind = &answer.content_type;
        let is_value = kind.bytes().all(|byte| byte == b' ' || byte.is_ascii_graphic());
        if kind.trim() != kind || !is_value || !(1..=128).contains(&kind.len()) {
            let reason = format!("`{kind}` is not a media type, such as `application/json`");
            return invalid(at(".answer.contentType"), reason);
        }
        Ok(())
    }
}
