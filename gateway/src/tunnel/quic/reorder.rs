//! Reassembles out-of-order stream data.
//!
//! If the data stayed in `quinn-proto`, it would block the peer, which may send only one window
//! beyond what was read. `quinn-proto` also closes the connection if a stream has too many gaps. So
//! chunks are read unordered and sorted here.

use std::collections::BTreeMap;

use bytes::Bytes;

#[derive(Debug, Default)]
pub(super) struct ReorderBuffer {
    /// The offset of the next byte to read.
    next: u64,
    /// The chunk at that offset. In-order data never enters the map.
    front: Bytes,
    /// The other chunks by offset. They do not overlap.
    pieces: BTreeMap<u64, Bytes>,
    bytes: usize,
}

impl ReorderBuffer {
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn is_next(&self, offset: u64) -> bool {
        offset == self.next
    }

    pub(super) fn put(&mut self, offset: u64, piece: Bytes) {
        self.bytes += piece.len();
        if self.is_next(offset) && self.front.is_empty() {
            self.front = piece;
        } else {
            self.pieces.insert(offset, piece);
        }
    }

    /// Moves in-order chunks into `out` and returns their number.
    pub(super) fn take(&mut self, out: &mut [Bytes]) -> usize {
        let mut taken = 0;
        while let Some(slot) = out.get_mut(taken) {
            let piece = if self.front.is_empty() {
                let first = self.pieces.first_entry().filter(|first| *first.key() == self.next);
                let Some(first) = first else { break };
                first.remove()
            } else {
                std::mem::take(&mut self.front)
            };
            self.next += piece.len() as u64;
            self.bytes -= piece.len();
            *slot = piece;
            taken += 1;
        }
        taken
    }
}

#[cfg(test)]
mod tests;
