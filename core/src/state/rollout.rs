//! Rollouts: each step is an ordinary shift, and the record of where it stands changes with it, in
//! one command. So no leader can find the weights of one step beside the record of another.

mod service;

use std::collections::BTreeMap;
use std::time::Duration;

use crate::limits;
use rialto_types::id::{ClusterName, ResourceName, Revision, ServiceName, Timestamp};
use rialto_types::object::{Document, Key, Resource};
use rialto_types::rollout::{Phase, Plan, Steer};
use rialto_types::route::BackendRef;
use serde::{Deserialize, Serialize};

use self::service::Scope;
use super::shift::has_parent;
use super::{Action, At, Done, Effect, Refused, State};

/// Before the service's name: who does what a rollout does by itself.
pub const ACTOR: &str = "rollout:";

/// What is kept of a service's last rollout.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Rollout {
    /// Who is to get the traffic.
    pub to: BackendRef,
    pub plan: Plan,
    pub began: Revision,
    pub began_at: Timestamp,
    /// The backends and weights from before.
    pub before: Vec<BackendRef>,
    /// The route that is rewritten.
    route: Key,
    /// The version in which the last step left a route that this rollout made.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    made: Option<Revision>,
    /// The present step, the first being 1.
    pub step: u32,
    /// When the present step began; if it has ended, when it did.
    pub since: Timestamp,
    pub phase: Phase,
    /// Why it ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub why: Option<String>,
    /// Absent from rollouts of formats before the eighth, which move one rule of `route`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    scope: Option<Scope>,
}

/// What becomes of a rollout next.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub enum Order {
    /// The leader: this step begins.
    Step(u32),
    /// The leader: the last step held.
    Finish,
    /// The leader: a guard broke.
    GoBack { why: String },
    /// The leader: somebody changed the weights by hand.
    GiveUp { why: String },
    /// A person.
    Steer(Steer),
}

impl Rollout {
    /// The share of `to` at the present step.
    pub fn percent(&self) -> u8 {
        let step = usize::try_from(self.step).unwrap_or(usize::MAX);
        self.plan.steps.get(step.saturating_sub(1)).copied().unwrap_or_default()
    }

    pub fn is_last_step(&self) -> bool {
        usize::try_from(self.step).is_ok_and(|step| step >= self.plan.steps.len())
    }

    pub fn weights_before(&self) -> BTreeMap<ResourceName, u32> {
        shares(&self.before)
    }

    /// The longest that a step may last.
    pub fn deadline(&self) -> Option<Duration> {
        self.scope.as_ref().map(|scope| scope.deadline)
    }

    /// When the deadline of the present step began to run: with the step, or after a pause.
    pub fn running_since(&self) -> Timestamp {
        let resumed = self.scope.as_ref().and_then(|scope| scope.resumed);
        resumed.map_or(self.since, |resumed| resumed.max(self.since))
    }

    /// The weights of a rule at the present step: the others divide the rest as they did before.
    fn divided(&self, before: &[BackendRef]) -> Vec<BackendRef> {
        let percent = u64::from(self.percent());
        let others = before.iter().filter(|held| !is_same(held, &self.to));
        let others: Vec<&BackendRef> = others.collect();
        let whole: u64 = others.iter().map(|held| u64::from(held.weight)).sum();
        let rest = others.iter().map(|held| u64::from(held.weight) * (100 - percent));
        let weights = reduced(rest.chain([percent * whole]).collect());
        let backends = others.into_iter().chain([&self.to]);
        backends.zip(weights).map(|(held, weight)| BackendRef { weight, ..held.clone() }).collect()
    }
}

/// The same shares in small numbers, of a hundred where that is possible.
fn reduced(mut weights: Vec<u64>) -> Vec<u32> {
    let divisor = weights.iter().fold(0, |one, other| greatest_common_divisor(one, *other)).max(1);
    let whole = weights.iter().sum::<u64>() / divisor;
    let factor = if whole > 0 && 100 % whole == 0 { 100 / whole } else { 1 };
    weights.iter_mut().for_each(|weight| *weight = *weight / divisor * factor);
    let (most, max) =
        (weights.iter().copied().max().unwrap_or(0), u64::from(limits::ROUTE_WEIGHT_MAX));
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

fn is_same(one: &BackendRef, other: &BackendRef) -> bool {
    one.name == other.name && one.cluster == other.cluster
}

fn shares(backends: &[BackendRef]) -> BTreeMap<ResourceName, u32> {
    backends.iter().map(|backend| (backend.share_name(), backend.weight)).collect()
}

impl State {
    pub fn rollout(&self, service: &ServiceName) -> Option<&Rollout> {
        self.rollouts.get(service)
    }

    /// Those that have ended and are remembered included.
    pub fn rollouts(&self) -> impl Iterator<Item = (&ServiceName, &Rollout)> {
        self.rollouts.iter()
    }

    /// Who changed the weights since the last step, if somebody did.
    pub fn changed_by_hand(&self, service: &ServiceName) -> Option<String> {
        let rollout = self.rollouts.get(service)?;
        if self.is_as_left(service, rollout) {
            return None;
        }
        let routes_it = |document: &Option<Document>| {
            let route = document.clone().and_then(|it| it.into_resource().ok());
            route.is_some_and(|route| has_parent(&route, service))
        };
        let own = format!("{ACTOR}{service}");
        let later = self.entries().take_while(|entry| entry.revision > rollout.began);
        let by = later.filter(|entry| entry.actor != own).find(|entry| {
            entry.changes.iter().any(|it| routes_it(&it.before) || routes_it(&it.after))
        });
        Some(match by {
            Some(entry) => format!(
                "{} changed the weights by hand at {} ({})",
                entry.actor, entry.revision, entry.summary
            ),
            None => "the weights were changed by hand".into(),
        })
    }

    /// What a person's word about a service's rollout is as a command.
    pub fn steer(&self, service: &ServiceName, steer: Steer) -> Result<Action, Refused> {
        let rollout = self.rollouts.get(service).ok_or_else(|| none_under_way(service))?;
        let (parent, began) = (service.clone(), rollout.began);
        Ok(Action::SteerRollout { parent, began, order: Order::Steer(steer) })
    }

    fn is_as_left(&self, service: &ServiceName, rollout: &Rollout) -> bool {
        if let Some(scope) = &rollout.scope {
            return self.has_step_weights(rollout, scope);
        }
        let held = self.single_rule(service);
        held.is_some_and(|held| serving(&held) == serving(&rollout.divided(&rollout.before)))
    }

    fn check_new_rollout(&self, parent: &ServiceName, plan: &Plan) -> Result<(), Refused> {
        if let Some((field, why)) = plan.fault() {
            let hint = "`rialto shift --help` has examples";
            return Err(refused(parent, format!("`{field}`: {why}"), hint));
        }
        if self.rollouts.get(parent).is_some_and(|held| held.phase.is_open()) {
            let reason = "a rollout of it is under way".into();
            return Err(refused(parent, reason, "`rialto rollout stop` ends it"));
        }
        Ok(())
    }

    pub(super) fn begin_rollout(
        &mut self,
        parent: &ServiceName,
        to: BackendRef,
        plan: Plan,
        at: At,
    ) -> Result<Effect, Refused> {
        self.check_new_rollout(parent, &plan)?;
        let makes_route = self.route_of(parent)?.is_none();
        let before = self.single_rule(parent).ok_or_else(|| self.why_not_shiftable(parent, at))?;
        let mut rollout = Rollout::new(parent, to, plan, before, at);
        if !has_others(&rollout.before, &rollout.to) {
            return Err(nothing_to_move(parent, &rollout.to));
        }
        self.make_room_for_rollout(parent)?;
        let mut effect = self.make_step(parent, &rollout, at)?;
        let route = self.route_of(parent)?.map(Resource::key);
        rollout.route = route.unwrap_or(rollout.route);
        rollout.made = makes_route.then_some(at.revision);
        effect.summary = begins(parent, &rollout);
        self.rollouts.insert(parent.clone(), rollout);
        Ok(effect)
    }

    /// In the words of a shift, which is refused for the same.
    fn why_not_shiftable(&self, parent: &ServiceName, at: At) -> Refused {
        let own = BackendRef::new(parent.name.clone(), 1);
        let shifted =
            self.clone().divide(parent, &shares(std::slice::from_ref(&own)), vec![own], at);
        let fallback = || refused(parent, "it has no route".into(), "apply a route of your own");
        shifted.err().unwrap_or_else(fallback)
    }

    /// An ordinary shift to the weights of the present step.
    fn make_step(
        &mut self,
        parent: &ServiceName,
        rollout: &Rollout,
        at: At,
    ) -> Result<Effect, Refused> {
        if let Some(scope) = &rollout.scope {
            return Ok(self.rewrite_rules(scope.step(rollout), &[], &[], at).audited());
        }
        let backends = rollout.divided(&rollout.before);
        Ok(self.divide(parent, &shares(&backends), backends, at)?.audited())
    }

    /// Forgets the one that ended first, if there are too many.
    fn make_room_for_rollout(&mut self, parent: &ServiceName) -> Result<(), Refused> {
        if self.rollouts.len() < limits::ROLLOUTS_MAX || self.rollouts.contains_key(parent) {
            return Ok(());
        }
        let ended = self.rollouts.iter().filter(|(_, held)| !held.phase.is_open());
        let first = ended.min_by_key(|(_, held)| held.since).map(|(service, _)| service.clone());
        let Some(first) = first else {
            let reason = format!("{} rollouts are under way", limits::ROLLOUTS_MAX);
            return Err(refused(parent, reason, "wait until some of them end"));
        };
        self.rollouts.remove(&first);
        Ok(())
    }

    pub(super) fn steer_rollout(
        &mut self,
        parent: &ServiceName,
        began: Revision,
        order: Order,
        at: At,
    ) -> Result<Effect, Refused> {
        let held = self.rollouts.get(parent).filter(|held| held.began == began);
        let mut rollout = held.ok_or_else(|| none_under_way(parent))?.clone();
        if !rollout.phase.is_open() {
            return self.forget(parent, &rollout, &order);
        }
        let is_as_left = self.is_as_left(parent, &rollout);
        let quiet = || Effect::new(Done::Accepted, String::new()).audited();
        let (mut effect, what) = match order {
            Order::Step(step) => {
                let is_next = step == rollout.step + 1 && !rollout.is_last_step();
                if !is_next || !is_as_left || rollout.phase != Phase::Running {
                    return Err(overtaken(parent));
                }
                (rollout.step, rollout.since) = (step, at.stated);
                // A route that people changed is theirs, and stays when the rollout goes back.
                let is_ours = self.is_untouched(&rollout);
                let effect = self.make_step(parent, &rollout, at)?;
                rollout.made = is_ours.then_some(at.revision);
                let what = format!("gets {}%", rollout.percent());
                (effect, what)
            }
            Order::Finish if !is_as_left || rollout.phase != Phase::Running => {
                return Err(overtaken(parent));
            }
            Order::Finish => {
                let unmoved = rollout.scope.iter().flat_map(|scope| &scope.unmoved);
                let unmoved: String = unmoved.map(|what| format!("; not moved: {what}")).collect();
                let why = format!("the last step held, {}%{unmoved}", rollout.percent());
                (quiet(), rollout.end(Phase::Done, "is done", why, at))
            }
            Order::GoBack { .. } if !is_as_left => return Err(overtaken(parent)),
            Order::GoBack { why } => {
                let effect = self.go_back(parent, &rollout, at)?;
                (effect, rollout.end(Phase::WentBack, "went back", why, at))
            }
            Order::GiveUp { why } => (quiet(), rollout.end(Phase::GivenUp, "is given up", why, at)),
            Order::Steer(Steer::Pause) => {
                rollout.phase = Phase::Paused;
                (quiet(), "pauses".into())
            }
            Order::Steer(Steer::Resume) => {
                rollout.resume(at);
                (quiet(), "goes on".into())
            }
            Order::Steer(Steer::Stop) if is_as_left => {
                let effect = self.go_back(parent, &rollout, at)?;
                let why = "the weights are those from before".into();
                (effect, rollout.end(Phase::Stopped, "is stopped", why, at))
            }
            Order::Steer(Steer::Stop | Steer::Keep) => {
                let why = "the weights stay as they are".into();
                (quiet(), rollout.end(Phase::Stopped, "is stopped", why, at))
            }
        };
        effect.summary = told(parent, &rollout, &what);
        self.rollouts.insert(parent.clone(), rollout);
        Ok(effect)
    }

    /// A rollout that has ended takes no other order.
    fn forget(
        &mut self,
        parent: &ServiceName,
        ended: &Rollout,
        order: &Order,
    ) -> Result<Effect, Refused> {
        if !matches!(order, Order::Steer(Steer::Stop | Steer::Keep)) {
            return Err(none_under_way(parent));
        }
        self.rollouts.remove(parent);
        Ok(Effect::new(Done::Accepted, told(parent, ended, "is forgotten")).audited())
    }

    /// Whether the rollout made its route, and nobody changed it since.
    fn is_untouched(&self, rollout: &Rollout) -> bool {
        let held = self.objects.get(&rollout.route);
        let version = held.and_then(|held| held.metadata.resource_version);
        rollout.made.is_some() && version == rollout.made
    }

    /// A route that the rollout made, and nobody changed since, goes.
    fn go_back(
        &mut self,
        parent: &ServiceName,
        rollout: &Rollout,
        at: At,
    ) -> Result<Effect, Refused> {
        if let Some(scope) = &rollout.scope {
            return Ok(self.restore_rules(parent, scope, at).audited());
        }
        if self.is_untouched(rollout) {
            return Ok(self.remove(&rollout.route).audited());
        }
        let before = rollout.before.clone();
        Ok(self.divide(parent, &shares(&before), before, at)?.audited())
    }
}

impl Rollout {
    /// At its first step.
    fn new(
        parent: &ServiceName,
        to: BackendRef,
        plan: Plan,
        before: Vec<BackendRef>,
        at: At,
    ) -> Self {
        Self {
            before,
            route: super::service_key(parent.clone()),
            made: None,
            to,
            plan,
            began: at.revision,
            began_at: at.stated,
            step: 1,
            since: at.stated,
            phase: Phase::Running,
            why: None,
            scope: None,
        }
    }

    fn resume(&mut self, at: At) {
        if let (Phase::Paused, Some(scope)) = (self.phase, &mut self.scope) {
            scope.resumed = Some(at.stated);
        }
        self.phase = Phase::Running;
    }

    /// Gives what the history says of it.
    fn end(&mut self, phase: Phase, what: &str, why: String, at: At) -> String {
        let told = format!("{what}: {why}");
        (self.phase, self.since, self.why) = (phase, at.stated, Some(why));
        told
    }
}

/// The backends that get traffic, in an order of their own.
fn serving(backends: &[BackendRef]) -> Vec<(&ResourceName, Option<&ClusterName>, u32)> {
    let serving = backends.iter().filter(|backend| backend.weight > 0);
    let mut serving: Vec<_> =
        serving.map(|it| (&it.name, it.cluster.as_ref(), it.weight)).collect();
    serving.sort();
    serving
}

/// Whether any backend but `to` gets traffic.
fn has_others(backends: &[BackendRef], to: &BackendRef) -> bool {
    backends.iter().any(|held| held.weight > 0 && !is_same(held, to))
}

fn nothing_to_move(parent: &ServiceName, to: &BackendRef) -> Refused {
    let reason = format!("nobody but {} gets its traffic", to.share_name());
    refused(parent, reason, "name the backend that is to take over")
}

fn begins(parent: &ServiceName, rollout: &Rollout) -> String {
    let steps: Vec<String> = rollout.plan.steps.iter().map(|it| format!("{it}%")).collect();
    told(parent, rollout, &format!("begins, by {}", steps.join(", ")))
}

fn told(parent: &ServiceName, rollout: &Rollout, what: &str) -> String {
    format!("rollout of {parent} to {} {what}", rollout.to.share_name())
}

fn none_under_way(parent: &ServiceName) -> Refused {
    let hint = "`rialto rollout` lists them";
    refused(parent, "no such rollout of it is under way".into(), hint)
}

fn overtaken(parent: &ServiceName) -> Refused {
    refused(parent, "its rollout is no longer where it was".into(), "`rialto rollout` says where")
}

fn refused(parent: &ServiceName, reason: String, hint: &str) -> Refused {
    Refused::Shift { parent: parent.to_string(), reason, hint: hint.into() }
}
