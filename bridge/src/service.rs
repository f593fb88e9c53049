//! The request handlers of a node: the REST API's `ControlPlane`, and the gRPC services.
//!
//! - `service/rest.rs`: the REST API
//! - `service/join.rs`: join token redemption and certificates
//! - `service/leave.rs`: node removal
//! - `service/upgrade.rs`: storage format checks, and finishing an upgrade
//! - `service/control.rs`: agent sessions and snapshot subscriptions
//! - `service/members.rs`: RPCs from the other nodes
//! - `service/rollout.rs`: progressive rollouts, driven by the leader
//! - `service/rotation.rs`: replacing a CA or the sealing key
//! - `service/restored.rs`: subscribers whose snapshot is newer than a restored state
//! - `service/check.rs`: diagnostics for the REST API, the web UI and metrics
//! - `service/status.rs`: liveness status, for documents and for the other nodes

mod check;
mod control;
mod install;
mod join;
mod leave;
mod members;
mod rest;
mod restored;
mod rollout;
mod rotation;
mod status;
mod token;
mod upgrade;
mod watch;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Instant;

use rialto_core::liveness;
use rialto_core::state::command::{Action, Command};
use rialto_core::traffic::{GatewayKey, MetricsWindow};
use rialto_types::api::MemberStatus;
use rialto_types::check::CheckOutcome;
use rialto_types::cluster::{ContactState, trust_domain};
use rialto_types::error::{Chain, Code, Problem};
use rialto_types::finding::Finding;
use rialto_types::format::Format;
use rialto_types::id::{ClusterName, InstanceId, Role, SpiffeId};
use rialto_wire::grpc::Heartbeat;
use rialto_wire::identity::now;
use rialto_wire::transport::PeerIdentity;
use rialto_wire::web::ExternalServer;
use tokio::sync::watch::Sender;
use tokio::time::MissedTickBehavior;
use tokio_util::sync::CancellationToken;

use crate::authority::{self, CertAuthority};
use crate::limits;
use crate::liveness::SharedLiveness;
use crate::members::Members;
use crate::metrics::Metrics;
use crate::publish::Publisher;
use crate::quota::{self, NodeQuotas};
use crate::raft::transport::forward::LeaderForwarder;
use crate::raft::{self, MembershipError, Raft};
use crate::session::Sessions;
use crate::store::{CommandOutcome, Store};
use crate::traffic::TrafficStore;
use crate::trust;
use crate::views::ViewCache;

pub(crate) use control::{ControlService, Subscribers};
pub(crate) use join::JoinService;
pub(crate) use members::MembersService;
pub(crate) use rest::RestService;
pub(crate) use rollout::RolloutTrackers;

/// The state shared by all request handlers; one per process.
#[derive(Debug)]
pub(crate) struct NodeService {
    pub(crate) id: InstanceId,
    /// The address at which clusters reach any node, if there is one.
    pub(crate) shared_address: Option<String>,
    pub(crate) group_size: Option<usize>,
    pub(crate) given_token_file: Option<PathBuf>,
    /// Set while `given_token_file` does not hold the current admin token.
    pub(crate) token_finding: Sender<Option<Finding>>,
    /// The failures and warnings of the last check.
    pub(crate) problems: Sender<Vec<CheckOutcome>>,
    pub(crate) store: Store,
    pub(crate) raft: Raft,
    pub(crate) forward: LeaderForwarder,
    pub(crate) members: Arc<Members>,
    pub(crate) liveness: SharedLiveness,
    pub(crate) traffic: TrafficStore,
    pub(crate) prometheus: Option<ExternalServer>,
    pub(crate) quotas: NodeQuotas,
    pub(crate) rollout_stats: RolloutTrackers,
    pub(crate) publisher: Publisher,
    pub(crate) authority: Arc<CertAuthority>,
    pub(crate) subscribers: Subscribers,
    pub(crate) sessions: Sessions,
    pub(crate) views: ViewCache,
    pub(crate) metrics: Metrics,
    pub(crate) shutdown: ShutdownTokens,
}

/// Cancellation tokens that end long-lived streams at shutdown.
#[derive(Debug, Clone)]
pub(crate) struct ShutdownTokens {
    /// Cancelled first: ends REST streams and stops accepting REST requests.
    pub(crate) stop: CancellationToken,
    /// Cancelled last: ends the streams of agents, gateways and DNS proxies.
    pub(crate) close: CancellationToken,
}

pub(crate) type ApiResult<T> = Result<T, Problem>;

impl NodeService {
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
    async fn commit_unchecked(
        &self,
        actor: String,
        reason: Option<String>,
        action: Action,
    ) -> ApiResult<CommandOutcome> {
        let started = Instant::now();
        let command = Command { now: now(), actor, reason, action };
        let applied = self.forward.propose(command.encode().into()).await;
        self.metrics.proposed(applied.is_ok(), started.elapsed());
        let applied = applied.map_err(|error| raft_problem(&error))?;
        let outcome = serde_json::from_slice(&applied.result).map_err(|error| {
            Problem::new(Code::Internal, format!("the leader's response cannot be read: {error}"))
        })?;
        if let CommandOutcome::Refused(problem) = outcome {
            return Err(*problem);
        }
        Ok(outcome)
    }

    /// Builds a heartbeat for a component of this cluster.
    fn heartbeat(&self, cluster: &ClusterName) -> Heartbeat {
        Heartbeat {
            bridges: self.addresses(),
            takes_traffic: true,
            format: Format::CURRENT.into(),
            trust: trust::expected(&self.members.identity().bundle(), Some(cluster)),
            ..Heartbeat::default()
        }
    }

    /// Where clusters reach the control plane.
    fn addresses(&self) -> Vec<String> {
        match &self.shared_address {
            Some(address) => vec![address.clone()],
            None => self.members.all().into_iter().map(|known| known.address).collect(),
        }
    }

    /// Waits until this node has applied every acknowledged write, so that the next read is
    /// linearizable.
    async fn catch_up(&self) -> ApiResult<()> {
        match self.raft.read_index().await {
            Ok(_) => Ok(()),
            Err(raft::Error::Timeout) => Err(self.no_quorum_problem().await),
            Err(error) => Err(raft_problem(&error)),
        }
    }

    /// Builds the error for a lost quorum, naming the unreachable nodes.
    async fn no_quorum_problem(&self) -> Problem {
        let gathered = self.gather().await;
        let members = liveness::member_statuses(&self.members.all(), &gathered.members);
        let is_unreachable = |member: &&MemberStatus| member.state != ContactState::Connected;
        let unreachable = members.iter().filter(is_unreachable).map(|member| member.id.to_string());
        let unreachable = unreachable.collect::<Vec<_>>().join(", ");
        let text = "no quorum of control plane nodes responds, so the latest state is unknown";
        if unreachable.is_empty() {
            return Problem::new(Code::NoLeader, text);
        }
        Problem::new(Code::NoLeader, format!("{text}; unreachable: {unreachable}"))
            .with_hint("start them again; use `rialto recover` only if they are permanently lost")
    }

    /// Divides the federation-wide rate limits, if there are any, while this node is the leader.
    pub(crate) async fn divide_quotas(&self) {
        let mut rounds = tokio::time::interval(limits::QUOTA_STEP);
        rounds.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut leader = quota::QuotaLeader::default();
        let mut checked = None;
        let mut is_used = false;
        let mut gateways = 0;
        loop {
            rounds.tick().await;
            let status = self.raft.status().borrow().clone();
            if status.role == raft::RaftRole::Leader {
                let state = self.store.read();
                if checked != Some(state.revision()) {
                    (checked, is_used) =
                        (Some(state.revision()), rialto_core::quota::is_used(&state));
                    let all = state.clusters().map(|cluster| cluster.gateways.len()).sum::<usize>();
                    gateways = u32::try_from(all).unwrap_or(u32::MAX);
                }
            }
            if is_used || status.role != raft::RaftRole::Leader {
                let sides = (&self.quotas, &*self.members);
                leader.divide(sides, &status, gateways).await;
            }
        }
    }

    /// Returns the last minutes of traffic of all gateways, merged from all nodes.
    pub(crate) async fn traffic(&self) -> MetricsWindow {
        self.traffic.refresh().await;
        let expected = {
            let state = self.store.read();
            let gateway = |cluster: &ClusterName, id: &InstanceId| GatewayKey {
                cluster: cluster.clone(),
                id: id.clone(),
            };
            let clusters = state.clusters();
            let gateways = clusters.flat_map(|view| {
                view.gateways.iter().map(move |known| gateway(view.name, &known.id))
            });
            gateways.collect()
        };
        self.traffic.window(expected, Instant::now())
    }
}

/// The error for an outcome that does not match the command: a different release, or a bug.
fn unexpected(outcome: &CommandOutcome) -> Problem {
    Problem::new(Code::Internal, format!("the leader returned {outcome:?}"))
        .with_hint("run the same release on every node")
}

fn raft_problem(error: &raft::Error) -> Problem {
    let code = match error {
        raft::Error::NotLeader { .. } => Code::NoLeader,
        raft::Error::Timeout => Code::CommitTimeout,
        raft::Error::Overloaded => Code::Overloaded,
        raft::Error::TooLarge { .. } => Code::BodyTooLarge,
        raft::Error::Shutdown => Code::MemberUnreachable,
    };
    Problem::new(code, error.to_string())
}

fn authority_problem(error: &authority::Error) -> Problem {
    Problem::new(error.code(), Chain(error).to_string())
}

fn not_bootstrapped() -> Problem {
    Problem::new(Code::NoLeader, "the federation is not bootstrapped yet")
        .with_hint("start the first node, and try again when its `/readyz` returns `ok`")
}

fn membership_problem(error: &MembershipError) -> Problem {
    match error {
        MembershipError::Request(error) => raft_problem(error),
        MembershipError::ChangePending | MembershipError::Behind { .. } => {
            Problem::new(Code::NoLeader, error.to_string())
        }
        MembershipError::AlreadyMember(_)
        | MembershipError::NotLearner(_)
        | MembershipError::NotMember(_)
        | MembershipError::Refused => Problem::new(Code::Conflict, error.to_string()),
    }
}

/// Authenticates the caller as a cluster component with one of these roles.
fn authenticate_component(
    extensions: &tonic::Extensions,
    roles: &[Role],
) -> Result<(ClusterName, Role, InstanceId), tonic::Status> {
    let refuse = |text: String| {
        let roles: Vec<&str> = roles.iter().map(|role| role.as_str()).collect();
        let problem = Problem::new(Code::IdentityRefused, text)
            .with_expected(format!("a certificate of: {}", roles.join(", ")));
        rialto_wire::grpc::problem_status(&problem)
    };
    let Some(PeerIdentity(Some(id))) = extensions.get::<PeerIdentity>() else {
        return Err(refuse("the caller presented no certificate".into()));
    };
    let component = id.as_component().filter(|(role, _)| roles.contains(role));
    let Some(((role, instance), cluster)) = component.zip(cluster_of(id)) else {
        return Err(refuse(format!("`{id}` may not call this")));
    };
    Ok((cluster, role, instance))
}

/// Returns the cluster whose trust domain contains the identity.
fn cluster_of(id: &SpiffeId) -> Option<ClusterName> {
    let domain = id.trust_domain();
    let cluster: ClusterName = domain.as_str().strip_suffix(".rialto")?.parse().ok()?;
    (trust_domain(&cluster) == domain).then_some(cluster)
}
