//! Authorizes a revert or an undo by the objects that it would change.
//!
//! A revert covers only the objects that its user may read, and needs the permission to change each
//! of them. Other teams' objects stay as they are.

use rialto_types::api::ObjectChange;
use rialto_types::error::Problem;
use rialto_types::id::{Revision, Timestamp};
use rialto_types::object::{BuiltInRole, Document, Key, Kind, Permission};
use rialto_types::rbac::Verb;

use super::Permissions;
use crate::state::{Action, ApplyError, Command, Precondition, State, Success};

impl Permissions {
    /// The action that reverts to `to`. It fails if one of its objects changes in the meantime.
    pub fn plan_revert(
        &self,
        state: &State,
        to: Revision,
        now: Timestamp,
    ) -> Result<Action, Problem> {
        if BuiltInRole::Administrator.permissions().all(|it| self.holds_everywhere(it)) {
            return Ok(Action::Revert { to });
        }
        self.check_changes_something()?;
        let unchanged = |key: Key| {
            let version = state.resource(&key).and_then(|it| it.metadata.resource_version);
            (key, version.map_or(Precondition::IfNoneMatch, Precondition::IfMatch))
        };
        let visible = state.first_changes_after(to).filter(|change| {
            let key = &change.key;
            self.may_read_change(state, change)
                && (state.resource(key).is_none() || self.may_read(state, key))
        });
        let visible: Vec<&ObjectChange> = visible.collect();
        let objects = visible.iter().map(|change| unchanged(change.key.clone())).collect();
        let action = Action::RevertObjects { to, objects };
        let (_, applied) =
            state.dry_run(Command { now, actor: self.actor.clone(), reason: None, action });
        if let Err(ApplyError::NamespaceTaken { key, .. }) = &applied.outcome {
            // That error names another workspace, so only those who may change this one get it.
            self.check_change(state, key, state.resource(key))?;
        }
        let changes = match applied.outcome? {
            Success::Reverted(changes) => changes,
            Success::Written(_) | Success::Redeemed(_) | Success::Accepted => Vec::new(),
        };
        // The revert changes none of the stated objects, and names each in a warning.
        let skipped =
            visible.iter().filter(|it| state.is_skipped_by_revert(&it.key, it.before.as_deref()));
        let mut objects: Vec<_> = skipped.map(|change| unchanged(change.key.clone())).collect();
        for change in changes {
            let after =
                change.after.as_deref().cloned().map(Document::into_resource).transpose()?;
            self.check_change(state, &change.key, after.as_ref()).map_err(|problem| {
                problem.with_hint("`rialto revert --only REVISION` undoes a single change")
            })?;
            objects.push(unchanged(change.key));
        }
        Ok(Action::RevertObjects { to, objects })
    }

    /// The action that undoes one revision. `visible` is the user's part of `state`, in which
    /// another team's revision is one that changed nothing.
    pub fn plan_undo(
        &self,
        state: &State,
        visible: &State,
        revision: Revision,
    ) -> Result<Action, Problem> {
        self.check_changes_something()?;
        let action = visible.plan_undo(revision)?;
        if let Action::Put(put) | Action::Undo(put) = &action {
            self.check_change(state, &put.resource.key(), Some(&put.resource))?;
        } else if let Action::Delete { key, .. } = &action {
            self.check_change(state, key, None)?;
        } else if let Action::UndoObjects { objects, .. } = &action {
            let changes = visible.changes_of(revision).iter();
            for change in changes.filter(|it| objects.iter().any(|(key, _)| *key == it.key)) {
                let before = change.before.as_deref().cloned().map(Document::into_resource);
                self.check_change(state, &change.key, before.transpose()?.as_ref())?;
            }
        } else {
            return Err(self.forbidden(format_args!("{}", action.summary())));
        }
        Ok(action)
    }

    fn check_changes_something(&self) -> Result<(), Problem> {
        let may_change = |kind: Kind| {
            let verbs = [Verb::Write, Verb::Delete];
            verbs.into_iter().any(|verb| self.allows_somewhere(Permission::new(verb, kind)))
        };
        if Kind::ALL.into_iter().any(may_change) {
            return Ok(());
        }
        let hint = "a revert needs the permission to write or delete each object that it changes";
        Err(self.forbidden(format_args!("change any object")).with_hint(hint))
    }
}
