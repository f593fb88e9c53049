//! What only soft state knows: added to documents, and told to the other members.

use std::time::Instant;

use rialto_core::heard::{self, MemberReport, NodeStanding, Report};
use rialto_core::state::State;
use rialto_core::status;
use rialto_types::api::{MemberRole, Status};
use rialto_types::cluster::{ClusterStatus, trust_domain};
use rialto_types::id::{ClusterName, ResourceName};
use rialto_types::object::{Document, Kind};
use rialto_wire::identity::{self, Fingerprint};

use super::Service;
use crate::authority;
use crate::members::Gathered;
use crate::raft;

/// Whether documents of the kind have a status that only soft state completes.
pub(super) fn is_live(kind: Kind) -> bool {
    match kind {
        Kind::Cluster | Kind::Service => true,
        Kind::JoinToken
        | Kind::Workspace
        | Kind::ServiceExport
        | Kind::HttpRoute
        | Kind::GrpcRoute
        | Kind::TcpRoute
        | Kind::TlsRoute
        | Kind::UdpRoute
        | Kind::FailoverPolicy
        | Kind::AccessPolicy
        | Kind::TrafficPolicy => false,
    }
}

impl Service {
    /// What this member itself hears.
    pub(crate) fn own_report(&self) -> Report {
        let status = self.raft.status().borrow().clone();
        let role = match status.role {
            raft::Role::Leader => MemberRole::Leader,
            raft::Role::Follower => MemberRole::Follower,
            raft::Role::Candidate => MemberRole::Candidate,
            raft::Role::Learner => MemberRole::Learner,
        };
        let (identity, clock) = (self.members.identity(), identity::now());
        let mut findings = identity.findings(clock);
        findings.extend(self.token_finding.borrow().clone());
        let (heard, now) = (self.observed.lock(), Instant::now());
        findings.extend(heard.agent_copy_findings(now));
        let own = NodeStanding { trust: identity.trust(), clock: Some(clock), findings };
        let member = MemberReport {
            raft_id: status.member.get(),
            role,
            term: status.term,
            applied: status.applied,
            commit: status.commit,
            again_ms: heard.again_ms(now),
            own,
        };
        heard.report(Some(member), now)
    }

    /// What all members hear.
    pub(crate) async fn gather(&self) -> Gathered {
        self.members.gather(self.own_report()).await
    }

    /// Adds to a document what only soft state knows.
    pub(super) fn add_status(&self, document: &mut Document, gathered: &Gathered) {
        match document.kind.parse() {
            Ok(Kind::Cluster) => {
                let status = self.cluster_status(&document.metadata.name, gathered);
                document.status = status.and_then(|status| serde_json::to_value(status).ok());
            }
            Ok(Kind::Service) => status::add_health(document, &gathered.merged),
            Ok(
                Kind::JoinToken
                | Kind::Workspace
                | Kind::ServiceExport
                | Kind::HttpRoute
                | Kind::GrpcRoute
                | Kind::TcpRoute
                | Kind::TlsRoute
                | Kind::UdpRoute
                | Kind::FailoverPolicy
                | Kind::AccessPolicy
                | Kind::TrafficPolicy,
            )
            | Err(_) => {}
        }
    }

    fn cluster_status(&self, name: &ResourceName, gathered: &Gathered) -> Option<ClusterStatus> {
        let name: ClusterName = name.as_str().parse().ok()?;
        let status = status::cluster(&self.store.read(), &gathered.merged, &name)?;
        Some(ClusterStatus { anchor_fingerprint: self.anchor_fingerprint(&name), ..status })
    }

    /// Of the CA that signs for the cluster.
    pub(crate) fn anchor_fingerprint(&self, name: &ClusterName) -> Option<String> {
        let anchor =
            authority::anchor(&trust_domain(name), self.store.read().cluster(name)?.issuer);
        Some(Fingerprint::of(&anchor.ok()?).to_string())
    }

    /// Answers without a leader, too: that is when it is needed most.
    pub(super) fn status(&self, state: &State, gathered: &Gathered) -> Status {
        let members = heard::member_statuses(&self.members.all(), &gathered.members);
        status::federation(state, &gathered.merged, members, &gathered.warnings)
    }
}
