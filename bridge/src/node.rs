//! What every service of a control plane node builds on: committing commands, linearizable reads,
//! and the liveness reports of all nodes.

use std::sync::Arc;
use std::time::Instant;

use rialto_control::liveness::{LivenessReport, MemberReport, NodeDiagnostics};
use rialto_control::rbac::Permissions;
use rialto_control::state::command::{Action, Command, Precondition};
use rialto_insight::visibility::Visibility;
use rialto_operations::members::read_timeout_problem;
use rialto_operations::upgrade;
use rialto_rest::server::ApiResult;
use rialto_types::api::MemberRole;
use rialto_types::api::upgrade::Upgrade;
use rialto_types::error::{Code, Problem};
use rialto_types::finding::Finding;
use rialto_types::id::{FederationName, InstanceId};
use rialto_types::object::{Key, Resource};
use rialto_types::rbac::UserInfo;
use rialto_wire::identity::now;
use rialto_wire::starvation;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::authority::CertAuthority;
use crate::liveness::SharedLiveness;
use crate::members::{LivenessReports, Members};
use crate::metrics::Metrics;
use crate::raft::transport::forward::LeaderForwarder;
use crate::raft::{self, Raft, RaftRole};
use crate::state_hash::StateHasher;
use crate::store::{CommandOutcome, Store};
use crate::watch_permits::WatchPermit;

/// This node's place in the control plane; one per process. It knows none of the services.
#[derive(Debug)]
pub(crate) struct Node {
    pub(crate) id: InstanceId,
    pub(crate) federation_name: Option<FederationName>,
    /// The address at which clusters reach any node, if there is one.
    pub(crate) shared_address: Option<String>,
    pub(crate) store: Store,
    pub(crate) raft: Raft,
    pub(crate) forwarder: LeaderForwarder,
    pub(crate) members: Arc<Members>,
    pub(crate) liveness: SharedLiveness,
    pub(crate) authority: Arc<CertAuthority>,
    /// Set while `givenTokenFile` does not hold the current admin token.
    pub(crate) token_finding: watch::Sender<Option<Finding>>,
    /// Set while the audit log cannot be written.
    pub(crate) audit_finding: watch::Sender<Option<Finding>>,
    /// Set if the last exchange with the identity provider failed.
    pub(crate) oidc_finding: watch::Sender<Option<Finding>>,
    pub(crate) state_hasher: StateHasher,
    pub(crate) metrics: Metrics,
    pub(crate) shutdown: ShutdownTokens,
}

/// Cancellation tokens that end long-lived streams at shutdown.
#[derive(Debug, Clone)]
pub(crate) struct ShutdownTokens {
    /// Cancelled first: ends REST streams and stops accepting REST requests.
    pub(crate) rest: CancellationToken,
    /// Cancelled last: ends the streams of agents, gateways and DNS proxies.
    pub(crate) grpc: CancellationToken,
}

impl Node {
    /// Commits one command. Returns a `Problem` if the state machine rejects it.
    pub(crate) async fn commit(
        &self,
        actor: String,
        reason: Option<String>,
        action: Action,
    ) -> ApiResult<CommandOutcome> {
        let action = action.for_reader(self.store.format());
        self.check_format(&action).await?;
        self.commit_unchecked(actor, reason, action).await
    }

    /// Commits one command without converting it or checking its format. Every node must be able to
    /// read it.
    pub(crate) async fn commit_unchecked(
        &self,
        actor: String,
        reason: Option<String>,
        action: Action,
    ) -> ApiResult<CommandOutcome> {
        let started = Instant::now();
        let command = Command { now: now(), actor, reason, action };
        let applied = self.forwarder.propose(command.encode().into()).await;
        self.metrics.record_proposal(applied.is_ok(), started.elapsed());
        let outcome = applied?.into_result().or_else(|encoded| serde_json::from_slice(&encoded));
        let outcome = outcome.map_err(|error| {
            Problem::new(Code::Internal, format!("the leader's response cannot be read: {error}"))
        })?;
        if let CommandOutcome::Refused(problem) = outcome {
            return Err(Problem { is_audited: true, ..*problem });
        }
        Ok(outcome)
    }

    /// Records an event that changes no object in the audit log of every node. If that is not
    /// possible, as without a quorum or during an upgrade, it goes to this node's own log.
    pub(crate) async fn audit(
        &self,
        actor: &str,
        reason: Option<String>,
        summary: String,
        refused: Option<String>,
    ) {
        let action = Action::Audit { summary: summary.clone(), refused: refused.clone() };
        if let Err(error) = self.commit(actor.to_owned(), reason, action).await {
            tracing::warn!(actor, summary, refused, %error, "this event is not in the audit log");
        }
    }

    pub(crate) fn acquire_watch(&self, user: &UserInfo) -> Result<WatchPermit, Problem> {
        self.metrics.watch_permits.acquire(&Permissions::of(&self.store.copy(), user))
    }

    /// What the user may read of the current state.
    pub(crate) fn visibility(&self, user: &UserInfo) -> Visibility {
        Visibility::of(self.store.copy(), user)
    }

    /// Authorizes writing `after` as the object `key`, or deleting it. Returns the precondition
    /// under which the answer stays true until the write is applied.
    pub(crate) fn check_change(
        &self,
        user: &UserInfo,
        key: &Key,
        after: Option<&Resource>,
    ) -> ApiResult<Precondition> {
        let state = self.store.read();
        let permissions = Permissions::of(&state, user);
        permissions.check_change(&state, key, after)?;
        Ok(permissions.precondition_for(&state, key))
    }

    pub(crate) async fn check_format(&self, action: &Action) -> ApiResult<()> {
        if action.format() > self.store.format() {
            // The upgrade may just have been finished at another node.
            self.read_barrier().await?;
        }
        upgrade::check_write(action, self.store.format())
    }

    pub(crate) async fn upgrade_status(&self) -> ApiResult<Upgrade> {
        self.read_barrier().await?;
        let members = self.members.fetch_formats().await;
        Ok(upgrade::status(&self.store.read(), self.store.format(), members))
    }

    /// Waits until this node has applied every acknowledged write, so that the next read is
    /// linearizable.
    pub(crate) async fn read_barrier(&self) -> ApiResult<()> {
        match self.raft.read_index().await {
            Ok(_) => Ok(()),
            Err(raft::Error::Timeout) => {
                let LivenessReports { statuses, starved, .. } = self.gather_liveness().await;
                Err(read_timeout_problem(&self.id, &statuses, &starved))
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Where clusters reach the control plane.
    pub(crate) fn advertised_addresses(&self) -> Vec<String> {
        match &self.shared_address {
            Some(address) => vec![address.clone()],
            None => self.members.all().into_iter().map(|known| known.address).collect(),
        }
    }

    /// Returns this node's own liveness report.
    pub(crate) fn local_liveness(&self) -> LivenessReport {
        let status = self.raft.status().borrow().clone();
        let role = match status.role {
            RaftRole::Leader => MemberRole::Leader,
            RaftRole::Follower => MemberRole::Follower,
            RaftRole::Candidate => MemberRole::Candidate,
            RaftRole::Learner => MemberRole::Learner,
        };
        let identity = self.members.identity();
        let clock = now();
        let mut findings = identity.findings(clock);
        for finding in [&self.token_finding, &self.audit_finding, &self.oidc_finding] {
            findings.extend(finding.borrow().clone().map(Finding::truncated));
        }
        findings.extend(starvation::finding());
        findings.extend(self.metrics.watch_limit_finding());
        let liveness = self.liveness.lock();
        let now = Instant::now();
        findings.extend(liveness.duplicate_agent_findings(now));
        let own = NodeDiagnostics {
            trust: identity.trust_digest(),
            clock: Some(clock),
            findings,
            state_hashes: self.state_hasher.latest(),
        };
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

    pub(crate) async fn gather_liveness(&self) -> LivenessReports {
        self.members.gather_liveness(self.local_liveness()).await
    }

    /// Like [`Self::gather_liveness`], but briefly cached, and without unreachable nodes.
    pub(crate) async fn liveness_cached(&self) -> Arc<LivenessReports> {
        self.members.liveness_cached(|| self.local_liveness()).await
    }

    pub(crate) fn is_leader(&self) -> bool {
        self.raft.status().borrow().role == RaftRole::Leader
    }

    /// The actor of the commands that this node proposes on its own.
    pub(crate) fn actor(&self) -> String {
        format!("member:{}", self.id)
    }
}
