//! How long a service may take, and how often it is asked again (Gateway API, HTTPRouteTimeouts and
//! HTTPRouteRetry).

use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{FieldError, check_count};
use crate::{duration, limits};

/// Time limits of a rule; `0s` is none.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct HttpTimeouts {
    /// From the request's head to the end of the answer; no limit by default.
    #[serde(skip_serializing_if = "Option::is_none", with = "duration::option")]
    #[schemars(with = "Option<duration::Text>")]
    pub request: Option<Duration>,
    /// The same of each attempt at a backend; at most `request`.
    #[serde(skip_serializing_if = "Option::is_none", with = "duration::option")]
    #[schemars(with = "Option<duration::Text>")]
    pub backend_request: Option<Duration>,
}

/// When a request is sent again that a backend may have got.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct HttpRetry {
    /// Statuses of answers after which it is, whatever its method: 400 to 599.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub codes: Vec<u16>,
    /// How often at most; once by default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub attempts: Option<u32>,
    /// How long to wait before the first time, and twice as long before each that follows; 25 ms by
    /// default.
    #[serde(skip_serializing_if = "Option::is_none", with = "duration::option")]
    #[schemars(with = "Option<duration::Text>")]
    pub backoff: Option<Duration>,
}

impl HttpTimeouts {
    pub(super) fn check(&self, field: &str) -> Result<(), FieldError> {
        let request = self.request.filter(|request| !request.is_zero());
        match (self.backend_request, request) {
            (Some(per_try), Some(total)) if per_try > total => {
                let (per_try, total) = (duration::format(per_try), duration::format(total));
                let reason = format!("{per_try} is longer than `request`, which is {total}");
                Err((format!("{field}.backendRequest"), reason))
            }
            (Some(_) | None, Some(_) | None) => Ok(()),
        }
    }
}

impl HttpRetry {
    pub(super) fn check(&self, field: &str) -> Result<(), FieldError> {
        check_count(&format!("{field}.codes"), self.codes.len(), 0, limits::ROUTE_MATCHES_MAX)?;
        for (at, code) in self.codes.iter().enumerate() {
            if !(400..=599).contains(code) {
                let reason = format!("{code} is no status of an error: 400 to 599");
                return Err((format!("{field}.codes[{at}]"), reason));
            }
        }
        if let Some(attempts) = self.attempts
            && attempts > limits::ROUTE_RETRIES_MAX
        {
            let reason = format!("{attempts} is more than {}", limits::ROUTE_RETRIES_MAX);
            return Err((format!("{field}.attempts"), reason));
        }
        match self.backoff {
            Some(backoff) if backoff > limits::ROUTE_BACKOFF_MAX => {
                let (value, max) =
                    (duration::format(backoff), duration::format(limits::ROUTE_BACKOFF_MAX));
                Err((format!("{field}.backoff"), format!("{value} is longer than {max}")))
            }
            Some(_) | None => Ok(()),
        }
    }
}
