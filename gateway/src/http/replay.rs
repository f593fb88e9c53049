//! What of a request was read from the client, kept for as long as it may have to be sent again.

use crate::limits;
use bytes::Bytes;

use super::head::RequestHead;
use crate::memory::{MemoryBudget, Reservation};

/// The content of a request so far, bounded.
#[derive(Debug, Default)]
pub(crate) struct ReplayBuffer {
    chunks: Vec<Bytes>,
    bytes: usize,
    discarded: bool,
    /// For what is kept beyond the usual limit, where that is allowed.
    excess: Option<Reservation>,
}

impl ReplayBuffer {
    /// Remembers a chunk, or gives up on sending again if it does not fit.
    pub(crate) fn record(&mut self, chunk: &Bytes) {
        if self.discarded {
            return;
        }
        self.bytes += chunk.len();
        self.chunks.push(chunk.clone());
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

    /// Keeps more than usual from here on, as far as the budget has room.
    pub(crate) fn allow_excess(&mut self, budget: &MemoryBudget) {
        self.excess.get_or_insert_with(|| budget.reserve(0));
    }

    /// Goes back to the usual limit.
    pub(crate) fn drop_excess(&mut self) {
        self.excess = None;
        if self.bytes > limits::REPLAY_BYTES_MAX {
            *self = Self { discarded: true, ..Self::default() };
        }
    }

    /// Whether another read could overrun the bound: until the peer has accepted, wait.
    pub(crate) fn is_full(&self) -> bool {
        self.bytes + limits::HTTP_READ_BYTES_MAX > limits::REPLAY_BYTES_MAX
    }

    /// Everything so far, for another attempt; `None` if it was too much to keep.
    pub(crate) fn chunks(&self) -> Option<&[Bytes]> {
        (!self.discarded).then_some(&self.chunks)
    }

    /// Whether everything is kept, and within the usual limit.
    pub(crate) fn can_replay(&self) -> bool {
        !self.discarded && self.bytes <= limits::REPLAY_BYTES_MAX
    }
}

/// Whether a request may be sent again if its connection closes at the same moment.
pub(super) fn is_replayable(request: &RequestHead) -> bool {
    let length = request.framing().length();
    let is_small = length.is_some_and(|bytes| bytes <= limits::REPLAY_BYTES_MAX as u64);
    is_small && request.is_idempotent()
}

#[cfg(test)]
mod tests;
