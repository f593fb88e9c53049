//! Readiness, metrics and debug output for a node's admin port.

use std::sync::Arc;
use std::time::Instant;

use rialto_types::api::check::CheckOutcome;
use rialto_types::resource::cluster::bridge_trust_domain;
use rialto_types::resource::rollout::RolloutPhase;
use rialto_wire::admin::Admin;
use rialto_wire::identity::Identity;
use rialto_wire::identity::proof::AnchorProof;
use tokio::sync::watch;

use crate::limits;
use crate::node::Node;
use crate::raft::RaftRole;

pub(crate) struct BridgeAdmin {
    pub(crate) node: Arc<Node>,
    /// The failures and warnings of the last check.
    pub(crate) problems: watch::Receiver<Vec<CheckOutcome>>,
    pub(crate) started: Instant,
    pub(crate) serves_tls: bool,
}

impl BridgeAdmin {
    fn pending_for_start(&self) -> Vec<String> {
        let status = self.node.raft.status().borrow().clone();
        let mut pending = Vec::new();
        if status.leader.is_none() {
            pending.push("a leader".to_string());
        }
        if status.role == RaftRole::Learner {
            pending.push("promotion from learner to member".to_string());
        }
        if status.lag > limits::RAFT_PROMOTE_LAG_MAX {
            pending.push(format!("{} entries from the leader", status.lag));
        }
        if self.node.store.read().federation().is_none() {
            pending.push("the federation's state".to_string());
        }
        // A joining component must be given the node addresses.
        if self.node.members.all().is_empty() {
            pending.push("the list of members".to_string());
        }
        pending
    }
}

impl Admin for BridgeAdmin {
    fn identity(&self) -> Option<Identity> {
        Some(self.node.members.identity().clone())
    }

    fn pending(&self) -> Vec<String> {
        self.pending_for_start().into_iter().chain(self.node.members.awaited_repair()).collect()
    }

    /// Ignores faults: a StatefulSet replaces no pod while another one is not ready.
    fn pending_without_peers(&self) -> Vec<String> {
        let is_alone = self.node.raft.status().borrow().leader.is_none()
            && self.started.elapsed() >= limits::QUORUM_WAIT;
        if is_alone { Vec::new() } else { self.pending_for_start() }
    }

    fn anchor_proof(&self, nonce: &str) -> Option<AnchorProof> {
        let state = self.node.store.read();
        let anchors = self.node.members.identity().bundle().to_pem(&bridge_trust_domain());
        let federation = state.federation().filter(|_| self.serves_tls)?;
        Some(AnchorProof::new(anchors, &federation.admin_token_hash, nonce))
    }

    fn metrics(&self) -> String {
        let status = self.node.raft.status().borrow().clone();
        let phases: Vec<RolloutPhase> = {
            let state = self.node.store.read();
            let staged = state.staged_changes().map(|(_, change)| change.phase);
            state.rollouts().map(|(_, rollout)| rollout.phase).chain(staged).collect()
        };
        self.node.metrics.render(&status, &phases, &self.problems.borrow())
    }

    fn debug(&self) -> serde_json::Value {
        let state = self.node.store.read();
        let members: Vec<String> =
            state.members().map(|member| format!("{} {}", member.name, member.address)).collect();
        serde_json::json!({
            "revision": state.revision(),
            "members": members,
            "observed": self.node.local_liveness(),
        })
    }
}
