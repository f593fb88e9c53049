//! A history entry whose documents are kept as JSON.
//!
//! As JSON they take one allocation, instead of one for each field. An entry that is read, as
//! every one is by an audit log, also keeps its parsed form.

use std::borrow::Borrow;
use std::sync::OnceLock;

use rialto_types::api::{HistoryEntry, ObjectChange};
use rialto_types::rbac::{Location, Scope};
use serde::{Serialize, Serializer};

use crate::limits;

#[derive(Debug, Clone)]
pub(super) struct PackedEntry {
    /// Has no `changes`.
    header: HistoryEntry,
    changes: Box<[u8]>,
    /// Where the changed objects are.
    pub(super) locations: Vec<Location>,
    unpacked: OnceLock<Box<HistoryEntry>>,
}

impl PackedEntry {
    /// The size of the changes as JSON.
    pub(super) fn size(&self) -> usize {
        self.changes.len()
    }

    /// Parses the documents at the first call.
    pub(super) fn get(&self) -> &HistoryEntry {
        self.unpacked.get_or_init(|| Box::new(self.unpack()))
    }

    fn unpack(&self) -> HistoryEntry {
        let changes = serde_json::from_slice(&self.changes).expect("encoded from the same type");
        HistoryEntry { changes, ..self.header.clone() }
    }
}

impl From<HistoryEntry> for PackedEntry {
    fn from(mut entry: HistoryEntry) -> Self {
        let mut locations: Vec<Location> = entry.changes.iter().map(location).collect();
        locations.dedup();
        let mut text = Vec::with_capacity(limits::HISTORY_ENTRY_BYTES_TYPICAL);
        serde_json::to_writer(&mut text, &std::mem::take(&mut entry.changes))
            .expect("documents have text keys");
        Self {
            header: entry,
            changes: text.as_slice().into(),
            locations,
            unpacked: OnceLock::new(),
        }
    }
}

fn location(change: &ObjectChange) -> Location {
    let scope = || {
        let document = change.after.as_ref().or(change.before.as_ref())?;
        document.spec["scope"].as_str()?.parse().ok()
    };
    let namespace = change.key.namespace.clone().map(Location::Namespace);
    namespace.unwrap_or_else(|| Location::Scope(scope().unwrap_or(Scope::Federation)))
}

impl Borrow<HistoryEntry> for PackedEntry {
    fn borrow(&self) -> &HistoryEntry {
        self.get()
    }
}

impl Serialize for PackedEntry {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.unpacked.get() {
            Some(entry) => entry.serialize(serializer),
            None => self.unpack().serialize(serializer),
        }
    }
}

impl PartialEq for PackedEntry {
    fn eq(&self, other: &Self) -> bool {
        self.header == other.header && self.changes == other.changes
    }
}
