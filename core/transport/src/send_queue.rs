//! How much encrypted data a tunnel connection over TCP queues, in the gateway and in the kernel.
//!
//! Nothing can overtake that data, so a new call waits until it has left. A fast path needs long
//! queues to keep system calls rare, but on a slow one the same queues would take seconds.

use std::time::Duration;

use crate::limits;

/// The size of each of the two queues.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SendQueueLimit(usize);

impl SendQueueLimit {
    pub const MAX: Self = Self(limits::SEND_QUEUE_BYTES_MAX);

    /// A connection sends one congestion window in each round trip. The limit is a power of two,
    /// so that it rarely changes.
    pub fn for_path(congestion_window_bytes: u32, round_trip: Duration) -> Self {
        let bytes = (u128::from(congestion_window_bytes) * limits::SEND_QUEUE_TIME.as_micros())
            .checked_div(round_trip.as_micros())
            .and_then(|bytes| usize::try_from(bytes).ok())
            .unwrap_or(usize::MAX)
            .clamp(limits::SEND_QUEUE_BYTES_MIN, limits::SEND_QUEUE_BYTES_MAX);
        Self(1 << bytes.ilog2())
    }

    pub fn bytes(self) -> usize {
        self.0
    }

    /// The size of a TLS record, and so of one stream's turn.
    pub fn record_bytes(self) -> usize {
        self.0 / limits::SEND_QUEUE_RECORDS
    }
}

#[cfg(test)]
mod tests;
