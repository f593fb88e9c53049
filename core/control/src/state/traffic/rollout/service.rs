//! A rollout of a whole service: the rules that it moves, and how they are restored.

use std::collections::BTreeSet;
use std::time::Duration;

use rialto_types::api::HistoryEntry;
use rialto_types::duration;
use rialto_types::format::Format;
use rialto_types::id::{ServiceName, Timestamp};
use rialto_types::object::{Key, Resource};
use rialto_types::resource::rollout::RolloutPlan;
use rialto_types::resource::route::BackendRef;
use serde::{Deserialize, Serialize};

use super::{
    RolloutRecord, active_weights, has_other_backends, nothing_to_move, shift_error, start_summary,
};
use crate::limits;
use crate::state::traffic::shift::ShiftProposal;
use crate::state::traffic::shift::rules::{self, RuleId};
use crate::state::{Action, ApplyContext, ApplyError, Effect, State};

/// The rules that a rollout moves, and its step deadline.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct RolloutScope {
    rules: Vec<MovedRule>,
    /// Routes that the rollout created; a rollback deletes them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    created: Vec<Key>,
    /// One message for each rule or port that is not moved.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) unmoved: Vec<String>,
    #[serde(with = "duration")]
    pub(super) deadline: Duration,
    /// When the last pause ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) resumed: Option<Timestamp>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct MovedRule {
    rule: RuleId,
    before: Vec<BackendRef>,
}

impl RolloutScope {
    /// The backends of each rule at the rollout's current step.
    pub(super) fn step_backends(&self, rollout: &RolloutRecord) -> Vec<(RuleId, Vec<BackendRef>)> {
        let step = |moved: &MovedRule| {
            let backends = rollout.step_weights(&moved.before);
            (
                moved.rule.clone(),
                crate::state::traffic::shift::with_weights(&moved.before, backends),
            )
        };
        self.rules.iter().map(step).collect()
    }
}

impl State {
    /// The command that begins a rollout while the control plane stores format `stored`.
    pub fn propose_rollout(
        &self,
        parent: &ServiceName,
        to: BackendRef,
        plan: RolloutPlan,
        deadline: Option<Duration>,
        stored: Format,
    ) -> ShiftProposal {
        let warnings = self.shift_warnings(parent, std::slice::from_ref(&to), stored);
        let is_single = deadline.is_none() && self.shifts_single_rule(parent, stored);
        let parent = parent.clone();
        let action = if is_single {
            Action::BeginRollout { parent, to, plan }
        } else {
            let default = plan.every.saturating_add(limits::ROLLOUT_OVERTIME_DEFAULT);
            Action::BeginServiceRollout { parent, to, plan, deadline: deadline.unwrap_or(default) }
        };
        ShiftProposal { action, warnings }
    }

    pub(in crate::state) fn begin_service_rollout(
        &mut self,
        parent: &ServiceName,
        to: BackendRef,
        plan: RolloutPlan,
        deadline: Duration,
        at: ApplyContext,
    ) -> Result<Effect, ApplyError> {
        self.check_new_rollout(parent, &plan)?;
        if deadline < plan.every {
            let reason = format!("`deadline`: expected at least {}", duration::format(plan.every));
            return Err(shift_error(parent, reason, "a step lasts at least as long as `every`"));
        }
        let shift = self.plan_shift(parent, std::slice::from_ref(&to))?;
        let moved = shift.moved.into_iter().filter(|rule| has_other_backends(&rule.backends, &to));
        let rules = moved.map(|rule| MovedRule { rule: rule.id, before: rule.backends });
        let rules: Vec<MovedRule> = rules.collect();
        let Some(first) = rules.first() else { return Err(nothing_to_move(parent, &to)) };
        let max = limits::ROUTE_BACKENDS_MAX;
        let others = |moved: &MovedRule| {
            moved.before.iter().filter(|backend| !super::is_same_backend(backend, &to)).count()
        };
        if rules.iter().any(|moved| others(moved) >= max) {
            let reason = format!("a rule would have more than {max} backends");
            return Err(shift_error(parent, reason, "remove backends that get no traffic"));
        }
        self.make_room_for_rollout(parent)?;

        let mut rollout = RolloutRecord::new(parent, to, plan, first.before.clone(), at);
        rollout.route = first.rule.route.clone();
        let created = shift.created.iter().map(Resource::key).collect();
        let scope =
            RolloutScope { rules, created, unmoved: shift.unmoved, deadline, resumed: None };
        let mut effect =
            self.rewrite_rules(scope.step_backends(&rollout), &shift.created, &[], at).audited();
        effect.summary = start_summary(parent, &rollout);
        rollout.scope = Some(scope);
        self.rollouts.insert(parent.clone(), rollout);
        Ok(effect)
    }

    /// Whether the leader should leave a rollout alone, because a cluster has just withdrawn its
    /// route and may be about to create it again.
    pub fn awaits_stated_route(&self, service: &ServiceName, now: Timestamp) -> bool {
        let scope = self.rollouts.get(service).and_then(|rollout| rollout.scope.as_ref());
        let routes = scope.into_iter().flat_map(|it| &it.rules).map(|moved| &moved.rule.route);
        routes.filter(|key| self.objects.get(key).is_none()).any(|key| {
            let is_recent =
                |entry: &&HistoryEntry| entry.time.age(now) < limits::ROLLOUT_ROUTE_GRACE;
            let mut changes =
                self.history_entries().take_while(is_recent).flat_map(|it| &it.changes);
            changes.find(|change| change.key == *key).is_some_and(|change| change.is_stated())
        })
    }

    /// Gives a stated route that was deleted and created again the weights of the current step, if
    /// it has those from before the rollout.
    pub(in crate::state) fn resume_rollouts(&self, route: &mut Resource) {
        let services: BTreeSet<ServiceName> = route.services().collect();
        let rollouts = services.iter().filter_map(|service| self.rollouts.get(service));
        for rollout in rollouts.filter(|rollout| rollout.phase.is_active()) {
            let Some(scope) = &rollout.scope else { continue };
            let stated = rules::from_route(route);
            for (moved, (id, backends)) in scope.rules.iter().zip(scope.step_backends(rollout)) {
                if stated.iter().any(|rule| rule.id == id && rule.backends == moved.before) {
                    rules::set_backends(route, &id, backends);
                }
            }
        }
    }

    /// Whether every rule still has the weights that the last step gave it.
    pub(super) fn has_step_weights(&self, rollout: &RolloutRecord, scope: &RolloutScope) -> bool {
        scope.step_backends(rollout).iter().all(|(id, backends)| {
            let mut current = self.objects.get(&id.route).into_iter().flat_map(rules::from_route);
            current.any(|rule| {
                rule.id == *id && active_weights(&rule.backends) == active_weights(backends)
            })
        })
    }

    /// Restores each rule's backends, and deletes the created routes that are no longer needed.
    pub(super) fn restore_rules(
        &mut self,
        parent: &ServiceName,
        scope: &RolloutScope,
        at: ApplyContext,
    ) -> Effect {
        let removed = scope.created.iter().filter(|key| self.is_removable(parent, key));
        let removed: Vec<Key> = removed.cloned().collect();
        let before = scope.rules.iter().map(|moved| (moved.rule.clone(), moved.before.clone()));
        self.rewrite_rules(before.collect(), &[], &removed, at)
    }
}
