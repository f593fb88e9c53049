//! Cuts small, short-lived buffers from a block that each thread shares between its flows.
//!
//! A buffer of its own takes two allocations once it is split, and a batch of requests scatters
//! such buffers over the heap. Pieces of a block lie side by side, and share one reference count.
//!
//! A piece keeps its whole block allocated. A flow may hold a few pieces, but a queue that can grow
//! long must [`detach`] them.

use std::cell::RefCell;

use bytes::{Bytes, BytesMut};

use crate::limits::{ARENA_BLOCK_BYTES, ARENA_PIECE_BYTES_MAX};

thread_local! {
    /// The unused rest of the current block.
    static BLOCK: RefCell<BytesMut> = RefCell::default();
}

/// An empty buffer. If a piece outgrows its capacity, it allocates as much as a block.
pub fn with_capacity(bytes: usize) -> BytesMut {
    if bytes > ARENA_PIECE_BYTES_MAX {
        return BytesMut::with_capacity(bytes);
    }
    BLOCK.with_borrow_mut(|block| {
        if !block.try_reclaim(bytes) {
            *block = BytesMut::with_capacity(ARENA_BLOCK_BYTES);
        }
        let rest = block.split_off(bytes);
        std::mem::replace(block, rest)
    })
}

#[inline]
pub fn copy(bytes: &[u8]) -> Bytes {
    let mut buffer = with_capacity(bytes.len());
    buffer.extend_from_slice(bytes);
    buffer.freeze()
}

/// Returns the same bytes, in a buffer that keeps no block allocated.
pub fn detach(chunk: Bytes) -> Bytes {
    if chunk.len() > ARENA_PIECE_BYTES_MAX { chunk } else { Bytes::copy_from_slice(&chunk) }
}

#[cfg(test)]
mod tests;
