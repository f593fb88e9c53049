//! Compiles each cluster's snapshot when the state changes, encodes every entry once, and computes
//! the delta for each subscriber.
//!
//! ```text
//! new revision ─────▶ shared compilation ─▶ per-cluster changes ─▶ PublishedSnapshot
//! first subscriber ─▶                                                │ watch
//! subscriber ◀── delta parts ◀── DeltaCursor::advance (published minus already sent)
//! ```
//!
//! Every step diffs against its previous result and shares unchanged data, so the cost of a change
//! depends only on what it touches.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use rialto_control::compile::{Compilation, EntrySource};
use rialto_control::state::State;
use rialto_types::format::Format;
use rialto_types::id::{ClusterName, Revision};
use rialto_types::map::Map;
use rialto_types::snapshot;
use rialto_wire::grpc::{Entry, delta_entry};
use tokio::sync::{Notify, watch};

use crate::blocking::run_blocking;
use crate::limits;
use crate::mutex::lock;
use crate::store::Store;

mod cursor;

pub use cursor::DeltaCursor;

type Entries = Map<Arc<str>, Arc<EncodedEntry>>;

/// One entry, encoded for every reader format. Nearly all entries need only one encoding.
#[derive(Debug, PartialEq)]
struct EncodedEntry {
    newest: Entry,
    /// Older formats that get a different encoding, or no entry at all.
    older: BTreeMap<Format, Option<Entry>>,
    /// Set if the entry is the same in all clusters, which then share its encoding.
    shared: Option<Arc<snapshot::SnapshotEntry>>,
}

impl EncodedEntry {
    fn new(entry: &snapshot::SnapshotEntry) -> Self {
        let older = Format::older_than(entry.format());
        let older =
            older.map(|format| (format, entry.for_reader(format).as_ref().map(delta_entry)));
        Self { newest: delta_entry(entry), older: older.collect(), shared: None }
    }

    fn from_source(source: EntrySource) -> Self {
        match source {
            EntrySource::Entry(entry) => {
                Self { shared: Some(Arc::clone(&entry)), ..Self::new(&entry) }
            }
            EntrySource::Service(..) | EntrySource::Import(_) => Self::new(&source.to_entry()),
        }
    }

    fn is_from(&self, source: &EntrySource) -> bool {
        let (Some(own), EntrySource::Entry(other)) = (&self.shared, source) else { return false };
        Arc::ptr_eq(own, other)
    }

    fn for_reader(&self, format: Format) -> Option<&Entry> {
        self.older.get(&format).map_or(Some(&self.newest), Option::as_ref)
    }
}

/// One cluster's snapshot, encoded for sending.
#[derive(Debug, Default)]
pub struct PublishedSnapshot {
    revision: Revision,
    compilation: Arc<Compilation>,
    entries: Entries,
}

impl PublishedSnapshot {
    /// Compiles a cluster's snapshot from scratch.
    pub fn compile(state: &State, cluster: &ClusterName) -> Self {
        let common = Arc::new(Compilation::new(state, &Compilation::default()));
        Self::new(common, cluster, &Self::default(), &[])
    }

    /// Encodes the entries that changed since `before`, the cluster's previous snapshot. Shares
    /// identical entries with `others`, the snapshots of other clusters.
    fn new(
        common: Arc<Compilation>,
        cluster: &ClusterName,
        before: &Self,
        others: &[Arc<Self>],
    ) -> Self {
        let revision = common.revision();
        let encoded = |name: &Arc<str>, source: EntrySource| {
            let snapshots = others.iter().map(|other| &other.entries).chain([&before.entries]);
            let mut existing = snapshots.filter_map(|entries| entries.get(name));
            if let Some(known) = existing.clone().find(|known| known.is_from(&source)) {
                return known.clone();
            }
            let entry = EncodedEntry::from_source(source);
            let same = existing.find(|known| known.newest.hash == entry.newest.hash);
            same.cloned().unwrap_or_else(|| Arc::new(entry))
        };
        let Some(changes) = common.changes_since(&before.compilation, cluster) else {
            let sources = common.sources(cluster).into_iter();
            let entries = sources.map(|(name, source)| (name.clone(), encoded(&name, source)));
            return Self { revision, entries: entries.collect(), compilation: common };
        };
        let mut entries = before.entries.clone();
        for (name, source) in changes {
            match source {
                Some(source) => entries.insert(name.clone(), encoded(&name, source)),
                None => entries.remove(&name),
            };
        }
        Self { revision, compilation: common, entries }
    }
}

/// Holds `None` until the first compilation.
type SnapshotSender = watch::Sender<Option<Arc<PublishedSnapshot>>>;

/// Publishes snapshots to subscribers. A cluster without subscribers is not compiled.
#[derive(Debug)]
pub struct Publisher {
    shared: Arc<PublisherState>,
    subscribed: Notify,
}

#[derive(Debug)]
struct PublisherState {
    store: Store,
    clusters: Mutex<BTreeMap<ClusterName, SnapshotSender>>,
    /// The cluster-independent result of the last compilation.
    compilation: Mutex<Arc<Compilation>>,
}

impl Publisher {
    pub fn new(store: Store) -> Self {
        let shared =
            PublisherState { store, clusters: Mutex::default(), compilation: Mutex::default() };
        Self { shared: Arc::new(shared), subscribed: Notify::new() }
    }

    /// Returns a watch of the cluster's snapshot.
    pub fn subscribe(
        &self,
        cluster: &ClusterName,
    ) -> watch::Receiver<Option<Arc<PublishedSnapshot>>> {
        let mut clusters = lock(&self.shared.clusters);
        if let Some(sender) = clusters.get(cluster) {
            return sender.subscribe();
        }
        let (sender, receiver) = watch::channel(None);
        clusters.insert(cluster.clone(), sender);
        self.subscribed.notify_one();
        receiver
    }

    /// Compiles `state`, reusing the last compilation. Call it on a blocking thread, because it
    /// waits for one that is in progress.
    pub(crate) fn compile(&self, state: &State) -> Compilation {
        let last = lock(&self.shared.compilation).clone();
        Compilation::new(state, &last)
    }

    /// Recompiles on every change until dropped. Changes during a compilation are batched.
    pub async fn run(&self) {
        let mut revision = self.shared.store.watch();
        loop {
            let has_subscribers = !lock(&self.shared.clusters).is_empty();
            tokio::select! {
                changed = revision.changed(), if has_subscribers => if changed.is_err() { return },
                () = self.subscribed.notified() => {}
            }
            revision.borrow_and_update();
            let shared = self.shared.clone();
            run_blocking(move || shared.recompile()).await;
        }
    }
}

impl PublisherState {
    fn recompile(&self) {
        let wanted: Vec<(ClusterName, SnapshotSender)> = {
            let mut clusters = lock(&self.clusters);
            clusters.retain(|_, sender| sender.receiver_count() > 0);
            clusters.iter().map(|(name, sender)| (name.clone(), sender.clone())).collect()
        };
        if wanted.is_empty() {
            return;
        }
        let mut common = lock(&self.compilation);
        // Use one copy, so that all clusters get the same revision.
        let state = self.store.copy();
        if common.revision() != state.revision() {
            *common = Arc::new(Compilation::new(&state, &common));
        }
        let mut others = Vec::new();
        for (cluster, sender) in wanted {
            let current = sender.borrow().clone();
            let published = match current {
                Some(current) if current.revision == state.revision() => current,
                current => {
                    let current = current.unwrap_or_default();
                    let published =
                        PublishedSnapshot::new(common.clone(), &cluster, &current, &others);
                    let published = Arc::new(published);
                    sender.send_replace(Some(published.clone()));
                    published
                }
            };
            // Searching more snapshots is wasted work for entries that differ in every cluster.
            if others.len() < limits::DEDUP_SNAPSHOTS_MAX {
                others.push(published);
            }
        }
    }
}

#[cfg(test)]
mod tests;
