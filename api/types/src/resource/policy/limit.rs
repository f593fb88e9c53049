//! Rate limits on requests, connections or bytes.

use std::num::NonZeroU32;
use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{AccessSource, check_selection, is_header_name};
use crate::format::Format;
use crate::resource::validate::{FieldError, check_duration, check_number, invalid};
use crate::usage::EndpointUsage;
use crate::{duration, limits};

/// A rate limit on requests, connections or bytes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RateLimit {
    /// HTTP requests. Excess requests are rejected with the time to wait.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub requests: Option<NonZeroU32>,
    /// New connections on ports that are proxied as TCP. Excess connections are reset.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub connections: Option<NonZeroU32>,
    /// Bytes in both directions together. Streams are throttled and datagrams dropped.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bytes: Option<NonZeroU32>,
    /// The period over which the amount refills evenly: a second by default, at most an hour.
    #[serde(default = "second", with = "duration")]
    #[schemars(with = "duration::Text")]
    pub per: Duration,
    /// How many are allowed at once after a quiet period; by default the amount for one period.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub burst: Option<NonZeroU32>,
    /// Whether the limit applies in each cluster (the default) or across the federation.
    #[serde(default, skip_serializing_if = "LimitScope::is_cluster")]
    pub scope: LimitScope,
    /// Gives each value of this key its own limit; by default all callers share one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub each: Option<LimitBy>,
    /// With `each: Header`, the header whose values get their own limits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub header: Option<String>,
    /// The callers that it applies to; all by default. Any entry may match.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub from: Vec<AccessSource>,
    /// The paths that it applies to, as in an AccessPolicy; all by default.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub paths: Vec<String>,
    /// Applies the limit only while the average utilization of the cluster's endpoints exceeds
    /// this; by default it always applies.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub above: Option<EndpointUsage>,
}

fn second() -> Duration {
    Duration::from_secs(1)
}

/// What a limit counts.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Unit {
    #[default]
    Requests,
    Connections,
    Bytes,
}

impl Unit {
    pub fn is_requests(&self) -> bool {
        *self == Self::Requests
    }

    /// The name of the rate limit's field for this unit.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Requests => "requests",
            Self::Connections => "connections",
            Self::Bytes => "bytes",
        }
    }
}

/// Where a rate limit is counted.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Scope")]
pub enum LimitScope {
    #[default]
    Cluster,
    /// Across all clusters. Gateways get shares of the limit according to their demand.
    Federation,
}

impl LimitScope {
    pub fn is_cluster(&self) -> bool {
        *self == Self::Cluster
    }
}

/// The key by which a rate limit is partitioned.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Each")]
pub enum LimitBy {
    Identity,
    /// The workspace that owns the caller's namespace.
    Workspace,
    Cluster,
    Header,
    /// All callers share the limit, multiplied by the number of endpoints in the cluster.
    Endpoint,
}

impl RateLimit {
    /// The amount and its unit; `None` unless exactly one is set.
    pub fn amount(&self) -> Option<(NonZeroU32, Unit)> {
        match (self.requests, self.connections, self.bytes) {
            (Some(amount), None, None) => Some((amount, Unit::Requests)),
            (None, Some(amount), None) => Some((amount, Unit::Connections)),
            (None, None, Some(amount)) => Some((amount, Unit::Bytes)),
            _ => None,
        }
    }

    /// Whether it applies only to traffic that is parsed as HTTP.
    pub fn needs_http(&self) -> bool {
        self.requests.is_some() || self.header.is_some() || !self.paths.is_empty()
    }

    /// The oldest format that can represent this rate limit.
    pub(super) fn format(&self) -> Format {
        if self.requests.is_none() || self.above.is_some() || self.each == Some(LimitBy::Endpoint) {
            return Format::SEVENTH;
        }
        if self.scope.is_cluster() { Format::FIFTH } else { Format::SIXTH }
    }

    pub(super) fn check(&self, field: &str) -> Result<(), FieldError> {
        if self.amount().is_none() {
            let reason = "needs exactly one of `requests`, `connections` and `bytes`";
            return invalid(field, reason);
        }
        if self.connections.is_some() && self.needs_http() {
            let reason = "cannot be combined with `paths` or `header`; limit `requests` instead";
            return invalid(format!("{field}.connections"), reason);
        }
        check_duration(&format!("{field}.per"), self.per, limits::RATE_PERIOD_MAX)?;
        check_selection(field, &self.from, &self.paths)?;
        self.check_usage(field)?;
        match (self.each, &self.header) {
            (Some(LimitBy::Header), None) => {
                invalid(format!("{field}.header"), "is needed with `each: Header`")
            }
            (Some(LimitBy::Header), Some(name)) if !is_header_name(name) => {
                invalid(format!("{field}.header"), format!("`{name}` is not the name of a header"))
            }
            (Some(LimitBy::Header), Some(_)) | (_, None) => Ok(()),
            (
                Some(LimitBy::Identity | LimitBy::Workspace | LimitBy::Cluster | LimitBy::Endpoint)
                | None,
                Some(_),
            ) => invalid(format!("{field}.header"), "does nothing without `each: Header`"),
        }
    }

    /// Validates `above` and `each: Endpoint`, which refer to the endpoints of one cluster.
    fn check_usage(&self, field: &str) -> Result<(), FieldError> {
        let has_endpoints = self.above.is_some() || self.each == Some(LimitBy::Endpoint);
        if has_endpoints && !self.scope.is_cluster() {
            let reason = "cannot be `Federation` with `above` or `each: Endpoint`, which are about \
                          the endpoints of one cluster";
            return invalid(format!("{field}.scope"), reason);
        }
        let Some(above) = self.above else { return Ok(()) };
        let bounds = [("cpuPercent", above.cpu_percent), ("memoryPercent", above.memory_percent)];
        let mut stated = bounds.into_iter().filter_map(|(name, bound)| Some((name, bound?)));
        if above == EndpointUsage::default() {
            let reason = "is never exceeded; set `cpuPercent` or `memoryPercent`";
            return invalid(format!("{field}.above"), reason);
        }
        stated.try_for_each(|(name, bound)| {
            check_number(&format!("{field}.above.{name}"), bound, 1, 100)
        })
    }
}
