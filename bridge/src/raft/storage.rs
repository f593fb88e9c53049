//! raft's `Storage`: the durable entries since the base, the last snapshot, the hard state and the
//! membership.

use std::cell::Cell;

use protobuf::Message as _;
use raft::eraftpb::{ConfState, Entry, HardState, Snapshot};
use raft::{GetEntriesContext, RaftState, Storage, StorageError};

use super::log::{LogPosition, Recovered, discard_below};

#[cfg(test)]
mod tests;

/// Holds only what the log has made durable; the node adds to it after each flush.
#[derive(Debug)]
pub(super) struct DurableState {
    hard_state: HardState,
    /// As of the snapshot or later: the members that raft starts with.
    conf_state: ConfState,
    base: LogPosition,
    entries: Vec<Entry>,
    snapshot: SnapshotInfo,
    /// Set when a peer needs a snapshot that lists it as a member, and the last one does not.
    snapshot_wanted: Cell<bool>,
}

/// The last snapshot file, without its content.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct SnapshotInfo {
    pub(super) position: LogPosition,
    pub(super) conf_state: ConfState,
}

impl DurableState {
    pub(super) fn new(
        recovered: Recovered,
        snapshot: SnapshotInfo,
        conf_state: ConfState,
    ) -> DurableState {
        let mut hard_state = recovered.hard_state;
        // A crash may fall between the snapshot mark and the hard state of one batch.
        hard_state.commit = hard_state.commit.max(snapshot.position.index);
        hard_state.term = hard_state.term.max(snapshot.position.term);
        DurableState {
            hard_state,
            conf_state,
            base: recovered.snapshot_mark.base,
            entries: recovered.entries,
            snapshot,
            snapshot_wanted: Cell::new(false),
        }
    }

    pub(super) fn append(&mut self, entries: Vec<Entry>) {
        let Some(first) = entries.first().map(|entry| entry.index) else { return };
        let next = self.base.index + 1;
        assert!(
            next <= first && first <= self.last_position().index + 1,
            "entry {first} does not follow entries {next} to {}",
            self.last_position().index
        );
        self.entries.truncate((first - next) as usize);
        self.entries.extend(entries);
    }

    /// Replaces the log up to the snapshot. Later entries are kept unless they conflict with it.
    pub(super) fn install_snapshot(&mut self, snapshot: SnapshotInfo) {
        self.compact(snapshot.position);
        self.base = snapshot.position;
        self.snapshot = snapshot;
    }

    /// Records a locally taken snapshot and compacts the log up to `base`.
    pub(super) fn set_snapshot(&mut self, snapshot: SnapshotInfo, base: LogPosition) {
        self.compact(base);
        self.snapshot = snapshot;
        self.snapshot_wanted.set(false);
    }

    pub(super) fn snapshot_info(&self) -> &SnapshotInfo {
        &self.snapshot
    }

    pub(super) fn snapshot_wanted(&self) -> bool {
        self.snapshot_wanted.get()
    }

    pub(super) fn last_position(&self) -> LogPosition {
        self.entries
            .last()
            .map_or(self.base, |entry| LogPosition { index: entry.index, term: entry.term })
    }

    /// Returns the position of a durable entry, or of the base.
    pub(super) fn position(&self, index: u64) -> Option<LogPosition> {
        if index == self.base.index {
            return Some(self.base);
        }
        let at = index.checked_sub(self.base.index + 1)?;
        self.entries.get(at as usize).map(|entry| LogPosition { index, term: entry.term })
    }

    /// Returns the compaction point that keeps at most `entries` and `bytes` up to `index`. It is
    /// never before the current base.
    pub(super) fn compaction_point(&self, index: u64, entries: usize, bytes: usize) -> LogPosition {
        let end = (index.saturating_sub(self.base.index) as usize).min(self.entries.len());
        let mut left = bytes;
        let fits = |entry: &&Entry| {
            let remaining = left.checked_sub(entry.data.len());
            left = remaining.unwrap_or(0);
            remaining.is_some()
        };
        let kept = self.entries[..end].iter().rev().take(entries).take_while(fits).count();
        self.position(self.base.index + (end - kept) as u64).unwrap_or(self.base)
    }

    fn compact(&mut self, base: LogPosition) {
        discard_below(&mut self.entries, base);
        self.base = base;
    }
}

impl Storage for DurableState {
    fn initial_state(&self) -> raft::Result<RaftState> {
        Ok(RaftState::new(self.hard_state.clone(), self.conf_state.clone()))
    }

    fn entries(
        &self,
        low: u64,
        high: u64,
        max_size: impl Into<Option<u64>>,
        _context: GetEntriesContext,
    ) -> raft::Result<Vec<Entry>> {
        let Some(from) = low.checked_sub(self.base.index + 1) else {
            return Err(StorageError::Compacted.into());
        };
        let range = from as usize..(high - self.base.index - 1) as usize;
        let Some(found) = self.entries.get(range) else {
            return Err(StorageError::Unavailable.into());
        };
        // For a follower that is far behind, each message takes only the start of a long range.
        let count = max_size.into().map_or(found.len(), |max| count_within(found, max));
        Ok(found[..count].to_vec())
    }

    fn term(&self, index: u64) -> raft::Result<u64> {
        match self.position(index) {
            Some(position) => Ok(position.term),
            None if index < self.base.index => Err(StorageError::Compacted.into()),
            None => Err(StorageError::Unavailable.into()),
        }
    }

    fn first_index(&self) -> raft::Result<u64> {
        Ok(self.base.index + 1)
    }

    fn last_index(&self) -> raft::Result<u64> {
        Ok(self.last_position().index)
    }

    /// Returns only metadata. The file is sent to the peer on a separate stream.
    fn snapshot(&self, request_index: u64, to: u64) -> raft::Result<Snapshot> {
        let SnapshotInfo { position, conf_state } = &self.snapshot;
        // A peer ignores a snapshot that does not list it, so raft would resend it forever.
        let names_peer = conf_state.voters.contains(&to) || conf_state.learners.contains(&to);
        if position.index < request_index || !names_peer {
            self.snapshot_wanted.set(true);
            return Err(StorageError::SnapshotTemporarilyUnavailable.into());
        }
        let mut snapshot = Snapshot::default();
        let metadata = snapshot.mut_metadata();
        metadata.index = position.index;
        metadata.term = position.term;
        metadata.set_conf_state(conf_state.clone());
        Ok(snapshot)
    }
}

/// How many of the first entries fit in `bytes_max`. Raft needs the first one whatever its size.
fn count_within(entries: &[Entry], bytes_max: u64) -> usize {
    let mut bytes = 0;
    let overflow = entries.iter().position(|entry| {
        bytes += u64::from(entry.compute_size());
        bytes > bytes_max
    });
    overflow.map_or(entries.len(), |count| count.max(1))
}
