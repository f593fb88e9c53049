//! Who may state what, and what follows from other commands for the statements.
//!
//! A statement outside its cluster's grants is stored but ignored. A changed grant therefore needs
//! no new report.

use std::collections::{BTreeMap, BTreeSet};

use rialto_types::id::{ClusterName, Namespace};
use rialto_types::object::{Key, Kind};
use rialto_types::ordered::CollectTree as _;
use rialto_types::rbac::{Location, Scope};

use super::{StatedObject, is_restrictive};
use crate::state::error::abbreviate;
use crate::state::{ApplyContext, Effect, State, covers};

impl State {
    /// Whether a RoleBinding lets the cluster's agent write the object, as it would let a user.
    pub(super) fn may_state(&self, cluster: &ClusterName, key: &Key) -> bool {
        // A host name redirects the callers of all teams.
        let location =
            key.namespace.clone().map_or(Location::Scope(Scope::Federation), Location::Namespace);
        let scopes = self.agent_scopes(cluster, key.kind);
        scopes.into_iter().any(|scope| covers(self, scope, &location))
    }

    /// Call after every change. Merges again where it changed a grant, deleted a cluster, or wrote
    /// or deleted an object that a cluster states.
    pub(in crate::state) fn settle_statements(&mut self, effect: &mut Effect, at: ApplyContext) {
        if self.statements.is_empty() {
            return;
        }
        let has_changed_grants = effect
            .changes
            .iter()
            .any(|it| matches!(it.key.kind, Kind::RoleBinding | Kind::Role | Kind::Workspace));
        let stated = effect.touched.iter().filter(|key| self.statements.objects.contains_key(*key));
        let mut keys: BTreeSet<Key> = stated.cloned().collect_tree();
        let mut orphaned: BTreeSet<Key> = BTreeSet::new();
        for cluster in self.statements.by_cluster.clone().keys() {
            if has_changed_grants || !self.clusters.contains_key(cluster) {
                let changed = self.update_grants(cluster);
                orphaned.extend(changed.iter().cloned());
                keys.extend(changed);
            }
        }
        for key in keys {
            let is_deleted = effect.touched.contains(&key) && self.objects.get(&key).is_none();
            let record = self.statements.record(&key);
            let was_users =
                is_deleted && effect.changes.iter().any(|it| it.key == key && !it.is_stated());
            let merged = if was_users {
                self.write_winner(record, false, at)
            } else {
                self.resolve(record, at)
            };
            effect.absorb(merged);
            let owner = self.objects.get(&key).and_then(|it| it.metadata.stating_cluster());
            if let Some(cluster) = owner.filter(|_| is_deleted) {
                effect.warnings.push(format!("{key} stays, as cluster {cluster} states it"));
            }
        }
        self.retry_over_budget(effect, at);
        self.retry_waiting_names(effect, at);
        orphaned.retain(|key| !self.statements.record(key).orphans.is_empty());
        if !orphaned.is_empty() {
            let names = abbreviate(&orphaned.into_iter().collect::<Vec<Key>>());
            effect.warnings.push(format!("kept as orphans, so that no service opens: {names}"));
        }
    }

    /// Updates a cluster's claims, or removes those of a deleted one. Returns the changed keys.
    fn update_grants(&mut self, cluster: &ClusterName) -> Vec<Key> {
        let is_deleted = !self.clusters.contains_key(cluster);
        let mut decided: BTreeMap<(Kind, Option<Namespace>), bool> = BTreeMap::new();
        let mut changed = Vec::new();
        for key in self.statements.keys_of(cluster) {
            let decision = decided.entry((key.kind, key.namespace.clone()));
            let is_granted =
                !is_deleted && *decision.or_insert_with(|| self.may_state(cluster, &key));
            let claim = self.statements.claim(cluster, &key);
            if !is_deleted && claim.is_some_and(|claim| claim.is_granted == is_granted) {
                continue;
            }
            let mut record = self.statements.record(&key);
            if is_granted {
                record.grant(cluster);
            } else {
                record.revoke(cluster);
            }
            if is_deleted {
                record.claims.remove(cluster);
            }
            self.statements.put(record);
            changed.push(key);
        }
        if is_deleted {
            self.statements.silent.remove(cluster);
        }
        changed
    }
}

impl StatedObject {
    fn grant(&mut self, cluster: &ClusterName) {
        let Some(claim) = self.claims.get_mut(cluster) else { return };
        claim.is_granted = true;
        if claim.was_valid {
            self.orphans.remove(cluster);
        }
    }

    fn revoke(&mut self, cluster: &ClusterName) {
        self.keep_as_orphan(cluster);
        if let Some(claim) = self.claims.get_mut(cluster) {
            claim.is_granted = false;
        }
    }

    /// A restrictive version that is in effect becomes an orphan.
    pub(super) fn keep_as_orphan(&mut self, cluster: &ClusterName) {
        let claim = self.claims.get(cluster).filter(|claim| claim.is_granted);
        let spec = claim.and_then(|claim| claim.spec());
        let kept = spec.filter(|it| is_restrictive(it) && self.is_in_effect(it));
        if let Some(spec) = kept.cloned() {
            self.orphans.insert(cluster.clone(), spec);
        }
    }
}
