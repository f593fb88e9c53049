//! The window that all streams of a connection share in version 1 of the protocol.

use rialto_gateway_io::memory::{MemoryBudget, Reservation};

use super::MuxError;
use crate::limits;

#[derive(Debug)]
pub(super) struct TlsV1Window {
    /// Bytes that this side may still send, and that the peer may.
    pub(super) credit: usize,
    pub(super) granted: usize,
    /// Bytes consumed but not yet granted again.
    pub(super) consumed: usize,
    unread: Reservation,
}

impl TlsV1Window {
    pub(super) fn new(budget: &MemoryBudget) -> Self {
        Self {
            credit: limits::TLS_V1_CONNECTION_WINDOW_BYTES,
            granted: limits::TLS_V1_CONNECTION_WINDOW_BYTES,
            consumed: 0,
            unread: budget.reserve(0),
        }
    }

    pub(super) fn handle_received(&mut self, bytes: usize) -> Result<(), MuxError> {
        self.granted = self.granted.checked_sub(bytes).ok_or(MuxError::Credit)?;
        self.unread.resize(self.unread.bytes() + bytes);
        Ok(())
    }

    /// Counts what was read or discarded. Returns the credit to grant, once it is worth a frame.
    pub(super) fn consume(&mut self, bytes: usize) -> Option<u32> {
        self.unread.resize(self.unread.bytes() - bytes);
        self.consumed += bytes;
        if self.consumed == 0
            || self.consumed < limits::TLS_V1_CONNECTION_RENEWAL_BYTES.min(self.granted)
        {
            return None;
        }
        let grant = std::mem::take(&mut self.consumed);
        self.granted += grant;
        Some(u32::try_from(grant).expect("at most the window"))
    }
}
