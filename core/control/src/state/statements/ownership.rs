//! Moves objects between users and clusters, and deletes orphans.

use rialto_types::id::ClusterName;
use rialto_types::object::{Key, Kind};

use super::is_restrictive;
use crate::state::command::Put;
use crate::state::{Action, ApplyContext, ApplyError, Effect, Precondition, State, Success};

impl State {
    /// The write by which a shift or a fault changes an object, whether or not a cluster states it.
    pub(crate) fn rewrite_action(&self, put: Put) -> Action {
        if self.owning_cluster(&put.resource.key()).is_some() {
            Action::Override(Box::new(put))
        } else {
            Action::Put(Box::new(put))
        }
    }

    /// The cluster whose statement is the object.
    pub(in crate::state) fn owning_cluster(&self, key: &Key) -> Option<&ClusterName> {
        self.objects.get(key)?.metadata.stating_cluster()
    }

    pub(super) fn is_user_written(&self, key: &Key) -> bool {
        self.objects.get(key).is_some_and(|it| !it.metadata.is_stated())
    }

    /// Whether the object disappears when this cluster is deleted.
    pub(in crate::state) fn goes_with_cluster(&self, key: &Key, cluster: &ClusterName) -> bool {
        key.kind != Kind::AccessPolicy
            && !self.stated_spec(key).is_some_and(is_restrictive)
            && self.owning_cluster(key).is_some()
            && self.stating_clusters(key).iter().all(|stating| stating == cluster)
    }

    pub(in crate::state) fn check_not_stated(&self, key: &Key) -> Result<(), ApplyError> {
        let Some(owner) = self.owning_cluster(key) else { return Ok(()) };
        let mut clusters = self.stating_clusters(key);
        // An orphan has no statement left.
        if clusters.is_empty() {
            clusters.push(owner.clone());
        }
        Err(ApplyError::Stated { key: key.clone(), clusters })
    }

    /// Replaces an object that a user wrote with what the clusters state, in one revision.
    pub(in crate::state) fn release(
        &mut self,
        key: &Key,
        precondition: Precondition,
        at: ApplyContext,
    ) -> Result<Effect, ApplyError> {
        if self.objects.get(key).is_none() {
            return Err(ApplyError::NotFound { key: key.clone() });
        }
        self.check_precondition(key, precondition)?;
        if !self.is_user_written(key) {
            return Ok(self.no_op_effect(key));
        }
        self.check_unprotected(key)?;
        let record = self.statements.record(key);
        if !record.claims.values().any(|claim| claim.is_granted && claim.was_valid) {
            return Err(ApplyError::NotStated { key: key.clone() });
        }
        for version in record.versions(&self.statements.silent) {
            self.check_names(key, version.spec)?;
        }
        let mut effect = self.put_in_force(record, at);
        effect.summary = format!("released {key} to the clusters that state it");
        Ok(effect)
    }

    /// Deletes the versions of a stated policy that only removed or silent clusters uphold
    /// against the others. Any other delete of a stated object is rejected.
    pub(in crate::state) fn delete_orphans(
        &mut self,
        key: &Key,
        at: ApplyContext,
    ) -> Result<Effect, ApplyError> {
        let before = self.statements.record(key);
        let connected = before.connected_versions(&self.statements.silent);
        let mut record = before.clone();
        record.orphans.clear();
        record.restrictions.retain(|spec| connected.iter().any(|it| it.spec == spec));
        if record == before {
            self.check_not_stated(key)?;
        }
        record.changed = at.revision;
        let mut effect = self.put_in_force(record, at).audited();
        if effect.success == Success::Accepted {
            effect.success = self.no_op_effect(key).success;
        }
        if let Some(cluster) = self.owning_cluster(key) {
            effect.summary = format!("deleted the orphaned versions of {key}");
            effect.warnings.push(format!("{key} stays, as cluster {cluster} states it"));
        }
        Ok(effect)
    }
}
