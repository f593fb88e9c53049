//! Handles a subscriber whose snapshot predates a restore, and so has data that the state lost.

use rialto_control::state::command::{Action, Command};
use rialto_types::id::{ClusterName, Revision, Role, Timestamp};
use rialto_types::resource::cluster::ContactState;
use rialto_wire::identity::now;
use tokio::time::{sleep, timeout};

use crate::limits;
use crate::node::Node;

/// Waits until it is safe to send the subscriber a snapshot: the state has adopted its
/// addresses, and the agents have reported their services again.
pub(super) async fn reconcile_after_restore(
    node: &Node,
    cluster: &ClusterName,
    current: Revision,
    addresses: &[u8],
) {
    if current == Revision::default() || current.epoch >= node.store.read().revision().epoch {
        return;
    }
    let catching_up = async {
        while node.store.read().has_lost_revision(current)
            && !adopt_addresses(node, cluster, addresses).await
        {
            sleep(limits::VACANCY_POLL_INTERVAL).await;
        }
        while !agents_reconnected(node).await {
            sleep(limits::HEARTBEAT_INTERVAL).await;
        }
        // An agent reports as soon as it is connected.
        sleep(limits::HEARTBEAT_INTERVAL).await;
    };
    if timeout(limits::RESTORE_HOLD_MAX, catching_up).await.is_err() {
        tracing::warn!(%cluster, "not every agent has reported since the restore; continuing");
    }
}

/// Whether an agent may still have services that a restore has lost.
pub(super) fn is_recently_restored(node: &Node) -> bool {
    // The epoch of a restore is its time in seconds.
    let epoch = node.store.read().revision().epoch;
    let restored = Timestamp { unix_ms: epoch.saturating_mul(1_000) };
    restored.age(now()) < limits::RESTORE_KEEP_MAX
}

/// Returns when no report is awaited any longer.
pub(super) async fn all_reported(node: &Node) {
    while is_recently_restored(node) && !agents_reconnected(node).await {
        sleep(limits::HEARTBEAT_INTERVAL).await;
    }
    // The last agent is connected, and its report may be large.
    sleep(limits::CONNECT_TIMEOUT).await;
}

/// Adopts the subscriber's addresses. Returns `false` if the call should be retried.
async fn adopt_addresses(node: &Node, cluster: &ClusterName, addresses: &[u8]) -> bool {
    // Subscribers of earlier releases send none.
    let Ok(addresses) = serde_json::from_slice(addresses) else { return true };
    // Clients already use the addresses that another subscriber of the cluster got after the
    // restore. An edge gives none to clients.
    let gathered = node.gather_liveness().await;
    let epoch = node.store.read().revision().epoch;
    let subscribers = gathered.merged.subscribers_of(cluster).filter(|it| it.role != Role::Edge);
    let mut acked = subscribers.filter_map(|subscriber| subscriber.acked);
    if acked.any(|acked| acked.epoch == epoch) {
        return true;
    }
    let action = Action::AdoptAddresses { cluster: cluster.clone(), addresses };
    let actor = node.actor();
    let state = node.store.copy();
    let command =
        Command { now: now(), actor: actor.clone(), reason: None, action: action.clone() };
    if state.dry_run(command).1.revision == state.revision() {
        return true;
    }
    !node.commit(actor, None, action).await.is_err_and(|problem| problem.code.is_retryable())
}

/// Ignores clusters that are drained or never had an agent.
async fn agents_reconnected(node: &Node) -> bool {
    let gathered = node.liveness_cached().await;
    let state = node.store.read();
    let mut awaited =
        state.clusters().filter(|it| it.report_revision.is_some() && !it.spec.drained);
    awaited.all(|view| gathered.merged.agent_contact(view.name).state == ContactState::Connected)
}
