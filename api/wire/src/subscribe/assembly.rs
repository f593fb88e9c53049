//! Parts of deltas in, whole snapshots out. Pure.

use std::collections::BTreeMap;

use rialto_types::id::{Revision, ServiceName};
use rialto_types::map::Map;
use rialto_types::snapshot::{Access, Snapshot};

use crate::grpc::{Delta, Entry, EntryName};

/// Why a delta is not taken. The stream starts afresh; what is served stays.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    #[error("a delta came without a revision")]
    NoRevision,
    #[error("revision {offered} is older than {held}, which is in service")]
    Older { offered: Revision, held: Revision },
    #[error("the parts of one delta have different revisions, {first} and {second}")]
    Mixed { first: Revision, second: Revision },
    #[error("{0}")]
    Entry(String),
}

/// A whole snapshot, and what in it could not be read.
#[derive(Debug)]
pub struct Assembled {
    pub snapshot: Snapshot,
    /// What led to it from the one before, in one part.
    pub delta: Delta,
    /// Access entries that could not be read: their services are denied. To be reported as a
    /// refusal although the rest is served.
    pub unreadable: Vec<String>,
}

/// The entries held, as received and as decoded; a delta costs what it holds.
#[derive(Debug, Default)]
pub struct Assembly {
    held: Held,
    pending: Option<Pending>,
}

#[derive(Debug, Clone, Default)]
struct Held {
    entries: Map<String, Entry>,
    snapshot: Snapshot,
    /// By name, why access entries cannot be read.
    unreadable: BTreeMap<String, String>,
}

#[derive(Debug)]
struct Pending {
    revision: Revision,
    entries: Vec<Entry>,
    removed: Vec<String>,
}

impl Assembly {
    /// Starts from what the disk kept.
    pub fn restore(revision: Revision, entries: Vec<Entry>) -> Result<(Self, Assembled), Refusal> {
        let mut assembly = Self::default();
        let delta =
            Delta { revision: Some(revision.into()), entries, removed: Vec::new(), last: true };
        let assembled = assembly.receive(delta)?.expect("the only part is the last");
        Ok((assembly, assembled))
    }

    pub fn revision(&self) -> Revision {
        self.held.snapshot.revision
    }

    pub fn snapshot(&self) -> &Snapshot {
        &self.held.snapshot
    }

    /// What to tell the bridge, so that it sends only the rest.
    pub fn have(&self) -> Vec<EntryName> {
        let name = |entry: &Entry| EntryName { name: entry.name.clone(), hash: entry.hash.clone() };
        self.held.entries.values().map(name).collect()
    }

    /// Everything that is held, as one delta for whoever has nothing.
    pub fn whole(&self) -> Whole {
        Whole { revision: self.revision(), entries: self.held.entries.clone() }
    }

    /// Forgets a delta whose stream broke before its last part.
    pub fn abandon(&mut self) {
        self.pending = None;
    }

    /// Takes one part; the last one yields the snapshot. A refusal leaves what is held untouched.
    pub fn receive(&mut self, part: Delta) -> Result<Option<Assembled>, Refusal> {
        let revision: Revision = part.revision.ok_or(Refusal::NoRevision)?.into();
        if revision < self.revision() {
            self.pending = None;
            return Err(Refusal::Older { offered: revision, held: self.revision() });
        }
        let mut pending = self.pending.take().unwrap_or_else(|| Pending {
            revision,
            entries: Vec::new(),
            removed: Vec::new(),
        });
        if pending.revision != revision {
            return Err(Refusal::Mixed { first: pending.revision, second: revision });
        }
        for entry in &part.entries {
            entry.verify().map_err(|fault| Refusal::Entry(fault.to_string()))?;
        }
        pending.entries.extend(part.entries);
        pending.removed.extend(part.removed);
        if !part.last {
            self.pending = Some(pending);
            return Ok(None);
        }
        self.complete(pending).map(Some)
    }

    fn complete(&mut self, pending: Pending) -> Result<Assembled, Refusal> {
        let Pending { revision, entries, removed } = pending;
        let mut held = self.held.clone();
        held.snapshot.revision = revision;
        for name in &removed {
            held.remove(name);
        }
        for entry in &entries {
            held.insert(entry)?;
        }
        let delta = Delta { revision: Some(revision.into()), entries, removed, last: true };
        self.held = held;
        let Held { snapshot, unreadable, .. } = &self.held;
        let unreadable = unreadable.values().cloned().collect();
        Ok(Assembled { snapshot: snapshot.clone(), delta, unreadable })
    }
}

impl Held {
    fn insert(&mut self, entry: &Entry) -> Result<(), Refusal> {
        match (entry.open(), access_service(&entry.name)) {
            (Ok(decoded), _) => {
                self.snapshot.insert(decoded);
                self.unreadable.remove(&entry.name);
            }
            (Err(fault), Some(service)) => {
                self.snapshot.access.insert(service, Access::Unreadable);
                self.unreadable.insert(entry.name.clone(), fault.to_string());
            }
            (Err(fault), None) => return Err(Refusal::Entry(fault.to_string())),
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

/// A snapshot as it was received, at the price of a pointer.
#[derive(Debug, Clone)]
pub struct Whole {
    revision: Revision,
    entries: Map<String, Entry>,
}

impl From<Whole> for Delta {
    fn from(whole: Whole) -> Self {
        let entries = whole.entries.values().cloned().collect();
        Self { revision: Some(whole.revision.into()), entries, removed: Vec::new(), last: true }
    }
}

/// The service of an access entry's name.
fn access_service(name: &str) -> Option<ServiceName> {
    name.strip_prefix("access/")?.parse().ok()
}

#[cfg(test)]
mod tests;
