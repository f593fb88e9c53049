//! The `Join` gRPC service, which redeems the join tokens of agents and control plane nodes.

use std::sync::Arc;
use std::time::Instant;

use rialto_control::join::{self, Vacancy};
use rialto_control::state::command::{Action, RedeemToken};
use rialto_control::state::trust::Member;
use rialto_operations::members;
use rialto_rest::secret::TokenSecret;
use rialto_rest::server::ApiResult;
use rialto_types::error::{Code, Problem};
use rialto_types::format::Format;
use rialto_types::id::{ClusterName, InstanceId, ResourceName, Role, SpiffeId};
use rialto_types::resource::cluster::{JoinRole, JoinTokenSpec};
use rialto_wire::grpc::join_server::Join;
use rialto_wire::grpc::{
    Credentials, MemberAddress, MemberSecrets, RedeemRequest, problem_to_status,
};
use rialto_wire::identity::now;
use tonic::{Request, Response, Status};

use super::certificates::{authenticate_component, issue_credentials, malformed_token};
use super::fleet;
use crate::limits;
use crate::node::Node;
use crate::problem::unexpected_outcome;
use crate::raft::{MemberId, MembershipChange};
use crate::store::CommandOutcome;
use crate::trust::domain_of;

#[derive(Debug)]
pub(super) struct JoinService {
    pub(super) node: Arc<Node>,
}

#[tonic::async_trait]
impl Join for JoinService {
    async fn redeem(
        &self,
        request: Request<RedeemRequest>,
    ) -> Result<Response<Credentials>, Status> {
        let relay = authenticate_component(request.extensions(), &[Role::Agent]).ok();
        let redeemed = self.redeem_token(request.into_inner(), relay.map(|it| it.0)).await;
        redeemed.map(Response::new).map_err(|problem| problem_to_status(&problem))
    }
}

impl JoinService {
    /// `relay` is the cluster of the agent that forwards the request, if one does.
    async fn redeem_token(
        &self,
        request: RedeemRequest,
        relay: Option<ClusterName>,
    ) -> ApiResult<Credentials> {
        let name: ResourceName =
            request.token_name.parse().map_err(|error| malformed_token(&error))?;
        let mut instance: InstanceId =
            request.id.parse().map_err(|error| malformed_token(&error))?;
        let secret_hash = TokenSecret::hash_of(&request.secret);
        self.node.read_barrier().await?;
        // Check before proposing, so that unauthenticated clients cannot fill the log.
        let checked = self.node.store.read().check_join_token(&name, &secret_hash, now()).cloned();
        let spec = checked?;
        if relay.is_some() && (spec.role != JoinRole::Host || spec.cluster != relay) {
            return Err(Problem::new(
                Code::IdentityRefused,
                "an agent forwards only the tokens of its hosts",
            ));
        }
        match (spec.role, &spec.cluster) {
            (JoinRole::Host, Some(cluster)) => {
                instance = fleet::name_host(&self.node, (cluster, &spec), &request, &instance)?
            }
            (JoinRole::Standby, Some(cluster)) => {
                fleet::check_standby(&self.node, cluster, &instance).await?
            }
            (_, _) => {}
        }
        let redeem = RedeemToken { name, secret_hash, instance: instance.clone() };
        let replaces_agent_of = spec.cluster.as_ref().filter(|_| spec.role == JoinRole::Agent);
        if let Some(cluster) = replaces_agent_of {
            self.reject_duplicate_agent(cluster, &redeem).await?;
        }
        if spec.role == JoinRole::Member {
            self.check_new_member(&instance, &request.address)?;
        }
        let domain = domain_of(spec.cluster.as_ref());
        let id = SpiffeId::component(&domain, spec.role.role(), &instance);
        // Sign before the token is consumed, so that a bad request does not waste it.
        let mut credentials = issue_credentials(&self.node, &id, &request.certificate_request)?;
        let token =
            Some(redeem.name.clone()).filter(|_| Format::from(request.format) >= Format::EIGHTH);
        let actor = format!("token:{}", redeem.name);
        let outcome = self.node.commit(actor, None, Action::RedeemToken(redeem)).await?;
        let CommandOutcome::Redeemed(JoinTokenSpec { role, .. }) = outcome else {
            return Err(unexpected_outcome(&outcome));
        };
        if let Some(cluster) = replaces_agent_of {
            self.fence_previous_agent(cluster, token).await?;
        }
        if role == JoinRole::Member {
            credentials.member = Some(self.add_member(instance, request.address).await?);
        }
        tracing::info!(%id, "join token redeemed");
        Ok(credentials)
    }

    /// Rejects a second agent, whose first report would replace everything the first agent
    /// reported.
    async fn reject_duplicate_agent(
        &self,
        cluster: &ClusterName,
        redeem: &RedeemToken,
    ) -> ApiResult<()> {
        match await_agent_vacancy(&self.node, cluster, true).await {
            Vacancy::Vacant => return Ok(()),
            Vacancy::Occupied => {}
            Vacancy::Undecided => {
                let text = format!("whether `{cluster}` has an agent is not known yet");
                return Err(Problem::new(Code::MemberUnreachable, text));
            }
        }
        let text = format!("`{cluster}` has an agent that is connected");
        let actor = format!("token:{}", redeem.name);
        let reason = format!("refused: {text}");
        self.node.commit(actor, Some(reason), Action::RedeemToken(redeem.clone())).await?;
        let hint = "join under another name; or, to replace that agent, stop it first and make a \
                    new token: this one is used up; a further gateway machine of a fleet needs \
                    `rialto join token --standby`";
        let subject = format!("Cluster {cluster}");
        Err(Problem::new(Code::InUse, text).with_subject(subject).with_hint(hint))
    }

    /// Locks out the cluster's previous agent, whose certificate stays valid.
    async fn fence_previous_agent(
        &self,
        cluster: &ClusterName,
        token: Option<ResourceName>,
    ) -> ApiResult<()> {
        let action = Action::AdmitAgent { cluster: cluster.clone(), token };
        if action.format() > self.node.store.format() {
            return Ok(());
        }
        self.node.commit(self.node.actor(), None, action).await.map(drop)
    }

    /// Checks the name and address first, so that a duplicate name or unusable address does not
    /// waste the token.
    fn check_new_member(&self, name: &InstanceId, address: &str) -> ApiResult<()> {
        members::check_address(address)?;
        let state = self.node.store.read();
        let raft_id = state.last_raft_id() + 1;
        let member = Member { raft_id, name: name.clone(), address: address.into() };
        state.check_member(&member).map_err(Problem::from)
    }

    /// Adds the new member under the next free ID. If a concurrent join takes that ID, tries the
    /// one after it.
    async fn reserve_raft_id(&self, name: InstanceId, address: String) -> ApiResult<u64> {
        let mut last = None;
        for _ in 0..limits::MEMBERS_MAX {
            let raft_id = self.node.store.read().last_raft_id().max(last.unwrap_or(0)) + 1;
            let member = Member { raft_id, name: name.clone(), address: address.clone() };
            let actor = format!("member:{name}");
            match self.node.commit(actor, None, Action::PutMember(member)).await {
                Ok(_) => return Ok(raft_id),
                Err(problem) if problem.code == Code::Conflict => last = Some(raft_id),
                Err(problem) => return Err(problem),
            }
        }
        let text = format!("other nodes took every id that was tried for `{name}`");
        Err(Problem::new(Code::Conflict, text).with_hint("join again with a new token"))
    }

    async fn add_member(&self, name: InstanceId, address: String) -> ApiResult<MemberSecrets> {
        let raft_id = self.reserve_raft_id(name, address).await?;
        let id = MemberId::new(raft_id)
            .ok_or_else(|| Problem::new(Code::Internal, "a member id of zero"))?;
        self.node.forwarder.change_membership(MembershipChange::AddLearner(id)).await?;
        let members = self.node.members.all().into_iter().map(|known| MemberAddress {
            member_id: known.raft_id,
            address: known.address,
            name: known.name.to_string(),
        });
        // Catch up, so as not to hand out a key that was replaced before this node was added. A
        // learner does not count towards the quorum of this read.
        self.node.read_barrier().await?;
        let seal_key = self.node.authority.keys().get(self.node.store.read().sealing_key_id());
        let seal_key = seal_key.map_err(|error| Problem::new(Code::Internal, error.to_string()))?;
        Ok(MemberSecrets {
            member_id: raft_id,
            seal_key: seal_key.as_bytes().to_vec().into(),
            members: members.collect(),
        })
    }
}

/// Waits, with a timeout, until it is known whether the cluster's agent is alive. With
/// `needs_all_nodes`, also waits for an agent that may be connected to an unreachable node.
pub(super) async fn await_agent_vacancy(
    node: &Node,
    cluster: &ClusterName,
    needs_all_nodes: bool,
) -> Vacancy {
    let began = Instant::now();
    loop {
        let (at, gathered) = node.members.liveness_coalesced(|| node.local_liveness()).await;
        let waited = at.saturating_duration_since(began);
        let is_unsettled = needs_all_nodes && !gathered.warnings.is_empty();
        let vacancy = join::vacancy(&gathered.merged.agent_contact(cluster), waited, is_unsettled);
        if vacancy != Vacancy::Undecided || waited > 2 * limits::LEASE {
            return vacancy;
        }
        tokio::time::sleep(limits::VACANCY_POLL_INTERVAL).await;
    }
}
