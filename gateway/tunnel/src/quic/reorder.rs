//! Reassembles out-of-order stream data.
//!
//! If the data stayed in `quinn-proto`, it would block the peer, which may send only one window
//! beyond what was read. `quinn-proto` also closes the connection if a stream has too many gaps. So
//! chunks are read unordered and sorted here.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;

#[derive(Debug, Default)]
pub(super) struct ReorderBuffer {
    /// The offset of the next byte to read.
    next: u64,
    /// The chunk at that offset. In-order data never enters the map.
    front: Bytes,
    /// The other chunks, by the offset of each run. On a lossy path nearly all data waits here,
    /// and most chunks only extend the last run.
    runs: BTreeMap<u64, ChunkRun>,
    bytes: usize,
}

/// Chunks that follow each other without a gap.
#[derive(Debug)]
struct ChunkRun {
    chunks: VecDeque<Bytes>,
    end: u64,
}

impl ReorderBuffer {
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn is_next(&self, offset: u64) -> bool {
        offset == self.next
    }

    /// Chunks must not overlap.
    pub(super) fn put(&mut self, offset: u64, chunk: Bytes) {
        self.bytes += chunk.len();
        let end = offset + chunk.len() as u64;
        if self.is_next(offset) && self.front.is_empty() {
            self.front = chunk;
        } else if let Some(last) = self.runs.values_mut().next_back().filter(|it| it.end == offset)
        {
            last.chunks.push_back(chunk);
            last.end = end;
        } else {
            self.runs.insert(offset, ChunkRun { chunks: VecDeque::from([chunk]), end });
        }
    }

    /// Moves in-order chunks into `out` and returns their number.
    pub(super) fn take(&mut self, out: &mut [Bytes]) -> usize {
        let mut taken = 0;
        while let Some(slot) = out.get_mut(taken)
            && let Some(chunk) = self.pop_next()
        {
            self.next += chunk.len() as u64;
            self.bytes -= chunk.len();
            *slot = chunk;
            taken += 1;
        }
        taken
    }

    fn pop_next(&mut self) -> Option<Bytes> {
        if !self.front.is_empty() {
            return Some(std::mem::take(&mut self.front));
        }
        // A run that was read in part keeps its first offset.
        let mut first = self.runs.first_entry().filter(|first| *first.key() <= self.next)?;
        let chunk = first.get_mut().chunks.pop_front();
        if first.get().chunks.is_empty() {
            first.remove();
        }
        chunk
    }
}

#[cfg(test)]
mod tests;
