//! Decides when to delay socket reads so that datagrams are received in batches.
//!
//! A long path delivers datagrams one at a time, and each costs a wake-up, a system call and an
//! acknowledgement. At thousands per second, pausing 250 µs between reads adds negligible latency
//! and saves a third of the work.

use std::time::{Duration, Instant};

use crate::limits;

#[derive(Debug)]
pub(super) struct ReceiveBatching {
    since: Instant,
    from_long_paths: u32,
    from_short_paths: u32,
    is_on: bool,
    until: Instant,
}

impl ReceiveBatching {
    pub(super) fn new(now: Instant) -> Self {
        Self { since: now, from_long_paths: 0, from_short_paths: 0, is_on: false, until: now }
    }

    /// Counts a datagram received on a connection with this RTT.
    pub(super) fn record_datagram(&mut self, round_trip: Duration) {
        if round_trip < limits::TUNNEL_SHORT_PATH {
            self.from_short_paths += 1;
        } else {
            self.from_long_paths += 1;
        }
    }

    /// Called when the socket has been read until it is empty.
    pub(super) fn handle_drained(&mut self, now: Instant) {
        let elapsed = now.saturating_duration_since(self.since);
        if elapsed >= limits::TUNNEL_BATCH_WINDOW {
            let rate = f64::from(self.from_long_paths) / elapsed.as_secs_f64();
            self.is_on = rate >= limits::TUNNEL_BATCH_RATE && self.from_short_paths == 0;
            (self.since, self.from_long_paths, self.from_short_paths) = (now, 0, 0);
        }
        if self.is_on {
            self.until = now + limits::TUNNEL_BATCH_DELAY;
        }
    }

    /// The time of the next read, if it is delayed.
    pub(super) fn next_read(&self, now: Instant) -> Option<Instant> {
        (now < self.until).then_some(self.until)
    }
}

#[cfg(test)]
mod tests;
