//! Reconstructs the stored objects of an earlier revision from the history.

use std::collections::BTreeMap;

use rialto_types::error::{Code, Problem};
use rialto_types::id::{Revision, Timestamp};
use rialto_types::object::Kind;

use super::{ApplyError, State};

impl State {
    /// A state with only the stored objects, as they were at `revision`. Check
    /// [`Self::check_retained`] before reading tokens from it.
    pub fn objects_at(&self, revision: Revision) -> Result<State, Problem> {
        self.check_revision(revision)?;
        let mut objects = self.objects.clone();
        let later = self.history.entries().take_while(|entry| entry.revision > revision);
        let changes = later.flat_map(|entry| entry.changes.iter().rev());
        // The newest change comes first, so the oldest one of each object stays in the map.
        let mut oldest = BTreeMap::new();
        oldest.extend(changes.map(|change| (&change.key, &change.before)));
        for (key, before) in oldest {
            match before {
                Some(document) => objects.insert(document.to_stored_resource()?),
                None => drop(objects.remove(key)),
            }
        }
        Ok(State { objects, revision, ..State::default() })
    }

    /// Checks that the history still has every change of this kind since `revision`.
    pub fn check_retained(&self, kind: Kind, revision: Revision) -> Result<(), Problem> {
        if kind == Kind::Service {
            let detail = "a Service is not stored, so it has no earlier revisions";
            let hint = "clusters report services; ask for their exports, routes or policies";
            return Err(Problem::new(Code::BadQuery, detail).with_field("at").with_hint(hint));
        }
        if kind == Kind::Host {
            let problem =
                Problem::new(Code::BadQuery, "the earlier revisions of hosts are not kept");
            return Err(problem.with_field("at").with_hint("the audit log says when each joined"));
        }
        self.check_revision(revision)?;
        // Tokens change in the audit ring, which agents' reports can fill within minutes.
        if kind.is_writable() || !self.history.may_have_dropped_audit(kind, revision) {
            return Ok(());
        }
        let detail =
            format!("the changes of {} since {revision} are no longer kept", kind.plural());
        let hint = "ask for a later revision, or search the audit log's file";
        Err(Problem::new(Code::RevisionGone, detail).with_field("at").with_hint(hint))
    }

    /// When the last retained change up to `revision` was made; 1970 if there is none.
    pub fn time_at(&self, revision: Revision) -> Timestamp {
        let entry = self.history.entries().find(|entry| entry.revision <= revision);
        entry.map(|entry| entry.time).unwrap_or_default()
    }

    /// The revision whose configuration holds at `revision`, which may be that of an event.
    pub(crate) fn effective_revision(&self, revision: Revision) -> Revision {
        let is_applied = revision <= Revision::new(self.revision.epoch, self.applied);
        if is_applied { revision.min(self.revision) } else { revision }
    }

    fn check_revision(&self, revision: Revision) -> Result<(), Problem> {
        let oldest = self.history.oldest_revision();
        if revision < oldest {
            return Err(ApplyError::RevisionCompacted { revision, oldest }.into());
        }
        let newest = self.newest_revision();
        if revision > newest {
            return Err(ApplyError::RevisionUnknown { revision, newest }.into());
        }
        Ok(())
    }
}
