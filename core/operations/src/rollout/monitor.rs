//! Accumulates a rollout's traffic metrics for longer than the five-minute traffic window.

use std::time::{Duration, Instant};

use rialto_control::state::traffic::rollout::RolloutRecord;
use rialto_control::traffic::{FlowSelector, MetricsWindow, WindowCursor};
use rialto_types::id::{Revision, ServiceName, Timestamp};
use rialto_types::traffic::{Histogram, Rates, ReportingGap, TrafficCounts};

use super::guard::CanaryMetrics;
use crate::limits;

/// What one control plane node has counted for a rollout. It is not replicated: a node that
/// restarts counts from what the other nodes' windows still have.
#[derive(Debug, Default)]
pub struct RolloutMonitor {
    /// The revision that began the rollout, and the step that `canary` covers.
    step: (Revision, u32),
    cursor: WindowCursor,
    canary: TrafficCounts,
    baseline: TrafficCounts,
    clock: StepClock,
}

/// A step, and a reading of its clock with the instant of that reading.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct StepClock(Option<((Revision, u32), Timestamp, Instant)>);

impl StepClock {
    /// The time in a step that began at `since`.
    pub(super) fn read(
        &mut self,
        step: (Revision, u32),
        since: Timestamp,
        wall: Timestamp,
        now: Instant,
    ) -> Timestamp {
        self.0.take_if(|(watched, ..)| *watched != step);
        let (_, then, at) = *self.0.get_or_insert_with(|| {
            let unnoticed = since.age(wall).min(2 * limits::TRAFFIC_INTERVAL);
            (step, since.plus(unnoticed), now)
        });
        then.plus(now.saturating_duration_since(at))
    }
}

impl RolloutMonitor {
    /// The time to evaluate a rollout at. It follows the monotonic clock from the start of the
    /// step, so a wall clock jump cannot end a step. A node that restarts counts from zero.
    pub fn evaluation_time(
        &mut self,
        rollout: &RolloutRecord,
        wall: Timestamp,
        now: Instant,
    ) -> Timestamp {
        self.clock.read((rollout.began, rollout.step), rollout.since, wall, now)
    }

    /// Adds the window's new samples and returns the current metrics.
    pub fn observe(
        &mut self,
        service: &ServiceName,
        rollout: &RolloutRecord,
        window: &MetricsWindow,
        now: Timestamp,
    ) -> CanaryMetrics {
        if self.step.0 != rollout.began {
            *self = Self { clock: self.clock, ..Self::default() };
        }
        if self.step != (rollout.began, rollout.step) {
            self.step = (rollout.began, rollout.step);
            self.canary = TrafficCounts::default();
        }
        let backend = rollout.to.service(&service.namespace);
        let is_canary = |flow: &FlowSelector<'_>| match &rollout.to.cluster {
            Some(cluster) => flow.to == Some(cluster),
            None => flow.backend == Some(&backend),
        };
        // Calls refused before a backend was chosen count for no backend.
        let has_backend = |flow: &FlowSelector<'_>| match &rollout.to.cluster {
            Some(_) => flow.to.is_some(),
            None => flow.backend.is_some(),
        };
        let of_service =
            |flow: &FlowSelector<'_>| flow.service == Some(service) && has_backend(flow);
        let of_canary = |flow: &FlowSelector<'_>| of_service(flow) && is_canary(flow);
        let over = observed_for(rollout.since, now);
        let is_of_step = |age: Duration| over.is_some_and(|over| age < over);

        window.read_new(&mut self.cursor, of_service, |flow, age, counts| {
            let ended = TrafficCounts { unanswered: Histogram::default(), ..counts };
            if !is_canary(flow) {
                self.baseline.merge(&ended);
            } else if is_of_step(age) {
                self.canary.merge(&ended);
            }
        });
        let mut recent = TrafficCounts::default();
        window.read_new(&mut WindowCursor::default(), of_canary, |_, age, counts| {
            if is_of_step(age) {
                recent.merge(&counts);
            }
        });
        // Requests older than the rollout went to an earlier version of the backend.
        recent.unanswered = window.pending(of_canary).clear_above(rollout.began_at.age(now));
        let mut canary =
            TrafficCounts { unanswered: recent.unanswered.clone(), ..self.canary.clone() };
        if let Some(first) = failing_start(rollout, window, of_canary, now) {
            canary.merge(&first);
        }
        let unanswered = window.pending(|flow| of_service(flow) && !is_canary(flow));
        let baseline = TrafficCounts { unanswered, ..self.baseline.clone() };

        let rates =
            over.and_then(|over| window.rates(over.min(limits::TRAFFIC_WINDOW_MAX), of_canary));
        let rates = rates.map(|rates| with_totals(&rates, &canary));
        // An unreachable node alone is no gap: its gateways report to another node or are gaps too.
        let is_gateway = |gap: &&ReportingGap| gap.gateway.is_some();
        let missing = window.gaps().iter().find(is_gateway).map(|gap| gap.text.clone());
        CanaryMetrics {
            rates,
            reporting_gap: missing,
            canary,
            recent,
            baseline,
            ..CanaryMetrics::default()
        }
    }
}

/// How far back metrics belong to the current step; `None` while the step is still propagating.
pub(super) fn observed_for(since: Timestamp, now: Timestamp) -> Option<Duration> {
    since.age(now).checked_sub(limits::ROLLOUT_SETTLE_TIME).filter(|over| !over.is_zero())
}

/// The new backend's requests while the step was propagating, if some failed. Some may be of the
/// previous step, so successes alone prove nothing.
fn failing_start(
    rollout: &RolloutRecord,
    window: &MetricsWindow,
    of_canary: impl Fn(&FlowSelector<'_>) -> bool,
    now: Timestamp,
) -> Option<TrafficCounts> {
    let (over, step_age) = (observed_for(rollout.since, now)?, rollout.since.age(now));
    let has_failures = |it: &TrafficCounts| it.errors + it.refused + it.client_errors > 0;
    let (mut first, mut was_failing) = (TrafficCounts::default(), false);
    window.read_new(&mut WindowCursor::default(), of_canary, |_, age, counts| {
        if (over..step_age).contains(&age) {
            first.merge(&TrafficCounts { unanswered: Histogram::default(), ..counts });
        } else if (step_age..step_age + limits::ROLLOUT_SETTLE_TIME).contains(&age) {
            was_failing |= has_failures(&counts);
        }
    });
    // Gateways may still be reporting the failures of an earlier attempt.
    (has_failures(&first) && !(was_failing && rollout.step == 1)).then_some(first)
}

/// The current rates, with the totals of the whole step.
fn with_totals(rates: &Rates, step: &TrafficCounts) -> Rates {
    let TrafficCounts { requests, errors, refused, .. } = *step;
    let error_share = errors as f64 / requests.max(1) as f64;
    Rates { requests, errors, refused, error_share, ..rates.clone() }
}
