//! What becomes of a rollout next: wait, the next step, back to the weights from before, or done.
//!
//! ```text
//!  Window ──▶ Watch (sums since the step began) ──▶ Seen ──┐
//!                           Rollout (replicated), now ─────┴──▶ next ──▶ Next
//! ```
//!
//! No step is made on metrics that are missing, old or too few. What is known and bad is enough to
//! roll back, and so is a step that reaches its deadline.

mod guard;
mod monitor;

use std::time::Duration;

use rialto_types::duration;
use rialto_types::id::{ServiceName, Timestamp};
use rialto_types::rollout::{self, RolloutPhase};

use crate::state::State;
use crate::state::rollout::{RolloutRecord, RolloutTransition};

pub use monitor::{CanaryMetrics, RolloutMonitor};

/// What is to be done.
#[derive(Debug, Clone, PartialEq)]
pub enum NextAction {
    /// Nothing yet, for this reason.
    Wait(String),
    Propose(RolloutTransition),
}

/// Decides about a rollout that has not ended. `by_hand` says who changed the weights, if somebody
/// did.
pub fn next(
    rollout: &RolloutRecord,
    manual_change: Option<String>,
    metrics: &CanaryMetrics,
    now: Timestamp,
) -> NextAction {
    if let Some(why) = manual_change {
        return NextAction::Propose(RolloutTransition::GiveUp { why });
    }
    let is_settled = monitor::observed_for(rollout, now).is_some();
    let plan = &rollout.plan;
    if let Some(why) = guard::violation(plan, metrics).filter(|_| is_settled) {
        return NextAction::Propose(RolloutTransition::GoBack { why });
    }
    if rollout.phase == RolloutPhase::Paused {
        return NextAction::Wait("it is paused; the guards go on watching".into());
    }
    if !plan.guards.is_empty()
        && let Some(why) = inconclusive_reason(rollout, metrics, is_settled)
    {
        let is_over = |deadline: &Duration| rollout.running_since().age(now) >= *deadline;
        let Some(deadline) = rollout.deadline().filter(is_over) else {
            return NextAction::Wait(why);
        };
        let (step, deadline) = (rollout.step, duration::format(deadline));
        let why = format!("step {step} reached its deadline of {deadline} (`--deadline`): {why}");
        return NextAction::Propose(RolloutTransition::GoBack { why });
    }
    let left = plan.every.saturating_sub(rollout.since.age(now));
    if !left.is_zero() {
        return NextAction::Wait(format!("this step lasts another {}", format_rounded(left)));
    }
    NextAction::Propose(if rollout.is_last_step() {
        RolloutTransition::Finish
    } else {
        RolloutTransition::Step(rollout.step + 1)
    })
}

/// In whole seconds, of more than two minutes in whole minutes.
fn format_rounded(left: Duration) -> String {
    let unit = if left > Duration::from_secs(120) { 60 } else { 1 };
    duration::format(Duration::from_secs(left.as_secs().max(1).next_multiple_of(unit)))
}

/// Why the guards cannot say that the backend is well.
fn inconclusive_reason(
    rollout: &RolloutRecord,
    metrics: &CanaryMetrics,
    is_settled: bool,
) -> Option<String> {
    if !is_settled {
        return Some("gateways learn of this step".into());
    }
    if let Some(silent) = &metrics.missing {
        return Some(format!("figures are missing: {silent}"));
    }
    if metrics.rates.is_none() {
        return Some("figures are missing: no gateway tells what it carries".into());
    }
    guard::undecided(&rollout.plan, metrics)
}

/// What people are told of a service's rollout.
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
            match next(rollout, state.manual_change(service), metrics, now) {
                NextAction::Wait(why)
                | NextAction::Propose(
                    RolloutTransition::GoBack { why } | RolloutTransition::GiveUp { why },
                ) => why,
                NextAction::Propose(
                    RolloutTransition::Step(_)
                    | RolloutTransition::Finish
                    | RolloutTransition::Steer(_),
                ) => "the leader is about to go on".into(),
            }
        }
    };
    rollout::Rollout {
        service: service.clone(),
        to: rollout.to.share_name(),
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
