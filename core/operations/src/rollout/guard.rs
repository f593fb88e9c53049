//! Evaluates a rollout's guards against the metrics of the new backend (the canary).
//!
//! Errors always count. Many healthy services have refusals, 4xx responses and long-running
//! requests, so those count only to the extent that the canary has more than the other backends.

use std::time::Duration;

use rialto_types::error::Code;
use rialto_types::resource::rollout::{Guard, Quantile};
use rialto_types::traffic::{Rates, TrafficCounts};

use crate::limits;

/// The codes with which an AccessPolicy refuses a call.
pub(super) const ACCESS_DENIALS: [Code; 3] =
    [Code::AccessDenied, Code::JwtRequired, Code::PolicyUnreadable];

/// A rollout's traffic metrics at one moment.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct CanaryMetrics {
    /// The canary's rates since the step began. `None` if only gateways that do not report metrics
    /// carried its requests.
    pub rates: Option<Rates>,
    /// Describes a gateway that is not reporting metrics, if there is one.
    pub reporting_gap: Option<String>,
    /// The canary's requests since the step began, including pending ones.
    pub(super) canary: TrafficCounts,
    /// The last five minutes of `canary`: a long step must not dilute a new failure.
    pub(super) recent: TrafficCounts,
    /// The requests of the service's other backends, from five minutes before the rollout on.
    pub baseline: TrafficCounts,
    /// The calls from a stage that other clusters served, with the change and before it.
    pub(super) failover: Proportion,
    pub(super) baseline_failover: Proportion,
}

/// The reason to roll back, if a guard is violated.
pub(super) fn violation(
    guards: &[Guard],
    min_requests: u64,
    metrics: &CanaryMetrics,
) -> Option<String> {
    let recent = Some(&metrics.recent).filter(|recent| recent.requests >= min_requests);
    let samples = || std::iter::once(&metrics.canary).chain(recent);
    guards.iter().find_map(|guard| {
        samples().find_map(|canary| {
            let sample = CanarySample { canary, baseline: &metrics.baseline, min_requests };
            let what = match *guard {
                Guard::Errors { below_ppm } => sample.too_many_failures(below_ppm),
                Guard::Denied { below_ppm } => sample.too_many_denials(below_ppm),
                Guard::Failover { below_ppm } => {
                    let left = metrics.failover.excess_over(metrics.baseline_failover);
                    let total = metrics.failover.total;
                    // `failover<100%` turns the guard off.
                    (below_ppm < 1_000_000 && sample.reaches_threshold(left, total, below_ppm))
                        .then(|| format!("{left} of {total} requests moved to other clusters"))
                }
                Guard::Latency { quantile, below } => sample.too_slow(quantile, below),
            }?;
            Some(format!("{what}, against `{guard}`"))
        })
    })
}

pub(super) fn access_denials(counts: &TrafficCounts) -> u64 {
    let counts = ACCESS_DENIALS.iter().filter_map(|code| counts.refused_by.get(code));
    counts.fold(0, |sum: u64, count| sum.saturating_add(*count))
}

/// How many more of something the canary has than the baseline; all, if the baseline has none.
pub(super) fn added(
    canary: &TrafficCounts,
    baseline: &TrafficCounts,
    count: impl Fn(&TrafficCounts) -> u64,
) -> u64 {
    if count(baseline) == 0 {
        return count(canary);
    }
    let share =
        |counts: &TrafficCounts| Proportion { count: count(counts), total: counts.requests };
    share(canary).excess_over(share(baseline))
}

/// The reason why the guards cannot pass the canary yet, if there is one.
pub(super) fn undecided_reason(
    guards: &[Guard],
    min_requests: u64,
    metrics: &CanaryMetrics,
) -> Option<String> {
    let CanaryMetrics { canary, baseline, .. } = metrics;
    let sample = CanarySample { canary, baseline, min_requests };
    let count = canary.requests;
    let waiting = sample.excess_pending(limits::TRAFFIC_INTERVAL);
    if count < min_requests {
        let waiting =
            if waiting > 0 { format!("; {waiting} have no response yet") } else { "".into() };
        return Some(format!("too few requests to judge: {count} of {min_requests}{waiting}"));
    }
    guards.iter().find_map(|guard| match *guard {
        Guard::Errors { below_ppm } => {
            let failed =
                canary.errors + sample.excess_refusals() + sample.excess_client_errors() + waiting;
            let could_break = sample.reaches_threshold(failed, count + waiting, below_ppm);
            could_break.then(|| format!("{waiting} requests have no response yet"))
        }
        Guard::Denied { .. } | Guard::Failover { .. } => None,
        Guard::Latency { .. } => canary
            .latency
            .is_empty()
            .then(|| format!("`{guard}` cannot be judged: only HTTP requests have a latency")),
    })
}

/// The canary's request counts, and those of the other backends as a baseline.
struct CanarySample<'a> {
    canary: &'a TrafficCounts,
    baseline: &'a TrafficCounts,
    /// The number of requests that a step needs.
    min_requests: u64,
}

impl CanarySample<'_> {
    fn too_many_failures(&self, below_ppm: u32) -> Option<String> {
        let hanging = self.excess_pending(limits::ROLLOUT_RESPONSE_TIMEOUT);
        let causes = [
            (self.excess_refusals(), "refused or abandoned"),
            (self.excess_client_errors(), "with more 4xx responses than other backends give"),
            (hanging, "still without a response"),
        ];
        let failed = causes.iter().fold(self.canary.errors, |sum, (n, _)| sum.saturating_add(*n));
        let requests = self.canary.requests.saturating_add(hanging);
        if !self.reaches_threshold(failed, requests, below_ppm) {
            return None;
        }
        let causes = causes.iter().filter(|(count, _)| *count > 0);
        let causes: Vec<String> = causes.map(|(count, why)| format!("{count} {why}")).collect();
        let causes =
            if causes.is_empty() { "".into() } else { format!(" ({})", causes.join(", ")) };
        Some(format!("{failed} of {requests} requests failed{causes}"))
    }

    fn too_many_denials(&self, below_ppm: u32) -> Option<String> {
        let denied = added(self.canary, self.baseline, |counts| {
            let limited = counts.refused_by.get(&Code::LimitReached).copied().unwrap_or_default();
            access_denials(counts).saturating_add(limited)
        });
        let requests = self.canary.requests;
        self.reaches_threshold(denied, requests, below_ppm)
            .then(|| format!("{denied} of {requests} requests were denied"))
    }

    /// Whether the failures reach the threshold. With too few requests, they do only if the guard
    /// would be violated even if all missing requests succeeded.
    fn reaches_threshold(&self, failed: u64, requests: u64, below_ppm: u32) -> bool {
        let limit = u128::from(below_ppm) * u128::from(requests.max(self.min_requests));
        failed > 0 && u128::from(failed) * 1_000_000 >= limit
    }

    /// A pending request counts with the time that it has waited so far.
    fn too_slow(&self, quantile: Quantile, below: Duration) -> Option<String> {
        let mut latency = self.canary.latency.clone();
        latency.merge(&self.canary.unanswered);
        let requests = self.canary.requests.saturating_add(self.canary.unanswered.count());
        let found =
            latency.quantile_ms(quantile.fraction()).filter(|_| requests >= self.min_requests)?;
        let name = quantile.as_str();
        (found >= below.as_secs_f64() * 1_000.0)
            .then(|| format!("{name} is {found:.0} ms over {requests} requests"))
    }

    /// Refusals count like errors, unless the other backends' requests are refused too.
    fn excess_refusals(&self) -> u64 {
        added(self.canary, self.baseline, |counts| counts.refused)
    }

    fn excess_client_errors(&self) -> u64 {
        let share = |it: &TrafficCounts| Proportion { count: it.client_errors, total: it.requests };
        if self.baseline.requests > 0 {
            return share(self.canary).excess_over(share(self.baseline));
        }
        let of = self.canary.requests;
        let count = (of as f64 * limits::ROLLOUT_CLIENT_ERRORS_ASSUMED) as u64;
        share(self.canary).excess_over(Proportion { count, total: of })
    }

    /// Requests pending for at least `waited`, in excess of the baseline's rate of such requests.
    fn excess_pending(&self, waited: Duration) -> u64 {
        let waiting = self.canary.unanswered.count_at_least(waited);
        let share = |counts: &TrafficCounts| Proportion {
            count: counts.latency.count_at_least(waited) + counts.unanswered.count_at_least(waited),
            total: counts.requests + counts.unanswered.count_at_least(waited),
        };
        if share(self.baseline).count == 0 {
            return waiting;
        }
        share(self.canary).excess_over(share(self.baseline)).min(waiting)
    }
}

/// `count` out of `total` requests.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub(super) struct Proportion {
    pub(super) count: u64,
    pub(super) total: u64,
}

impl Proportion {
    pub(super) fn add(&mut self, other: Self) {
        self.count = self.count.saturating_add(other.count);
        self.total = self.total.saturating_add(other.total);
    }

    /// The count in excess of the baseline's proportion, or 0 if the excess is not significant by a
    /// two-proportion z-test.
    fn excess_over(self, baseline: Self) -> u64 {
        if self.total == 0 || baseline.total == 0 {
            return 0;
        }
        let own = self.total as f64;
        let others = baseline.total as f64;
        let difference = self.count as f64 / own - baseline.count as f64 / others;
        let pooled = (self.count as f64 + baseline.count as f64) / (own + others);
        let variance = pooled * (1.0 - pooled) * (1.0 / own + 1.0 / others);
        let is_significant = difference > limits::ROLLOUT_SIGNIFICANCE * variance.max(0.0).sqrt();
        if is_significant { (difference * own).round() as u64 } else { 0 }
    }
}
