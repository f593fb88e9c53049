//! Builds the Prometheus queries for historical traffic, and merges their results into one series.

use std::collections::BTreeSet;
use std::time::Duration;

use rialto_types::id::Namespace;
use rialto_types::traffic::{Series, TrafficHistory, TrafficHistoryQuery};

use crate::limits;

/// A Prometheus sample: Unix time in seconds, and the value.
pub type Point = (f64, f64);

/// Three PromQL range queries over the same time range.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RangeQueries {
    pub requests: String,
    pub errors: String,
    pub p95_ms: String,
    /// Unix seconds of the first and the last value.
    pub start: u64,
    pub end: u64,
    /// Seconds from one value to the next.
    pub step: u64,
}

impl RangeQueries {
    /// With `namespaces`, only calls to services in them count.
    pub fn new(
        query: &TrafficHistoryQuery,
        namespaces: Option<&BTreeSet<Namespace>>,
        now_ms: u64,
    ) -> Self {
        let TrafficHistoryQuery { service, to, over } = query;
        let labels = [
            service.as_ref().map(|service| format!("service=\"{service}\"")),
            namespaces.map(|namespaces| {
                let names: Vec<&str> = namespaces.iter().map(Namespace::as_str).collect();
                format!("service=~\"({})/.+\"", names.join("|"))
            }),
            to.as_ref().map(|cluster| format!("cluster=\"{cluster}\"")),
        ];
        let labels: Vec<String> = labels.into_iter().flatten().collect();
        let steps = u32::try_from(limits::TRAFFIC_HISTORY_POINTS).unwrap_or(u32::MAX);
        let step = (*over / steps).max(limits::TRAFFIC_HISTORY_STEP_MIN).as_secs();
        let window = Duration::from_secs(step).max(limits::TRAFFIC_HISTORY_WINDOW_MIN).as_secs();
        let rate = |metric: &str, more: &[&str]| {
            let labels = labels.iter().map(String::as_str).chain(more.iter().copied());
            let labels = labels.collect::<Vec<_>>().join(",");
            format!("rate(rialto_gateway_{metric}{{{labels}}}[{window}s])")
        };
        let requests = rate("requests_total", &[]);
        let errors = rate("requests_total", &["result=\"error\""]);
        let buckets = rate("request_duration_seconds_bucket", &[]);
        // Align to a grid, so that concurrent clients send identical queries, which can be cached.
        let grid = step.min(limits::TRAFFIC_HISTORY_ALIGN.as_secs());
        let end = now_ms / 1000 / grid * grid;
        Self {
            requests: format!("sum({requests})"),
            errors: format!("sum({errors})"),
            p95_ms: format!("1000 * histogram_quantile(0.95, sum by (le) ({buckets}))"),
            start: end.saturating_sub(over.as_secs() / step * step) + step,
            end,
            step,
        }
    }

    /// Places samples into steps. Drops those outside the range and non-finite ones: Prometheus
    /// returns `NaN` where nothing was counted.
    fn values_by_step(&self, points: &[Point]) -> Vec<Option<f64>> {
        let count = (self.end + self.step).saturating_sub(self.start) / self.step;
        let mut values = vec![None; usize::try_from(count).unwrap_or(0)];
        for (time, value) in points.iter().filter(|(_, value)| value.is_finite()) {
            let steps = (time - self.start as f64) / self.step as f64;
            if steps >= 0.0
                && let Some(place) = values.get_mut(steps.round() as usize)
            {
                *place = Some(*value);
            }
        }
        values
    }

    /// Builds the series from the results of `requests`, `errors` and `p95_ms`.
    pub fn to_series(&self, results: [&[Point]; 3], now_ms: u64) -> TrafficHistory {
        let [requests, errors, p95] = results.map(|points| self.values_by_step(points));
        let series = Series {
            step_ms: self.step * 1000,
            end_age_ms: now_ms.saturating_sub(self.end * 1000),
            requests_per_second: requests,
            errors_per_second: errors,
            p95_ms: p95,
        };
        TrafficHistory { over_ms: (self.end + self.step - self.start) * 1000, series }
    }
}
