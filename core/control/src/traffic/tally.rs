//! Accumulators that turn counts into rates.

use std::collections::BTreeMap;
use std::time::Duration;

use rialto_types::traffic::{BUCKETS, Rates, quantile_ms};

use super::packed::{Counter, PackedCounts};

/// The counts of one gateway, over one interval or several.
#[derive(Debug, Clone)]
pub struct CountTotals {
    pub requests: f64,
    pub errors: f64,
    refused: f64,
    bytes: f64,
    request_bytes: f64,
    latency: [f64; BUCKETS],
}

impl Default for CountTotals {
    fn default() -> Self {
        Self {
            requests: 0.0,
            errors: 0.0,
            refused: 0.0,
            bytes: 0.0,
            request_bytes: 0.0,
            latency: [0.0; BUCKETS],
        }
    }
}

impl CountTotals {
    pub(super) fn of_requests(count: u64) -> Self {
        Self { requests: count as f64, ..Self::default() }
    }

    pub fn add(&mut self, counts: PackedCounts<'_>) {
        for (counter, count) in counts.counters() {
            let total = match counter {
                Counter::Requests => &mut self.requests,
                Counter::Errors => &mut self.errors,
                Counter::Refused => &mut self.refused,
                Counter::BytesFromClient => {
                    self.request_bytes += count as f64;
                    &mut self.bytes
                }
                Counter::BytesToClient => &mut self.bytes,
                Counter::Latency(bucket) => &mut self.latency[bucket],
                Counter::RefusedBy(_)
                | Counter::ClientErrors
                | Counter::Unanswered(_)
                | Counter::Status(_) => continue,
            };
            *total += count as f64;
        }
    }

    pub(super) fn add_latency(&self, weight: f64, sums: &mut [f64; BUCKETS]) {
        for (sum, count) in sums.iter_mut().zip(self.latency) {
            *sum += weight * count;
        }
    }
}

/// What one gateway has counted for one flow.
#[derive(Debug, Clone, Copy)]
pub enum FlowCounts<'a> {
    /// `covered` is the time span of the gateway's reports.
    Known { totals: &'a CountTotals, covered: Duration },
    /// The gateway has carried the flow, and no longer reports.
    Unknown,
}

/// Rates summed by a key. The sums are boxed, because a B-tree moves its values on each insertion.
#[derive(Debug)]
pub struct RateGroups<K>(BTreeMap<K, Box<RateSum>>);

impl<K> Default for RateGroups<K> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<K: Ord> RateGroups<K> {
    pub fn add(&mut self, key: K, counts: FlowCounts<'_>) {
        let sum = self.0.entry(key).or_default();
        match counts {
            FlowCounts::Known { totals, covered } => sum.add(totals, covered),
            FlowCounts::Unknown => sum.has_unknown = true,
        }
    }

    /// In the order of the keys, without those that had no traffic. `None` means that only silent
    /// gateways carried the key's flows.
    pub fn into_rates(self) -> impl Iterator<Item = (K, Option<Rates>)> {
        let sums = self.0.into_iter().filter(|(_, sum)| sum.has_unknown || !sum.is_empty());
        sums.map(|(key, sum)| (key, (!sum.is_empty()).then(|| sum.rates())))
    }
}

/// The summed rates of several gateways, each of which may cover a different time span.
#[derive(Debug, Clone, Default)]
struct RateSum {
    has_unknown: bool,
    counted: CountTotals,
    requests_per_second: f64,
    errors_per_second: f64,
    refused_per_second: f64,
    bytes_per_second: f64,
    request_bytes_per_second: f64,
}

impl RateSum {
    /// Adds one gateway's counts over the time that its reports cover.
    fn add(&mut self, totals: &CountTotals, covered: Duration) {
        let seconds = covered.as_secs_f64();
        if seconds <= 0.0 {
            return;
        }
        self.counted.requests += totals.requests;
        self.counted.errors += totals.errors;
        self.counted.refused += totals.refused;
        totals.add_latency(1.0, &mut self.counted.latency);
        self.requests_per_second += totals.requests / seconds;
        self.errors_per_second += totals.errors / seconds;
        self.refused_per_second += totals.refused / seconds;
        self.bytes_per_second += totals.bytes / seconds;
        self.request_bytes_per_second += totals.request_bytes / seconds;
    }

    fn is_empty(&self) -> bool {
        self.counted.requests <= 0.0 && self.bytes_per_second <= 0.0
    }

    fn rates(&self) -> Rates {
        let counted = &self.counted;
        let error_share =
            if counted.requests > 0.0 { counted.errors / counted.requests } else { 0.0 };
        let quantile = |share| quantile_ms(&counted.latency, share).map(to_thousandths);
        Rates {
            requests: to_count(counted.requests),
            errors: to_count(counted.errors),
            refused: to_count(counted.refused),
            requests_per_second: to_thousandths(self.requests_per_second),
            errors_per_second: to_thousandths(self.errors_per_second),
            refused_per_second: to_thousandths(self.refused_per_second),
            error_share: round_ratio(error_share),
            bytes_per_second: self.bytes_per_second.round(),
            request_bytes_per_second: self.request_bytes_per_second.round(),
            p50_ms: quantile(0.50),
            p95_ms: quantile(0.95),
            p99_ms: quantile(0.99),
        }
    }
}

/// Rounds to three decimals. More digits carry no information and would double the response size.
pub fn to_thousandths(value: f64) -> f64 {
    (value * 1e3).round() / 1e3
}

/// Rounds a ratio to a thousandth of a percent.
pub(super) fn round_ratio(value: f64) -> f64 {
    (value * 1e5).round() / 1e5
}

/// Converts back to an integer. This is exact below 2^53, which no request count reaches.
fn to_count(sum: f64) -> u64 {
    sum.round() as u64
}
