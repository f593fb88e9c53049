//! Taps: single calls of a service, as gateways finish them.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::error::{Code, Problem};
use crate::id::{ClusterName, ServiceName, SpiffeId, Timestamp};
use crate::ordered::SharedSort as _;
use crate::{duration, limits};

mod filter;

pub use filter::{CallerFilter, StatusFilter};

/// Which calls to show, and for how long. A call must match every field that is set.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct TapRequest {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from: Option<CallerFilter>,
    /// The cluster that served the call, or that was tried last.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub to: Option<ClusterName>,
    /// One of them must match.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub status: Vec<StatusFilter>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub method: Option<String>,
    /// A prefix of the path.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub path: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none", with = "duration::option")]
    #[schemars(with = "Option<duration::Text>")]
    pub min_duration: Option<Duration>,
    pub at: TapPoint,
    /// How long the tap lasts, at most 1h; 10m by default.
    #[serde(rename = "for", skip_serializing_if = "Option::is_none", with = "duration::option")]
    #[schemars(with = "Option<duration::Text>")]
    pub time: Option<Duration>,
}

/// Which of a call's gateways reports it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum TapPoint {
    /// The caller's gateway or an edge, which knows the route and the attempts.
    #[default]
    Source,
    /// The gateway in the service's cluster, which knows the endpoint.
    Destination,
}

impl TapRequest {
    pub fn time(&self) -> Duration {
        self.time.unwrap_or(limits::TAP_TIME_DEFAULT)
    }

    pub fn check(&self) -> Result<(), Problem> {
        let invalid = |field: &str, expected: &str| {
            let problem = Problem::new(Code::Invalid, format!("the tap's `{field}` is not valid"));
            Err(problem.with_field(field).with_expected(expected))
        };
        let is_text = |text: &str| {
            (1..=limits::TAP_TEXT_BYTES_MAX).contains(&text.len())
                && !text.contains(|it: char| it.is_control() || it.is_whitespace())
        };
        let is_path = |it: &str| is_text(it) && it.starts_with('/') && !it.contains(PATH_ENDS);
        if self.time().is_zero() || self.time() > limits::TAP_TIME_MAX {
            let max = duration::format(limits::TAP_TIME_MAX);
            return invalid("for", &format!("more than 0s, and at most {max}"));
        }
        if self.status.len() > limits::TAP_STATUSES_MAX {
            return invalid("status", &format!("at most {} statuses", limits::TAP_STATUSES_MAX));
        }
        if !self.method.as_deref().is_none_or(is_text) {
            return invalid("method", "one HTTP method, such as `GET`");
        }
        if !self.path.as_deref().is_none_or(is_path) {
            return invalid("path", "the start of a path, such as `/api`, without `?`, `#` or `;`");
        }
        Ok(())
    }

    /// The audit log's summary.
    pub fn summary(&self, service: &ServiceName) -> String {
        let statuses = Vec::from_iter(self.status.iter().map(ToString::to_string)).join(",");
        let filters = [
            ("from", self.from.as_ref().map(ToString::to_string)),
            ("to", self.to.as_ref().map(ToString::to_string)),
            ("status", Some(statuses).filter(|it| !it.is_empty())),
            ("method", self.method.clone()),
            ("path", self.path.clone()),
            ("slower than", self.min_duration.map(duration::format)),
            ("at", (self.at == TapPoint::Destination).then(|| "the destination".into())),
        ];
        let filters =
            filters.into_iter().filter_map(|(name, it)| Some(format!(", {name} {}", it?)));
        let time = duration::format(self.time());
        format!("tapped {service} for up to {time}{}", String::from_iter(filters))
    }
}

/// What follows one of these in a path may be a secret, as in `;jsessionid=`.
pub const PATH_ENDS: [char; 3] = ['?', '#', ';'];

/// One request, connection or UDP flow that has ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TappedCall {
    /// When it began.
    pub time: Timestamp,
    /// The `flow` in the access logs of both of its gateways.
    pub flow: String,
    /// `CLUSTER/ID` of the gateway or edge that saw it.
    pub reported_by: String,
    /// Absent for a workload that its cluster does not know.
    pub caller: Option<SpiffeId>,
    pub caller_cluster: ClusterName,
    pub caller_address: Option<IpAddr>,
    /// The service that was called, or the Gateway of an edge that selected none.
    pub service: ServiceName,
    pub port: u16,
    /// `http`, `grpc`, `tcp` or `udp`.
    pub protocol: String,
    pub method: Option<String>,
    /// Up to the first `?`, `#` or `;`.
    pub path: Option<String>,
    /// Absent if the caller got no response.
    pub status: Option<u16>,
    pub grpc_status: Option<u16>,
    /// The rule of an edge's Gateway that matched.
    pub edge_route: Option<String>,
    /// The rule that chose the backend, such as `HTTPRoute books/reviews rule 0`.
    pub route: Option<String>,
    pub backend: Option<ServiceName>,
    /// The cluster that served the call, or that was tried last.
    pub cluster: Option<ClusterName>,
    /// The destination gateway, if the call left the reporting gateway's cluster.
    pub gateway: Option<String>,
    pub endpoint: Option<SocketAddr>,
    pub attempts: u32,
    pub failed_attempts: Vec<TappedAttempt>,
    pub duration_us: u64,
    pub bytes_from_client: u64,
    pub bytes_to_client: u64,
    pub outcome: CallOutcome,
    /// A gateway's error code, such as `RIA2003`; absent if the service itself responded.
    pub code: Option<String>,
    /// The `reason` label of metrics and access logs.
    pub reason: Option<String>,
    /// Why the call did not succeed, as a sentence.
    pub cause: Option<String>,
    /// The AccessPolicy in audit mode that would deny the call.
    pub would_deny: Option<String>,
    pub trace_id: Option<String>,
}

/// An attempt that failed before anything was sent to the caller.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TappedAttempt {
    pub cluster: ClusterName,
    /// An endpoint's address, or the id of a destination gateway.
    pub target: Option<String>,
    /// The `reason` label of the retry metric.
    pub reason: String,
    /// The service's status, if the route retries it.
    pub status: Option<u16>,
    /// When it failed, from the start of the call.
    pub after_us: u64,
}

/// How a call ended, as metrics count it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum CallOutcome {
    /// The service responded without an error of its own, which includes 4xx.
    Served,
    Failed,
    /// A gateway denied or limited it, or its caller cancelled it.
    Refused,
}

impl TappedCall {
    /// Shortens what a caller or another component has chosen.
    pub fn truncate(&mut self) {
        self.failed_attempts.truncate(limits::TAP_ATTEMPTS_MAX);
        let Self { method, path, edge_route, route, gateway, code, reason, cause, .. } = self;
        let optional = [method, path, edge_route, route, gateway, code, reason, cause];
        let optional = optional.into_iter().chain([&mut self.would_deny, &mut self.trace_id]);
        let attempts = self.failed_attempts.iter_mut();
        let of_attempts = attempts.flat_map(|it| it.target.iter_mut().chain([&mut it.reason]));
        for text in
            optional.flatten().chain(of_attempts).chain([&mut self.flow, &mut self.protocol])
        {
            if text.len() > limits::TAP_TEXT_BYTES_MAX {
                let end = text.floor_char_boundary(limits::TAP_TEXT_BYTES_MAX - '…'.len_utf8());
                *text = format!("{}…", &text[..end]);
            }
        }
    }
}

/// What a tap delivers twice a second, also if there was no call.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TapUpdate {
    pub calls: Vec<TappedCall>,
    /// Matching calls since the previous update that were left out.
    pub dropped: u64,
    /// The gateways and edges that report calls.
    pub covered: usize,
    /// Those that do not; `warnings` names them.
    pub uncovered: usize,
    pub warnings: Vec<String>,
    /// Set in the last update.
    pub end: Option<TapEnd>,
}

impl TapUpdate {
    pub fn last(end: TapEnd) -> Self {
        Self { end: Some(end), ..Self::default() }
    }
}

/// Why a tap has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum TapEnd {
    /// Its time is over.
    Expired,
    /// Its client stopped reading.
    Unread,
    /// Its user may no longer tap the service.
    Forbidden,
    /// Its user's session, token or roles changed, or its node is stopping or cut off.
    Interrupted,
}

/// Starts or renews a tap at a gateway, and collects its calls since the previous poll.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TapPoll {
    pub id: u64,
    pub service: ServiceName,
    pub request: TapRequest,
    pub calls_max: usize,
    /// Ends the tap.
    pub is_last: bool,
}

/// The response to a [`TapPoll`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TapBatch {
    pub calls: Vec<TappedCall>,
    pub dropped: u64,
}

impl TapBatch {
    /// Takes calls from each batch in turn, so that a busy gateway does not hide a quiet one.
    pub fn merge(batches: impl IntoIterator<Item = Self>, calls_max: usize) -> Self {
        let (mut ranked, mut dropped) = (Vec::new(), 0_u64);
        for batch in batches {
            dropped = dropped.saturating_add(batch.dropped);
            ranked.extend(batch.calls.into_iter().enumerate());
        }
        dropped = dropped.saturating_add(ranked.len().saturating_sub(calls_max) as u64);
        ranked.shared_sort_by_key(|(rank, call)| (*rank, call.time));
        let mut calls = Vec::from_iter(ranked.into_iter().take(calls_max).map(|(_, call)| call));
        calls.shared_sort_by_key(|call| call.time);
        Self { calls, dropped }
    }
}
