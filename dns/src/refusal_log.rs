//! Logs refused clients. The log is rate-limited, because anybody can send queries.

use std::net::IpAddr;
use std::sync::Mutex;
use std::time::Instant;

use crate::limits;

#[derive(Debug, Default)]
pub(crate) struct RefusalLog {
    logged_at: Mutex<Option<Instant>>,
}

impl RefusalLog {
    pub(crate) fn log(&self, source: IpAddr) {
        if self.try_acquire(Instant::now()) {
            tracing::warn!(
                %source,
                "a client was refused; if it is a workload, add its range to `clients` in the \
                 configuration"
            );
        }
    }

    fn try_acquire(&self, now: Instant) -> bool {
        // If another thread holds the lock, leave the logging to it.
        let Ok(mut logged_at) = self.logged_at.try_lock() else { return false };
        let is_due =
            logged_at.is_none_or(|logged_at| now - logged_at >= limits::REFUSAL_LOG_INTERVAL);
        if is_due {
            *logged_at = Some(now);
        }
        is_due
    }
}

#[cfg(test)]
mod tests;
