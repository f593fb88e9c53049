//! What the agent's event loops share: optional deadlines, and waking only for a real change.

use std::sync::Arc;
use std::time::Instant;

use rialto_types::snapshot::Snapshot;
use tokio::sync::watch;

/// Sleeps until `at`, or forever without a deadline.
pub async fn sleep_until(at: Option<Instant>) {
    match at {
        Some(at) => tokio::time::sleep_until(at.into()).await,
        None => std::future::pending().await,
    }
}

/// Waits until the snapshot differs from `used` in what Kubernetes objects are derived from. A
/// change of a route or an access policy must not cost a pass over every service. Cancel-safe.
pub async fn services_changed(
    snapshots: &mut watch::Receiver<Option<Arc<Snapshot>>>,
    used: Option<&Snapshot>,
) -> Result<(), watch::error::RecvError> {
    let differs = |new: &Snapshot| {
        used.is_none_or(|old| {
            old.services != new.services
                || old.imports != new.imports
                || old.names != new.names
                || new
                    .traffic
                    .diff_since(&old.traffic)
                    .iter()
                    .any(|it| old.asks_for_zones(it.key) != new.asks_for_zones(it.key))
        })
    };
    snapshots.wait_for(|it| it.as_deref().is_some_and(differs)).await.map(drop)
}

/// Wakes the receivers only if `value` differs from the current one.
pub fn send_if_changed<T: PartialEq>(sender: &watch::Sender<T>, value: T) {
    sender.send_if_modified(|current| {
        let differs = *current != value;
        if differs {
            *current = value;
        }
        differs
    });
}
