//! How many requests, connections or bytes a service takes in a time.

use std::num::NonZeroU32;
use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::traffic::{check_duration, check_number};
use super::{AccessSource, SpecError, check_path};
use crate::format::Format;
use crate::route::check_count;
use crate::usage::EndpointUsage;
use crate::{duration, limits};

/// So many requests, connections or bytes in a time.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RateLimit {
    /// HTTP requests; those beyond are refused with the time to wait.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub requests: Option<NonZeroU32>,
    /// New connections on ports that are carried as TCP; those beyond are reset.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub connections: Option<NonZeroU32>,
    /// Bytes of both directions together; streams are slowed down, datagrams dropped.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bytes: Option<NonZeroU32>,
    /// The time in which they may come, evenly: a second by default, at most an hour.
    #[serde(default = "second", with = "duration")]
    #[schemars(with = "duration::Text")]
    pub per: Duration,
    /// How many may come at once after a pause; by default as many as in `per`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub burst: Option<NonZeroU32>,
    /// Where all that is served counts together: in each cluster by default.
    #[serde(default, skip_serializing_if = "LimitScope::is_cluster")]
    pub scope: LimitScope,
    /// Who has the limit for itself; all callers share it by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub each: Option<LimitBy>,
    /// The header whose values are told apart, with `each: Header`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub header: Option<String>,
    /// The callers whom it is about; all by default. One that fits is enough.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub from: Vec<AccessSource>,
    /// The paths that it is about, as in an AccessPolicy; all by default.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub paths: Vec<String>,
    /// It holds only while the endpoints of the cluster use more than this on average; always by
    /// default.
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

    /// The field of a limit that states it.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Requests => "requests",
            Self::Connections => "connections",
            Self::Bytes => "bytes",
        }
    }
}

/// Where all that is served counts together.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Scope")]
pub enum LimitScope {
    #[default]
    Cluster,
    /// In all clusters: their gateways have shares of the limit, as they are asked for it.
    Federation,
}

impl LimitScope {
    pub fn is_cluster(&self) -> bool {
        *self == Self::Cluster
    }
}

/// By what callers are told apart.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Each")]
pub enum LimitBy {
    Identity,
    /// The workspace that owns the caller's namespace.
    Workspace,
    Cluster,
    Header,
    /// All callers together have the limit as many times as the cluster has endpoints.
    Endpoint,
}

impl RateLimit {
    /// How much of what; `None` unless it states exactly one.
    pub fn amount(&self) -> Option<(NonZeroU32, Unit)> {
        match (self.requests, self.connections, self.bytes) {
            (Some(amount), None, None) => Some((amount, Unit::Requests)),
            (None, Some(amount), None) => Some((amount, Unit::Connections)),
            (None, None, Some(amount)) => Some((amount, Unit::Bytes)),
            _ => None,
        }
    }

    /// Whether it is about nothing where bytes are not taken for HTTP.
    pub fn needs_http(&self) -> bool {
        self.requests.is_some() || self.header.is_some() || !self.paths.is_empty()
    }

    /// The least format that knows it.
    pub(super) fn format(&self) -> Format {
        if self.requests.is_none() || self.above.is_some() || self.each == Some(LimitBy::Endpoint) {
            return Format::SEVENTH;
        }
        if self.scope.is_cluster() { Format::FIFTH } else { Format::SIXTH }
    }

    pub(super) fn check(&self, field: &str) -> Result<(), SpecError> {
        if self.amount().is_none() {
            let reason = "needs exactly one of `requests`, `connections` and `bytes`";
            return Err((field.into(), reason.into()));
        }
        if self.connections.is_some() && self.needs_http() {
            let reason = "have neither `paths` nor a `header`; limit `requests` instead";
            return Err((format!("{field}.connections"), reason.into()));
        }
        check_duration(&format!("{field}.per"), self.per, limits::RATE_TIME_MAX)?;
        let max = limits::POLICY_RULES_MAX;
        check_count(&format!("{field}.from"), self.from.len(), 0, max)?;
        check_count(&format!("{field}.paths"), self.paths.len(), 0, max)?;
        for (at, path) in self.paths.iter().enumerate() {
            check_path(path).map_err(|reason| (format!("{field}.paths[{at}]"), reason))?;
        }
        self.check_usage(field)?;
        match (self.each, &self.header) {
            (Some(LimitBy::Header), None) => {
                Err((format!("{field}.header"), "is needed with `each: Header`".into()))
            }
            (Some(LimitBy::Header), Some(name)) if !is_header(name) => {
                Err((format!("{field}.header"), format!("`{name}` is not the name of a header")))
            }
            (Some(LimitBy::Header), Some(_)) | (_, None) => Ok(()),
            (
                Some(LimitBy::Identity | LimitBy::Workspace | LimitBy::Cluster | LimitBy::Endpoint)
                | None,
                Some(_),
            ) => Err((format!("{field}.header"), "does nothing without `each: Header`".into())),
        }
    }

    /// Endpoints are those of one cluster.
    fn check_usage(&self, field: &str) -> Result<(), SpecError> {
        let has_endpoints = self.above.is_some() || self.each == Some(LimitBy::Endpoint);
        if has_endpoints && !self.scope.is_cluster() {
            let reason = "cannot be `Federation` with `above` or `each: Endpoint`, which are about \
                          the endpoints of one cluster";
            return Err((format!("{field}.scope"), reason.into()));
        }
        let Some(above) = self.above else { return Ok(()) };
        let bounds = [("cpuPercent", above.cpu_percent), ("memoryPercent", above.memory_percent)];
        let mut stated = bounds.into_iter().filter_map(|(name, bound)| Some((name, bound?)));
        if above == EndpointUsage::default() {
            let reason = "is never exceeded; state `cpuPercent` or `memoryPercent`";
            return Err((format!("{field}.above"), reason.into()));
        }
        stated.try_for_each(|(name, bound)| {
            check_number(&format!("{field}.above.{name}"), bound, 1, 100)
        })
    }
}

pub(super) fn is_header(name: &str) -> bool {
    let is_token = |byte: u8| byte.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`|~".contains(&byte);
    (1..=limits::SESSION_NAME_BYTES_MAX).contains(&name.len()) && name.bytes().all(is_token)
}
