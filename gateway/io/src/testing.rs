//! Waits for conditions that no event announces, such as a metric's value.

use std::time::Duration;

use tokio::time::{MissedTickBehavior, interval, timeout};

pub async fn until(what: &str, mut holds: impl FnMut() -> bool) {
    until_async(what, async || holds()).await;
}

/// Checks every millisecond, and panics after 50 s.
pub async fn until_async(what: &str, mut holds: impl AsyncFnMut() -> bool) {
    let mut ticks = interval(Duration::from_millis(1));
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let wait = async {
        while !holds().await {
            ticks.tick().await;
        }
    };
    let waited = timeout(Duration::from_secs(50), wait).await;
    assert!(waited.is_ok(), "timed out waiting for: {what}");
}
