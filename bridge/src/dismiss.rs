//! Tells nodes that a recovery excluded to stop if they come back.
//!
//! They may form a quorum of the old control plane, and they do not know the nodes that joined
//! after the recovery. So every node of the new control plane calls them.

use futures::future::join_all;
use rialto_wire::identity::now;

use crate::limits;
use crate::node::Node;

/// Runs until dropped.
pub(crate) async fn run(node: &Node) {
    let mut status = node.raft.status();
    loop {
        status.mark_unchanged();
        let (lost, epoch): (Vec<_>, u64) = {
            let state = node.store.read();
            (state.nodes_to_fence(now()).cloned().collect(), state.revision().epoch)
        };
        let calls = join_all(lost.iter().map(|member| node.members.notify_removed(member, epoch)));
        tokio::join!(calls, tokio::time::sleep(limits::DISMISSAL_INTERVAL));
        if lost.is_empty() {
            // Fails only when the node stops.
            let _ = status.changed().await;
        }
    }
}
