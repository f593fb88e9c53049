//! What a member does for others: the REST API's `ControlPlane`, and the gRPC services.
//!
//! - `service/rest.rs`: people
//! - `service/join.rs`: redemption and certificates
//! - `service/leave.rs`: a member that goes
//! - `service/upgrade.rs`: what may be stored, and the end of the way back
//! - `service/control.rs`: agents' sessions and subscriptions
//! - `service/members.rs`: what the other members ask
//! - `service/rollout.rs`: traffic that moves step by step, while this member leads
//! - `service/rotation.rs`: replacing a CA or the sealing key
//! - `service/restored.rs`: subscribers whose snapshot is newer than a restored state
//! - `service/check.rs`: what is wrong, for the REST API, the web UI and metrics
//! - `service/status.rs`: what only soft state knows, for documents and for the others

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

use rialto_core::heard;
use rialto_core::state::command::{Action, Command};
use rialto_core::traffic::{Gateway, Window};
use rialto_types::api::MemberStatus;
use rialto_types::check::Check;
use rialto_types::cluster::{ContactState, trust_domain};
use rialto_types::error::{Chain, Code, Problem};
use rialto_types::finding::Finding;
use rialto_types::format::Format;
use rialto_types::id::{ClusterName, InstanceId, Role, SpiffeId};
use rialto_wire::grpc::Heartbeat;
use rialto_wire::identity::now;
use rialto_wire::transport::PeerIdentity;
use rialto_wire::web::Site;
use tokio::sync::watch::Sender;
use tokio::time::MissedTickBehavior;
use tokio_util::sync::CancellationToken;

use crate::authority::{self, Authority};
use crate::limits;
use crate::members::Members;
use crate::metrics::Metrics;
use crate::observed::Observed;
use crate::publish::Publisher;
use crate::quota::{self, Quotas};
use crate::raft::transport::forward::Forward;
use crate::raft::{self, MembershipError, Raft};
use crate::session::Sessions;
use crate::store::{Outcome, Store};
use crate::traffic::Traffic;
use crate::trust;
use crate::views::Views;

pub(crate) use control::{ControlService, Subscribers};
pub(crate) use join::JoinService;
pub(crate) use members::MembersService;
pub(crate) use rest::RestService;
pub(crate) use rollout::Watches;

/// Everything that answering needs; one per process.
#[derive(Debug)]
pub(crate) struct Service {
    pub(crate) id: InstanceId,
    /// The address that leads clusters to any node, if there is one.
    pub(crate) shared_address: Option<String>,
    pub(crate) group_size: Option<usize>,
    pub(crate) given_token_file: Option<PathBuf>,
    /// Set while that file does not hold the administrator's token.
    pub(crate) token_finding: Sender<Option<Finding>>,
    /// The failures and warnings of the last check.
    pub(crate) problems: Sender<Vec<Check>>,
    pub(crate) store: Store,
    pub(crate) raft: Raft,
    pub(crate) forward: Forward,
    pub(crate) members: Arc<Members>,
    pub(crate) observed: Observed,
    pub(crate) traffic: Traffic,
    pub(crate) prometheus: Option<Site>,
    pub(crate) quotas: Quotas,
    pub(crate) watches: Watches,
    pub(crate) publisher: Publisher,
    pub(crate) authority: Arc<Authority>,
    pub(crate) subscribers: Subscribers,
    pub(crate) sessions: Sessions,
    pub(crate) views: Views,
    pub(crate) metrics: Metrics,
    pub(crate) ends: Ends,
}

/// What ends the streams that would never end by themselves.
#[derive(Debug, Clone)]
pub(crate) struct Ends {
    /// People's: the member was told to stop, and takes no more calls from them.
    pub(crate) stop: CancellationToken,
    /// Those of agents, gateways and DNS proxies: nobody needs this member any more.
    pub(crate) close: CancellationToken,
}

pub(crate) type Answer<T> = Result<T, Problem>;

impl Service {
    /// Commits one command; a refusal is a problem.
    pub(crate) async fn commit(
        &self,
        actor: String,
        reason: Option<String>,
        action: Action,
    ) -> Answer<Outcome> {
        let action = action.for_reader(self.store.format());
        self.check_format(&action).await?;
        self.commit_read_by_all(actor, reason, action).await
    }

    /// Commits one command that every member reads as it is.
    async fn commit_read_by_all(
        &self,
        actor: String,
        reason: Option<String>,
        action: Action,
    ) -> Answer<Outcome> {
        let started = Instant::now();
        let command = Command { now: now(), actor, reason, action };
        let applied = self.forward.propose(command.encode().into()).await;
        self.metrics.proposed(applied.is_ok(), started.elapsed());
        let applied = applied.map_err(|error| raft_problem(&error))?;
        let outcome = serde_json::from_slice(&applied.result).map_err(|error| {
            Problem::new(Code::Internal, format!("the leader's answer cannot be read: {error}"))
        })?;
        if let Outcome::Refused(problem) = outcome {
            return Err(*problem);
        }
        Ok(outcome)
    }

    /// A sign of life for a component of this cluster.
    fn heartbeat(&self, cluster: &ClusterName) -> Heartbeat {
        Heartbeat {
            bridges: self.addresses(),
            takes_traffic: true,
            format: Format::OWN.into(),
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

    /// Waits until everything acknowledged anywhere is applied here: a linearizable read.
    async fn catch_up(&self) -> Answer<()> {
        match self.raft.read_index().await {
            Ok(_) => Ok(()),
            Err(raft::Error::Timeout) => Err(self.without_majority().await),
            Err(error) => Err(raft_problem(&error)),
        }
    }

    /// Names who is missing.
    async fn without_majority(&self) -> Problem {
        let gathered = self.gather().await;
        let members = heard::member_statuses(&self.members.all(), &gathered.members);
        let is_silent = |member: &&MemberStatus| member.state != ContactState::Connected;
        let silent = members.iter().filter(is_silent).map(|member| member.id.to_string());
        let silent = silent.collect::<Vec<_>>().join(", ");
        let text = "no majority of the members answers, so that nobody knows what is newest";
        if silent.is_empty() {
            return Problem::new(Code::NoLeader, text);
        }
        Problem::new(Code::NoLeader, format!("{text}; silent: {silent}"))
            .with_hint("start them again; `rialto recover` is for members that are lost for good")
    }

    /// While this member leads, divides the federation's limits, if there are any.
    pub(crate) async fn divide_quotas(&self) {
        let mut rounds = tokio::time::interval(limits::QUOTA_STEP);
        rounds.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let (mut leading, mut looked, mut is_used) = (quota::Leading::default(), None, false);
        let mut gateways = 0;
        loop {
            rounds.tick().await;
            let status = self.raft.status().borrow().clone();
            if status.role == raft::Role::Leader {
                let state = self.store.read();
                if looked != Some(state.revision()) {
                    (looked, is_used) =
                        (Some(state.revision()), rialto_core::quota::is_used(&state));
                    let all = state.clusters().map(|cluster| cluster.gateways.len()).sum::<usize>();
                    gateways = u32::try_from(all).unwrap_or(u32::MAX);
                }
            }
            if is_used || status.role != raft::Role::Leader {
                let sides = (&self.quotas, &*self.members);
                leading.divide(sides, &status, gateways).await;
            }
        }
    }

    /// What the gateways of all clusters carried in the last minutes, as all members know it.
    pub(crate) async fn traffic(&self) -> Window {
        self.traffic.refresh().await;
        let expected = {
            let state = self.store.read();
            let gateway = |cluster: &ClusterName, id: &InstanceId| Gateway {
                cluster: cluster.clone(),
                id: id.clone(),
            };
            let clusters = state.clusters();
            let gateways = clusters.flat_map(|view| {
                view.gateways.iter().map(move |held| gateway(view.name, &held.id))
            });
            gateways.collect()
        };
        self.traffic.window(expected, Instant::now())
    }
}

/// The leader answered something else than was asked: another release, or a bug.
fn unexpected(outcome: &Outcome) -> Problem {
    Problem::new(Code::Internal, format!("the leader answered {outcome:?}"))
        .with_hint("run the same release on every member")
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
        .with_hint("start the first member, and ask again when its `/readyz` says `ok`")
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

/// Who calls, if it is a part of a cluster with one of these roles.
fn cluster_part(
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
        return Err(refuse("the caller showed no certificate".into()));
    };
    let part = id.as_part().filter(|(role, _)| roles.contains(role));
    let Some(((role, instance), cluster)) = part.zip(cluster_of(id)) else {
        return Err(refuse(format!("`{id}` may not call this")));
    };
    Ok((cluster, role, instance))
}

/// The cluster in whose trust domain an identity is.
fn cluster_of(id: &SpiffeId) -> Option<ClusterName> {
    let domain = id.trust_domain();
    let cluster: ClusterName = domain.as_str().strip_suffix(".rialto")?.parse().ok()?;
    (trust_domain(&cluster) == domain).then_some(cluster)
}
