//! Decides the next action of a rollout: wait, advance, roll back or finish.
//!
//! ```text
//!  traffic window ──▶ RolloutMonitor (sums per step) ──▶ CanaryMetrics ──┐
//!                                        Rollout (replicated), now ──────┴──▶ next_action
//! ```
//!
//! A rollout never advances on missing, stale or insufficient metrics. It rolls back as soon as the
//! available metrics violate a guard, or when a step reaches its deadline. The steps of a
//! [`staged`] change are clusters in place of weights.

pub mod control;
mod guard;
mod monitor;
pub mod staged;

use std::time::Duration;

use rialto_control::state::State;
use rialto_control::state::traffic::rollout::{RolloutRecord, RolloutTransition};
use rialto_types::duration;
use rialto_types::id::{ServiceName, Timestamp};
use rialto_types::resource::rollout::{self, RolloutPhase};

pub use guard::CanaryMetrics;
pub use monitor::RolloutMonitor;

/// What the leader should do with a rollout.
#[derive(Debug, Clone, PartialEq)]
pub enum NextAction {
    /// Do nothing yet, for this reason.
    Wait(String),
    Propose(RolloutTransition),
}

/// Decides the next action of an unfinished rollout. `manual_change` describes who changed the
/// weights manually, if anyone did.
pub fn next_action(
    rollout: &RolloutRecord,
    manual_change: Option<String>,
    metrics: &CanaryMetrics,
    now: Timestamp,
) -> NextAction {
    if let Some(why) = manual_change {
        return NextAction::Propose(RolloutTransition::GiveUp { why });
    }
    let is_settled = monitor::observed_for(rollout.since, now).is_some();
    let plan = &rollout.plan;
    let violation = guard::violation(&plan.guards, plan.requests, metrics)
        .filter(|_| is_settled && metrics.rates.is_some());
    let inconclusive =
        inconclusive_reason(rollout, metrics, is_settled).filter(|_| !plan.guards.is_empty());
    let step = StepState {
        word: "step",
        number: rollout.step,
        is_last: rollout.is_last_step(),
        phase: rollout.phase,
        left: plan.every.saturating_sub(rollout.since.age(now)),
        deadline: rollout.deadline().filter(|it| rollout.running_since().age(now) >= *it),
    };
    decide(step, violation, inconclusive)
}

/// Where a rollout of either kind is.
#[derive(Debug, Clone, Copy)]
struct StepState {
    /// What its steps are called.
    word: &'static str,
    number: u32,
    is_last: bool,
    phase: RolloutPhase,
    /// How much longer the step lasts at least.
    left: Duration,
    /// The step's deadline, once it has passed.
    deadline: Option<Duration>,
}

/// `violation` is why a guard fails, and `inconclusive` why the guards cannot pass yet.
fn decide(step: StepState, violation: Option<String>, inconclusive: Option<String>) -> NextAction {
    if let Some(why) = violation {
        return NextAction::Propose(RolloutTransition::GoBack { why });
    }
    if step.phase == RolloutPhase::Paused {
        return NextAction::Wait("it is paused; the guards go on watching".into());
    }
    if let Some(why) = inconclusive {
        let Some(deadline) = step.deadline else { return NextAction::Wait(why) };
        let (step, deadline) =
            (format!("{} {}", step.word, step.number), duration::format(deadline));
        let why = format!("{step} reached its deadline of {deadline} (`--deadline`): {why}");
        return NextAction::Propose(RolloutTransition::GoBack { why });
    }
    if !step.left.is_zero() {
        return NextAction::Wait(format!(
            "this {} lasts another {}",
            step.word,
            format_rounded(step.left)
        ));
    }
    NextAction::Propose(if step.is_last {
        RolloutTransition::Finish
    } else {
        RolloutTransition::Step(step.number + 1)
    })
}

impl NextAction {
    /// What a status says about a rollout that has this next action.
    fn into_reason(self) -> String {
        use RolloutTransition::{Finish, GiveUp, GoBack, Steer, Step};
        match self {
            Self::Wait(why) | Self::Propose(GoBack { why } | GiveUp { why }) => why,
            Self::Propose(Step(_) | Finish | Steer(_)) => "the leader is about to go on".into(),
        }
    }
}

/// Rounds up to whole seconds, or to whole minutes above two minutes.
fn format_rounded(left: Duration) -> String {
    let unit = if left > Duration::from_secs(120) { 60 } else { 1 };
    duration::format(Duration::from_secs(left.as_secs().max(1).next_multiple_of(unit)))
}

/// The reason why the guards cannot pass the new backend yet, if there is one.
fn inconclusive_reason(
    rollout: &RolloutRecord,
    metrics: &CanaryMetrics,
    is_settled: bool,
) -> Option<String> {
    if !is_settled {
        return Some("gateways learn of this step".into());
    }
    if let Some(silent) = &metrics.reporting_gap {
        return Some(format!("figures are missing: {silent}"));
    }
    if metrics.rates.is_none() {
        return Some("figures are missing: no gateway tells what it carries".into());
    }
    guard::undecided_reason(&rollout.plan.guards, rollout.plan.requests, metrics)
}

/// The status of a service's rollout, as the API returns it.
pub fn status(
    state: &State,
    service: &ServiceName,
    rollout: &RolloutRecord,
    metrics: &CanaryMetrics,
    now: Timestamp,
) -> rollout::Rollout {
    let why = match (&rollout.why, rollout.phase.is_active()) {
        (Some(why), false) => why.clone(),
        (None, _) | (Some(_), true) => {
            next_action(rollout, state.manual_change(service), metrics, now).into_reason()
        }
    };
    rollout::Rollout {
        service: service.clone(),
        to: rollout.to.shift_name(),
        plan: rollout.plan.clone(),
        deadline: rollout.deadline(),
        phase: rollout.phase,
        step: rollout.step,
        percent: rollout.percent(),
        began: rollout.began,
        began_at: rollout.began_at,
        since: rollout.since,
        before: rollout.weights_before(),
        why,
        rates: metrics.rates.clone(),
    }
}

#[cfg(test)]
mod tests;
