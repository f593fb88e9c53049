//! A queue of byte chunks for vectored writes without copying.

use std::io::IoSlice;

use bytes::{Buf, Bytes};
use smallvec::SmallVec;

/// Most messages are a head and one or two body chunks. Storing them inline saves a heap allocation
/// per direction, which would be a large share of a request's allocations.
pub const INLINE_CHUNKS: usize = 4;

#[derive(Debug, Default)]
pub struct Chunks {
    slots: SmallVec<[Bytes; INLINE_CHUNKS]>,
    /// The chunks before this index have been taken.
    start: usize,
    bytes: usize,
}

impl Chunks {
    pub fn push(&mut self, chunk: Bytes) {
        if chunk.is_empty() {
            return;
        }
        if 2 * self.start >= self.slots.capacity() {
            self.remove_taken();
        }
        self.bytes += chunk.len();
        self.slots.push(chunk);
    }

    /// Keeps a queue that never becomes empty from growing.
    #[cold]
    fn remove_taken(&mut self) {
        self.slots.drain(..std::mem::take(&mut self.start));
    }

    pub fn push_front(&mut self, chunk: Bytes) {
        if chunk.is_empty() {
            return;
        }
        self.bytes += chunk.len();
        if self.start == 0 {
            self.slots.insert(0, chunk);
        } else {
            self.start -= 1;
            self.slots[self.start] = chunk;
        }
    }

    #[inline]
    pub fn pop(&mut self) -> Option<Bytes> {
        if self.start + 1 >= self.slots.len() {
            return self.pop_back();
        }
        let chunk = std::mem::take(&mut self.slots[self.start]);
        self.start += 1;
        self.bytes -= chunk.len();
        Some(chunk)
    }

    #[inline]
    pub fn pop_back(&mut self) -> Option<Bytes> {
        let chunk = self.slots.pop()?;
        self.bytes -= chunk.len();
        if self.is_empty() {
            self.clear();
        }
        Some(chunk)
    }

    pub fn is_empty(&self) -> bool {
        self.bytes == 0
    }

    /// Returns all chunks. Call `clear` after taking them.
    #[inline]
    pub fn as_mut_slice(&mut self) -> &mut [Bytes] {
        &mut self.slots[self.start..]
    }

    #[inline]
    pub fn clear(&mut self) {
        self.slots.clear();
        self.start = 0;
        self.bytes = 0;
    }

    pub fn iter(&self) -> impl Iterator<Item = &Bytes> {
        self.slots[self.start..].iter()
    }
}

impl From<Bytes> for Chunks {
    fn from(chunk: Bytes) -> Self {
        let mut chunks = Self::default();
        chunks.push(chunk);
        chunks
    }
}

impl Buf for Chunks {
    fn remaining(&self) -> usize {
        self.bytes
    }

    fn chunk(&self) -> &[u8] {
        self.iter().next().map_or(&[], |chunk| chunk)
    }

    fn chunks_vectored<'a>(&'a self, slices: &mut [IoSlice<'a>]) -> usize {
        let mut count = 0;
        for (slice, chunk) in slices.iter_mut().zip(self.iter()) {
            *slice = IoSlice::new(chunk);
            count += 1;
        }
        count
    }

    fn advance(&mut self, mut count: usize) {
        if count == self.bytes {
            return self.clear();
        }
        while count > 0 {
            let mut chunk = self.pop().expect("no more is taken than there is");
            if count < chunk.len() {
                chunk.advance(count);
                self.push_front(chunk);
                return;
            }
            count -= chunk.len();
        }
    }
}

#[cfg(test)]
mod tests;
