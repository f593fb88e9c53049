//! Persists the last good snapshot as a full base plus a journal of later deltas.
//!
//! ```text
//! snapshot.good   the base, as `disk` writes it
//! snapshot.more   | length 4 | hash of the previous hash and the delta 32 | delta | ...
//! ```
//!
//! The hash chain starts from the base. Deltas that belong to another base do not match and are
//! skipped, as is everything after a truncated delta.

use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};

use super::disk::{DiskCache, Error};
use crate::digest::sha256;
use crate::limits::SNAPSHOT_JOURNAL_BYTES_MIN;

const LENGTH_BYTES: usize = 4;
const HASH_BYTES: usize = 32;

/// Appends deltas, and rewrites the base once they add up to its size.
#[derive(Debug)]
pub(super) struct Journal {
    disk: DiskCache,
    path: PathBuf,
    /// `None` before the first write, and after one that failed.
    open: Option<JournalFile>,
    /// Whether a delta was left out since the last write.
    pub(super) has_skipped: bool,
}

#[derive(Debug)]
struct JournalFile {
    file: File,
    hash: [u8; HASH_BYTES],
    bytes: usize,
    bytes_max: usize,
}

/// A base document and the deltas to apply to it.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct JournalContents {
    pub(super) base: Vec<u8>,
    pub(super) deltas: Vec<Vec<u8>>,
}

impl Journal {
    pub(super) fn new(dir: &Path, name: &str) -> Self {
        let path = dir.join(format!("{name}.more"));
        Self { disk: DiskCache::new(dir, name), path, open: None, has_skipped: false }
    }

    /// Leaves a delta out, so the next write starts over.
    pub(super) fn skip(&mut self) {
        self.open = None;
        self.has_skipped = true;
    }

    /// Returns the usable generations, newest first.
    pub(super) fn load(&self) -> Vec<JournalContents> {
        let more = std::fs::read(&self.path).unwrap_or_default();
        let documents = self.disk.load().into_iter();
        let contents =
            |base: Vec<u8>| JournalContents { deltas: parse_deltas(&more, sha256(&base)), base };
        documents.map(contents).collect()
    }

    /// Stores a delta durably. Calls `base` instead when the journal must start over.
    pub(super) fn store(
        &mut self,
        delta: &[u8],
        base: impl FnOnce() -> Vec<u8>,
    ) -> Result<(), Error> {
        self.has_skipped = false;
        let open = self.open.take().filter(|open| open.bytes + delta.len() <= open.bytes_max);
        let Some(mut open) = open else {
            let base = base();
            self.disk.store(&base)?;
            let file = self.create().map_err(|source| self.error(source))?;
            let bytes_max = base.len().max(SNAPSHOT_JOURNAL_BYTES_MIN);
            self.open = Some(JournalFile { file, hash: sha256(&base), bytes: 0, bytes_max });
            return Ok(());
        };
        open.append(delta).map_err(|source| self.error(source))?;
        self.open = Some(open);
        Ok(())
    }

    /// Creates an empty journal and syncs its directory, so that it survives a power loss.
    fn create(&self) -> std::io::Result<File> {
        let file = File::create(&self.path)?;
        if let Some(dir) = self.path.parent() {
            File::open(dir)?.sync_all()?;
        }
        Ok(file)
    }

    fn error(&self, source: std::io::Error) -> Error {
        Error::Write { path: self.path.clone(), source }
    }
}

impl JournalFile {
    fn append(&mut self, delta: &[u8]) -> std::io::Result<()> {
        self.hash = chain_hash(&self.hash, delta);
        let length = u32::try_from(delta.len()).map_err(std::io::Error::other)?;
        let frame = [&length.to_le_bytes()[..], &self.hash, delta].concat();
        self.bytes += frame.len();
        self.file.write_all(&frame)?;
        self.file.sync_data()
    }
}

fn chain_hash(before: &[u8; HASH_BYTES], delta: &[u8]) -> [u8; HASH_BYTES] {
    sha256(&[&before[..], delta].concat())
}

/// The deltas that follow the document of this hash without a gap.
fn parse_deltas(mut more: &[u8], mut hash: [u8; HASH_BYTES]) -> Vec<Vec<u8>> {
    let mut deltas = Vec::new();
    while let Some((length, rest)) = more.split_first_chunk::<LENGTH_BYTES>()
        && let Some((stated, rest)) = rest.split_first_chunk::<HASH_BYTES>()
        && let Some((delta, rest)) = rest.split_at_checked(u32::from_le_bytes(*length) as usize)
        && chain_hash(&hash, delta) == *stated
    {
        deltas.push(delta.to_vec());
        (more, hash) = (rest, *stated);
    }
    deltas
}

#[cfg(test)]
mod tests;
