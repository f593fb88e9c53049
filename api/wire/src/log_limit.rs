//! Limits how often a recurring message is logged.

use std::sync::Mutex;
use std::time::{Duration, Instant};

#[derive(Debug, Default)]
pub struct LogLimit {
    logged_at: Mutex<Option<Instant>>,
}

impl LogLimit {
    pub const fn new() -> Self {
        Self { logged_at: Mutex::new(None) }
    }

    /// Whether to log the message now. True at most once per `interval`.
    pub fn try_acquire(&self, now: Instant, interval: Duration) -> bool {
        // If another thread holds the lock, leave the logging to it.
        let Ok(mut logged_at) = self.logged_at.try_lock() else { return false };
        let is_due = logged_at.is_none_or(|logged_at| now - logged_at >= interval);
        if is_due {
            *logged_at = Some(now);
        }
        is_due
    }
}

#[cfg(test)]
mod tests;
