//! Decides when the log has grown enough for a snapshot, and when the last one may be checked.
//!
//! A snapshot encodes the whole state. With a fixed number of entries between two, each write would
//! cost more as the state grows, so a large state gets a longer interval.

use crate::limits::{
    RAFT_SNAPSHOT_CHECK_TICKS, RAFT_SNAPSHOT_INTERVAL_BYTES, RAFT_SNAPSHOT_INTERVAL_FACTOR_MAX,
};

#[derive(Debug)]
pub(super) struct SnapshotSchedule {
    entries_min: u64,
    /// Zero until this process has written or received a snapshot.
    snapshot_bytes: usize,
    /// Of the commands applied since the last snapshot.
    command_bytes: usize,
    is_requested: bool,
    ticks_until_check: usize,
}

impl SnapshotSchedule {
    pub(super) fn new(entries_min: u64) -> Self {
        Self {
            entries_min,
            snapshot_bytes: 0,
            command_bytes: 0,
            is_requested: false,
            ticks_until_check: 0,
        }
    }

    pub(super) fn record_command(&mut self, bytes: usize) {
        self.command_bytes += bytes;
    }

    /// Makes a snapshot due, however short the log is.
    pub(super) fn request(&mut self) {
        self.is_requested = true;
    }

    /// Starts the next interval, because a snapshot will cover all commands so far.
    pub(super) fn restart(&mut self) {
        (self.command_bytes, self.is_requested) = (0, false);
    }

    pub(super) fn record_size(&mut self, snapshot_bytes: usize) {
        self.snapshot_bytes = snapshot_bytes;
    }

    pub(super) fn tick(&mut self) {
        self.ticks_until_check = self.ticks_until_check.saturating_sub(1);
    }

    /// Whether the file may be checked now. That reads all of it, so the next check has to wait.
    pub(super) fn start_check(&mut self) -> bool {
        let is_allowed = self.ticks_until_check == 0;
        if is_allowed {
            self.ticks_until_check = RAFT_SNAPSHOT_CHECK_TICKS;
        }
        is_allowed
    }

    /// `entries` is the number of entries applied since the last snapshot.
    pub(super) fn is_due(&self, entries: u64) -> bool {
        let log_is_larger = self.command_bytes >= self.snapshot_bytes;
        let factor = if log_is_larger { 1 } else { RAFT_SNAPSHOT_INTERVAL_FACTOR_MAX };
        self.is_requested
            || entries >= factor * self.entries_min
            || self.command_bytes >= RAFT_SNAPSHOT_INTERVAL_BYTES
    }
}

#[cfg(test)]
mod tests;
