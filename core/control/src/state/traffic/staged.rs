//! Staged changes. One command stores the new objects and a record with their previous versions.
//! The clusters that the change has not reached are compiled from those.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rialto_types::api::ObjectChange;
use rialto_types::id::{ClusterName, Revision, ServiceName, Timestamp};
use rialto_types::map::Map;
use rialto_types::object::{Category, Key, Kind, Resource, Spec};
use rialto_types::resource::policy::RateLimit;
use rialto_types::resource::rollout::{Guard, RolloutControl, RolloutPhase};
use rialto_types::resource::spec::Reference;
use rialto_types::resource::staged::{Stage, StagedPlan, is_stageable};
use rialto_types::resource::validate::FieldError;
use serde::{Deserialize, Serialize};

use super::rollout::RolloutTransition;
use crate::limits;
use crate::state::command::Put;
use crate::state::statements::is_restrictive;
use crate::state::{ApplyContext, ApplyError, Effect, State, Success};

/// The warning for a write of an object that is being staged.
pub const ENDS_STAGED_CHANGE: &str =
    "this ends its staged change, and takes effect in all clusters";

/// How the warning ends for a write of a version whose staged change did not finish.
pub const UNPROVEN_VERSION: &str = "although that version did not pass its stages";

/// The stored record of a staged change.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct StagedRecord {
    pub objects: Vec<StagedObject>,
    /// The parents and targets of both versions. Never empty.
    pub services: BTreeSet<ServiceName>,
    /// The subsets through which calls reach a policy's targets, each with its target.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub subsets: BTreeMap<ServiceName, ServiceName>,
    /// With the defaults filled in.
    pub plan: StagedPlan,
    /// Whether the change acts in the cluster of the caller, and in that of the endpoint.
    pub acts_at_source: bool,
    pub acts_at_destination: bool,
    /// Whether a failed guard pauses the change in place of reverting it.
    pub halts: bool,
    pub began: Revision,
    pub began_at: Timestamp,
    /// From when to when earlier attempts were in force. Their harm is no baseline for this one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub earlier_attempts: Option<(Timestamp, Timestamp)>,
    /// The current stage, counted from 1.
    pub step: u32,
    /// The revision that began or resumed the current stage.
    pub stepped: Revision,
    /// The time of that revision, or when the change ended.
    pub since: Timestamp,
    pub phase: RolloutPhase,
    /// Why it ended or halted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub why: Option<String>,
}

/// An object of a staged change. The previous versions are dropped when the change ends.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct StagedObject {
    pub key: Key,
    /// `None` if the change creates the object.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub previous: Option<Resource>,
    /// The previous spec without its overrides, if clusters state the object.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(in crate::state) stated: Option<Spec>,
}

impl StagedRecord {
    pub fn has_reached(&self, cluster: &ClusterName) -> bool {
        self.plan.stage_of(cluster) <= self.step
    }

    pub fn is_last_step(&self) -> bool {
        usize::try_from(self.step).is_ok_and(|step| step >= self.plan.stages.len())
    }

    pub fn is_halted(&self) -> bool {
        self.phase == RolloutPhase::Paused && self.why.is_some()
    }

    /// The longest that a stage may wait for its guards.
    pub fn deadline(&self) -> Duration {
        let default = self.plan.every.saturating_add(limits::ROLLOUT_OVERTIME_DEFAULT);
        self.plan.deadline.unwrap_or(default)
    }

    /// The service under whose name the history records the change's steps.
    pub fn first_service(&self) -> &ServiceName {
        self.services.first().expect("a staged change has a service")
    }

    /// Such as `stage 1 of 3 (east)`.
    pub fn describe_stage(&self) -> String {
        let (count, name) = (self.plan.stages.len(), self.plan.stage_name(self.step));
        format!("stage {} of {count} ({name})", self.step)
    }

    fn summary(&self, what: &str) -> String {
        format!("rollout of {} in stages {what}", self.first_service())
    }

    fn begin_step(&mut self, step: u32, at: ApplyContext) {
        (self.step, self.stepped, self.since) = (step, at.revision, at.proposed_at);
        (self.phase, self.why) = (RolloutPhase::Running, None);
    }

    /// Ends the change and returns the text for the history.
    fn end(&mut self, phase: RolloutPhase, what: &str, why: String, at: ApplyContext) -> String {
        let summary = format!("{what}: {why}");
        (self.phase, self.since, self.why) = (phase, at.proposed_at, Some(why));
        for object in &mut self.objects {
            (object.previous, object.stated) = (None, None);
        }
        summary
    }
}

impl State {
    /// All staged changes with their ids, oldest first, including recently ended ones.
    pub fn staged_changes(&self) -> impl Iterator<Item = (u64, &StagedRecord)> {
        self.staged.iter().map(|(id, record)| (*id, record))
    }

    pub fn active_staged_changes(&self) -> impl Iterator<Item = (u64, &StagedRecord)> {
        self.staged_changes().filter(|(_, record)| record.phase.is_active())
    }

    /// The staged change that is putting an object in force.
    pub fn staging(&self, key: &Key) -> Option<(&StagedRecord, &StagedObject)> {
        self.active_staged_changes().find_map(|(_, record)| {
            Some((record, record.objects.iter().find(|object| object.key == *key)?))
        })
    }

    /// The versions that staged changes replace. They are in force in some clusters, or in all
    /// after a revert.
    pub(in crate::state) fn previous_versions(&self) -> impl Iterator<Item = &Resource> {
        let objects = self.active_staged_changes().flat_map(|(_, record)| &record.objects);
        objects.filter_map(|object| object.previous.as_ref())
    }

    /// The ids of the changes that have not reached a cluster.
    pub(crate) fn withheld_from(&self, cluster: &ClusterName) -> Vec<u64> {
        let withheld = self.active_staged_changes().filter(|(_, it)| !it.has_reached(cluster));
        withheld.map(|(id, _)| id).collect()
    }

    /// A copy with the versions that are in force in a cluster, and without staged changes.
    pub(crate) fn in_force_in(&self, cluster: &ClusterName) -> Self {
        let mut state = Self { staged: Map::default(), ..self.clone() };
        let withheld = self.active_staged_changes().filter(|(_, it)| !it.has_reached(cluster));
        for object in withheld.flat_map(|(_, record)| &record.objects) {
            match &object.previous {
                Some(previous) => state.objects.insert(previous.clone()),
                None => drop(state.objects.remove(&object.key)),
            }
        }
        state
    }

    /// Writes all objects or none.
    pub(in crate::state) fn begin_staged(
        &mut self,
        puts: Vec<Put>,
        plan: StagedPlan,
        at: ApplyContext,
    ) -> Result<Effect, ApplyError> {
        self.check_staged(&puts, &plan)?;
        let mut next = self.clone();
        let mut total = Effect::new(Success::Accepted, String::new());
        let mut objects = Vec::new();
        for put in puts {
            objects.extend(self.staged_object(&put.resource.key(), &put.resource.spec));
            total.merge(next.put(put, at)?);
        }
        if !objects.is_empty() {
            self.check_staged_room(&objects.iter().map(|it| &it.key).collect::<Vec<&Key>>())?;
        }
        total.summary = match next.record_staged(objects, plan, at) {
            Some(summary) => summary,
            None => "changed routes or policies, without anything to stage".into(),
        };
        *self = next;
        Ok(total)
    }

    fn check_staged(&self, puts: &[Put], plan: &StagedPlan) -> Result<(), ApplyError> {
        let refuse =
            |reason: String, hint: &str| Err(ApplyError::Staged { reason, hint: hint.into() });
        if let Err(error) = plan.check() {
            return refuse(error.to_string(), "`rialto apply --help` has an example");
        }
        let mut named = plan.stages.iter().flat_map(Stage::clusters);
        if let Some(unknown) = named.find(|name| !self.clusters.contains_key(*name)) {
            let reason = format!("`stages`: no cluster is named {unknown}");
            return refuse(reason, "`rialto get clusters` lists them");
        }
        let max = limits::STAGED_OBJECTS_MAX;
        let Some(first) = puts.first().filter(|_| puts.len() <= max) else {
            let reason = format!("it has {} objects, expected 1 to {max}", puts.len());
            return refuse(reason, "stage only the files that have changed");
        };
        let mut keys = BTreeSet::new();
        for Put { resource, .. } in puts {
            let key = resource.key();
            if !is_stageable(key.kind) {
                let reason = format!("{key} is neither a route nor a policy");
                return refuse(reason, "apply it first, without stages");
            }
            if key.namespace != first.resource.metadata.namespace {
                let reason = format!("{key} is in another namespace than the first object");
                return refuse(reason, "stage one namespace at a time");
            }
            if !keys.insert(key.clone()) {
                return refuse(format!("{key} is given twice"), "remove one of the two");
            }
            // Its next step would write the route, and so put it in force everywhere.
            let is_moving =
                |it: &ServiceName| self.rollout(it).is_some_and(|it| it.phase.is_active());
            if !resource.parents().is_empty() && watched_services(resource).iter().any(is_moving) {
                let reason = format!("a rollout is changing the weights of {key}");
                return refuse(reason, "wait for it with `rialto rollout wait`, or stop it");
            }
            if let Err(FieldError { field, reason }) = self.check_shared_limits(resource) {
                return Err(ApplyError::Field { key, field, reason });
            }
        }
        Ok(())
    }

    /// The gateways of all clusters divide such a limit, so they must agree on it.
    pub(in crate::state) fn check_shared_limits(&self, new: &Resource) -> Result<(), FieldError> {
        let shared = |resource: Option<&Resource>| {
            let Spec::TrafficPolicy(spec) = &resource?.spec else { return None };
            let is_shared = |limit: &RateLimit| !limit.scope.is_cluster();
            let has_shared = spec.limits.iter().any(is_shared);
            has_shared.then(|| (spec.limits.clone(), spec.target_refs.clone()))
        };
        if shared(self.objects.get(&new.key())) == shared(Some(new)) {
            return Ok(());
        }
        let reason = "a policy with a limit of `scope: Federation` cannot change its limits or \
                      targets in stages; apply it without stages";
        Err(FieldError { field: "spec.limits".into(), reason: reason.into() })
    }

    /// What to keep before an object gets this spec; `None` if there is nothing to stage. A version
    /// that has not reached all clusters never becomes the previous one.
    pub(in crate::state) fn staged_object(&self, key: &Key, spec: &Spec) -> Option<StagedObject> {
        let current = self.objects.get(key);
        let object = match self.staging(key) {
            Some((_, unfinished)) => unfinished.clone(),
            None => StagedObject {
                key: key.clone(),
                previous: current.cloned(),
                stated: self.stated_spec(key).cloned(),
            },
        };
        let mut known = current.into_iter().chain(&object.previous);
        let is_known = known.any(|it| it.spec == *spec);
        (!is_known).then_some(object)
    }

    /// Call after writing the objects. Returns the text for the history, if a change begins.
    pub(in crate::state) fn record_staged(
        &mut self,
        objects: Vec<StagedObject>,
        mut plan: StagedPlan,
        at: ApplyContext,
    ) -> Option<String> {
        let new = || objects.iter().filter_map(|it| self.objects.get(&it.key));
        let versions = new().chain(objects.iter().filter_map(|it| it.previous.as_ref()));
        let services: BTreeSet<ServiceName> = versions.flat_map(watched_services).collect();
        if services.is_empty() {
            return None;
        }
        let mut subsets = BTreeMap::new();
        // A call to a subset passes the policies of its service, but not the routes.
        if objects.iter().any(|it| it.key.kind.category() != Category::Route) {
            for service in &services {
                let names = self.with_subsets(service).into_iter().filter(|it| it != service);
                subsets.extend(names.map(|name| (name, service.clone())));
            }
        }
        let sides: Vec<[bool; 2]> = objects.iter().map(|it| self.sides(it)).collect();
        let halts = !plan.revert_access && new().any(|it| is_restrictive(&it.spec));
        self.fill_in(&mut plan, &objects);
        let earlier_attempts = self.earlier_attempts(&objects, at.proposed_at);
        let record = StagedRecord {
            objects,
            services,
            subsets,
            plan,
            acts_at_source: sides.iter().any(|it| it[0]),
            acts_at_destination: sides.iter().any(|it| it[1]),
            halts,
            began: at.revision,
            began_at: at.proposed_at,
            earlier_attempts,
            step: 1,
            stepped: at.revision,
            since: at.proposed_at,
            phase: RolloutPhase::Running,
            why: None,
        };
        let stages: Vec<String> = record.plan.stages.iter().map(Stage::to_string).collect();
        let summary = record.summary(&format!("begins: {}", stages.join(", ")));
        let id = self.staged.keys().next_back().map_or(1, |last| last + 1);
        self.make_room_for_staged(&record);
        self.staged.insert(id, record);
        Some(summary)
    }

    /// The span of the unfinished changes of these objects that the retained metrics may show.
    fn earlier_attempts(
        &self,
        objects: &[StagedObject],
        now: Timestamp,
    ) -> Option<(Timestamp, Timestamp)> {
        let is_same = |old: &StagedObject| objects.iter().any(|new| new.key == old.key);
        let mut spans: Vec<(Timestamp, Timestamp)> = Vec::new();
        for record in self.staged.values().filter(|it| it.objects.iter().any(is_same)) {
            spans.extend(record.earlier_attempts);
            if record.phase != RolloutPhase::Done {
                let end = if record.phase.is_active() { now } else { record.since };
                spans.push((record.began_at, end));
            }
        }
        spans.retain(|(_, end)| end.age(now) < limits::TRAFFIC_WINDOW_MAX);
        spans.into_iter().reduce(|one, other| (one.0.min(other.0), one.1.max(other.1)))
    }

    /// Whether an object's change acts at the source gateway, and at the destination gateway.
    fn sides(&self, object: &StagedObject) -> [bool; 2] {
        if object.key.kind != Kind::TrafficPolicy {
            let is_access = object.key.kind == Kind::AccessPolicy;
            // The destination gateway enforces a FailoverPolicy's boundary too.
            let mut versions = object.previous.iter().chain(self.objects.get(&object.key));
            return [!is_access, versions.any(|it| is_restrictive(&it.spec))];
        }
        let sections = |resource: Option<&Resource>| {
            let Spec::TrafficPolicy(it) = resource?.spec.clone() else { return None };
            let at_source = (it.retry_budget, it.faults, it.fallback, it.balancing);
            (at_source != (None, Vec::new(), None, None)).then_some((it.target_refs, at_source))
        };
        [sections(object.previous.as_ref()) != sections(self.objects.get(&object.key)), true]
    }

    fn fill_in(&self, plan: &mut StagedPlan, objects: &[StagedObject]) {
        plan.stages.retain(|stage| *stage != Stage::Rest);
        let is_named =
            |name: &ClusterName| plan.stages.iter().any(|it| it.clusters().contains(name));
        if plan.stages.is_empty() || !self.clusters.keys().all(is_named) {
            plan.stages.push(Stage::Rest);
        }
        if plan.guards.is_empty() {
            let below_ppm = limits::STAGED_FAILURES_DEFAULT_PPM;
            plan.guards = vec![Guard::Errors { below_ppm }, Guard::Denied { below_ppm }];
        }
        // Other clusters serve what a broken stage refuses, so its callers see no errors.
        let may_hide = objects.iter().any(|it| it.key.kind == Kind::TrafficPolicy);
        if may_hide && !plan.guards.iter().any(|it| matches!(it, Guard::Failover { .. })) {
            plan.guards.push(Guard::Failover { below_ppm: limits::STAGED_FAILOVER_DEFAULT_PPM });
        }
    }

    /// Forgets the ended changes of the same objects, and at `ROLLOUTS_MAX` the oldest ended one.
    fn make_room_for_staged(&mut self, new: &StagedRecord) {
        let is_new = |object: &StagedObject| new.objects.iter().any(|it| it.key == object.key);
        self.staged =
            self.staged.filtered(|_, old| old.phase.is_active() || !old.objects.iter().all(is_new));
        let ended = self.staged_changes().find(|(_, it)| !it.phase.is_active()).map(|it| it.0);
        if let Some(id) = ended.filter(|_| self.staged.len() >= limits::ROLLOUTS_MAX) {
            self.staged.remove(&id);
        }
    }

    /// Whether a change of these objects may begin. The changes that it replaces do not count.
    pub(in crate::state) fn check_staged_room(&self, keys: &[&Key]) -> Result<(), ApplyError> {
        let Some(own) = keys.first().and_then(|key| key.namespace.as_ref()) else { return Ok(()) };
        let workspace = self.workspace_of(own);
        let (mut all, mut ours) = (0_usize, 0_usize);
        for (_, record) in self.active_staged_changes() {
            if record.objects.iter().all(|it| keys.contains(&&it.key)) {
                continue;
            }
            let other = &record.first_service().namespace;
            let is_ours =
                other == own || (workspace.is_some() && self.workspace_of(other) == workspace);
            all += 1;
            ours += usize::from(is_ours);
        }
        let reason = if ours >= limits::STAGED_PER_WORKSPACE_MAX {
            format!("{ours} staged changes are under way in this workspace or namespace")
        } else if all >= limits::ROLLOUTS_MAX {
            format!("{all} staged changes are under way")
        } else {
            return Ok(());
        };
        Err(ApplyError::Staged { reason, hint: "wait until some end, or stop halted ones".into() })
    }

    /// A previous version is in force in some clusters, and in all after a revert.
    pub(in crate::state) fn check_unused_by_staged(
        &self,
        key: &Key,
        reference: &Reference,
    ) -> Result<(), ApplyError> {
        let naming =
            self.previous_versions().filter(|it| it.referenced().any(|named| named == *reference));
        let by: Vec<String> = naming.map(|it| it.key().to_string()).collect();
        if by.is_empty() {
            return Ok(());
        }
        let hint = "their previous versions name it; wait until their staged changes end";
        Err(ApplyError::InUse { key: key.clone(), by, hint })
    }

    pub(in crate::state) fn transition_staged(
        &mut self,
        id: u64,
        began: Revision,
        order: RolloutTransition,
        at: ApplyContext,
    ) -> Result<Effect, ApplyError> {
        use RolloutControl::{Keep, Pause, Resume, Stop};
        use RolloutTransition::{Finish, GiveUp, GoBack, Steer, Step};
        let stale = || ApplyError::Staged {
            reason: "it is no longer where it was".into(),
            hint: "`rialto rollout` says where".into(),
        };
        let current = self.staged.get(&id).filter(|current| current.began == began);
        let mut record = current.ok_or_else(stale)?.clone();
        let mut effect = Effect::new(Success::Accepted, String::new()).audited();
        if !record.phase.is_active() {
            if !matches!(order, Steer(Stop | Keep)) {
                return Err(stale());
            }
            self.staged.remove(&id);
            return Ok(Effect { summary: record.summary("is removed from the list"), ..effect });
        }
        let is_running = record.phase == RolloutPhase::Running;
        let what = match order {
            Step(step) if is_running && step == record.step + 1 && !record.is_last_step() => {
                record.begin_step(step, at);
                format!("reaches {}", record.plan.stage_name(step))
            }
            Finish if is_running && record.is_last_step() => {
                record.end(RolloutPhase::Done, "is done", "every stage held".into(), at)
            }
            GoBack { why } if record.halts => {
                let what = format!("halts: {why}");
                (record.phase, record.why) = (RolloutPhase::Paused, Some(why));
                what
            }
            GoBack { why } => {
                self.restore_previous(&record, &why, &mut effect, at);
                record.end(RolloutPhase::WentBack, "is reverted", why, at)
            }
            Steer(Pause) => {
                record.phase = RolloutPhase::Paused;
                "pauses".into()
            }
            Steer(Resume) => {
                if !is_running {
                    record.begin_step(record.step, at);
                }
                "resumes".into()
            }
            Steer(Stop) => {
                self.restore_previous(&record, "a user stopped it", &mut effect, at);
                let why = "every cluster has the previous version".into();
                record.end(RolloutPhase::Stopped, "is stopped", why, at)
            }
            Steer(Keep) => {
                let why = "every cluster has the new version".into();
                record.end(RolloutPhase::Stopped, "is stopped", why, at)
            }
            Step(_) | Finish | GiveUp { .. } => return Err(stale()),
        };
        effect.summary = record.summary(&what);
        self.staged.insert(id, record);
        Ok(effect)
    }

    fn restore_previous(
        &mut self,
        record: &StagedRecord,
        why: &str,
        effect: &mut Effect,
        at: ApplyContext,
    ) {
        for object in &record.objects {
            effect.merge(self.restore_object(object, why, at));
        }
    }

    pub(in crate::state) fn restore_object(
        &mut self,
        object: &StagedObject,
        why: &str,
        at: ApplyContext,
    ) -> Effect {
        if self.owning_cluster(&object.key).is_some() {
            self.revert_statements(&object.key, object.stated.as_ref(), why, at);
        }
        match &object.previous {
            Some(previous) => self.write_object(previous.clone(), at),
            None if self.objects.get(&object.key).is_some() => self.remove_object(&object.key),
            None => Effect::new(Success::Accepted, String::new()),
        }
    }

    /// Call after every change. A later write wins: its object leaves the staged change, which ends
    /// with its last object. The other objects stay staged, because nobody has vouched for them.
    pub(in crate::state) fn settle_staged(&mut self, effect: &mut Effect, at: ApplyContext) {
        if self.staged.is_empty() {
            return;
        }
        let mut has_ended = false;
        for change in &effect.changes {
            let ObjectChange { key, before, after } = change;
            let is_same = before.as_ref().zip(after.as_ref()).is_some_and(|(old, new)| {
                old.spec == new.spec && old.metadata.is_stated() == new.metadata.is_stated()
            });
            let has_key = |record: &StagedRecord| record.objects.iter().any(|it| it.key == *key);
            let holders = self.active_staged_changes().filter(|(_, it)| !is_same && has_key(it));
            let mut holders: Vec<(u64, Revision)> = holders.map(|it| (it.0, it.1.began)).collect();
            let is_staged_again = holders.pop_if(|it| it.1 == at.revision).is_some();
            let has_warned = effect.warnings.iter().any(|it| it == ENDS_STAGED_CHANGE);
            if !holders.is_empty() && !is_staged_again && !has_warned {
                effect.warnings.push(ENDS_STAGED_CHANGE.into());
            }
            for (id, _) in holders {
                let Some(record) = self.staged.get_mut(&id) else { continue };
                if record.objects.len() > 1 {
                    record.objects.retain(|it| it.key != *key);
                } else {
                    let why = format!("{key} was written again at revision {}", at.revision);
                    record.end(RolloutPhase::GivenUp, "is given up", why, at);
                    has_ended = true;
                }
            }
            if !is_same && let Some(began) = self.unfinished_change_to(change) {
                let text = format!("{key} gets the version of {began} in all clusters");
                effect.warnings.push(format!("{text}, {UNPROVEN_VERSION}"));
            }
        }
        if has_ended {
            self.retry_over_budget(effect, at);
        }
    }

    /// The revision of an unfinished change whose version a user's write puts in force everywhere.
    /// The history has such a version from the first stage on, so a revert can restore it.
    fn unfinished_change_to(&self, change: &ObjectChange) -> Option<Revision> {
        let key = &change.key;
        let after = change.after.as_ref().filter(|it| !it.metadata.is_stated())?;
        if !is_stageable(key.kind) || self.staging(key).is_some() {
            return None;
        }
        let is_same = |old: &ObjectChange| {
            old.key == *key && old.after.as_ref().is_some_and(|it| it.spec == after.spec)
        };
        let unfinished = self.staged.values().filter(|record| {
            record.phase != RolloutPhase::Done && record.objects.iter().any(|it| it.key == *key)
        });
        unfinished.map(|it| it.began).find(|began| self.changes_of(*began).iter().any(is_same))
    }
}

/// The services whose calls an object affects: a route's parents, or a policy's targets.
fn watched_services(resource: &Resource) -> Vec<ServiceName> {
    let Some(namespace) = &resource.metadata.namespace else { return Vec::new() };
    if resource.spec.kind().category() == Category::Route {
        return resource.parents().iter().map(|parent| parent.service(namespace)).collect();
    }
    let Spec::TrafficPolicy(spec) = &resource.spec else { return resource.services().collect() };
    let targets = spec.target_refs.iter();
    targets.map(|it| ServiceName::new(namespace.clone(), it.name.clone())).collect()
}
