//! One schedule for a process's periodic work.
//!
//! All periods count from the same instant, so work that is due every second and work that is due
//! every two seconds share their wake-ups. Each process has its own instant.

use std::sync::LazyLock;
use std::time::Duration;

use tokio::time::{Instant, sleep_until};

static ORIGIN: LazyLock<Instant> = LazyLock::new(Instant::now);

/// Waits for the next multiple of `period`, which is at most one period away. Cancel-safe.
pub async fn tick(period: Duration) {
    sleep_until(next_tick(period)).await;
}

/// When the next [`tick`] of `period` is due.
pub fn next_tick(period: Duration) -> Instant {
    let (origin, now) = (*ORIGIN, Instant::now());
    let into_period = now.saturating_duration_since(origin).as_nanos() % period.as_nanos().max(1);
    now + period - Duration::from_nanos_u128(into_period)
}

#[cfg(test)]
mod tests;
