//! How long a peer has not been heard.

use std::time::{Duration, Instant};

use crate::limits;

/// Counts the silence in steps of `TUNNEL_WATCH_INTERVAL`.
#[derive(Debug)]
pub(super) struct IdleTracker {
    received: u64,
    idle_time: Duration,
    last_tick: Instant,
}

impl IdleTracker {
    pub(super) fn new(now: Instant) -> Self {
        Self { received: 0, idle_time: Duration::ZERO, last_tick: now }
    }

    pub(super) fn idle_time(&self) -> Duration {
        self.idle_time
    }

    /// Takes in how many datagrams have come so far, and says how long none has.
    pub(super) fn update(&mut self, received: u64, now: Instant) -> Duration {
        // A longer step means that this process did not run; that is not the peer's silence.
        let elapsed = now.saturating_duration_since(self.last_tick);
        self.idle_time += elapsed.min(2 * limits::TUNNEL_TICK);
        self.last_tick = now;
        if received != self.received {
            self.received = received;
            self.idle_time = Duration::ZERO;
        }
        self.idle_time
    }
}

#[cfg(test)]
mod tests;
