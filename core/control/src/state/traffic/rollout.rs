//! Rollout state. One command applies a step's weights and updates the rollout's record, so a new
//! leader always finds the two consistent.

mod service;

use std::collections::BTreeMap;
use std::time::Duration;

use rialto_types::id::{ClusterName, ResourceName, Revision, ServiceName, Timestamp};
use rialto_types::object::{Document, Key, Resource};
use rialto_types::ordered::{CollectTree as _, SharedSort as _};
use rialto_types::resource::rollout::{RolloutControl, RolloutPhase, RolloutPlan};
use rialto_types::resource::route::BackendRef;
use serde::{Deserialize, Serialize};

use self::service::RolloutScope;
use super::shift::{has_parent, shift_error};
use crate::limits;
use crate::state::{Action, ApplyContext, ApplyError, Effect, State, Success};

/// Prefix of the actor of a rollout's automatic changes; the service's name follows.
pub const ACTOR: &str = "rollout:";

/// The stored record of a service's latest rollout.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RolloutRecord {
    /// The backend that traffic moves to.
    pub to: BackendRef,
    pub plan: RolloutPlan,
    pub began: Revision,
    pub began_at: Timestamp,
    /// The backends and weights before the rollout.
    pub before: Vec<BackendRef>,
    /// The route that is rewritten.
    route: Key,
    /// If this rollout created the route, the route's version after the last step.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    made: Option<Revision>,
    /// The current step, counted from 1.
    pub step: u32,
    /// When the current step began, or when the rollout ended.
    pub since: Timestamp,
    pub phase: RolloutPhase,
    /// Why it ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub why: Option<String>,
    /// Absent from rollouts of formats before the eighth, which move one rule of `route`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    scope: Option<RolloutScope>,
}

/// A state transition of a rollout.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub enum RolloutTransition {
    /// From the leader: begin this step.
    Step(u32),
    /// From the leader: the last step passed.
    Finish,
    /// From the leader: roll back, because a guard was violated or the deadline passed.
    GoBack { why: String },
    /// From the leader: abandon the rollout, because the weights were changed manually.
    GiveUp { why: String },
    /// From a user: pause, resume or stop.
    Steer(RolloutControl),
}

impl RolloutRecord {
    /// The percentage of traffic that `to` gets at the current step.
    pub fn percent(&self) -> u8 {
        let step = usize::try_from(self.step).unwrap_or(usize::MAX);
        self.plan.steps.get(step.saturating_sub(1)).copied().unwrap_or_default()
    }

    pub fn is_last_step(&self) -> bool {
        usize::try_from(self.step).is_ok_and(|step| step >= self.plan.steps.len())
    }

    pub fn weights_before(&self) -> BTreeMap<ResourceName, u32> {
        weights_by_name(&self.before)
    }

    /// The longest that a step may last.
    pub fn deadline(&self) -> Option<Duration> {
        self.scope.as_ref().map(|scope| scope.deadline)
    }

    /// When the current step's deadline began to run: at its start, or after the last pause.
    pub fn running_since(&self) -> Timestamp {
        let resumed = self.scope.as_ref().and_then(|scope| scope.resumed);
        resumed.map_or(self.since, |resumed| resumed.max(self.since))
    }

    /// A rule's weights at the current step. The other backends share the rest in their old ratio.
    fn step_weights(&self, before: &[BackendRef]) -> Vec<BackendRef> {
        let percent = u64::from(self.percent());
        let others = before.iter().filter(|backend| !is_same_backend(backend, &self.to));
        let others: Vec<&BackendRef> = others.collect();
        let total: u64 = others.iter().map(|backend| u64::from(backend.weight)).sum();
        let rest = others.iter().map(|backend| u64::from(backend.weight) * (100 - percent));
        let weights = normalize_weights(rest.chain([percent * total]).collect());
        let backends = others.into_iter().chain([&self.to]).zip(weights);
        backends.map(|(backend, weight)| BackendRef { weight, ..backend.clone() }).collect()
    }
}

/// Reduces weights to small numbers in the same ratio, summing to 100 where possible.
fn normalize_weights(mut weights: Vec<u64>) -> Vec<u32> {
    let divisor = weights.iter().fold(0, |one, other| greatest_common_divisor(one, *other)).max(1);
    let total = weights.iter().sum::<u64>() / divisor;
    let factor = if total > 0 && 100 % total == 0 { 100 / total } else { 1 };
    weights.iter_mut().for_each(|weight| *weight = *weight / divisor * factor);
    let most = weights.iter().copied().max().unwrap_or(0);
    let max = u64::from(limits::ROUTE_WEIGHT_MAX);
    let bounded = |weight: u64| match weight {
        0 => 0,
        weight if most > max => (weight * max / most).max(1),
        weight => weight,
    };
    weights.into_iter().map(|weight| u32::try_from(bounded(weight)).unwrap_or(u32::MAX)).collect()
}

fn greatest_common_divisor(one: u64, other: u64) -> u64 {
    if other == 0 { one } else { greatest_common_divisor(other, one % other) }
}

pub(super) fn is_same_backend(one: &BackendRef, other: &BackendRef) -> bool {
    one.name == other.name && one.cluster == other.cluster
}

fn weights_by_name(backends: &[BackendRef]) -> BTreeMap<ResourceName, u32> {
    backends.iter().map(|backend| (backend.shift_name(), backend.weight)).collect_tree()
}

impl State {
    pub fn rollout(&self, service: &ServiceName) -> Option<&RolloutRecord> {
        self.rollouts.get(service)
    }

    /// All rollouts, including recently finished ones.
    pub fn rollouts(&self) -> impl Iterator<Item = (&ServiceName, &RolloutRecord)> {
        self.rollouts.iter()
    }

    /// Describes who changed the weights manually since the last step, if anyone did.
    pub fn manual_change(&self, service: &ServiceName) -> Option<String> {
        let rollout = self.rollouts.get(service)?;
        if self.has_expected_weights(service, rollout) {
            return None;
        }
        let routes_it = |document: Option<&Document>| {
            let route = document.cloned().and_then(|it| it.into_resource().ok());
            route.is_some_and(|route| has_parent(&route, service))
        };
        let own = format!("{ACTOR}{service}");
        let later = self.history_entries().take_while(|entry| entry.revision > rollout.began);
        let by = later.filter(|entry| entry.actor != own).find(|entry| {
            entry
                .changes
                .iter()
                .any(|it| routes_it(it.before.as_deref()) || routes_it(it.after.as_deref()))
        });
        Some(match by {
            Some(entry) => format!(
                "{} changed the weights by hand at {} ({})",
                entry.actor, entry.revision, entry.summary
            ),
            None => "the weights were changed by hand".into(),
        })
    }

    /// Builds the command for a user's request to pause, resume or stop a service's rollout.
    pub fn control_action(
        &self,
        service: &ServiceName,
        steer: RolloutControl,
    ) -> Result<Action, ApplyError> {
        let rollout = self.rollouts.get(service).ok_or_else(|| no_active_rollout(service))?;
        let parent = service.clone();
        let began = rollout.began;
        Ok(Action::SteerRollout { parent, began, order: RolloutTransition::Steer(steer) })
    }

    fn has_expected_weights(&self, service: &ServiceName, rollout: &RolloutRecord) -> bool {
        if let Some(scope) = &rollout.scope {
            return self.has_step_weights(rollout, scope);
        }
        let current = self.single_rule_backends(service);
        current.is_ok_and(|current| {
            active_weights(&current) == active_weights(&rollout.step_weights(&rollout.before))
        })
    }

    fn check_new_rollout(
        &self,
        parent: &ServiceName,
        plan: &RolloutPlan,
    ) -> Result<(), ApplyError> {
        if let Err(error) = plan.check() {
            let hint = "`rialto shift --help` has examples";
            return Err(shift_error(parent, error.to_string(), hint));
        }
        if self.rollouts.get(parent).is_some_and(|current| current.phase.is_active()) {
            let reason = "a rollout of it is under way".into();
            return Err(shift_error(parent, reason, "`rialto rollout stop` ends it"));
        }
        // The first step would write the route, and so put its staged version in force everywhere.
        for object in self.active_staged_changes().flat_map(|(_, record)| &record.objects) {
            let mut versions = object.previous.iter().chain(self.objects.get(&object.key));
            if versions.any(|route| has_parent(route, parent)) {
                let reason = format!("a staged change of {} is under way", object.key);
                let hint = "wait for it with `rialto rollout wait`, or stop it";
                return Err(shift_error(parent, reason, hint));
            }
        }
        Ok(())
    }

    pub(in crate::state) fn begin_rollout(
        &mut self,
        parent: &ServiceName,
        to: BackendRef,
        plan: RolloutPlan,
        at: ApplyContext,
    ) -> Result<Effect, ApplyError> {
        self.check_new_rollout(parent, &plan)?;
        let makes_route = self.only_route(parent)?.is_none();
        let before = self.single_rule_backends(parent)?;
        let mut rollout = RolloutRecord::new(parent, to, plan, before, at);
        if !has_other_backends(&rollout.before, &rollout.to) {
            return Err(nothing_to_move(parent, &rollout.to));
        }
        self.make_room_for_rollout(parent)?;
        let mut effect = self.apply_step(parent, &rollout, at)?;
        let route = self.only_route(parent)?.map(Resource::key);
        rollout.route = route.unwrap_or(rollout.route);
        rollout.made = makes_route.then_some(at.revision);
        effect.summary = start_summary(parent, &rollout);
        self.rollouts.insert(parent.clone(), rollout);
        Ok(effect)
    }

    /// Shifts traffic to the weights of the current step.
    fn apply_step(
        &mut self,
        parent: &ServiceName,
        rollout: &RolloutRecord,
        at: ApplyContext,
    ) -> Result<Effect, ApplyError> {
        if let Some(scope) = &rollout.scope {
            return Ok(self.rewrite_rules(scope.step_backends(rollout), &[], &[], at).audited());
        }
        let backends = rollout.step_weights(&rollout.before);
        Ok(self.split_traffic(parent, &weights_by_name(&backends), backends, at)?.audited())
    }

    /// At `ROLLOUTS_MAX`, evicts the rollout that finished first.
    fn make_room_for_rollout(&mut self, parent: &ServiceName) -> Result<(), ApplyError> {
        if self.rollouts.len() < limits::ROLLOUTS_MAX || self.rollouts.contains_key(parent) {
            return Ok(());
        }
        let ended = self.rollouts.iter().filter(|(_, current)| !current.phase.is_active());
        let first =
            ended.min_by_key(|(_, current)| current.since).map(|(service, _)| service.clone());
        let Some(first) = first else {
            let reason = format!("{} rollouts are under way", limits::ROLLOUTS_MAX);
            return Err(shift_error(parent, reason, "wait until some of them end"));
        };
        self.rollouts.remove(&first);
        Ok(())
    }

    pub(in crate::state) fn transition_rollout(
        &mut self,
        parent: &ServiceName,
        began: Revision,
        order: RolloutTransition,
        at: ApplyContext,
    ) -> Result<Effect, ApplyError> {
        let current = self.rollouts.get(parent).filter(|current| current.began == began);
        let mut rollout = current.ok_or_else(|| no_active_rollout(parent))?.clone();
        if !rollout.phase.is_active() {
            return self.remove_finished(parent, &rollout, &order);
        }
        let is_unmodified = self.has_expected_weights(parent, &rollout);
        let can_advance = is_unmodified && rollout.phase == RolloutPhase::Running;
        let audit_only = || Effect::new(Success::Accepted, String::new()).audited();
        let (mut effect, what) = match order {
            RolloutTransition::Step(step) => {
                let is_next = step == rollout.step + 1 && !rollout.is_last_step();
                if !is_next || !can_advance {
                    return Err(stale_transition(parent));
                }
                (rollout.step, rollout.since) = (step, at.proposed_at);
                // A rollback keeps a route that a user has edited.
                let is_ours = self.owns_unedited_route(&rollout);
                let effect = self.apply_step(parent, &rollout, at)?;
                rollout.made = is_ours.then_some(at.revision);
                let what = format!("gets {}%", rollout.percent());
                (effect, what)
            }
            RolloutTransition::Finish if !can_advance => return Err(stale_transition(parent)),
            RolloutTransition::Finish => {
                let unmoved = rollout.scope.iter().flat_map(|scope| &scope.unmoved);
                let unmoved: String = unmoved.map(|what| format!("; not moved: {what}")).collect();
                let why = format!("the last step held, {}%{unmoved}", rollout.percent());
                (audit_only(), rollout.end(RolloutPhase::Done, "is done", why, at))
            }
            RolloutTransition::GoBack { .. } if !is_unmodified => {
                return Err(stale_transition(parent));
            }
            RolloutTransition::GoBack { why } => {
                let effect = self.roll_back(parent, &rollout, at)?;
                (effect, rollout.end(RolloutPhase::WentBack, "went back", why, at))
            }
            RolloutTransition::GiveUp { why } => {
                (audit_only(), rollout.end(RolloutPhase::GivenUp, "is given up", why, at))
            }
            RolloutTransition::Steer(RolloutControl::Pause) => {
                rollout.phase = RolloutPhase::Paused;
                (audit_only(), "pauses".into())
            }
            RolloutTransition::Steer(RolloutControl::Resume) => {
                rollout.resume(at);
                (audit_only(), "goes on".into())
            }
            RolloutTransition::Steer(RolloutControl::Stop) if is_unmodified => {
                let effect = self.roll_back(parent, &rollout, at)?;
                let why = "the weights are those from before".into();
                (effect, rollout.end(RolloutPhase::Stopped, "is stopped", why, at))
            }
            RolloutTransition::Steer(RolloutControl::Stop | RolloutControl::Keep) => {
                let why = "the weights stay as they are".into();
                (audit_only(), rollout.end(RolloutPhase::Stopped, "is stopped", why, at))
            }
        };
        effect.summary = history_summary(parent, &rollout, &what);
        self.rollouts.insert(parent.clone(), rollout);
        Ok(effect)
    }

    /// Deletes a finished rollout's record on a stop request, and rejects any other transition.
    fn remove_finished(
        &mut self,
        parent: &ServiceName,
        ended: &RolloutRecord,
        order: &RolloutTransition,
    ) -> Result<Effect, ApplyError> {
        if !matches!(order, RolloutTransition::Steer(RolloutControl::Stop | RolloutControl::Keep)) {
            return Err(no_active_rollout(parent));
        }
        self.rollouts.remove(parent);
        Ok(Effect::new(Success::Accepted, history_summary(parent, ended, "is forgotten")).audited())
    }

    /// Whether the rollout created its route and nobody has edited it since.
    fn owns_unedited_route(&self, rollout: &RolloutRecord) -> bool {
        let current = self.objects.get(&rollout.route);
        let version = current.and_then(|current| current.metadata.resource_version);
        rollout.made.is_some() && version == rollout.made
    }

    /// Restores the old weights, or deletes the route if the rollout created it and it is unedited.
    fn roll_back(
        &mut self,
        parent: &ServiceName,
        rollout: &RolloutRecord,
        at: ApplyContext,
    ) -> Result<Effect, ApplyError> {
        if let Some(scope) = &rollout.scope {
            return Ok(self.restore_rules(parent, scope, at).audited());
        }
        if self.owns_unedited_route(rollout) {
            return Ok(self.remove_object(&rollout.route).audited());
        }
        let before = rollout.before.clone();
        Ok(self.split_traffic(parent, &weights_by_name(&before), before, at)?.audited())
    }
}

impl RolloutRecord {
    /// Creates a rollout at its first step.
    fn new(
        parent: &ServiceName,
        to: BackendRef,
        plan: RolloutPlan,
        before: Vec<BackendRef>,
        at: ApplyContext,
    ) -> Self {
        Self {
            before,
            route: crate::state::service_key(parent.clone()),
            made: None,
            to,
            plan,
            began: at.revision,
            began_at: at.proposed_at,
            step: 1,
            since: at.proposed_at,
            phase: RolloutPhase::Running,
            why: None,
            scope: None,
        }
    }

    fn resume(&mut self, at: ApplyContext) {
        if let (RolloutPhase::Paused, Some(scope)) = (self.phase, &mut self.scope) {
            scope.resumed = Some(at.proposed_at);
        }
        self.phase = RolloutPhase::Running;
    }

    /// Ends the rollout and returns the text for the history.
    fn end(&mut self, phase: RolloutPhase, what: &str, why: String, at: ApplyContext) -> String {
        let summary = format!("{what}: {why}");
        (self.phase, self.since, self.why) = (phase, at.proposed_at, Some(why));
        summary
    }
}

/// The backends with a non-zero weight, sorted for comparison.
fn active_weights(backends: &[BackendRef]) -> Vec<(&ResourceName, Option<&ClusterName>, u32)> {
    let serving = backends.iter().filter(|backend| backend.weight > 0);
    let mut serving: Vec<_> =
        serving.map(|it| (&it.name, it.cluster.as_ref(), it.weight)).collect();
    serving.shared_sort();
    serving
}

/// Whether any backend but `to` gets traffic.
fn has_other_backends(backends: &[BackendRef], to: &BackendRef) -> bool {
    backends.iter().any(|current| current.weight > 0 && !is_same_backend(current, to))
}

fn nothing_to_move(parent: &ServiceName, to: &BackendRef) -> ApplyError {
    let reason = format!("nobody but {} gets its traffic", to.shift_name());
    shift_error(parent, reason, "name the backend that is to take over")
}

fn start_summary(parent: &ServiceName, rollout: &RolloutRecord) -> String {
    let steps: Vec<String> = rollout.plan.steps.iter().map(|it| format!("{it}%")).collect();
    history_summary(parent, rollout, &format!("begins, by {}", steps.join(", ")))
}

fn history_summary(parent: &ServiceName, rollout: &RolloutRecord, what: &str) -> String {
    format!("rollout of {parent} to {} {what}", rollout.to.shift_name())
}

fn no_active_rollout(parent: &ServiceName) -> ApplyError {
    let hint = "`rialto rollout` lists them";
    shift_error(parent, "no such rollout of it is under way".into(), hint)
}

fn stale_transition(parent: &ServiceName) -> ApplyError {
    let reason = "its rollout is no longer where it was".into();
    shift_error(parent, reason, "`rialto rollout` says where")
}
