//! Readiness, metrics and debug output for a node's admin port.

use std::sync::Arc;
use std::time::Instant;

use rialto_types::cluster::bridge_trust_domain;
use rialto_types::rollout::RolloutPhase;
use rialto_wire::admin::Admin;
use rialto_wire::identity::Identity;
use rialto_wire::identity::proof::AnchorProof;

use crate::limits;
use crate::metrics::RaftStats;
use crate::raft::RaftRole;
use crate::service::NodeService;

pub(crate) struct BridgeAdmin {
    pub(crate) service: Arc<NodeService>,
    pub(crate) started: Instant,
    pub(crate) serves_tls: bool,
}

impl Admin for BridgeAdmin {
    fn identity(&self) -> Option<Identity> {
        Some(self.service.members.identity().clone())
    }

    fn pending(&self) -> Vec<String> {
        let status = self.service.raft.status().borrow().clone();
        let mut pending = Vec::new();
        if status.leader.is_none() {
            pending.push("a leader".to_string());
        }
        if status.role == RaftRole::Learner {
            pending.push("promotion from learner to member".to_string());
        }
        if self.service.store.read().federation().is_none() {
            pending.push("the federation's state".to_string());
        }
        // A joining component must be given the node addresses.
        if self.service.members.all().is_empty() {
            pending.push("the list of members".to_string());
        }
        pending
    }

    fn pending_without_peers(&self) -> Vec<String> {
        let is_alone = self.service.raft.status().borrow().leader.is_none()
            && self.started.elapsed() >= limits::QUORUM_WAIT;
        if is_alone { Vec::new() } else { self.pending() }
    }

    fn proof(&self, nonce: &str) -> Option<AnchorProof> {
        let state = self.service.store.read();
        let anchors = self.service.members.identity().bundle().to_pem(&bridge_trust_domain());
        let federation = state.federation().filter(|_| self.serves_tls)?;
        Some(AnchorProof::new(anchors, &federation.admin_token_hash, nonce))
    }

    fn metrics(&self) -> String {
        let status = self.service.raft.status().borrow().clone();
        let stats = RaftStats {
            term: status.term,
            applied: status.applied,
            commit: status.commit,
            is_leader: status.role == RaftRole::Leader,
        };
        let phases: Vec<RolloutPhase> = {
            let state = self.service.store.read();
            state.rollouts().map(|(_, rollout)| rollout.phase).collect()
        };
        self.service.metrics.text(stats, &phases, &self.service.problems.borrow())
    }

    fn debug(&self) -> serde_json::Value {
        let state = self.service.store.read();
        let members: Vec<String> =
            state.members().map(|member| format!("{} {}", member.name, member.address)).collect();
        serde_json::json!({
            "revision": state.revision(),
            "members": members,
            "observed": self.service.own_report(),
        })
    }
}
