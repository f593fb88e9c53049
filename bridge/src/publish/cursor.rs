//! Tracks what a subscriber has, and computes its next delta in a format that it can read.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use rialto_types::format::Format;
use rialto_types::id::{ClusterName, Revision, ServiceName};
use rialto_types::snapshot::SnapshotEntry;
use rialto_wire::grpc::{Delta, Entry, EntryName};

use super::{EncodedEntry, Entries, PublishedSnapshot};
use crate::limits;

/// The known state of one subscriber.
#[derive(Debug, Default)]
pub struct DeltaCursor {
    reader_format: Format,
    revision: Revision,
    baseline: DeltaBaseline,
    /// Names removed at revisions that the subscriber has not acknowledged yet.
    removed: VecDeque<(Revision, Vec<String>)>,
    sent_revision: Option<Revision>,
    /// The newest deltas to which the subscriber has not responded.
    in_flight: VecDeque<Revision>,
    /// The subscriber's cluster, while it keeps the services that a restore has lost.
    keeping_for: Option<ClusterName>,
    /// The entries of those services, which it has and the snapshot lacks.
    kept: Vec<String>,
}

#[derive(Debug)]
enum DeltaBaseline {
    /// The hashes that the subscriber reported. An empty hash marks an entry that was sent but may
    /// not have been applied.
    Reported(BTreeMap<String, Bytes>),
    Sent(Entries),
}

impl Default for DeltaBaseline {
    fn default() -> Self {
        Self::Reported(BTreeMap::new())
    }
}

impl DeltaCursor {
    /// Starts from the entries that the subscriber reports having.
    pub fn new(reader: Format, revision: Revision, have: Vec<EntryName>) -> Self {
        let hashes = have.into_iter().map(|entry| (entry.name, entry.hash)).collect();
        let baseline = DeltaBaseline::Reported(hashes);
        Self { reader_format: reader, revision, baseline, ..Self::default() }
    }

    /// Returns the parts of the delta that brings the subscriber to `published`, or none if it is
    /// up to date.
    pub fn advance(&mut self, published: &PublishedSnapshot) -> Vec<Delta> {
        let revision = published.revision;
        if self.sent_revision == Some(revision) || revision < self.revision {
            return Vec::new();
        }
        let (missing, mut removed) = self.baseline.diff(&published.entries, self.reader_format);
        self.withhold_removals(published, &mut removed);
        self.baseline = DeltaBaseline::Sent(published.entries.clone());
        self.sent_revision = Some(revision);
        self.revision = revision;
        self.make_room();
        self.in_flight.push_back(revision);
        if !removed.is_empty() {
            self.removed.push_back((revision, removed.clone()));
            if self.removed.len() > limits::DELTAS_UNACKED_MAX {
                self.removed.pop_front();
            }
        }
        split_delta(revision, missing, removed)
    }

    /// Lets the subscriber keep the services that it has and the first snapshot lacks, because a
    /// cluster that has not reported since a restore may export them.
    pub(crate) fn keep_lost_services(&mut self, cluster: ClusterName) {
        self.keeping_for = Some(cluster);
    }

    pub(crate) fn keeps_lost_services(&self) -> bool {
        self.keeping_for.is_some()
    }

    /// The next delta removes them, even if the revision stays the same.
    pub(crate) fn drop_lost_services(&mut self) {
        self.keeping_for = None;
        self.sent_revision.take_if(|_| !self.kept.is_empty());
    }

    /// A service of the subscriber's own cluster is never kept: its gateways authorize the calls.
    fn withhold_removals(&mut self, published: &PublishedSnapshot, removed: &mut Vec<String>) {
        let is_published = |name: &str| published.entries.get(name).is_some();
        let mut kept = std::mem::take(&mut self.kept);
        kept.retain(|name| !is_published(name));
        if self.sent_revision.is_none() {
            kept.append(removed);
        }
        let is_lost = |name: &str| {
            let own = self.keeping_for.as_ref()?;
            let service: ServiceName = name.split_once('/')?.1.parse().ok()?;
            let (holders, _) = published.compilation.state().clusters_and_definition(&service);
            let is_known = holders.iter().any(|(it, export)| *it == own || export.is_some());
            Some(!is_known && !is_published(&SnapshotEntry::service_entry_name(&service)))
        };
        removed.extend(kept.extract_if(.., |name| is_lost(name) != Some(true)));
        self.kept = kept;
    }

    /// Whether the subscriber should get another delta now. One that is slower than the changes
    /// gets several revisions in one delta, and so does not fall further behind.
    pub(crate) fn has_room(&self) -> bool {
        self.in_flight.len() < limits::DELTAS_IN_FLIGHT_MAX
    }

    /// Allows one more delta without a response.
    pub(crate) fn make_room(&mut self) {
        if !self.has_room() {
            self.in_flight.pop_front();
        }
    }

    /// Records that the subscriber has everything up to `revision`.
    pub fn ack(&mut self, revision: Revision) {
        self.removed.retain(|(removed, _)| *removed > revision);
        self.in_flight.retain(|sent| *sent > revision);
    }

    /// Records that the subscriber rejected the last delta. The next delta resends all entries and
    /// all unacknowledged removals.
    pub fn nack(&mut self) {
        self.in_flight.pop_front();
        let mut hashes: BTreeMap<String, Bytes> = match std::mem::take(&mut self.baseline) {
            DeltaBaseline::Reported(hashes) => {
                hashes.into_keys().map(|name| (name, Bytes::new())).collect()
            }
            DeltaBaseline::Sent(sent) => {
                sent.keys().map(|name| (name.to_string(), Bytes::new())).collect()
            }
        };
        let removed = std::mem::take(&mut self.removed).into_iter().flat_map(|(_, names)| names);
        hashes.extend(removed.map(|name| (name, Bytes::new())));
        self.baseline = DeltaBaseline::Reported(hashes);
    }
}

impl DeltaBaseline {
    /// Returns the entries to send to a reader of this format, and the names to remove.
    fn diff(&self, published: &Entries, reader: Format) -> (Vec<Entry>, Vec<String>) {
        match self {
            Self::Reported(hashes) => {
                let readable = published.values().filter_map(|forms| forms.for_reader(reader));
                let is_current = |entry: &&Entry| hashes.get(&entry.name) == Some(&entry.hash);
                let missing = readable.filter(|entry| !is_current(entry)).cloned().collect();
                let is_there = |name: &str| {
                    published.get(name).is_some_and(|forms| forms.for_reader(reader).is_some())
                };
                let gone = hashes.keys().filter(|name| !is_there(name)).cloned().collect();
                (missing, gone)
            }
            Self::Sent(sent) => {
                let mut missing = Vec::new();
                let mut gone = Vec::new();
                for difference in published.diff_since(sent) {
                    let read = |forms: &'_ Arc<EncodedEntry>| forms.for_reader(reader).cloned();
                    match (difference.before.and_then(read), difference.after.and_then(read)) {
                        (Some(before), Some(after)) if before.hash == after.hash => {}
                        (_, Some(after)) => missing.push(after),
                        (Some(before), None) => gone.push(before.name),
                        (None, None) => {}
                    }
                }
                (missing, gone)
            }
        }
    }
}

/// Splits a delta into messages of limited size.
fn split_delta(revision: Revision, entries: Vec<Entry>, removed: Vec<String>) -> Vec<Delta> {
    let part = || Delta { revision: Some(revision.into()), ..Delta::default() };
    let mut parts = vec![Delta { removed, ..part() }];
    let mut size = 0;
    for entry in entries {
        let bytes = entry.bytes.len() + entry.name.len();
        if size > 0 && size + bytes > limits::DELTA_PART_BYTES {
            parts.push(part());
            size = 0;
        }
        size += bytes;
        parts.last_mut().expect("never empty").entries.push(entry);
    }
    parts.last_mut().expect("never empty").last = true;
    parts
}
