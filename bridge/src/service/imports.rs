//! Imports on request: serves the components' requests, and lets the leader expire idle imports.

use std::time::Instant;

use futures::future::join_all;
use rialto_control::state::command::Action;
use rialto_operations::import_expiry::ExpiryGuard;
use rialto_rest::server::ApiResult;
use rialto_types::error::{Code, Problem};
use rialto_types::id::{ClusterName, Revision, ServiceName};
use rialto_wire::grpc::{ImportReply, ImportRequest, ServedRequest};
use rialto_wire::identity::now;
use rialto_wire::ticks::tick;
use tokio::time::{sleep, timeout};

use crate::limits;
use crate::node::Node;

/// Writes only if a service is new to the cluster, or its last use was recorded a while ago.
pub(super) async fn serve_request(
    node: &Node,
    cluster: &ClusterName,
    ImportRequest { services, wait }: ImportRequest,
) -> ApiResult<ImportReply> {
    if services.len() > limits::IMPORT_REQUEST_SERVICES_MAX {
        let text = format!("at most {} services at once", limits::IMPORT_REQUEST_SERVICES_MAX);
        return Err(Problem::new(Code::Invalid, text));
    }
    let state = node.store.copy();
    let (mut known, mut unknown) = (Vec::new(), Vec::new());
    for name in services {
        match name.parse::<ServiceName>().ok().filter(|it| state.is_importable(cluster, it)) {
            Some(service) => known.push(service),
            None => unknown.push(name),
        }
    }
    let due = known.iter().filter(|service| state.is_renewal_due(cluster, service, now()));
    let due: Vec<ServiceName> = due.cloned().collect();
    if !due.is_empty() {
        let action = Action::RequestImports { cluster: cluster.clone(), services: due };
        node.commit(node.actor(), None, action).await?;
    }
    if wait && !known.is_empty() {
        // The leader has applied the command, but this node may not have.
        node.read_barrier().await?;
        // After that time, the caller answers with what it has.
        let _ =
            timeout(limits::IMPORT_SERVED_WAIT_MAX, wait_for_gateways(node, cluster, &known)).await;
    }
    Ok(ImportReply { unknown })
}

async fn wait_for_gateways(node: &Node, cluster: &ClusterName, services: &[ServiceName]) {
    let mut revisions = node.store.watch();
    let is_awaited = || services.iter().any(|it| node.store.read().awaits_platform(cluster, it));
    let has_platform = is_awaited();
    while is_awaited() && revisions.changed().await.is_ok() {}
    let revision = node.store.read().revision();
    let request = ServedRequest { cluster: cluster.to_string(), revision: Some(revision.into()) };
    let others = node.members.others().into_iter();
    let others = others.map(|(member, _)| node.members.wait_until_served(member, request.clone()));
    let platform = async {
        if has_platform {
            sleep(limits::IMPORT_PLATFORM_DELAY).await;
        }
    };
    tokio::join!(wait_until_served(node, cluster, revision), join_all(others), platform);
}

/// Waits until the cluster's gateways that subscribe at this node serve the revision. One that
/// hangs delays the others' callers only briefly.
pub(super) async fn wait_until_served(node: &Node, cluster: &ClusterName, revision: Revision) {
    let waiting = async {
        while !node.liveness.lock().gateways_serve(cluster, revision) {
            sleep(limits::IMPORT_SERVED_POLL_INTERVAL).await;
        }
    };
    let _ = timeout(limits::MEMBER_RPC_TIMEOUT, waiting).await;
}

/// Runs until dropped.
pub(super) async fn expire_idle(node: &Node) {
    let mut guard = ExpiryGuard::default();
    loop {
        tick(limits::HEARTBEAT_INTERVAL).await;
        let overdue = node.store.read().clusters_with_idle_imports(now());
        let gathered = match node.is_leader() && !overdue.is_empty() {
            true => Some(node.liveness_cached().await).filter(|it| it.warnings.is_empty()),
            false => None,
        };
        let Some(gathered) = gathered else {
            guard = ExpiryGuard::default();
            continue;
        };
        for cluster in guard.observe(&overdue, &gathered.merged, Instant::now()) {
            let action = Action::ExpireImports { cluster: cluster.clone() };
            if let Err(problem) = node.commit(node.actor(), None, action).await {
                // The next round tries again.
                tracing::debug!(%cluster, %problem, "idle imports have not expired");
            }
        }
    }
}
