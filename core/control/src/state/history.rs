//! The change history and the audit log: replicated ring buffers of who changed what, and when.

use std::borrow::{Borrow, Cow};
use std::collections::{BTreeMap, BTreeSet};

use crate::limits;
use rialto_types::api::{self, HistoryEntry, ObjectChange};
use rialto_types::id::Revision;
use rialto_types::map::Map;
use rialto_types::object::{Key, Kind};
use rialto_types::ordered::CollectTree as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

mod packed;
mod reserves;

use packed::PackedEntry;
use reserves::{OwnerLookup, Reserves};

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct HistoryLog {
    /// Changes to objects, which `revert` can undo. Those up to `floor` belong to `reserves`.
    #[serde(with = "listed")]
    changes: Map<Revision, PackedEntry>,
    /// The size of those after `floor`.
    changes_bytes: usize,
    #[serde(default, skip_serializing_if = "Reserves::is_unused")]
    reserves: Reserves,
    /// Changes that cannot be reverted: reports, tokens and membership. A separate ring keeps a
    /// noisy agent from evicting what `revert` needs. Before the eighth format, also the events.
    #[serde(with = "listed")]
    audit: Map<Revision, HistoryEntry>,
    /// Everything after this revision is in `changes`.
    floor: Revision,
    /// The keys that each revision changed, so that watches can resume.
    #[serde(with = "paired")]
    journal: Map<Revision, Vec<Key>>,
    journal_floor: Revision,
    journal_keys: usize,
    /// What any user can cause without changing an object: refused writes, sign-ins, sign-outs and
    /// backups. Each actor has a limited share.
    #[serde(default, with = "listed", skip_serializing_if = "Map::is_empty")]
    events: Map<Revision, HistoryEntry>,
    /// The newest entries evicted from `events`, kept for the nodes' signed audit logs.
    #[serde(default, with = "listed", skip_serializing_if = "Map::is_empty")]
    evicted_events: Map<Revision, HistoryEntry>,
    /// Every event after this revision is in one of these two rings.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    events_floor: Option<Revision>,
}

impl HistoryLog {
    /// With `owner`, a change that leaves the ring stays in its workspace's reserve.
    pub(super) fn record_change(&mut self, entry: HistoryEntry, owner: Option<OwnerLookup<'_>>) {
        let (revision, packed) = (entry.revision, PackedEntry::from(entry));
        self.changes_bytes += packed.size();
        self.changes.insert(revision, packed);
        while self.changes.len().saturating_sub(self.reserves.entries) > limits::HISTORY_ENTRIES_MAX
            || self.changes_bytes > limits::HISTORY_BYTES_MAX
        {
            let oldest = self.changes.starting_at(&self.floor).find(|it| *it.0 > self.floor);
            let (&revision, evicted) = oldest.expect("above a bound");
            self.changes_bytes -= evicted.size();
            self.floor = revision;
            match owner {
                Some(owner) => self.reserves.keep(revision, owner, &mut self.changes),
                None => drop(self.changes.remove(&revision)),
            }
        }
    }

    pub(super) fn record_audit(&mut self, entry: HistoryEntry) {
        self.audit.insert(entry.revision, entry);
        if self.audit.len() > limits::AUDIT_ENTRIES_MAX {
            self.audit.pop_first();
        }
    }

    /// An actor who is over their share evicts only their own oldest event.
    pub(super) fn record_event(&mut self, entry: HistoryEntry) {
        let mut own = self.events.values().filter(|it| it.actor == entry.actor);
        let own_oldest = own.next().map(|it| it.revision);
        let evicted = if own.count() + 1 >= limits::EVENT_ENTRIES_PER_ACTOR_MAX {
            own_oldest.and_then(|revision| self.events.remove(&revision))
        } else if self.events.len() >= limits::EVENT_ENTRIES_MAX {
            self.events.pop_first()
        } else {
            None
        };
        self.events.insert(entry.revision, entry);
        let Some(evicted) = evicted else { return };
        self.evicted_events.insert(evicted.0, evicted.1.clone());
        if self.evicted_events.len() > limits::EVENT_ENTRIES_EVICTED_MAX {
            let dropped = self.evicted_events.pop_first().map(|it| it.0);
            self.events_floor = self.events_floor.max(dropped);
        }
    }

    pub(super) fn is_event(&self, entry: &HistoryEntry) -> bool {
        entry.refused.is_some() || self.events.contains_key(&entry.revision)
    }

    pub(super) fn record_keys(&mut self, revision: Revision, keys: Vec<Key>) {
        if keys.is_empty() {
            return;
        }
        self.journal_keys += keys.len();
        self.journal.insert(revision, keys);
        while self.journal_keys > limits::JOURNAL_KEYS_MAX {
            let evicted = self.journal.pop_first().expect("keys are counted");
            self.journal_keys -= evicted.1.len();
            self.journal_floor = evicted.0;
        }
    }

    /// Replaces each entry with what `show` returns for it, and empties the journal.
    pub(super) fn restrict(
        &mut self,
        show: impl Fn(&HistoryEntry) -> Option<Cow<'_, HistoryEntry>>,
    ) {
        self.evicted_events = Map::default();
        restrict_ring(&mut self.changes, &show);
        restrict_ring(&mut self.audit, &show);
        restrict_ring(&mut self.events, &show);
        self.journal_floor = self.journal.keys().next_back().copied().unwrap_or(self.journal_floor);
        (self.journal, self.journal_keys) = (Map::default(), 0);
    }

    /// The oldest revision that a revert can reach.
    pub(super) fn oldest_revision(&self) -> Revision {
        self.floor
    }

    /// The revision up to which entries after `last` may have been evicted; `None` if none was.
    pub(super) fn gap_after(&self, last: Revision) -> Option<Revision> {
        // This ring does not record what it evicts, but evicts nothing until it is full.
        let is_full = self.audit.len() >= limits::AUDIT_ENTRIES_MAX;
        let oldest = self.audit.keys().next().filter(|_| is_full);
        let evicted = oldest.map(|it| Revision::new(it.epoch, it.index.saturating_sub(1)));
        evicted.max(Some(self.floor)).max(self.events_floor).filter(|through| *through > last)
    }

    pub(super) fn newest_revision(&self) -> Option<Revision> {
        let others = self.audit.keys().next_back().max(self.events.keys().next_back());
        self.changes.keys().next_back().max(others).copied()
    }

    /// The newest entries, newest first.
    pub(super) fn newest(&self, count: usize) -> api::History {
        api::History { items: self.entries().take(count).cloned().collect(), oldest: self.floor }
    }

    /// The entries of all rings, newest first.
    pub(super) fn entries(&self) -> impl Iterator<Item = &HistoryEntry> {
        let changes =
            merge(self.changes.values().rev().map(PackedEntry::get), self.audit.values().rev());
        merge(changes, self.events.values().rev())
    }

    /// Like `entries`, with the evicted events that are still kept.
    pub(super) fn entries_to_log(&self) -> impl Iterator<Item = &HistoryEntry> {
        merge(self.entries(), self.evicted_events.values().rev())
    }

    /// The keys changed after `revision`, deduplicated and ordered by last change. `None` if the
    /// journal no longer reaches back that far.
    pub(super) fn changed_since(&self, revision: Revision) -> Option<Vec<Key>> {
        if revision < self.journal_floor {
            return None;
        }
        let later = self.journal.iter().rev().take_while(|(at, _)| **at > revision);
        let mut seen = BTreeSet::new();
        let mut keys: Vec<&Key> =
            later.flat_map(|(_, keys)| keys.iter().rev()).filter(|key| seen.insert(*key)).collect();
        keys.reverse();
        Some(keys.into_iter().cloned().collect())
    }

    /// Whether the audit ring may have dropped a change of this kind made after `revision`.
    pub(super) fn may_have_dropped_audit(&self, kind: Kind, revision: Revision) -> bool {
        let is_full = self.audit.len() >= limits::AUDIT_ENTRIES_MAX;
        let first = self.audit.keys().next().filter(|first| is_full && revision < **first);
        let Some(first) = first else { return false };
        // The journal reaches further back, and has the keys that the dropped entries changed.
        let earlier = self.journal.iter().take_while(|(at, _)| *at < first);
        let mut keys = earlier.filter(|(at, _)| **at > revision).flat_map(|(_, keys)| keys);
        revision < self.journal_floor || keys.any(|key| key.kind == kind)
    }

    /// The object changes of one revision; empty if it made none.
    pub(super) fn changes_at(&self, revision: Revision) -> &[ObjectChange] {
        self.changes.get(&revision).map_or(&[], |entry| &entry.get().changes)
    }

    /// For each object changed after `revision`, its first such change, which has its value then.
    pub(super) fn first_changes_after(&self, revision: Revision) -> BTreeMap<Key, &ObjectChange> {
        let later = self
            .changes
            .values()
            .rev()
            .map(PackedEntry::get)
            .take_while(|entry| entry.revision > revision);
        let changes = later.flat_map(|entry| entry.changes.iter());
        changes.map(|change| (change.key.clone(), change)).collect_tree()
    }
}

/// Merges two sequences that are both newest first.
fn merge<'a>(
    one: impl Iterator<Item = &'a HistoryEntry>,
    other: impl Iterator<Item = &'a HistoryEntry>,
) -> impl Iterator<Item = &'a HistoryEntry> {
    let (mut one, mut other) = (one.peekable(), other.peekable());
    std::iter::from_fn(move || match (one.peek(), other.peek()) {
        (Some(first), Some(second)) if first.revision > second.revision => one.next(),
        (_, Some(_)) => other.next(),
        (_, None) => one.next(),
    })
}

fn restrict_ring<T: Borrow<HistoryEntry> + From<HistoryEntry>>(
    ring: &mut Map<Revision, T>,
    show: impl Fn(&HistoryEntry) -> Option<Cow<'_, HistoryEntry>>,
) {
    for (revision, entry) in &ring.clone() {
        match show(entry.borrow()) {
            Some(Cow::Borrowed(_)) => {}
            Some(Cow::Owned(shown)) => drop(ring.insert(*revision, shown.into())),
            None => drop(ring.remove(revision)),
        }
    }
}

/// Serializes a ring as a list of entries, each of which contains its revision.
mod listed {
    use super::*;

    pub(super) fn serialize<S: Serializer>(
        ring: &Map<Revision, impl Serialize>,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(ring.values())
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>, T: From<HistoryEntry>>(
        deserializer: D,
    ) -> Result<Map<Revision, T>, D::Error> {
        let entries = Vec::<HistoryEntry>::deserialize(deserializer)?;
        Ok(entries.into_iter().map(|entry| (entry.revision, entry.into())).collect())
    }
}

/// Serializes the journal as a list of pairs.
mod paired {
    use super::*;

    pub(super) fn serialize<S: Serializer>(
        journal: &Map<Revision, Vec<Key>>,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(journal)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<Map<Revision, Vec<Key>>, D::Error> {
        Ok(Vec::<(Revision, Vec<Key>)>::deserialize(deserializer)?.into_iter().collect())
    }
}

#[cfg(test)]
mod tests;
