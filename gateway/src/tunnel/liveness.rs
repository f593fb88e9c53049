//! Measures the time since anything was received from the peer.

use std::time::{Duration, Instant};

use crate::limits;

/// Counts idle time in steps of `TUNNEL_TICK`.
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

    /// Takes the total of received datagrams or bytes, and returns how long it has not changed.
    pub(super) fn update(&mut self, received: u64, now: Instant) -> Duration {
        // A longer gap means that this process was suspended, which says nothing about the peer.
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
