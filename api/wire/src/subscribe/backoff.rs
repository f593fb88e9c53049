//! Exponential backoff for reconnecting streams.

use std::time::Duration;

use crate::limits::{RECONNECT_BACKOFF_MAX, RECONNECT_BACKOFF_MIN};

/// Capped exponential backoff, with jitter so that a thousand components do not reconnect at once.
#[derive(Debug, Clone)]
pub struct Backoff {
    next: Duration,
}

impl Default for Backoff {
    fn default() -> Self {
        Self { next: RECONNECT_BACKOFF_MIN }
    }
}

impl Backoff {
    /// Returns the next delay. The random `draw` places it between half and all of the step.
    pub fn next(&mut self, draw: u64) -> Duration {
        let step = self.next;
        self.next = (step * 2).min(RECONNECT_BACKOFF_MAX);
        let half_ms = u64::try_from(step.as_millis() / 2).unwrap_or(u64::MAX).max(1);
        Duration::from_millis(half_ms + draw % half_ms)
    }

    /// Returns to the minimum delay, after a success.
    pub fn reset(&mut self) {
        *self = Self::default();
    }
}
