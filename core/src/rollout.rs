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
mod watch;

use std::time::Duration;

use rialto_types::duration;
use rialto_types::id::{ServiceName, Timestamp};
use rialto_types::rollout::{self, Phase};

use crate::state::State;
use crate::state::rollout::{Order, Rollout};

pub use watch::{Seen, Watch};

/// What is to be done.
#[derive(Debug, Clone, PartialEq)]
pub enum Next {
    /// Nothing yet, for this reason.
    Wait(String),
    Order(Order),
}

/// Decides about a rollout that has not ended. `by_hand` says who changed the weights, if somebody
/// did.
pub fn next(rollout: &Rollout, by_hand: Option<String>, seen: &Seen, now: Timestamp) -> Next {
    if let Some(why) = by_hand {
        return Next::Order(Order::GiveUp { why });
    }
    let is_settled = watch::watched(rollout, now).is_some();
    let plan = &rollout.plan;
    if let Some(why) = guard::broken(plan, seen).filter(|_| is_settled) {
        return Next::Order(Order::GoBack { why });
    }
    if rollout.phase == Phase::Paused {
        return Next::Wait("it is paused; the guards go on watching".into());
    }
    if !plan.guards.is_empty()
        && let Some(why) = unjudged(rollout, seen, is_settled)
    {
        let is_over = |deadline: &Duration| rollout.running_since().age(now) >= *deadline;
        let Some(deadline) = rollout.deadline().filter(is_over) else { return Next::Wait(why) };
        let (step, deadline) = (rollout.step, duration::format(deadline));
        let why = format!("step {step} reached its deadline of {deadline} (`--deadline`): {why}");
        return Next::Order(Order::GoBack { why });
    }
    let left = plan.every.saturating_sub(rollout.since.age(now));
    if !left.is_zero() {
        return Next::Wait(format!("this step lasts another {}", about(left)));
    }
    Next::Order(if rollout.is_last_step() { Order::Finish } else { Order::Step(rollout.step + 1) })
}

/// In whole seconds, of more than two minutes in whole minutes.
fn about(left: Duration) -> String {
    let unit = if left > Duration::from_secs(120) { 60 } else { 1 };
    duration::format(Duration::from_secs(left.as_secs().max(1).next_multiple_of(unit)))
}

/// Why the guards cannot say that the backend is well.
fn unjudged(rollout: &Rollout, seen: &Seen, is_settled: bool) -> Option<String> {
    if !is_settled {
        return Some("gateways learn of this step".into());
    }
    if let Some(silent) = &seen.silent {
        return Some(format!("figures are missing: {silent}"));
    }
    if seen.rates.is_none() {
        return Some("figures are missing: no gateway tells what it carries".into());
    }
    guard::undecided(&rollout.plan, seen)
}

/// What people are told of a service's rollout.
pub fn shown(
    state: &State,
    service: &ServiceName,
    rollout: &Rollout,
    seen: &Seen,
    now: Timestamp,
) -> rollout::Rollout {
    let why = match (&rollout.why, rollout.phase.is_open()) {
        (Some(why), false) => why.clone(),
        (None, _) | (Some(_), true) => {
            match next(rollout, state.changed_by_hand(service), seen, now) {
                Next::Wait(why) | Next::Order(Order::GoBack { why } | Order::GiveUp { why }) => why,
                Next::Order(Order::Step(_) | Order::Finish | Order::Steer(_)) => {
                    "the leader is about to go on".into()
                }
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
        rates: seen.rates.clone(),
    }
}

#[cfg(test)]
mod tests;
