//! Measures a staged change, and decides its next action by the rules of any rollout.
//!
//! Each service has a sample for each stage, so that a healthy one dilutes no other's failures. The
//! sample's baseline is the same calls before the change reached them.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use rialto_control::liveness;
use rialto_control::state::State;
use rialto_control::state::traffic::rollout::RolloutTransition;
use rialto_control::state::traffic::staged::StagedRecord;
use rialto_control::traffic::{FlowSelector, MetricsWindow, WindowCursor};
use rialto_types::api::ExplainStep;
use rialto_types::id::{Revision, Role, ServiceName, Timestamp};
use rialto_types::object::Resource;
use rialto_types::resource::cluster::SubscriberStatus;
use rialto_types::resource::staged::{Stage, StagedChange};
use rialto_types::text::abbreviate;
use rialto_types::traffic::{Histogram, ReportingGap, TrafficCounts};

use super::guard::{self, CanaryMetrics, Proportion};
use super::monitor::{StepClock, observed_for};
use super::{NextAction, StepState, decide};
use crate::limits;

/// What one control plane node has counted for a staged change. It is not replicated.
#[derive(Debug, Default)]
pub struct StagedMonitor {
    clock: StepClock,
    /// The revision of the stage that the samples cover.
    stepped: Revision,
    cursor: WindowCursor,
    /// By service and stage.
    samples: BTreeMap<(ServiceName, u32), CanaryMetrics>,
    /// When each sample last had a failure that an earlier version may have caused.
    failed_at: BTreeMap<(ServiceName, u32), Timestamp>,
    /// When all gateways that the stage concerns were first seen to serve it.
    acknowledged: Option<Timestamp>,
    /// The requests since then that count towards `plan.requests`.
    requests: u64,
}

/// What a node knows at one moment.
#[derive(Debug, Clone, Copy)]
pub struct Observation<'a> {
    pub window: &'a MetricsWindow,
    pub subscribers: &'a [SubscriberStatus],
    pub wall: Timestamp,
    pub now: Instant,
}

/// The leader's next action, and the requests that the current stage has seen.
#[derive(Debug, Clone, PartialEq)]
pub struct Assessment {
    pub action: NextAction,
    pub requests: u64,
}

impl StagedMonitor {
    /// Adds the window's new samples, and decides what to do with an unfinished change.
    pub fn assess(&mut self, record: &StagedRecord, seen: Observation<'_>) -> Assessment {
        let now = self.clock.read((record.stepped, record.step), record.since, seen.wall, seen.now);
        if self.stepped != record.stepped {
            (self.stepped, self.acknowledged, self.requests) = (record.stepped, None, 0);
            for sample in self.samples.values_mut() {
                (sample.canary, sample.failover) = Default::default();
            }
        }
        let lagging = lagging_gateway(record, seen.subscribers);
        self.acknowledged = self.acknowledged.or(lagging.is_none().then_some(now));
        self.count(record, seen, now);
        let requests = self.requests;
        if let Some(why) = record.why.as_ref().filter(|_| record.is_halted()) {
            return Assessment { action: NextAction::Wait(why.clone()), requests };
        }
        let samples = self.reached_samples(record, seen.window, now);
        let plan = &record.plan;
        let violation = samples.iter().find_map(|((service, stage), sample)| {
            let what = guard::violation(&plan.guards, plan.requests, sample)?;
            Some(format!("{service} in {}: {what}", plan.stage_name(*stage)))
        });
        let inconclusive = match self.acknowledged {
            None => lagging,
            Some(_) => self.inconclusive_reason(record, &samples, seen.window.gaps()),
        };
        let step = StepState {
            word: "stage",
            number: record.step,
            is_last: record.is_last_step(),
            phase: record.phase,
            left: plan.every.saturating_sub(self.acknowledged.unwrap_or(now).age(now)),
            deadline: Some(record.deadline()).filter(|it| record.since.age(now) >= *it),
        };
        let violation = violation.filter(|_| observed_for(record.since, now).is_some());
        Assessment { action: decide(step, violation, inconclusive), requests }
    }

    fn count(&mut self, record: &StagedRecord, seen: Observation<'_>, now: Timestamp) {
        let over = observed_for(record.since, now).unwrap_or_default();
        let stage_age = record.since.age(now);
        let acknowledged_for = self.acknowledged.map(|at| at.age(now)).unwrap_or_default();
        // By the wall clock: `now` starts again with this node, and harm must not become baseline.
        let change_age = record.began_at.age(seen.wall).saturating_add(limits::BASELINE_MARGIN);
        let is_baseline = |stage: u32, age: Duration| stage > record.step || age > change_age;
        let is_of_earlier_attempt = |age: Duration| {
            record.earlier_attempts.is_some_and(|(began, ended)| {
                let ended = ended.plus(limits::ROLLOUT_SETTLE_TIME);
                age >= ended.age(seen.wall) && age < began.age(seen.wall)
            })
        };
        let is_watched = |flow: &FlowSelector<'_>| sample_key(record, flow).is_some();
        seen.window.read_new(&mut self.cursor, is_watched, |flow, age, counts| {
            let Some((service, stage)) = sample_key(record, flow) else { return };
            let requests = counts.requests;
            let counts = without_accepted(record, flow, counts);
            let counts = TrafficCounts { unanswered: Histogram::default(), ..counts };
            let failed_at = self.failed_at.entry((service.clone(), stage)).or_default();
            let is_settling = (over..stage_age).contains(&age) && stage <= record.step;
            if !is_settling && counts.errors + counts.refused + counts.client_errors > 0 {
                let age = u64::try_from(age.as_millis()).unwrap_or(u64::MAX);
                let end = Timestamp::from_unix_ms(seen.wall.unix_ms.saturating_sub(age));
                *failed_at = end.max(*failed_at);
            }
            if (is_baseline(stage, age) || is_settling) && is_of_earlier_attempt(age) {
                return;
            }
            let sample = self.samples.entry((service.clone(), stage)).or_default();
            if is_baseline(stage, age) {
                sample.baseline.merge(&counts);
            } else if age < over {
                sample.canary.merge(&counts);
                if age < acknowledged_for && is_judged(record, stage) {
                    self.requests = self.requests.saturating_add(requests);
                }
            } else if is_settling
                && (stage < record.step
                    || failed_at.plus(limits::ROLLOUT_SETTLE_TIME) < record.since)
            {
                // Both versions served these calls, but the previous one was not failing.
                sample.canary.merge(&TrafficCounts { latency: Histogram::default(), ..counts });
            }
            let Some(to) = flow.to else { return };
            let stage = record.plan.stage_of(flow.from);
            let left = if record.plan.stage_of(to) == stage { 0 } else { counts.requests };
            let share = Proportion { count: left, total: counts.requests };
            let sample = self.samples.entry((service.clone(), stage)).or_default();
            if is_baseline(stage, age) {
                sample.baseline_failover.add(share);
            } else if age < over {
                sample.failover.add(share);
            }
        });
    }

    /// The samples of the stages that have the change, as the guards are to see them.
    fn reached_samples(
        &self,
        record: &StagedRecord,
        window: &MetricsWindow,
        now: Timestamp,
    ) -> BTreeMap<(ServiceName, u32), CanaryMetrics> {
        let mut samples = self.samples.clone();
        samples.retain(|(_, stage), _| *stage <= record.step);
        let over = observed_for(record.since, now).unwrap_or_default();
        let is_watched = |flow: &FlowSelector<'_>| sample_key(record, flow).is_some();
        window.read_new(&mut WindowCursor::default(), is_watched, |flow, age, counts| {
            let key = sample_key(record, flow).filter(|_| age < over);
            if let Some(sample) = key.and_then(|(it, stage)| samples.get_mut(&(it.clone(), stage)))
            {
                sample.recent.merge(&without_accepted(record, flow, counts));
            }
        });
        for ((service, stage), sample) in &mut samples {
            let pending =
                window.pending(|flow| sample_key(record, flow) == Some((service, *stage)));
            // Older requests began under the previous version.
            let pending = pending.clear_above(record.since.age(now));
            let CanaryMetrics { canary, recent, baseline, .. } = sample;
            baseline.refused = baseline.refused.saturating_sub(guard::access_denials(baseline));
            for counts in [canary, recent] {
                counts.unanswered = pending.clone();
                counts.refused = counts.refused.saturating_sub(guard::access_denials(counts));
                counts.errors = guard::added(counts, baseline, |it| it.errors);
            }
        }
        samples
    }

    fn inconclusive_reason(
        &self,
        record: &StagedRecord,
        samples: &BTreeMap<(ServiceName, u32), CanaryMetrics>,
        gaps: &[ReportingGap],
    ) -> Option<String> {
        // Any cluster's gateways may count calls that the stage serves.
        let matters = |gap: &&ReportingGap| {
            let is_reached = gap.cluster.as_ref().is_some_and(|it| record.has_reached(it));
            gap.gateway.is_some() && (record.acts_at_destination || is_reached)
        };
        if let Some(gap) = gaps.iter().find(matters) {
            return Some(format!("metrics are missing: {}", gap.text));
        }
        let plan = &record.plan;
        if self.requests < plan.requests {
            let (stage, count, needed) =
                (plan.stage_name(record.step), self.requests, plan.requests);
            return Some(format!("too few requests to judge in {stage}: {count} of {needed}"));
        }
        let mut total = CanaryMetrics::default();
        for (_, sample) in samples.iter().filter(|(key, _)| is_judged(record, key.1)) {
            total.canary.merge(&sample.canary);
            total.baseline.merge(&sample.baseline);
        }
        guard::undecided_reason(&plan.guards, plan.requests.min(total.canary.requests), &total)
    }
}

/// The status of a staged change, as the API returns it. One that has ended has no assessment.
pub fn status(record: &StagedRecord, assessment: Option<Assessment>) -> StagedChange {
    let requests = assessment.as_ref().map(|it| it.requests);
    let waits_for = assessment.map(|it| it.action.into_reason());
    StagedChange {
        services: record.services.iter().cloned().collect(),
        objects: record.objects.iter().map(|object| object.key.clone()).collect(),
        plan: record.plan.clone(),
        phase: record.phase,
        halted: record.is_halted(),
        step: record.step,
        began: record.began,
        began_at: record.began_at,
        since: record.since,
        why: record.why.clone().or(waits_for).unwrap_or_default(),
        requests,
    }
}

/// For `explain`: the version of each object that is in force in each cluster, while a staged
/// change of the service is under way.
pub fn explain_versions(state: &State, service: &ServiceName) -> Vec<ExplainStep> {
    let version = |resource: Option<&Resource>| match resource {
        Some(resource) => {
            format!("generation {}", resource.metadata.generation.unwrap_or_default())
        }
        None => "no such object".into(),
    };
    let mut steps = Vec::new();
    for (_, record) in state.active_staged_changes().filter(|it| it.1.services.contains(service)) {
        let clusters = state.clusters().map(|cluster| cluster.name);
        let (reached, others): (Vec<_>, Vec<_>) = clusters.partition(|it| record.has_reached(it));
        for object in &record.objects {
            let new = (state.resource(&object.key), "new", &reached);
            let previous = (object.previous.as_ref(), "previous", &others);
            let mut text = format!("{} is at {}", object.key, record.describe_stage());
            for (resource, which, clusters) in [new, previous] {
                if !clusters.is_empty() {
                    let names = abbreviate(clusters, limits::STAGED_NAMES_SHOWN_MAX);
                    text += &format!("; {which} version ({}) in {names}", version(resource));
                }
            }
            steps.push(ExplainStep { stage: "staged".into(), text });
        }
    }
    steps
}

impl Assessment {
    /// The transition that the leader should propose, if any.
    pub fn into_transition(self) -> Option<RolloutTransition> {
        match self.action {
            NextAction::Wait(_) => None,
            NextAction::Propose(order) => Some(order),
        }
    }
}

/// The watched service that a flow calls, and the first stage that can affect it.
fn sample_key<'a>(
    record: &'a StagedRecord,
    flow: &FlowSelector<'_>,
) -> Option<(&'a ServiceName, u32)> {
    let mut names = flow.service.into_iter().chain(flow.backend);
    let service = names.find_map(|it| record.services.get(it).or(record.subsets.get(it)))?;
    // A call that the caller's own cluster refuses has no destination.
    let destination = record.acts_at_destination.then(|| flow.to.unwrap_or(flow.from));
    let clusters = record.acts_at_source.then_some(flow.from).into_iter().chain(destination);
    Some((service, clusters.map(|cluster| record.plan.stage_of(cluster)).min()?))
}

/// Whether a stage's requests count towards those that the current one needs. The clusters that are
/// left at the end may have no part in the service, so `rest` counts those of all.
fn is_judged(record: &StagedRecord, stage: u32) -> bool {
    stage == record.step
        || (record.is_last_step() && record.plan.stages.last() == Some(&Stage::Rest))
}

/// Removes the denials that the author has accepted.
fn without_accepted(
    record: &StagedRecord,
    flow: &FlowSelector<'_>,
    mut counts: TrafficCounts,
) -> TrafficCounts {
    let denied = guard::access_denials(&counts);
    let caller = || flow.caller.map_or_else(|| flow.from.to_string(), ToString::to_string);
    if denied > 0 && record.plan.accept_denied.contains(&caller()) {
        counts.requests = counts.requests.saturating_sub(denied);
        counts.refused = counts.refused.saturating_sub(denied);
        counts.refused_by.retain(|code, _| !guard::ACCESS_DENIALS.contains(code));
    }
    counts
}

/// Describes a gateway that should serve the current stage, and does not yet.
fn lagging_gateway(record: &StagedRecord, subscribers: &[SubscriberStatus]) -> Option<String> {
    let is_concerned = |it: &&SubscriberStatus| {
        matches!(it.role, Role::Gateway | Role::Edge) && record.has_reached(&it.cluster)
    };
    let concerned: Vec<SubscriberStatus> =
        subscribers.iter().filter(is_concerned).cloned().collect();
    let missing = liveness::convergence(record.stepped, &concerned, Vec::new()).missing;
    let SubscriberStatus { id, cluster, .. } = missing.first()?;
    Some(format!("gateway {id} of {cluster} has not acknowledged the change"))
}

#[cfg(test)]
mod tests;
