//! What the agent's event loops share: optional deadlines, and publishing only changed values.

use std::time::Instant;

use tokio::sync::watch;

/// Sleeps until `at`, or forever without a deadline.
pub(crate) async fn sleep_until(at: Option<Instant>) {
    match at {
        Some(at) => tokio::time::sleep_until(at.into()).await,
        None => std::future::pending().await,
    }
}

/// Wakes the receivers only if `value` differs from the current one.
pub(crate) fn send_if_changed<T: PartialEq>(sender: &watch::Sender<T>, value: T) {
    sender.send_if_modified(|current| {
        let differs = *current != value;
        if differs {
            *current = value;
        }
        differs
    });
}
