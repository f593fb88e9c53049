//! Updates this node's address in the replicated state when it has changed.

use rialto_control::state::command::{Action, Command};
use rialto_control::state::trust::Member;
use rialto_wire::identity::now;

use crate::config::Config;
use crate::limits;
use crate::node::Node;

/// Returns once the replicated state has the address from this node's configuration.
pub(crate) async fn announce_address(config: &Config, raft_id: u64, node: &Node) {
    let address = config.member_address();
    let mut revision = node.store.watch();
    loop {
        revision.borrow_and_update();
        let stored = node.store.read().member(raft_id).cloned();
        if stored.as_ref().is_some_and(|stored| stored.address == address) {
            return;
        }
        // A node that is not in the state yet is being added with this address.
        if let Some(stored) = stored {
            let member = Member { address: address.clone(), ..stored };
            let action = Action::PutMember(member);
            let command = Command { now: now(), actor: node.actor(), reason: None, action };
            let others = node.members.others().into_iter().map(|(id, _)| id);
            let proposed = node.forwarder.propose_via(others, command.encode().into()).await;
            match proposed {
                Ok(()) => tracing::info!(%address, "announced this node's address"),
                Err(error) => tracing::debug!(%error, "could not announce this node's address yet"),
            }
        }
        // Check again after either a change or the timeout.
        let _ = tokio::time::timeout(limits::HEARTBEAT_INTERVAL, revision.changed()).await;
    }
}
