//! Hashes copies of the state off the Raft thread, so that nodes can compare them.
//!
//! Only hashes of the same log index are comparable. While writes continue, all nodes hash the
//! state after the first command of each minute. When writes pause, each hashes its latest state.

use std::collections::VecDeque;
use std::sync::Mutex;

use rialto_control::liveness::StateHash;
use rialto_control::state::{State, codec};
use rialto_types::format::Format;
use rialto_wire::digest;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::blocking::Priority;
use crate::limits;
use crate::mutex::lock;
use crate::raft::RaftStatus;
use crate::store::Store;

#[derive(Debug, Default)]
pub(crate) struct StateHasher {
    hashes: Mutex<VecDeque<StateHash>>,
}

impl StateHasher {
    /// Oldest first.
    pub(crate) fn latest(&self) -> Vec<StateHash> {
        lock(&self.hashes).iter().cloned().collect()
    }

    /// Runs until dropped.
    pub(crate) async fn run(&self, store: &Store, mut status: watch::Receiver<RaftStatus>) {
        let (mut seen, mut pause_end) = (0, Instant::now());
        loop {
            let hashed = lock(&self.hashes).back().map_or(0, |last| last.index);
            // Fails only when the node stops.
            let _ = status.wait_for(|status| status.applied > hashed).await;
            tokio::time::sleep(limits::STATE_HASH_POLL_INTERVAL).await;
            let (applied, began) = (status.borrow().applied, Instant::now());
            let is_idle = std::mem::replace(&mut seen, applied) == applied;
            if self.hash_next(store, (is_idle && began >= pause_end).then_some(applied)).await {
                pause_end = began + began.elapsed() * limits::STATE_HASH_PAUSE_FACTOR;
            }
        }
    }

    /// Hashes the last hash point, or else the current state if it is idle at an index. Returns
    /// whether there was anything new.
    async fn hash_next(&self, store: &Store, idle_at: Option<u64>) -> bool {
        let point = store.take_hash_point().map(|state| (0, state));
        let Some((applied, state)) = point.or_else(|| Some((idle_at?, store.copy()))) else {
            return false;
        };
        // Raft's index also counts entries that are no commands. The state's own is higher if a
        // command was applied since that index was read.
        let index = applied.max(state.applied_index());
        if index <= lock(&self.hashes).back().map_or(0, |last| last.index) {
            return false;
        }
        let hash = Priority::Low.run_blocking(move || hash(&state)).await;
        let mut hashes = lock(&self.hashes);
        if hashes.len() == limits::STATE_HASHES_MAX {
            hashes.pop_front();
        }
        hashes.push_back(StateHash { index, format: Format::CURRENT.number(), hash });
        true
    }
}

/// The same hash as `rialto replay` prints.
fn hash(state: &State) -> String {
    digest::hex(&digest::sha256(&codec::encode(state)))
}

#[cfg(test)]
mod tests;
