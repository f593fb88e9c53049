//! A node's write-ahead log: segment files of checksummed frames, with one flush per batch.
//!
//! Segments are prefilled with zeros, for three reasons. A commit does not change the file size,
//! which makes a flush a third faster. A full disk is detected when a segment is created, not in
//! the middle of a write. A short file is always corruption, never a torn tail.

use std::io;
use std::path::PathBuf;

use crate::limits::{RAFT_LOG_FRAME_BYTES_MAX, RAFT_LOG_SEGMENT_BYTES};
use raft::eraftpb::{Entry, HardState};

use super::disk::Disk;
use frame::SECTOR;
use record::WalRecord;
pub(super) use record::{LogOwner, LogPosition, Membership, SnapshotMark};

mod frame;
pub mod fuzz;
mod record;
mod segment;
#[cfg(test)]
mod tests;

/// Everything that one flush makes durable.
#[derive(Debug, Default)]
pub(super) struct LogBatch {
    pub(super) snapshot_mark: Option<SnapshotMark>,
    pub(super) membership: Option<Membership>,
    pub(super) entries: Vec<Entry>,
    pub(super) hard_state: Option<HardState>,
}

/// The initial contents of a log. They are one frame, so a crash leaves all of it or an empty
/// segment.
#[derive(Debug, Default)]
pub(super) struct InitialState {
    pub(super) snapshot_mark: SnapshotMark,
    pub(super) membership: Membership,
    pub(super) hard_state: HardState,
}

/// The state recovered from the log at startup.
#[derive(Debug, Default, PartialEq, Clone)]
pub(super) struct Recovered {
    pub(super) owner: LogOwner,
    pub(super) snapshot_mark: SnapshotMark,
    pub(super) membership: Membership,
    pub(super) hard_state: HardState,
    /// Contiguous, starting at the entry after `snapshot_mark.base`.
    pub(super) entries: Vec<Entry>,
    /// The file and offset at which a torn write was truncated.
    pub(super) torn_write: Option<(PathBuf, u64)>,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Sizes {
    pub(super) segment_bytes: usize,
    pub(super) frame_bytes: usize,
}

impl Default for Sizes {
    fn default() -> Sizes {
        Sizes { segment_bytes: RAFT_LOG_SEGMENT_BYTES, frame_bytes: RAFT_LOG_FRAME_BYTES_MAX }
    }
}

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(
        "cannot {action} the raft log file `{path}`; the node stops because the state on disk is \
         unknown"
    )]
    Io { action: &'static str, path: PathBuf, source: io::Error },
    #[error(
        "raft log file `{path}` is damaged at byte {offset}: {what}; acknowledged changes may be \
         lost, so move this node's data directory away and join again as a new member"
    )]
    Damaged { path: PathBuf, offset: u64, what: &'static str },
    #[error(
        "raft log file `{path}` has {actual} bytes where {expected} were written; move this \
         node's data directory away and join again as a new member"
    )]
    Truncated { path: PathBuf, actual: u64, expected: u64 },
    #[error(
        "raft log file `{path}` is missing; restore it, or move this node's data directory away \
         and join again as a new member"
    )]
    Missing { path: PathBuf },
    #[error(
        "raft log file `{path}` was written by a newer version of rialto (byte {offset}); \
         start that version"
    )]
    Newer { path: PathBuf, offset: u64 },
    #[error(
        "the raft log in `{path}` has commit index {commit} but ends at {last}; move this node's \
         data directory away and join again as a new member"
    )]
    Short { path: PathBuf, commit: u64, last: u64 },
}

/// An open log. Each call takes the disk as an argument, because the snapshots share it.
#[derive(Debug)]
pub(super) struct Wal {
    sizes: Sizes,
    segments: Vec<segment::Segment>,
    /// Where the next frame goes in the last segment.
    position: usize,
    sequence: u64,
    /// Repeated at the start of each new segment, so that older segments can be deleted.
    checkpoint: Checkpoint,
}

#[derive(Debug, Clone, Default)]
struct Checkpoint {
    owner: LogOwner,
    snapshot_mark: SnapshotMark,
    membership: Membership,
    hard_state: HardState,
}

/// Reads and verifies the whole log without appending to it.
pub(super) fn recover(disk: &mut dyn Disk) -> Result<Option<Recovered>, Error> {
    Ok(segment::scan(disk)?.map(|scan| scan.recovered))
}

impl Wal {
    /// Reads and verifies the whole log. Returns `None` if the directory has no log.
    pub(super) fn open(
        disk: &mut dyn Disk,
        sizes: Sizes,
    ) -> Result<Option<(Wal, Recovered)>, Error> {
        let Some(scan) = segment::scan(disk)? else { return Ok(None) };
        let mut recovered = scan.recovered;
        let mut log = Wal {
            sizes,
            segments: scan.segments,
            position: scan.position,
            sequence: scan.sequence,
            checkpoint: Checkpoint {
                owner: recovered.owner,
                snapshot_mark: recovered.snapshot_mark,
                membership: recovered.membership.clone(),
                hard_state: recovered.hard_state.clone(),
            },
        };
        log.rewrite_tail(disk)?;
        log.checkpoint.owner.boot_count += 1;
        recovered.owner = log.checkpoint.owner;
        // A node that cannot write should fail at startup, not at its first vote.
        log.write(disk, log.checkpoint.records())?;
        Ok(Some((log, recovered)))
    }

    /// Rewrites and flushes the last segment. After a failed flush, the kernel may return bytes
    /// that are not on disk and never will be. Older segments are known to be flushed.
    fn rewrite_tail(&self, disk: &mut dyn Disk) -> Result<(), Error> {
        let Some(name) = self.segments.last().map(segment::Segment::name) else { return Ok(()) };
        let bytes = disk.read(&name).map_err(|source| io_error(disk, "read", &name, source))?;
        disk.write(&name, 0, &bytes[..self.position])
            .map_err(|source| io_error(disk, "write", &name, source))?;
        disk.sync(&name).map_err(|source| io_error(disk, "flush", &name, source))
    }

    /// Creates a log. The caller must have checked that the directory is empty.
    pub(super) fn create(
        disk: &mut dyn Disk,
        sizes: Sizes,
        member: u64,
        initial: InitialState,
    ) -> Result<Wal, Error> {
        let mut log = Wal {
            sizes,
            segments: Vec::new(),
            position: 0,
            sequence: 1,
            checkpoint: Checkpoint {
                owner: LogOwner { member, boot_count: 1 },
                ..Checkpoint::default()
            },
        };
        log.checkpoint.snapshot_mark = initial.snapshot_mark;
        log.checkpoint.membership = initial.membership;
        log.checkpoint.hard_state = initial.hard_state;
        log.start_segment(disk, 1)?;
        Ok(log)
    }

    /// Durable on return.
    pub(super) fn append(&mut self, disk: &mut dyn Disk, batch: LogBatch) -> Result<(), Error> {
        let commit_before = self.checkpoint.hard_state.commit;
        let mark_index = batch.snapshot_mark.map_or(0, |mark| mark.snapshot.index);
        let mut records = Vec::new();
        records.extend(batch.snapshot_mark.map(WalRecord::SnapshotMark));
        records.extend(batch.membership.map(WalRecord::Membership));
        // A batch may span several frames, and a crash may keep only the first. So write the term
        // and vote before the entries, and a commit index that covers them after.
        if let Some(hard_state) = &batch.hard_state {
            let mut early = hard_state.clone();
            early.commit = early.commit.min(commit_before.max(mark_index));
            records.push(WalRecord::HardState(early));
        }
        records.extend(batch.entries.into_iter().map(WalRecord::Entry));
        if let Some(hard_state) = batch.hard_state
            && hard_state.commit > commit_before.max(mark_index)
        {
            records.push(WalRecord::HardState(hard_state));
        }
        self.write(disk, records)
    }

    /// Removes segments that hold nothing above the base of the last snapshot mark.
    pub(super) fn compact(&mut self, disk: &mut dyn Disk) -> Result<(), Error> {
        let base = self.checkpoint.snapshot_mark.base.index;
        while self.segments.len() > 1 && self.segments[0].last_index <= base {
            let name = self.segments[0].name();
            disk.remove(&name).map_err(|source| io_error(disk, "remove", &name, source))?;
            self.segments.remove(0);
        }
        Ok(())
    }

    /// The commit index on disk.
    pub(super) fn commit_index(&self) -> u64 {
        self.checkpoint.hard_state.commit
    }

    pub(super) fn owner(&self) -> LogOwner {
        self.checkpoint.owner
    }

    #[cfg(test)]
    pub(super) fn segment_count(&self) -> usize {
        self.segments.len()
    }

    fn write(&mut self, disk: &mut dyn Disk, records: Vec<WalRecord>) -> Result<(), Error> {
        let mut payload = Vec::new();
        let mut last_index = 0;
        let mut written = Vec::new();
        for record in records {
            record.encode(&mut payload);
            if let WalRecord::Entry(entry) = &record {
                last_index = last_index.max(entry.index);
            } else {
                written.push(record);
            }
            if payload.len() >= self.sizes.frame_bytes {
                self.write_frame(disk, &payload, last_index)?;
                payload.clear();
                self.checkpoint.update(&mut written);
            }
        }
        if !payload.is_empty() {
            self.write_frame(disk, &payload, last_index)?;
            self.checkpoint.update(&mut written);
        }
        Ok(())
    }

    fn write_frame(
        &mut self,
        disk: &mut dyn Disk,
        payload: &[u8],
        last_index: u64,
    ) -> Result<(), Error> {
        if self.position + frame::size(payload.len()) > self.sizes.segment_bytes {
            let number = self.segments.last().map_or(1, |segment| segment.number + 1);
            self.start_segment(disk, number)?;
        }
        let frame = frame::encode(self.sequence, payload);
        assert!(
            self.position + frame.len() <= self.sizes.segment_bytes,
            "a frame of {} bytes cannot fit in a segment; commands are bounded below that",
            frame.len()
        );
        let segment = self.segments.last_mut().expect("a log has a segment from its creation on");
        let name = segment.name();
        disk.write(&name, self.position as u64, &frame)
            .map_err(|source| io_error(disk, "write", &name, source))?;
        disk.sync(&name).map_err(|source| io_error(disk, "flush", &name, source))?;
        segment.last_index = segment.last_index.max(last_index);
        self.position += frame.len();
        self.sequence += 1;
        Ok(())
    }

    fn start_segment(&mut self, disk: &mut dyn Disk, number: u64) -> Result<(), Error> {
        let segment = segment::Segment { number, last_index: 0 };
        let name = segment.name();
        let size = self.sizes.segment_bytes as u64;
        let header = segment::encode_header(number, self.sequence, size);
        disk.create(&name, &header, size)
            .map_err(|source| io_error(disk, "make", &name, source))?;
        self.segments.push(segment);
        self.position = SECTOR;
        self.write(disk, self.checkpoint.records())
    }
}

impl Checkpoint {
    /// Applies records that are now durable. A segment started mid-batch must repeat only those.
    fn update(&mut self, written: &mut Vec<WalRecord>) {
        for record in written.drain(..) {
            match record {
                WalRecord::Owner(owner) => self.owner = owner,
                WalRecord::SnapshotMark(mark) => self.snapshot_mark = mark,
                WalRecord::Membership(membership) => self.membership = membership,
                WalRecord::HardState(hard_state) => self.hard_state = hard_state,
                WalRecord::Entry(_) => {}
            }
        }
    }

    fn records(&self) -> Vec<WalRecord> {
        vec![
            WalRecord::Owner(self.owner),
            WalRecord::SnapshotMark(self.snapshot_mark),
            WalRecord::Membership(self.membership.clone()),
            WalRecord::HardState(self.hard_state.clone()),
        ]
    }
}

/// An entry's index does not follow the entries before it.
struct EntryGap;

impl Recovered {
    fn apply(&mut self, record: WalRecord) -> Result<(), EntryGap> {
        match record {
            WalRecord::Owner(owner) => self.owner = owner,
            WalRecord::HardState(state) => self.hard_state = state,
            WalRecord::Membership(membership) => self.membership = membership,
            WalRecord::SnapshotMark(mark) => {
                self.snapshot_mark = mark;
                discard_below(&mut self.entries, mark.base);
            }
            WalRecord::Entry(entry) => {
                let first = self.entries.first().map_or(entry.index, |first| first.index);
                let known = self.entries.len() as u64;
                if entry.index > first + known {
                    return Err(EntryGap);
                }
                // An index below the first entry replaces a tail that started in a deleted segment.
                self.entries.truncate(entry.index.saturating_sub(first) as usize);
                self.entries.push(entry);
            }
        }
        Ok(())
    }
}

/// Keeps the entries after `base`, or none if they conflict with it.
pub(super) fn discard_below(entries: &mut Vec<Entry>, base: LogPosition) {
    let Some((first, term)) = entries.first().map(|entry| (entry.index, entry.term)) else {
        return;
    };
    if first > base.index {
        // Terms never decrease, so an entry with an older term cannot follow the base. This happens
        // only after older segments were deleted.
        if term < base.term {
            entries.clear();
        }
        return;
    }
    let at = (base.index - first) as usize;
    if entries.get(at).is_some_and(|entry| entry.term == base.term) {
        entries.drain(..=at);
    } else {
        entries.clear();
    }
}

fn io_error(disk: &dyn Disk, action: &'static str, name: &str, source: io::Error) -> Error {
    Error::Io { action, path: disk.path(name), source }
}
