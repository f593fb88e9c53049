//! The entries of the snapshot that hosts need, encoded once for all of them.

use rialto_types::id::Revision;
use rialto_types::map::Map;
use rialto_types::snapshot::{Snapshot, SnapshotEntry};
use rialto_wire::grpc::{Delta, Entry, delta_entry};

#[derive(Debug, Clone, Default)]
pub(crate) struct NameTable {
    /// That of the snapshot in which they last changed.
    pub(super) revision: Revision,
    entries: Map<String, Entry>,
}

impl NameTable {
    /// Returns whether a name has changed.
    pub(super) fn update(&mut self, before: &Snapshot, after: &Snapshot) -> bool {
        let services = after.services.diff_since(&before.services).into_iter();
        let services = services
            .map(|it| [it.before, it.after].map(|it| it.cloned().map(SnapshotEntry::Service)));
        let aliases = after.hosts.diff_since(&before.hosts).into_iter();
        let aliases =
            aliases.map(|it| [it.before, it.after].map(|it| it.cloned().map(SnapshotEntry::Host)));
        let names = [before, after].map(|it| it.names.clone().map(SnapshotEntry::Names));
        let mut is_changed = false;
        for [old, new] in services.chain(aliases).chain([names]).filter(|[old, new]| old != new) {
            old.and_then(|entry| self.entries.remove(&entry.name()));
            new.and_then(|entry| self.entries.insert(entry.name(), delta_entry(&entry)));
            (self.revision, is_changed) = (after.revision, true);
        }
        is_changed
    }

    pub(super) fn delta_since(&self, sent: &Self) -> Delta {
        let changes = self.entries.diff_since(&sent.entries);
        Delta {
            revision: Some(self.revision.into()),
            entries: changes.iter().filter_map(|it| it.after.cloned()).collect(),
            removed: changes
                .iter()
                .filter(|it| it.after.is_none())
                .map(|it| it.key.clone())
                .collect(),
            last: true,
        }
    }
}
