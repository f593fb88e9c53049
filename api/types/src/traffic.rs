//! Traffic statistics: what gateways report and what the API returns.
//!
//! - [`TrafficReport`]: what one gateway counted in one interval
//! - [`Histogram`]: latencies in fixed buckets, the same everywhere, so that sums stay exact
//! - [`TrafficQuery`], [`TrafficSummary`]: the API's query and response
//! - [`TrafficHistoryQuery`], [`TrafficHistory`]: the same for longer periods
//!
//! Unreported data is absent or listed as a [`ReportingGap`], never zero.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize};

use crate::duration;
use crate::error::{Code, Problem};
use crate::format::Format;
use crate::id::{ClusterName, InstanceId, ServiceName, SpiffeId};
use crate::limits;
use crate::ordered::CollectTree as _;

mod histogram;
mod history;
mod record;
mod status;
mod transport;

pub use histogram::{BUCKETS, Histogram, quantile_ms};
pub use history::{TrafficHistory, TrafficHistoryQuery};
pub use status::{CallStatus, StatusCounts};
pub use transport::{TransportChoice, TransportReason, TunnelTransport, transport_text};

/// What one source gateway counted in one interval.
///
/// Both ends of the interval are on the gateway's clock, so delivery delays do not shift them. Time
/// that no report covers is a gap.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TrafficReport {
    /// When the gateway started counting (Unix milliseconds); a new value means a restart.
    pub epoch: u64,
    /// Milliseconds from then to the end of the interval.
    pub end_ms: u64,
    /// The interval's length.
    pub span_ms: u64,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub entries: Vec<TrafficRecord>,
    /// The aggregate of everything that exceeded the entry limit.
    #[serde(default, skip_serializing_if = "TrafficCounts::is_empty")]
    pub other: TrafficCounts,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub links: Vec<LinkReport>,
}

/// What was counted for one caller, service, backend and destination.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "record::FlatRecord")]
pub struct TrafficRecord {
    #[serde(flatten)]
    pub key: TrafficKey,
    #[serde(flatten)]
    pub counts: TrafficCounts,
}

/// The source and destination of traffic, as the source gateway sees them.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TrafficKey {
    /// The service that the caller dialled.
    pub service: ServiceName,
    /// The backend that the route chose; absent if it could not choose one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backend: Option<ServiceName>,
    /// The cluster that served it, or was tried last; absent if none was tried.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<ClusterName>,
    /// Absent if the agent does not know the caller.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub caller: Option<SpiffeId>,
}

/// Counters of HTTP requests and TCP flows, updated when they end. TCP bytes count as they pass.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct TrafficCounts {
    #[serde(skip_serializing_if = "is_zero")]
    pub requests: u64,
    /// 5xx responses, and calls that failed in transit.
    #[serde(skip_serializing_if = "is_zero")]
    pub errors: u64,
    /// Calls that were denied by a policy, not exported, malformed, or cancelled by the caller.
    /// These are not errors of the service.
    #[serde(skip_serializing_if = "is_zero")]
    pub refused: u64,
    /// Refused calls by error code, where the gateway knows it.
    #[serde(skip_serializing_if = "BTreeMap::is_empty", deserialize_with = "known_codes")]
    pub refused_by: BTreeMap<Code, u64>,
    /// Responses of the service itself with a status of 4xx, or its equivalent in gRPC. Neither
    /// among the errors nor among the refused.
    #[serde(skip_serializing_if = "is_zero")]
    pub client_errors: u64,
    /// The calls that were not a plain success. Gateways of earlier releases leave it out.
    #[serde(skip_serializing_if = "StatusCounts::is_empty")]
    pub statuses: StatusCounts,
    #[serde(skip_serializing_if = "is_zero")]
    pub bytes_from_client: u64,
    #[serde(skip_serializing_if = "is_zero")]
    pub bytes_to_client: u64,
    /// HTTP requests only; a TCP flow's duration says nothing about its service.
    #[serde(skip_serializing_if = "Histogram::is_empty")]
    pub latency: Histogram,
    /// HTTP requests that still wait for their response headers at the end of the interval, by how
    /// long they have waited at least. A gauge, without those that began in this interval.
    #[serde(skip_serializing_if = "Histogram::is_empty")]
    pub unanswered: Histogram,
}

impl TrafficCounts {
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    pub fn merge(&mut self, other: &Self) {
        self.requests = self.requests.saturating_add(other.requests);
        self.errors = self.errors.saturating_add(other.errors);
        self.refused = self.refused.saturating_add(other.refused);
        for (code, count) in &other.refused_by {
            let sum = self.refused_by.entry(*code).or_default();
            *sum = sum.saturating_add(*count);
        }
        self.bytes_from_client = self.bytes_from_client.saturating_add(other.bytes_from_client);
        self.bytes_to_client = self.bytes_to_client.saturating_add(other.bytes_to_client);
        self.client_errors = self.client_errors.saturating_add(other.client_errors);
        other.statuses.iter().for_each(|(status, count)| self.statuses.add(status, count));
        self.latency.merge(&other.latency);
        self.unanswered.merge(&other.unanswered);
    }
}

/// Transport statistics for the link to one gateway of another cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LinkReport {
    pub cluster: ClusterName,
    pub gateway: InstanceId,
    pub connections: u32,
    /// The smoothed round trip of the fastest connection.
    pub round_trip_us: u64,
    /// Packets sent in the interval, and those of them that were found lost in it.
    pub packets_sent: u64,
    pub packets_lost: u64,
    /// Absent from gateways that have only QUIC.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub carried: Option<TransportChoice>,
    /// The cluster that relays new flows; absent if the gateways are connected directly.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub relay: Option<ClusterName>,
}

/// Why a traffic report is rejected.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("cannot parse the traffic report")]
    Unreadable(#[source] serde_json::Error),
    #[error("the traffic report has {count} {what}: expected at most {max}")]
    TooMany { what: &'static str, count: usize, max: usize },
    #[error("the traffic report spans {span_ms} ms: expected 1 to {} ms", span_max_ms())]
    Span { span_ms: u64 },
    #[error("the traffic report has more errors and refusals than requests: {what}")]
    Inconsistent { what: String },
}

fn span_max_ms() -> u64 {
    u64::try_from(limits::TRAFFIC_SPAN_MAX.as_millis()).unwrap_or(u64::MAX)
}

impl TrafficReport {
    /// Parses a JSON report and rejects impossible values.
    pub fn parse(document: &[u8]) -> Result<Self, Error> {
        let report: Self = serde_json::from_slice(document).map_err(Error::Unreadable)?;
        let bounds = [
            ("entries", report.entries.len(), limits::TRAFFIC_ENTRIES_MAX),
            ("links", report.links.len(), limits::TRAFFIC_LINKS_MAX),
        ];
        for (what, count, max) in bounds {
            if count > max {
                return Err(Error::TooMany { what, count, max });
            }
        }
        if !(1..=span_max_ms()).contains(&report.span_ms) {
            return Err(Error::Span { span_ms: report.span_ms });
        }
        let inconsistent = |counts: &TrafficCounts| {
            let by_code = counts.refused_by.values().fold(0, |sum: u64, n| sum.saturating_add(*n));
            counts.errors.saturating_add(counts.refused) > counts.requests
                || by_code > counts.refused
        };
        if let Some(entry) = report.entries.iter().find(|entry| inconsistent(&entry.counts)) {
            return Err(Error::Inconsistent { what: entry.key.service.to_string() });
        }
        if inconsistent(&report.other) {
            return Err(Error::Inconsistent { what: "the rest".into() });
        }
        Ok(report)
    }

    /// Converts the report for an older control plane. Those ignore unknown fields, but format 1
    /// rejects a report with an unknown error code, so such refusals lose their code.
    #[must_use]
    pub fn for_reader(mut self, reader: Format) -> Self {
        if reader == Format::FIRST {
            let entries = self.entries.iter_mut().map(|entry| &mut entry.counts);
            for counts in entries.chain([&mut self.other]) {
                counts.refused_by.retain(|code, _| code.is_in_first_format());
            }
        }
        self
    }

    pub fn to_json(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("text keys only")
    }
}

/// Deserializes counts by error code, skipping codes that only newer gateways know.
fn known_codes<'de, D: Deserializer<'de>>(from: D) -> Result<BTreeMap<Code, u64>, D::Error> {
    let by_code = BTreeMap::<String, u64>::deserialize(from)?;
    Ok(by_code
        .iter()
        .filter_map(|(code, count)| Some((Code::from_text(code)?, *count)))
        .collect_tree())
}

/// Recent traffic statistics from the gateways that are currently reporting.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Rates {
    /// HTTP requests and finished TCP flows in the window.
    pub requests: u64,
    /// 5xx responses, and calls that failed in transit.
    pub errors: u64,
    /// Calls that were denied by a policy, not exported, malformed, or cancelled by the caller. Not
    /// counted as errors.
    pub refused: u64,
    pub requests_per_second: f64,
    pub errors_per_second: f64,
    pub refused_per_second: f64,
    /// The error rate, 0 to 1.
    pub error_share: f64,
    /// Payload in both directions.
    pub bytes_per_second: f64,
    /// The part of it that callers send. Only the control plane uses it, for costs.
    #[serde(skip)]
    pub request_bytes_per_second: f64,
    /// HTTP latency in milliseconds, measured at the source gateway; absent without requests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub p50_ms: Option<f64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub p95_ms: Option<f64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub p99_ms: Option<f64>,
}

/// A time series of rates, oldest first; null where no relevant gateway reported.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Series {
    pub step_ms: u64,
    /// How long ago the last step ended.
    pub end_age_ms: u64,
    pub requests_per_second: Vec<Option<f64>>,
    pub errors_per_second: Vec<Option<f64>>,
    /// Null also where no request ended.
    pub p95_ms: Vec<Option<f64>>,
}

impl Series {
    /// Keeps only the most recent `over` of the series.
    pub fn keep_last(mut self, over: Duration) -> Self {
        let steps = over.as_millis().div_ceil(u128::from(self.step_ms.max(1)));
        let steps = usize::try_from(steps).unwrap_or(usize::MAX);
        for points in [&mut self.requests_per_second, &mut self.errors_per_second, &mut self.p95_ms]
        {
            points.drain(..points.len().saturating_sub(steps));
        }
        self
    }
}

/// A component that did not report, so its data is missing.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "Gap")]
pub struct ReportingGap {
    /// A control plane node that does not respond.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub member: Option<InstanceId>,
    /// A gateway that does not report, and its cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<ClusterName>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gateway: Option<InstanceId>,
    /// Milliseconds since it was last seen; absent if it never was.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub silent_ms: Option<u64>,
    pub text: String,
}

/// Selects traffic and a time window. Absent fields match everything.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct TrafficQuery {
    /// Only calls to this service, `NAMESPACE/NAME`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub service: Option<ServiceName>,
    /// Only calls from this cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from: Option<ClusterName>,
    /// Only calls served by this cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub to: Option<ClusterName>,
    /// The window for rates, 2s to 5m; 30s by default.
    #[serde(skip_serializing_if = "Option::is_none", with = "duration::option")]
    #[schemars(with = "Option<duration::ShortWindow>")]
    pub over: Option<Duration>,
}

impl TrafficQuery {
    /// The validated window for rates.
    pub fn window(&self) -> Result<Duration, Problem> {
        check_window(self.over.unwrap_or(limits::TRAFFIC_WINDOW_DEFAULT))
    }
}

/// Checks that a window is within the retained statistics.
pub fn check_window(over: Duration) -> Result<Duration, Problem> {
    check_over(over, limits::TRAFFIC_INTERVAL..=limits::TRAFFIC_WINDOW_MAX)
}

fn check_over(over: Duration, bounds: RangeInclusive<Duration>) -> Result<Duration, Problem> {
    if bounds.contains(&over) {
        return Ok(over);
    }
    let text = format!("`over` is {}", duration::format(over));
    let min = duration::format(*bounds.start());
    let max = duration::format(*bounds.end());
    let expected = format!("{min} to {max}");
    Err(Problem::new(Code::BadQuery, text).with_field("over").with_expected(expected))
}

/// Traffic from one cluster to one service in one destination cluster.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct FlowRates {
    /// The caller's cluster.
    pub from: ClusterName,
    /// The service that was dialled; absent for traffic that a gateway had to aggregate.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service: Option<ServiceName>,
    /// The cluster that served; absent if none was found.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<ClusterName>,
    /// Absent if only unreachable gateways carried it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rates: Option<Rates>,
    /// What 730 hours of this payload cost by both clusters' `egressPrices`, if they are known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cost_per_month: Option<f64>,
}

/// Statistics of the link from one gateway to another.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LinkRates {
    pub from: ClusterName,
    pub from_gateway: InstanceId,
    pub to: ClusterName,
    pub to_gateway: InstanceId,
    pub connections: u32,
    /// Absent without a connection.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub round_trip_ms: Option<f64>,
    /// Packets lost of packets sent, 0 to 1; absent if none was sent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub loss_share: Option<f64>,
    pub packets_per_second: f64,
    /// The transport of new flows, and why it was chosen; absent if the gateway does not report it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub carried: Option<TransportChoice>,
    /// The cluster that relays new flows; absent if the gateways are connected directly.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub relay: Option<ClusterName>,
    /// How long ago it was measured.
    pub age_ms: u64,
}

/// The traffic through the gateways of all clusters.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "Traffic")]
pub struct TrafficSummary {
    /// The window of `total` and `flows`.
    pub over_ms: u64,
    /// Absent if no relevant gateway reported.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub total: Option<Rates>,
    /// Sorted by requests, descending.
    pub flows: Vec<FlowRates>,
    /// How many flows were left out of the list.
    pub omitted: u64,
    pub series: Series,
    pub links: Vec<LinkRates>,
    /// Components that did not respond or report; their data is missing.
    pub gaps: Vec<ReportingGap>,
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde hands the field as a reference")]
fn is_zero(number: &u64) -> bool {
    *number == 0
}

#[cfg(test)]
mod tests;
