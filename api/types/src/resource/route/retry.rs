//! Route timeouts and retries (Gateway API, HTTPRouteTimeouts and HTTPRouteRetry).

use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::resource::validate::{FieldError, check_count, check_max_duration, invalid};
use crate::{duration, limits};

/// The timeouts of a rule; `0s` disables one.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct HttpTimeouts {
    /// From the request headers to the end of the response; no timeout by default.
    #[serde(skip_serializing_if = "Option::is_none", with = "duration::option")]
    #[schemars(with = "Option<duration::Text>")]
    pub request: Option<Duration>,
    /// The timeout of each attempt; at most `request`.
    #[serde(skip_serializing_if = "Option::is_none", with = "duration::option")]
    #[schemars(with = "Option<duration::Text>")]
    pub backend_request: Option<Duration>,
}

/// When to retry a request that a backend may have received.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct HttpRetry {
    /// Response statuses that are retried, whatever the method: 400 to 599.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub codes: Vec<u16>,
    /// The maximum number of retries; 1 by default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub attempts: Option<u32>,
    /// The wait before the first retry, doubled for each further one; 25 ms by default.
    #[serde(skip_serializing_if = "Option::is_none", with = "duration::option")]
    #[schemars(with = "Option<duration::Text>")]
    pub backoff: Option<Duration>,
}

impl HttpTimeouts {
    pub(super) fn check(&self, field: &str) -> Result<(), FieldError> {
        let request = self.request.filter(|request| !request.is_zero());
        match (self.backend_request, request) {
            (Some(per_try), Some(total)) if per_try > total => {
                let per_try = duration::format(per_try);
                let total = duration::format(total);
                let reason = format!("{per_try} is longer than `request`, which is {total}");
                invalid(format!("{field}.backendRequest"), reason)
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
                let reason = format!("{code} is not an error status: expected 400 to 599");
                return invalid(format!("{field}.codes[{at}]"), reason);
            }
        }
        if let Some(attempts) = self.attempts
            && attempts > limits::ROUTE_RETRIES_MAX
        {
            let reason = format!("{attempts} is more than {}", limits::ROUTE_RETRIES_MAX);
            return invalid(format!("{field}.attempts"), reason);
        }
        let backoff = self.backoff.unwrap_or_default();
        check_max_duration(&format!("{field}.backoff"), backoff, limits::ROUTE_BACKOFF_MAX)
    }
}
