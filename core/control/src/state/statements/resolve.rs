//! Derives one object from the claims on its key.

use std::collections::BTreeSet;

use rialto_types::id::{ClusterName, Revision, ServiceName};
use rialto_types::object::{Kind, Resource, Spec};
use rialto_types::resource::owner::Owner;

use super::{StatedObject, enforced_targets, is_restrictive, resource_of};
use crate::state::traffic::{faults, shift};
use crate::state::{ApplyContext, Effect, State, Success};

/// A spec that takes part in the merge.
#[derive(Debug, Clone, Copy)]
pub(super) struct SpecVersion<'a> {
    pub(super) cluster: &'a ClusterName,
    pub(super) spec: &'a Spec,
    pub(super) origin: VersionOrigin,
    since: Revision,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum VersionOrigin {
    Connected,
    Silent,
    Orphan,
}

impl State {
    /// Stores the record, and makes the object agree with it unless a user wrote that object.
    pub(super) fn resolve(&mut self, mut record: StatedObject, at: ApplyContext) -> Effect {
        if !self.is_user_written(&record.key) {
            return self.put_in_force(record, at);
        }
        record.in_force = None;
        record.restrictions.clear();
        record.orphans.clear();
        self.statements.put(record);
        Effect::new(Success::Accepted, String::new())
    }

    /// Like `resolve`, and replaces an object that a user wrote.
    pub(super) fn put_in_force(&mut self, record: StatedObject, at: ApplyContext) -> Effect {
        let may_stage = !self.is_user_written(&record.key);
        self.write_winner(record, may_stage, at)
    }

    /// What replaces a user's object is not staged: it has no stated version to go back to.
    pub(super) fn write_winner(
        &mut self,
        mut record: StatedObject,
        may_stage: bool,
        at: ApplyContext,
    ) -> Effect {
        let key = record.key.clone();
        let current = self.objects.get(&key).cloned();
        let silent = &self.statements.silent;
        record.drop_adopted_orphans(silent);
        let has_room = current.is_some() || self.check_quota(key.kind).is_ok();
        let winner = record.winner(silent, current.as_ref()).filter(|_| has_room);
        let winner = winner.and_then(|winner| self.unless_names_taken(&record, winner));
        let in_force = winner.as_ref().map(|(_, spec)| spec.clone());
        let restrictions = record.restrictions_beside(in_force.as_ref(), silent);
        let object = winner.map(|(cluster, spec)| {
            (self.with_overrides(&record, &spec, current.as_ref()), Owner::Agent(cluster))
        });
        let is_restricted_anew = restrictions != record.restrictions;
        if is_restricted_anew || in_force != record.in_force {
            record.changed = at.revision;
        }
        let new = in_force.clone().filter(|_| may_stage && in_force != record.in_force);
        let record = StatedObject { in_force, restrictions, ..record };
        let mut effect = if let Some(object) = object {
            self.write_in_stages(record, new.as_ref(), object, at)
        } else {
            let removed = current.map(|_| self.remove_object(&key));
            self.statements.put(record);
            removed.unwrap_or_else(|| Effect::new(Success::Accepted, String::new()))
        };
        if is_restricted_anew && effect.changes.is_empty() {
            effect.summary = format!("changed the differing versions that restrict {key}");
            effect.audited = true;
        }
        effect
    }

    /// The object for a stated spec, with the shifts and faults that still apply to it.
    fn with_overrides(
        &self,
        record: &StatedObject,
        spec: &Spec,
        current: Option<&Resource>,
    ) -> Resource {
        let mut resource = resource_of(&record.key, spec);
        match (current, &record.in_force) {
            (None, _) => self.resume_rollouts(&mut resource),
            (Some(current), Some(before)) if before == spec => resource.spec = current.spec.clone(),
            (Some(current), Some(before)) if *before != current.spec => {
                shift::carry_over(before, current, &mut resource);
                faults::carry_over(before, &current.spec, &mut resource.spec);
            }
            (Some(_), _) => {}
        }
        resource
    }

    /// A change of only the owning cluster is no change of configuration, so it has no history.
    pub(super) fn write_stated(
        &mut self,
        resource: Resource,
        owner: Owner,
        at: ApplyContext,
    ) -> Effect {
        let key = resource.key();
        let current = self.objects.get(&key);
        let same = current.filter(|it| it.metadata.is_stated() && it.spec == resource.spec);
        let Some(mut same) = same.cloned() else { return self.write_owned(resource, owner, at) };
        let mut effect = Effect::new(Success::Accepted, String::new());
        if same.metadata.owner.as_ref() != Some(&owner) {
            same.metadata.owner = Some(owner);
            same.metadata.resource_version = Some(at.revision);
            self.objects.insert(same);
            effect.touched.insert(key);
        }
        effect
    }
}

impl StatedObject {
    /// The versions that count. The denial of a claim that never was valid does not, if a valid
    /// version protects all its targets: that is then the last good spec.
    pub(super) fn versions(&self, silent: &BTreeSet<ClusterName>) -> Vec<SpecVersion<'_>> {
        let mut versions = self.all_versions(silent);
        let is_denial = |it: &SpecVersion<'_>| {
            it.origin != VersionOrigin::Orphan
                && self.claims.get(it.cluster).is_some_and(|claim| !claim.was_valid)
        };
        if !versions.iter().any(is_denial) {
            return versions;
        }
        let valid = || versions.iter().filter(|it| !is_denial(it));
        let has_connected = valid().any(|it| it.origin == VersionOrigin::Connected);
        let protecting = valid().filter(|it| {
            it.origin != VersionOrigin::Silent || (!has_connected && self.is_in_effect(it.spec))
        });
        let protected: BTreeSet<ServiceName> =
            protecting.flat_map(|it| enforced_targets(&self.key, it.spec)).collect();
        versions.retain(|it| {
            !is_denial(it)
                || enforced_targets(&self.key, it.spec).iter().any(|it| !protected.contains(it))
        });
        versions
    }

    /// The specs of the granted claims, then the orphans.
    fn all_versions(&self, silent: &BTreeSet<ClusterName>) -> Vec<SpecVersion<'_>> {
        let granted = self.claims.iter().filter(|(_, claim)| claim.is_granted);
        let stated = granted.filter_map(|(cluster, claim)| {
            let is_silent = silent.contains(cluster);
            let origin = if is_silent { VersionOrigin::Silent } else { VersionOrigin::Connected };
            Some(SpecVersion { cluster, spec: claim.spec()?, origin, since: claim.since })
        });
        let orphans = self.orphans.iter().map(|(cluster, spec)| SpecVersion {
            cluster,
            spec,
            origin: VersionOrigin::Orphan,
            since: Revision::default(),
        });
        stated.chain(orphans).collect()
    }

    pub(super) fn connected_versions(
        &self,
        silent: &BTreeSet<ClusterName>,
    ) -> Vec<SpecVersion<'_>> {
        let mut versions = self.versions(silent);
        versions.retain(|it| it.origin == VersionOrigin::Connected);
        versions
    }

    /// A version that a connected cluster states is no orphan.
    fn drop_adopted_orphans(&mut self, silent: &BTreeSet<ClusterName>) {
        let mut orphans = std::mem::take(&mut self.orphans);
        let connected = self.connected_versions(silent);
        orphans.retain(|_, spec| connected.iter().all(|it| *it.spec != *spec));
        self.orphans = orphans;
    }

    /// The spec in force if a connected cluster states it, and otherwise the oldest that one does.
    /// The other versions count only if there is none.
    fn winner(
        &self,
        silent: &BTreeSet<ClusterName>,
        current: Option<&Resource>,
    ) -> Option<(ClusterName, Spec)> {
        let versions = self.versions(silent);
        let in_force = self.in_force.as_ref().or(current.map(|it| &it.spec));
        let best = versions.iter().min_by_key(|it| {
            (it.origin != VersionOrigin::Connected, Some(it.spec) != in_force, it.since)
        })?;
        let owner = current.and_then(|it| it.metadata.stating_cluster());
        let kept = versions.iter().find(|it| Some(it.cluster) == owner && it.spec == best.spec);
        Some((kept.unwrap_or(best).cluster.clone(), best.spec.clone()))
    }

    /// The other versions of a policy whose restrictions hold. Silence alone must not open a
    /// service, so a silent cluster's version holds until a connected cluster states a newer one.
    fn restrictions_beside(
        &self,
        in_force: Option<&Spec>,
        silent: &BTreeSet<ClusterName>,
    ) -> Vec<Spec> {
        if !matches!(self.key.kind, Kind::AccessPolicy | Kind::FailoverPolicy) {
            return Vec::new();
        }
        let newest = self.connected_versions(silent).iter().map(|it| it.since).max();
        let mut holding: Vec<Spec> = Vec::new();
        for SpecVersion { spec, origin, since, .. } in self.versions(silent) {
            let holds = match origin {
                // A version that waits for its stages must not act in all clusters meanwhile.
                VersionOrigin::Connected => {
                    self.is_in_effect(spec) || self.plan_for(spec).is_none()
                }
                VersionOrigin::Silent => self.is_in_effect(spec) && newest < Some(since),
                VersionOrigin::Orphan => true,
            };
            if holds && is_restrictive(spec) && Some(spec) != in_force && !holding.contains(spec) {
                holding.push(spec.clone());
            }
        }
        holding
    }
}

impl Effect {
    /// Like `merge`, but keeps one change for each object, as a revert expects.
    pub(super) fn absorb(&mut self, mut other: Effect) {
        for change in std::mem::take(&mut other.changes) {
            let is_known = self.touched.contains(&change.key);
            let earlier = is_known.then(|| self.changes.iter().position(|it| it.key == change.key));
            match earlier.flatten() {
                Some(at) => self.changes[at].after = change.after,
                None => self.changes.push(change),
            }
        }
        self.audited |= other.audited;
        self.merge(other);
    }
}
