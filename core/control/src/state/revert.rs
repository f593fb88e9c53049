//! Revert creates a revision in which every object is as it was at an earlier one. Undo reverts a
//! single change.

use std::collections::BTreeSet;

use rialto_types::api::ObjectChange;
use rialto_types::error::{Code, Problem};
use rialto_types::format::Format;
use rialto_types::id::Revision;
use rialto_types::object::{Document, Key, Kind, Resource};
use rialto_types::ordered::CollectTree as _;

use super::command::Put;
use super::error::abbreviate;
use super::kinds::KindRules;
use super::{Action, ApplyContext, ApplyError, Effect, Precondition, State, Success, object};

impl State {
    /// Clusters are reverted but never created or deleted, because the history has no CA keys. Join
    /// tokens are skipped, so that a used token cannot become valid again.
    pub(super) fn revert(&mut self, to: Revision, at: ApplyContext) -> Result<Effect, ApplyError> {
        self.revert_matching(to, |_| true, at)
    }

    /// Reverts only some objects. The result is a state that never existed, so it must pass the
    /// checks of a put or a delete.
    pub(super) fn revert_objects(
        &mut self,
        to: Revision,
        objects: &[(Key, Precondition)],
        at: ApplyContext,
    ) -> Result<Effect, ApplyError> {
        for (key, precondition) in objects {
            self.check_precondition(key, *precondition)?;
        }
        let keys: BTreeSet<&Key> = objects.iter().map(|(key, _)| key).collect_tree();
        let mut reverted = self.clone();
        let effect = reverted.revert_matching(to, |key| keys.contains(key), at)?;
        for ObjectChange { key, .. } in &effect.changes {
            let rules = KindRules::of(key.kind);
            match reverted.objects.get(key) {
                Some(resource) => (rules.check_put)(&reverted, resource, at.proposed_at)?,
                None => (rules.check_delete)(&reverted, key)?,
            }
        }
        *self = reverted;
        Ok(effect)
    }

    pub(super) fn undo_objects(
        &mut self,
        revision: Revision,
        objects: &[(Key, Precondition)],
        at: ApplyContext,
    ) -> Result<Effect, ApplyError> {
        let to = previous(revision);
        let effect = self.checked_revert(|state| {
            let mut total = Effect::new(Success::Accepted, format!("undid {revision}"));
            // One by one, so that the budget counts the objects that are back already.
            for object @ (key, _) in objects {
                let change = state.changes_of(revision).iter().find(|it| it.key == *key);
                let before = change.and_then(|it| it.before.as_deref().cloned());
                if let Some(resource) = before.and_then(|it| it.into_resource().ok()) {
                    state.check_restorable(&resource)?;
                }
                total.merge(state.revert_objects(to, std::slice::from_ref(object), at)?);
            }
            Ok(total)
        })?;
        Ok(Effect { success: Success::Reverted(effect.changes.clone()), ..effect })
    }

    pub(crate) fn changes_of(&self, revision: Revision) -> &[ObjectChange] {
        self.history.changes_at(revision)
    }

    /// The first change after `revision` of each object that a revert could change.
    pub(crate) fn first_changes_after(
        &self,
        revision: Revision,
    ) -> impl Iterator<Item = &ObjectChange> {
        let changes = self.history.first_changes_after(revision).into_values();
        changes.filter(|change| change.key.kind.is_writable())
    }

    fn revert_matching(
        &mut self,
        to: Revision,
        is_included: impl Fn(&Key) -> bool,
        at: ApplyContext,
    ) -> Result<Effect, ApplyError> {
        let oldest = self.history.oldest_revision();
        if to < oldest {
            return Err(ApplyError::RevisionCompacted { revision: to, oldest });
        }
        // Earlier releases refuse the revision of an event that follows the last change.
        let is_event = self.agreed >= Format::EIGHTH && to <= self.newest_revision();
        if to > self.revision && !is_event {
            return Err(ApplyError::RevisionUnknown { revision: to, newest: self.revision });
        }
        let undo: Vec<(Key, Option<Document>)> = self
            .first_changes_after(to)
            .filter(|change| is_included(&change.key))
            .map(|change| (change.key.clone(), change.before.as_deref().cloned()))
            .collect();
        let mut total = Effect::new(Success::Accepted, format!("reverted to {to}"));
        for (key, before) in undo {
            if self.is_skipped_by_revert(&key, before.as_ref()) {
                total.warnings.push(format!("{key} is skipped: clusters state it, or did then"));
                continue;
            }
            match before {
                None => self.revert_creation(&key, &mut total),
                Some(before) => self.revert_change(key, before, &mut total, at),
            }
        }
        let changes: Vec<ObjectChange> = total.changes.clone();
        total.success = Success::Reverted(changes);
        Ok(total)
    }

    /// Only its clusters change a stated object, and a revert moves no object to another owner.
    pub(crate) fn is_skipped_by_revert(&self, key: &Key, before: Option<&Document>) -> bool {
        self.owning_cluster(key).is_some() || before.is_some_and(|it| it.metadata.is_stated())
    }

    /// The summary in the response to a revert. After `; ` it names the skipped objects, if any.
    pub fn revert_summary(&self, to: Revision) -> String {
        let changes = self.first_changes_after(to);
        let skipped = changes.filter(|it| self.is_skipped_by_revert(&it.key, it.before.as_deref()));
        let keys: Vec<&Key> = skipped.map(|change| &change.key).collect();
        if keys.is_empty() {
            return format!("revert to {to}");
        }
        format!("revert to {to}; skipped what clusters state: {}", abbreviate(&keys))
    }

    fn revert_creation(&mut self, key: &Key, total: &mut Effect) {
        if self.objects.get(key).is_none() {
            return;
        }
        if key.kind == Kind::Cluster {
            total.warnings.push(format!("{key} stays: delete it manually to remove it"));
            return;
        }
        let effect = self.remove_object(key);
        total.merge(effect);
    }

    fn revert_change(&mut self, key: Key, before: Document, total: &mut Effect, at: ApplyContext) {
        let created_at = before.metadata.created_at;
        let resource = match before.into_resource() {
            Ok(mut resource) => {
                resource.metadata.created_at = created_at;
                resource
            }
            Err(error) => {
                total.warnings.push(format!("{key} stays as it is: {error}"));
                return;
            }
        };
        let current = self.objects.get(&key);
        let is_as_old = |current: &Resource| current.metadata.created_at == created_at;
        if current
            .is_some_and(|current| is_as_old(current) && object::is_same_config(current, &resource))
        {
            return;
        }
        if current.is_none() && key.kind == Kind::Cluster {
            total.warnings.push(format!("{key} is not recreated: the cluster must join again"));
            return;
        }
        match (KindRules::of(key.kind).check_write)(self, &resource) {
            Ok(()) => {
                let effect = self.write_object(resource, at);
                total.merge(effect);
            }
            Err(refused) => {
                total.warnings.push(format!("{key} stays as it is: {refused}"));
            }
        }
    }

    /// The write that undoes only the changes made at `revision`. Their objects must not have
    /// changed since. During an upgrade it is a plain put or delete, which every release applies.
    pub fn plan_undo(&self, revision: Revision) -> Result<Action, Problem> {
        let changes = self.undoable_changes(revision)?;
        let mut objects = Vec::new();
        for change in &changes {
            objects.push((change.key.clone(), self.check_unchanged(change, revision)?));
        }
        // A put would give a deleted object a new age, and the older object wins a conflict.
        let needs_history = changes.len() > 1 || changes.iter().any(|it| it.after.is_none());
        let has_history =
            self.agreed >= Format::NINTH && previous(revision) >= self.history.oldest_revision();
        if needs_history && has_history {
            return Ok(Action::UndoObjects { revision, objects });
        }
        let ([change], [(key, precondition)]) = (&changes[..], &objects[..]) else {
            return Err(not_one_object(revision, changes.len()));
        };
        let precondition = *precondition;
        match change.before.as_deref().cloned() {
            Some(before) => {
                let resource = before.into_resource()?;
                self.check_not_stated(key)?;
                Ok(self.undo_action(Put { resource, precondition, fresh_issuer: None }))
            }
            None => Ok(Action::Delete { key: key.clone(), precondition }),
        }
    }

    /// The checks of a put that a revert leaves out, or turns into warnings.
    fn check_restorable(&self, resource: &Resource) -> Result<(), ApplyError> {
        let key = resource.key();
        let current = self.objects.get(&key);
        self.check_not_stated(&key)?;
        if current.is_none() {
            self.check_quota(key.kind)?;
        }
        (KindRules::of(key.kind).check_write)(self, resource)?;
        self.check_budget(resource, current)
    }

    /// The precondition that the object is still as the change left it.
    fn check_unchanged(
        &self,
        change: &ObjectChange,
        revision: Revision,
    ) -> Result<Precondition, Problem> {
        let current = self.objects.get(&change.key);
        let left = change.after.as_deref().cloned().map(Document::into_resource).transpose()?;
        let is_unchanged = match (current, &left) {
            (Some(current), Some(left)) => object::is_same_config(current, left),
            (None, None) => true,
            (Some(_), None) | (None, Some(_)) => false,
        };
        if !is_unchanged {
            let text = format!("{} was changed again after {revision}", change.key);
            let hint = format!(
                "`rialto history` shows who changed it; undo that change first, or edit {} \
                 manually",
                change.key
            );
            return Err(Problem::new(Code::Conflict, text).with_hint(hint));
        }
        let version = current.and_then(|current| current.metadata.resource_version);
        Ok(version.map_or(Precondition::IfNoneMatch, Precondition::IfMatch))
    }

    /// The write that takes a change or a shift back.
    pub fn undo_action(&self, put: Put) -> Action {
        if self.agreed >= Format::NINTH {
            Action::Undo(Box::new(put))
        } else {
            self.rewrite_action(put)
        }
    }

    /// The changes of a revision, without those of stated objects, if they can be undone.
    fn undoable_changes(&self, revision: Revision) -> Result<Vec<&ObjectChange>, Problem> {
        let oldest = self.history.oldest_revision();
        if revision > self.newest_revision() {
            return Err(ApplyError::RevisionUnknown { revision, newest: self.revision }.into());
        }
        if revision <= oldest && self.history.changes_at(revision).is_empty() {
            return Err(ApplyError::RevisionCompacted { revision, oldest }.into());
        }
        let refuse =
            |text: String, hint: &str| Err(Problem::new(Code::NotSupported, text).with_hint(hint));
        let (stated, changes): (Vec<&ObjectChange>, Vec<&ObjectChange>) =
            self.history.changes_at(revision).iter().partition(|change| change.is_stated());
        if let (Some(change), None) = (stated.first(), changes.first()) {
            let hint = "change it in those clusters; `rialto unshift` ends a shift";
            return refuse(format!("undo skips {}, which clusters state", change.key), hint);
        }
        let is_permanent = |change: &&&ObjectChange| {
            let is_cluster_itself = change.key.kind == Kind::Cluster
                && (change.before.is_none() || change.after.is_none());
            is_cluster_itself || !change.key.kind.is_writable()
        };
        if let Some(change) = changes.iter().find(is_permanent) {
            let hint = "delete it manually, or join it again";
            return refuse(format!("undo cannot create or delete {}", change.key), hint);
        }
        Ok(changes)
    }
}

fn previous(revision: Revision) -> Revision {
    Revision::new(revision.epoch, revision.index.saturating_sub(1))
}

fn not_one_object(revision: Revision, count: usize) -> Problem {
    let hint = "`rialto history REVISION` shows what a revision changed; `rialto revert` reverts \
         everything after a revision";
    let text = format!("{revision} changed {count} objects, not one");
    Problem::new(Code::NotSupported, text).with_hint(hint)
}

impl Effect {
    pub(super) fn merge(&mut self, other: Effect) {
        self.changes.extend(other.changes);
        self.touched.extend(other.touched);
        self.services.extend(other.services);
        self.warnings.extend(other.warnings);
    }
}
