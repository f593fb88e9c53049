//! Detects whether one direction of a flow is a bulk transfer. Does no I/O; the caller supplies
//! byte counts and the clock.

use std::time::Instant;

use crate::limits;

#[derive(Debug)]
pub(crate) struct BulkDetector {
    /// Bytes transferred since the last evaluation.
    bytes: u32,
    since: Instant,
    is_bulk: bool,
}

impl BulkDetector {
    pub(crate) fn new(now: Instant) -> Self {
        Self { bytes: 0, since: now, is_bulk: false }
    }

    /// Bytes transferred since the last evaluation.
    pub(crate) fn bytes(&self) -> u32 {
        self.bytes
    }

    pub(crate) fn is_bulk(&self) -> bool {
        self.is_bulk
    }

    /// Counts transferred bytes and returns whether the flow was re-evaluated. `was_blocked` means
    /// that the sender had more data than the path accepted.
    pub(crate) fn record_bytes(
        &mut self,
        bytes: usize,
        was_blocked: bool,
        now: impl FnOnce() -> Instant,
    ) -> bool {
        self.bytes = self.bytes.saturating_add(u32::try_from(bytes).unwrap_or(u32::MAX));
        // Small flows never read the clock.
        if !self.is_bulk && self.bytes < limits::BULK_BYTES {
            return false;
        }
        let now = now();
        let elapsed = now - self.since;
        if self.is_bulk && elapsed < limits::BULK_TIME {
            return false;
        }
        // Hysteresis: half the rate is enough to remain bulk.
        let threshold = if self.is_bulk { limits::BULK_BYTES / 2 } else { limits::BULK_BYTES };
        let is_fast = limits::BULK_TIME * self.bytes >= elapsed * threshold;
        self.is_bulk = is_fast || (self.is_bulk && was_blocked);
        (self.bytes, self.since) = (0, now);
        true
    }
}

#[cfg(test)]
mod tests;
