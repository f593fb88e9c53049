//! Adapts a connection's stream window to the memory budget, and single streams to their path.
//!
//! HTTP/2 has one initial window for all streams of a connection. It has two sizes here: the
//! configured one, and a reduced one under memory pressure.

use std::time::{Duration, Instant};

use rialto_gateway_io::memory::{MemoryBudget, Reservation};
use rialto_transport::memory::{MemoryUsage, PathRtt, Priority};

use crate::limits;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct StreamWindow {
    full: u32,
    is_reduced: bool,
}

impl StreamWindow {
    /// `full` is at least the protocol's default of 65,535 bytes, which applies until the peer has
    /// acknowledged the settings.
    pub(crate) fn new(full: u32, usage: MemoryUsage) -> Self {
        Self { full, is_reduced: false }.for_usage(usage)
    }

    pub(crate) fn bytes(self) -> u32 {
        if self.is_reduced { self.full / 8 * 3 } else { self.full }
    }

    /// The smallest WINDOW_UPDATE. Even that of the full window is below the reduced window, or a
    /// reduction could stall a stream forever.
    pub(crate) fn update_threshold(self) -> u32 {
        self.bytes() / 3
    }

    /// It is restored at a lower usage than it is reduced at, so that it does not flap.
    pub(crate) fn for_usage(self, usage: MemoryUsage) -> Self {
        let priority = if self.is_reduced { Priority::Low } else { Priority::Normal };
        Self { is_reduced: usage.free(priority) == 0, ..self }
    }
}

/// What one stream may send beyond the connection's stream window. It is charged to the budget.
#[derive(Debug)]
pub(crate) struct ExtraWindow {
    reservation: Reservation,
    updated_at: Instant,
    /// Bytes forwarded since the client or the reader was last slower than the path.
    streak: usize,
}

impl ExtraWindow {
    pub(crate) fn new(budget: &MemoryBudget, now: Instant) -> Self {
        Self { reservation: budget.reserve(0), updated_at: now, streak: 0 }
    }

    pub(crate) fn bytes(&self) -> usize {
        self.reservation.bytes()
    }

    /// Returns the credit to grant for `forwarded` bytes: more to grow, and less to shrink.
    pub(crate) fn update(
        &mut self,
        forwarded: usize,
        length_left: Option<u64>,
        round_trip: Duration,
        now: Instant,
    ) -> usize {
        let pause = now.saturating_duration_since(std::mem::replace(&mut self.updated_at, now));
        let is_fast = pause <= round_trip + limits::HTTP2_INITIAL_ROUND_TRIP;
        self.streak = if is_fast { self.streak.saturating_add(forwarded) } else { 0 };
        let needed = match length_left.filter(|_| is_fast) {
            Some(length) => usize::try_from(length).unwrap_or(usize::MAX),
            None => self.streak.saturating_mul(limits::HTTP2_WINDOW_GROWTH_FACTOR),
        };
        let (before, usage) = (self.bytes(), self.reservation.usage());
        let others = MemoryUsage { used: usage.used.saturating_sub(before), ..usage };
        let wanted = needed
            .min(PathRtt { round_trip, round_trip_min: round_trip }.window_max())
            .min(others.buffer_limit(Priority::Low))
            .min(limits::HTTP2_EXTRA_WINDOW_BYTES_MAX);
        self.reservation.resize(wanted.max(before.saturating_sub(forwarded)));
        forwarded + self.bytes() - before
    }
}

#[cfg(test)]
mod tests;
