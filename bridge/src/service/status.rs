//! Liveness status (soft state), added to documents and reported to the other nodes.

use std::time::Instant;

use rialto_core::liveness::{self, LivenessReport, MemberReport, NodeDiagnostics};
use rialto_core::state::State;
use rialto_core::status;
use rialto_types::api::{FederationStatus, MemberRole};
use rialto_types::cluster::{ClusterStatus, trust_domain};
use rialto_types::id::{ClusterName, ResourceName};
use rialto_types::object::{Category, Document, Kind};
use rialto_wire::identity::{self, Fingerprint};

use super::NodeService;
use crate::authority;
use crate::members::LivenessReports;
use crate::raft;

/// Whether the status of this kind includes liveness data.
pub(super) fn has_live_status(kind: Kind) -> bool {
    match kind.category() {
        Category::Cluster | Category::Service => true,
        Category::Export | Category::Route | Category::Policy | Category::Plain => false,
    }
}

impl NodeService {
    /// Returns this node's own liveness report.
    pub(crate) fn own_report(&self) -> LivenessReport {
        let status = self.raft.status().borrow().clone();
        let role = match status.role {
            raft::RaftRole::Leader => MemberRole::Leader,
            raft::RaftRole::Follower => MemberRole::Follower,
            raft::RaftRole::Candidate => MemberRole::Candidate,
            raft::RaftRole::Learner => MemberRole::Learner,
        };
        let (identity, clock) = (self.members.identity(), identity::now());
        let mut findings = identity.findings(clock);
        findings.extend(self.token_finding.borrow().clone());
        let liveness = self.liveness.lock();
        let now = Instant::now();
        findings.extend(liveness.duplicate_agent_findings(now));
        let own = NodeDiagnostics { trust: identity.trust(), clock: Some(clock), findings };
        let member = MemberReport {
            raft_id: status.member.get(),
            role,
            term: status.term,
            applied: status.applied,
            commit: status.commit,
            again_ms: liveness.since_restart_ms(now),
            own,
        };
        liveness.report(Some(member), now)
    }

    /// Returns the liveness reports of all nodes.
    pub(crate) async fn gather(&self) -> LivenessReports {
        self.members.gather(self.own_report()).await
    }

    /// Adds liveness data to a document's status.
    pub(super) fn add_status(&self, document: &mut Document, gathered: &LivenessReports) {
        let Ok(kind) = document.kind.parse::<Kind>() else { return };
        match kind.category() {
            Category::Cluster => {
                let status = self.cluster_status(&document.metadata.name, gathered);
                document.status = status.and_then(|status| serde_json::to_value(status).ok());
            }
            Category::Service => status::add_health(document, &gathered.merged),
            Category::Export | Category::Route | Category::Policy | Category::Plain => {}
        }
    }

    fn cluster_status(
        &self,
        name: &ResourceName,
        gathered: &LivenessReports,
    ) -> Option<ClusterStatus> {
        let name: ClusterName = name.as_str().parse().ok()?;
        let status = status::cluster(&self.store.read(), &gathered.merged, &name)?;
        Some(ClusterStatus { anchor_fingerprint: self.anchor_fingerprint(&name), ..status })
    }

    /// Returns the fingerprint of the cluster's signing CA.
    pub(crate) fn anchor_fingerprint(&self, name: &ClusterName) -> Option<String> {
        let anchor =
            authority::trust_anchor(&trust_domain(name), self.store.read().cluster(name)?.issuer);
        Some(Fingerprint::of(&anchor.ok()?).to_string())
    }

    /// Works without a leader, which is when the status is needed most.
    pub(super) fn status(&self, state: &State, gathered: &LivenessReports) -> FederationStatus {
        let members = liveness::member_statuses(&self.members.all(), &gathered.members);
        status::federation(state, &gathered.merged, members, &gathered.warnings)
    }
}
