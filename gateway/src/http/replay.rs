//! The replay buffer, which stores a request body for retries.

use bytes::Bytes;
use rialto_gateway_http::head::RequestHead;
use rialto_gateway_io::memory::{self, MemoryBudget, Reservation};
use smallvec::SmallVec;

use crate::limits;

/// The request body read so far, up to a size limit.
#[derive(Debug, Default)]
pub(crate) struct ReplayBuffer {
    chunks: SmallVec<[Bytes; 1]>,
    bytes: usize,
    discarded: bool,
    /// The memory reservation for a body above the normal limit, if that is allowed.
    excess: Option<Reservation>,
}

impl ReplayBuffer {
    /// Buffers a chunk. If it exceeds the limit, the buffer is discarded and the request cannot be
    /// replayed.
    pub(crate) fn record(&mut self, chunk: &Bytes) {
        if self.discarded {
            return;
        }
        self.bytes += chunk.len();
        let is_first = self.chunks.is_empty();
        self.chunks.push(if is_first { chunk.clone() } else { memory::detach(chunk.clone()) });
        if self.bytes <= limits::REPLAY_BYTES_MAX {
            return;
        }
        let is_allowed = self.bytes <= limits::REPLAY_UNPROCESSED_BYTES_MAX;
        match &mut self.excess {
            Some(excess) if is_allowed && excess.usage().has_room_for(self.bytes) => {
                excess.resize(self.bytes);
            }
            Some(_) | None => self.drop_excess(),
        }
    }

    /// Allows exceeding the normal limit while the memory budget has room.
    pub(crate) fn allow_excess(&mut self, budget: &MemoryBudget) {
        self.excess.get_or_insert_with(|| budget.reserve(0));
    }

    /// Restores the normal limit.
    pub(crate) fn drop_excess(&mut self) {
        self.excess = None;
        if self.bytes > limits::REPLAY_BYTES_MAX {
            *self = Self { discarded: true, ..Self::default() };
        }
    }

    /// Whether another read could exceed the limit. The upload then pauses until the peer accepts.
    pub(crate) fn is_full(&self) -> bool {
        self.bytes + limits::HTTP_READ_BYTES_MAX > limits::REPLAY_BYTES_MAX
    }

    /// The buffered body, or `None` if it was discarded.
    pub(crate) fn chunks(&self) -> Option<&[Bytes]> {
        (!self.discarded).then_some(&self.chunks)
    }

    /// Whether everything is buffered within the normal limit.
    pub(crate) fn can_replay(&self) -> bool {
        !self.discarded && self.bytes <= limits::REPLAY_BYTES_MAX
    }
}

/// Whether a request can be replayed if a pooled connection closes just as it is reused.
pub(super) fn is_replayable(request: &RequestHead) -> bool {
    let length = request.framing().length();
    let is_small = length.is_some_and(|bytes| bytes <= limits::REPLAY_BYTES_MAX as u64);
    is_small && request.is_idempotent()
}

#[cfg(test)]
mod tests;
