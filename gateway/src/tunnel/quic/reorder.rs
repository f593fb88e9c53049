//! What came before the bytes that precede it.
//!
//! Left in `quinn-proto`, it would hold up the peer, which may send a window more than was read;
//! and it ends the whole connection where the pieces of one stream are too many. So they are taken
//! as they come, and put in order here.

use std::collections::BTreeMap;

use bytes::Bytes;

#[derive(Debug, Default)]
pub(super) struct ReorderBuffer {
    /// Where what is to be read next begins.
    next: u64,
    /// The piece that begins there: most never meet the map.
    front: Bytes,
    /// The others by where each begins; no two share a byte.
    pieces: BTreeMap<u64, Bytes>,
    bytes: usize,
}

impl ReorderBuffer {
    /// Bytes that wait.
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

    /// Moves what has its turn into `room`, and says how many pieces there were.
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
