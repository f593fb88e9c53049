//! A queue of byte chunks for vectored writes without copying.

use std::collections::VecDeque;
use std::io::IoSlice;

use bytes::{Buf, Bytes};

/// Most messages are a head and one or two body chunks. Storing them inline saves a heap allocation
/// per direction, which would be a large share of a request's allocations.
pub(super) const INLINE_CHUNKS: usize = 4;

#[derive(Debug, Default)]
pub(crate) struct Chunks {
    /// The first chunks, beginning at index `start`.
    inline: [Bytes; INLINE_CHUNKS],
    start: usize,
    inline_len: usize,
    /// The chunks after the inline ones.
    overflow: VecDeque<Bytes>,
    bytes: usize,
}

impl Chunks {
    pub(crate) fn push(&mut self, chunk: Bytes) {
        if chunk.is_empty() {
            return;
        }
        self.bytes += chunk.len();
        let end = self.start + self.inline_len;
        if end < INLINE_CHUNKS && self.overflow.is_empty() {
            self.inline[end] = chunk;
            self.inline_len += 1;
        } else {
            self.overflow.push_back(chunk);
        }
    }

    pub(crate) fn push_front(&mut self, chunk: Bytes) {
        if chunk.is_empty() {
            return;
        }
        self.bytes += chunk.len();
        if self.start > 0 {
            self.start -= 1;
        } else {
            if self.inline_len == INLINE_CHUNKS {
                self.inline_len -= 1;
                self.overflow.push_front(std::mem::take(&mut self.inline[self.inline_len]));
            }
            self.inline.rotate_right(1);
        }
        self.inline[self.start] = chunk;
        self.inline_len += 1;
    }

    pub(crate) fn pop(&mut self) -> Option<Bytes> {
        let chunk = if self.inline_len > 0 {
            let chunk = std::mem::take(&mut self.inline[self.start]);
            self.inline_len -= 1;
            self.start = if self.inline_len > 0 { self.start + 1 } else { 0 };
            chunk
        } else {
            self.overflow.pop_front()?
        };
        self.bytes -= chunk.len();
        Some(chunk)
    }

    pub(crate) fn pop_back(&mut self) -> Option<Bytes> {
        let chunk = match self.overflow.pop_back() {
            Some(chunk) => chunk,
            None => {
                self.inline_len = self.inline_len.checked_sub(1)?;
                std::mem::take(&mut self.inline[self.start + self.inline_len])
            }
        };
        if self.inline_len == 0 {
            self.start = 0;
        }
        self.bytes -= chunk.len();
        Some(chunk)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.bytes == 0
    }

    /// Returns all chunks as two slices. Call `clear` after taking them.
    pub(crate) fn as_mut_slices(&mut self) -> (&mut [Bytes], &mut [Bytes]) {
        let inline = &mut self.inline[self.start..self.start + self.inline_len];
        (inline, self.overflow.make_contiguous())
    }

    pub(crate) fn clear(&mut self) {
        self.inline[self.start..self.start + self.inline_len].fill_with(Bytes::new);
        self.overflow.clear();
        self.start = 0;
        self.inline_len = 0;
        self.bytes = 0;
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Bytes> {
        self.inline[self.start..self.start + self.inline_len].iter().chain(&self.overflow)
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
