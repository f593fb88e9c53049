//! Shares the encoded events of the latest revision between watches that are at the same position.

use std::collections::BTreeMap;
use std::sync::Mutex;

use rialto_rest::server::WatchBatch;
use rialto_types::id::{Namespace, Revision};
use rialto_types::object::Kind;

use crate::limits;
use crate::mutex::lock;

/// What a watch shows, and the revision up to which it has been sent.
pub(super) type WatchPosition = (Kind, Option<Namespace>, Revision);

/// Only for batches that do not depend on the user.
#[derive(Debug, Default)]
pub(super) struct BatchCache(Mutex<LatestBatches>);

#[derive(Debug, Default)]
struct LatestBatches {
    /// The revision at which all batches end.
    revision: Revision,
    batches: BTreeMap<WatchPosition, WatchBatch>,
    bytes: usize,
}

impl BatchCache {
    pub(super) fn get(&self, from: &WatchPosition, to: Revision) -> Option<WatchBatch> {
        let latest = lock(&self.0);
        latest.batches.get(from).filter(|_| latest.revision == to).cloned()
    }

    pub(super) fn insert(&self, from: WatchPosition, to: Revision, batch: &WatchBatch) {
        let mut latest = lock(&self.0);
        if to > latest.revision {
            *latest = LatestBatches { revision: to, ..LatestBatches::default() };
        }
        if to == latest.revision && latest.bytes + batch.size() <= limits::WATCH_CACHE_BYTES_MAX {
            latest.bytes += batch.size();
            latest.batches.insert(from, batch.clone());
        }
    }
}
