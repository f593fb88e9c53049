//! The leader records which of the clusters that have statements are unreachable.

use std::time::Instant;

use rialto_control::state::command::Action;
use rialto_control::statement_sync::{AgentObservation, SilenceTracker};
use rialto_types::id::ClusterName;
use rialto_types::resource::cluster::ContactState;
use rialto_wire::ticks::tick;

use crate::limits;
use crate::node::Node;

/// Runs until dropped.
pub(super) async fn run(node: &Node) {
    let mut tracker = SilenceTracker::default();
    loop {
        tick(limits::HEARTBEAT_INTERVAL).await;
        let term = node.raft.status().borrow().term;
        let agents = observe_agents(node).await;
        for (cluster, is_silent) in tracker.observe(term, agents, Instant::now()) {
            let action = Action::SetSilent { cluster: cluster.clone(), is_silent };
            match node.commit(node.actor(), None, action).await {
                Ok(_) => tracing::info!(%cluster, is_silent, "a cluster's reachability changed"),
                // The next round tries again.
                Err(problem) => tracing::debug!(%cluster, %problem, "reachability is not recorded"),
            }
        }
    }
}

/// Empty unless this node leads and knows the agents of all nodes.
async fn observe_agents(node: &Node) -> Vec<AgentObservation> {
    let state = node.store.copy();
    let has_statements = |name: &&ClusterName| state.statements_of(name).next().is_some();
    let clusters: Vec<&ClusterName> =
        state.clusters().map(|cluster| cluster.name).filter(has_statements).collect();
    if clusters.is_empty() || !node.is_leader() {
        return Vec::new();
    }
    let gathered = node.gather_liveness().await;
    if !gathered.warnings.is_empty() {
        return Vec::new();
    }
    let observe = |cluster: &ClusterName| AgentObservation {
        cluster: cluster.clone(),
        is_connected: gathered.merged.agent_contact(cluster).state == ContactState::Connected,
        is_silent: state.is_silent(cluster),
    };
    clusters.into_iter().map(observe).collect()
}
