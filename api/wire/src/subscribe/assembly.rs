//! Assembles snapshots from chunked deltas. Pure.

use std::collections::BTreeMap;

use rialto_types::id::{Revision, ServiceName};
use rialto_types::map::Map;
use rialto_types::snapshot::{Access, Snapshot, SnapshotEntry};

use crate::grpc::{Delta, Entry, EntryName};

/// Why a delta is rejected. The stream restarts, and the current snapshot stays in use.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum DeltaError {
    #[error("a delta came without a revision")]
    NoRevision,
    #[error("revision {offered} is older than {held}, which is in service")]
    Older { offered: Revision, held: Revision },
    #[error("the parts of one delta have different revisions, {first} and {second}")]
    Mixed { first: Revision, second: Revision },
    #[error("{0}")]
    Entry(String),
}

/// A complete snapshot, and the entries that could not be decoded.
#[derive(Debug)]
pub struct AssembledSnapshot {
    pub snapshot: Snapshot,
    /// The delta from the previous snapshot, as one chunk.
    pub delta: Delta,
    /// Access entries that could not be read: their services are denied. To be reported as a
    /// refusal although the rest is served.
    pub unreadable: Vec<String>,
}

/// Holds the current entries, both encoded and decoded. Applying a delta costs time proportional to
/// its size.
#[derive(Debug, Default)]
pub struct Assembler {
    current: AssemblerState,
    pending: Option<PartialDelta>,
}

#[derive(Debug, Clone, Default)]
struct AssemblerState {
    entries: Map<String, Entry>,
    snapshot: Snapshot,
    /// By name, why access entries cannot be read.
    unreadable: BTreeMap<String, String>,
    skips_patterns: bool,
}

#[derive(Debug)]
struct PartialDelta {
    revision: Revision,
    entries: Vec<Entry>,
    removed: Vec<String>,
}

impl Assembler {
    /// Regular expressions are compiled only for a component that matches requests.
    pub fn new(matches_requests: bool) -> Self {
        let current = AssemblerState { skips_patterns: !matches_requests, ..Default::default() };
        Self { current, pending: None }
    }

    pub fn revision(&self) -> Revision {
        self.current.snapshot.revision
    }

    pub fn snapshot(&self) -> &Snapshot {
        &self.current.snapshot
    }

    /// The names and hashes of the current entries, so that the control plane sends only the rest.
    pub fn entry_hashes(&self) -> Vec<EntryName> {
        let name = |entry: &Entry| EntryName { name: entry.name.clone(), hash: entry.hash.clone() };
        self.current.entries.values().map(name).collect()
    }

    /// Returns all current entries, which convert into a full delta.
    pub fn encoded(&self) -> EncodedSnapshot {
        EncodedSnapshot { revision: self.revision(), entries: self.current.entries.clone() }
    }

    /// Discards a delta whose stream broke before its last chunk.
    pub fn discard_pending(&mut self) {
        self.pending = None;
    }

    /// Adds one chunk; the last one yields the snapshot. An error leaves the current snapshot
    /// unchanged.
    pub fn receive(&mut self, chunk: Delta) -> Result<Option<AssembledSnapshot>, DeltaError> {
        let revision: Revision = chunk.revision.ok_or(DeltaError::NoRevision)?.into();
        if revision < self.revision() {
            self.pending = None;
            return Err(DeltaError::Older { offered: revision, held: self.revision() });
        }
        let mut pending = self.pending.take().unwrap_or_else(|| PartialDelta {
            revision,
            entries: Vec::new(),
            removed: Vec::new(),
        });
        if pending.revision != revision {
            return Err(DeltaError::Mixed { first: pending.revision, second: revision });
        }
        for entry in &chunk.entries {
            entry.verify().map_err(|error| DeltaError::Entry(error.to_string()))?;
        }
        pending.entries.extend(chunk.entries);
        pending.removed.extend(chunk.removed);
        if !chunk.last {
            self.pending = Some(pending);
            return Ok(None);
        }
        self.complete(pending).map(Some)
    }

    fn complete(&mut self, pending: PartialDelta) -> Result<AssembledSnapshot, DeltaError> {
        let PartialDelta { revision, entries, removed } = pending;
        let mut next = self.current.clone();
        next.snapshot.revision = revision;
        for name in &removed {
            next.remove(name);
        }
        for entry in &entries {
            next.insert(entry)?;
        }
        let delta = Delta { revision: Some(revision.into()), entries, removed, last: true };
        self.current = next;
        let AssemblerState { snapshot, unreadable, .. } = &self.current;
        let unreadable = unreadable.values().cloned().collect();
        Ok(AssembledSnapshot { snapshot: snapshot.clone(), delta, unreadable })
    }
}

impl AssemblerState {
    fn insert(&mut self, entry: &Entry) -> Result<(), DeltaError> {
        match (entry.to_entry(), access_service(&entry.name)) {
            (Ok(SnapshotEntry::Route(route)), _) if self.skips_patterns => {
                self.snapshot.routes.insert(route.service.clone(), route);
            }
            (Ok(decoded), _) => {
                self.snapshot.insert(decoded);
                self.unreadable.remove(&entry.name);
            }
            (Err(error), Some(service)) => {
                self.snapshot.access.insert(service, Access::Unreadable);
                self.unreadable.insert(entry.name.clone(), error.to_string());
            }
            (Err(error), None) => return Err(DeltaError::Entry(error.to_string())),
        }
        self.entries.insert(entry.name.clone(), entry.clone());
        Ok(())
    }

    fn remove(&mut self, name: &str) {
        self.entries.remove(name);
        self.snapshot.remove(name);
        self.unreadable.remove(name);
    }
}

/// A snapshot's entries as received. Cheap to clone.
#[derive(Debug, Clone)]
pub struct EncodedSnapshot {
    revision: Revision,
    entries: Map<String, Entry>,
}

impl From<EncodedSnapshot> for Delta {
    fn from(encoded: EncodedSnapshot) -> Self {
        let entries = encoded.entries.values().cloned().collect();
        Self { revision: Some(encoded.revision.into()), entries, removed: Vec::new(), last: true }
    }
}

/// The service of an access entry's name.
fn access_service(name: &str) -> Option<ServiceName> {
    name.strip_prefix("access/")?.parse().ok()
}

#[cfg(test)]
mod tests;
