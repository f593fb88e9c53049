//! Waits for a condition whose changes a `Notify` announces.

use tokio::sync::Notify;

/// Resolves with the first value that `check` returns. Cancel safe.
pub async fn wait_for<T>(changed: &Notify, mut check: impl FnMut() -> Option<T>) -> T {
    loop {
        let notified = changed.notified();
        if let Some(value) = check() {
            return value;
        }
        notified.await;
    }
}

pub fn wait_until(changed: &Notify, is_done: impl Fn() -> bool) -> impl Future<Output = ()> {
    wait_for(changed, move || is_done().then_some(()))
}
