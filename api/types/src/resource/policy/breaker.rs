//! Circuit breakers, outlier detection and retry budgets.

use std::num::NonZeroU32;
use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::format::Format;
use crate::resource::validate::{FieldError, check_duration, check_number, invalid};
use crate::{duration, limits};

/// A circuit breaker: concurrency limits for a service, in each gateway that connects to its
/// endpoints.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[schemars(rename = "Breaker")]
pub struct CircuitBreakerSpec {
    /// Concurrent HTTP requests, counted until the response ends; unlimited by default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_requests: Option<NonZeroU32>,
    /// Requests over `maxRequests` that may queue; none by default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_pending: Option<NonZeroU32>,
    /// How long a request may queue: a second by default, at most a minute.
    #[serde(skip_serializing_if = "Option::is_none", with = "duration::option")]
    #[schemars(with = "Option<duration::Text>")]
    pub pending_timeout: Option<Duration>,
    /// Concurrent connections on ports that are proxied as TCP; unlimited by default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_connections: Option<NonZeroU32>,
    /// Closes a TCP connection or WebSocket after it has been idle for this long, or up to twice as
    /// long; no timeout by default.
    #[serde(skip_serializing_if = "Option::is_none", with = "duration::option")]
    #[schemars(with = "Option<duration::Text>")]
    pub idle_timeout: Option<Duration>,
}

impl CircuitBreakerSpec {
    /// The oldest format that can represent this circuit breaker.
    pub(crate) fn format(&self) -> Format {
        match (self.max_pending, self.idle_timeout) {
            (Some(_), _) => Format::SEVENTH,
            (None, Some(_)) => Format::SIXTH,
            (None, None) => Format::FIFTH,
        }
    }

    pub(super) fn check(&self) -> Result<(), FieldError> {
        if *self == Self::default() {
            let reason = "sets no limit; set `maxRequests`, `maxConnections` or `idleTimeout`";
            return invalid("spec.breaker", reason);
        }
        if let Some(pending) = self.max_pending {
            let field = "spec.breaker.maxPending";
            check_requires(field, "`maxRequests`", self.max_requests.is_some())?;
            check_number(field, pending.get(), 1, limits::PENDING_MAX)?;
        }
        if let Some(time) = self.pending_timeout {
            let field = "spec.breaker.pendingTimeout";
            check_requires(field, "`maxPending`", self.max_pending.is_some())?;
            check_duration(field, time, limits::PENDING_TIMEOUT_MAX)?;
        }
        let check =
            |idle| check_duration("spec.breaker.idleTimeout", idle, limits::IDLE_TIMEOUT_MAX);
        self.idle_timeout.map_or(Ok(()), check)
    }
}

/// Outlier detection: when a failing endpoint is temporarily ejected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[schemars(rename = "Ejection")]
pub struct OutlierDetection {
    /// Consecutive 5xx responses.
    pub errors: u32,
    /// Consecutive refused, reset or timed-out connections.
    pub breaks: u32,
    /// The minimum success rate, 1 to 100; not checked by default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub success_percent: Option<u32>,
    /// The maximum median time to the start of a response; not checked by default.
    #[serde(skip_serializing_if = "Option::is_none", with = "duration::option")]
    #[schemars(with = "Option<duration::Text>")]
    pub latency: Option<Duration>,
    /// The sample size for `successPercent` and `latency`; 50 calls by default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sample: Option<u32>,
    /// The length of the first ejection. Each further one doubles, up to five minutes.
    #[serde(with = "duration")]
    #[schemars(with = "duration::Text")]
    pub duration: Duration,
    /// Of the service's endpoints in one cluster, at most this share is ejected at once; `0` ejects
    /// none.
    pub max_percent: u32,
}

impl Default for OutlierDetection {
    fn default() -> Self {
        Self::DEFAULT
    }
}

impl OutlierDetection {
    pub const DEFAULT: Self = Self {
        errors: limits::OUTLIER_ERRORS_DEFAULT,
        breaks: limits::OUTLIER_CONNECTION_FAILURES_DEFAULT,
        success_percent: None,
        latency: None,
        sample: None,
        duration: limits::EJECTION_TIME_DEFAULT,
        max_percent: limits::EJECTED_PERCENT_DEFAULT,
    };

    /// Whether it checks success rate or latency, not only consecutive failures.
    pub fn uses_sampling(&self) -> bool {
        self.success_percent.is_some() || self.latency.is_some()
    }

    pub(super) fn check(&self) -> Result<(), FieldError> {
        let max = limits::OUTLIER_FAILURES_MAX;
        check_number("spec.ejection.errors", self.errors, 1, max)?;
        check_number("spec.ejection.breaks", self.breaks, 1, max)?;
        if let Some(percent) = self.success_percent {
            check_number("spec.ejection.successPercent", percent, 1, 100)?;
        }
        if let Some(latency) = self.latency {
            check_duration("spec.ejection.latency", latency, limits::EJECTION_TIME_MAX)?;
        }
        if let Some(sample) = self.sample {
            let required = "`successPercent` or `latency`";
            check_requires("spec.ejection.sample", required, self.uses_sampling())?;
            check_number("spec.ejection.sample", sample, 1, max)?;
        }
        check_number("spec.ejection.maxPercent", self.max_percent, 0, 100)?;
        check_duration("spec.ejection.duration", self.duration, limits::EJECTION_TIME_MAX)
    }
}

/// Limits how many requests a source gateway retries that the service may have received. Retries of
/// requests that were certainly not delivered do not count.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct RetryBudget {
    /// Retries for every hundred requests: 1 to 100.
    pub percent: u32,
    /// Retries allowed at once after a quiet period; `0` allows none at all.
    pub burst: u32,
}

impl Default for RetryBudget {
    fn default() -> Self {
        Self { percent: limits::RETRY_PERCENT_DEFAULT, burst: limits::RETRY_BURST_DEFAULT }
    }
}

impl RetryBudget {
    pub(super) fn check(&self) -> Result<(), FieldError> {
        check_number("spec.retryBudget.percent", self.percent, 1, 100)?;
        check_number("spec.retryBudget.burst", self.burst, 0, limits::RETRY_BURST_MAX)
    }
}

fn check_requires(field: &str, other: &str, is_set: bool) -> Result<(), FieldError> {
    if is_set { Ok(()) } else { invalid(field, format!("does nothing without {other}")) }
}
