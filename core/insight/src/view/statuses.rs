//! Divides a service's calls by the status that their callers got.

use std::collections::BTreeMap;
use std::time::Duration;

use rialto_control::traffic::MetricsWindow;
use rialto_routing::outcome::Outcome;
use rialto_types::error::Code;
use rialto_types::ordered::SharedSort as _;
use rialto_types::traffic::{CallStatus, TrafficCounts};
use rialto_types::view::diagnosis::{StatusClass, StatusLine};

use super::stats::share;
use crate::limits;

/// One status, or the rest of a class: gateways of earlier releases report no statuses.
type StatusKey = (StatusClass, Option<CallStatus>);

/// A line, and the error code of the gateway that ended its calls.
pub(super) type CodedLine = (StatusLine, Option<Code>);

/// The most frequent statuses of the last `span`, with counts over the last `over`. The lines add
/// up to all calls.
pub(super) fn status_lines(
    window: &MetricsWindow,
    over: Duration,
    span: Duration,
) -> Vec<CodedLine> {
    let all = sum(window, span, &|_| true).into_iter();
    let mut frequent: Vec<_> = all.filter_map(|((_, it), count)| Some((count, it?))).collect();
    frequent.shared_sort_by_key(|(count, _)| std::cmp::Reverse(*count));
    frequent.truncate(limits::VIEW_STATUSES_MAX);
    let is_listed = |status: CallStatus| frequent.iter().any(|(_, known)| *known == status);
    let recent = sum(window, over, &is_listed);
    let total: f64 = recent.values().map(|count| *count as f64).sum();
    let line = |key: StatusKey| {
        let of_key =
            |counts: &TrafficCounts| divide(counts, &is_listed).get(&key).copied().unwrap_or(0);
        let count = recent.get(&key).copied().unwrap_or(0);
        let (label, text) = describe(key);
        let line = StatusLine {
            label,
            text,
            class: key.0,
            count,
            share: share(count as f64, total).unwrap_or(0.0),
            per_second: window.counter_series(of_key).keep_last(span).requests_per_second,
        };
        (line, key.1.and_then(code_of))
    };
    sum(window, span, &is_listed).into_keys().map(line).collect()
}

fn sum(
    window: &MetricsWindow,
    over: Duration,
    is_listed: &dyn Fn(CallStatus) -> bool,
) -> BTreeMap<StatusKey, u64> {
    let mut sums: BTreeMap<StatusKey, u64> = BTreeMap::new();
    for (key, count) in window.report_totals(over).flat_map(|it| divide(&it, is_listed)) {
        let sum = sums.entry(key).or_default();
        *sum = sum.saturating_add(count);
    }
    sums
}

/// Assigns each call to one key.
fn divide(
    counts: &TrafficCounts,
    is_listed: &dyn Fn(CallStatus) -> bool,
) -> BTreeMap<StatusKey, u64> {
    let TrafficCounts { requests, errors, refused, client_errors, .. } = *counts;
    let served = requests.saturating_sub(errors).saturating_sub(refused);
    let mut parts = BTreeMap::from([
        ((StatusClass::Success, None), served.saturating_sub(client_errors)),
        ((StatusClass::ClientError, None), client_errors),
        ((StatusClass::Refused, None), refused),
        ((StatusClass::Error, None), errors),
    ]);
    for (status, count) in counts.statuses.iter().filter(|(status, _)| is_listed(*status)) {
        let Some(class) = class_of(status) else { continue };
        let from = if class == StatusClass::Redirect { StatusClass::Success } else { class };
        let rest = parts.entry((from, None)).or_default();
        let count = count.min(*rest);
        *rest -= count;
        parts.insert((class, Some(status)), count);
    }
    parts.retain(|_, count| *count > 0);
    parts
}

/// `None` for an error code of a later release.
fn class_of(status: CallStatus) -> Option<StatusClass> {
    let outcome = match status.code {
        0 => Outcome::from_response(status.http, Some(status.grpc)),
        _ => Outcome::from_error(code_of(status)?),
    };
    Some(match outcome {
        Outcome::Failed(_) => StatusClass::Error,
        Outcome::Refused(_) => StatusClass::Refused,
        Outcome::Served if status.grpc == 0 && status.http < 400 => StatusClass::Redirect,
        Outcome::Served => StatusClass::ClientError,
    })
}

fn code_of(status: CallStatus) -> Option<Code> {
    Code::ALL.iter().copied().find(|code| code.number() == status.code)
}

/// A short label, and what it means.
fn describe((class, status): StatusKey) -> (String, String) {
    let Some(status) = status else {
        let (label, text) = match class {
            StatusClass::Success | StatusClass::Redirect => ("OK", "served without an error"),
            StatusClass::ClientError => ("other 4xx", "rejected by the service"),
            StatusClass::Refused => ("other refusals", "refused by a gateway, or cancelled"),
            StatusClass::Error => ("other errors", "5xx responses, or failed in transit"),
        };
        return (label.into(), text.into());
    };
    let got = match (status.grpc, status.http) {
        (0, 0) => String::new(),
        (0, http) => http.to_string(),
        (grpc, _) => format!("gRPC {grpc}"),
    };
    let Some(code) = code_of(status) else { return (got, "the response of the service".into()) };
    let is_cancelled = code == Code::RequestMalformed && got.is_empty();
    let text = if is_cancelled { "cancelled by the caller, or malformed" } else { code.title() };
    (format!("{got} {code}").trim_start().into(), text.into())
}
