//! Reads a node's Raft directory without modifying it. The node may be stopped or running.

use std::io;
use std::path::{Path, PathBuf};

use bytes::Bytes;

use super::disk::{self, Disk};
use super::encoding::{Committed, CommittedKind, committed_entry};
use super::{log, snapshot};

/// The oldest snapshot that the log continues from, and the later commands with their indexes.
#[derive(Debug)]
pub struct LogContents {
    pub state: Vec<u8>,
    pub commands: Vec<(u64, Bytes)>,
    pub end: LogEnd,
}

/// The last position of a log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LogEnd {
    pub index: u64,
    pub term: u64,
}

/// How much of the log to read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LogExtent {
    /// Only the entries that the node knew to be committed.
    Committed,
    /// Also the entries that may not have been committed.
    All,
}

#[derive(Debug, thiserror::Error)]
pub enum ReadLogError {
    #[error("`{0}` holds no log; use the directory set as `data` in the node's configuration")]
    NoLog(PathBuf),
    #[error("the log cannot be read")]
    Log(#[from] log::Error),
    #[error("the snapshot that the log starts from cannot be read")]
    Snapshot(#[from] snapshot::Error),
}

pub fn read(dir: &Path, extent: LogExtent) -> Result<LogContents, ReadLogError> {
    let mut disk = ReadOnlyDisk(dir.to_owned());
    let recovered = match log::recover(&mut disk) {
        Err(log::Error::Io { source, .. }) if source.kind() == io::ErrorKind::NotFound => None,
        read => read?,
    };
    let recovered = recovered.ok_or_else(|| ReadLogError::NoLog(dir.to_owned()))?;
    let mark = recovered.snapshot_mark;
    let continued = snapshot::list(&disk)?.into_iter().find(|at| at.index >= mark.base.index);
    let snapshot = snapshot::load(&disk, continued.unwrap_or(mark.snapshot))?;
    let last = match extent {
        LogExtent::Committed => recovered.hard_state.commit,
        LogExtent::All => recovered.entries.last().map_or(0, |entry| entry.index),
    };
    let counted = snapshot.position.index + 1..=last;
    let end = LogEnd {
        index: last.max(snapshot.position.index),
        term: recovered.hard_state.term.max(snapshot.position.term),
    };
    let entries = recovered.entries.into_iter().filter(|entry| counted.contains(&entry.index));
    let commands = entries.filter_map(|entry| match committed_entry(entry) {
        Committed { index, kind: CommittedKind::Command(command), .. } => Some((index, command)),
        Committed { kind: CommittedKind::Noop | CommittedKind::Membership(_), .. } => None,
    });
    Ok(LogContents { state: snapshot.state, commands: commands.collect(), end })
}

/// Ignores all writes, so even a torn write, which a normal start truncates, stays as it is.
struct ReadOnlyDisk(PathBuf);

impl Disk for ReadOnlyDisk {
    fn list(&self) -> io::Result<Vec<String>> {
        disk::list_file_names(&self.0)
    }

    fn read(&self, name: &str) -> io::Result<Vec<u8>> {
        std::fs::read(self.0.join(name))
    }

    fn create(&mut self, _name: &str, _content: &[u8], _size: u64) -> io::Result<()> {
        Ok(())
    }

    fn write(&mut self, _name: &str, _offset: u64, _bytes: &[u8]) -> io::Result<()> {
        Ok(())
    }

    fn sync(&mut self, _name: &str) -> io::Result<()> {
        Ok(())
    }

    fn remove(&mut self, _name: &str) -> io::Result<()> {
        Ok(())
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.join(name)
    }
}
