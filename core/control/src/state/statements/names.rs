//! Stated ServiceAliases and ExternalServices. A host name has one owner, and that may change
//! between the arrival of a statement and its turn. So names are checked when a spec is about to
//! take effect, and a statement waits for as long as another object has one of them.

use rialto_types::id::ClusterName;
use rialto_types::object::{Category, Key, Spec};

use super::{StatedObject, Statements, resource_of};
use crate::state::{ApplyContext, ApplyError, Effect, State};

impl State {
    pub(super) fn check_names(&self, key: &Key, spec: &Spec) -> Result<(), ApplyError> {
        if !has_names(key) || self.objects.get(key).is_some_and(|it| it.spec == *spec) {
            return Ok(());
        }
        self.check_claims(&resource_of(key, spec))
    }

    /// The winner if its names are free. Otherwise the spec in force stays, as after an invalid
    /// edit, for as long as its cluster has the object and the grant.
    pub(super) fn unless_names_taken(
        &self,
        record: &StatedObject,
        winner: (ClusterName, Spec),
    ) -> Option<(ClusterName, Spec)> {
        if self.check_names(&record.key, &winner.1).is_ok() {
            return Some(winner);
        }
        let owner = self.owning_cluster(&record.key)?;
        record.claims.get(owner).filter(|claim| claim.is_granted)?;
        Some((owner.clone(), record.in_force.clone()?))
    }

    /// Puts waiting statements in force where a change has freed their names, because Kubernetes
    /// does not send an unchanged object again. Each of them may free further names.
    pub(super) fn retry_waiting_names(&mut self, effect: &mut Effect, at: ApplyContext) {
        let mut may_be_free =
            !effect.services.is_empty() || effect.changes.iter().any(|it| has_names(&it.key));
        while std::mem::take(&mut may_be_free) {
            for key in self.statements.waiting_names.clone().keys() {
                let resolved = self.resolve(self.statements.record(key), at);
                may_be_free |= !resolved.changes.is_empty();
                effect.absorb(resolved);
            }
        }
    }
}

impl Statements {
    pub(super) fn index_names(&mut self, record: &StatedObject) {
        let mut specs =
            record.claims.values().filter(|it| it.is_granted).filter_map(|it| it.spec());
        if has_names(&record.key) && specs.any(|spec| !record.is_in_effect(spec)) {
            self.waiting_names.insert(record.key.clone(), ());
        } else {
            self.waiting_names.remove(&record.key);
        }
    }
}

pub(super) fn has_names(key: &Key) -> bool {
    key.kind.category() == Category::Naming
}
