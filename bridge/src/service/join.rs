//! Redeems join tokens and issues certificates.

use std::sync::Arc;
use std::time::Instant;

use crate::limits;
use rialto_core::join::{self, Vacancy};
use rialto_core::members;
use rialto_core::state::command::{Action, RedeemToken};
use rialto_core::state::trust::{Member, SealedCa};
use rialto_types::cluster::{JoinRole, JoinTokenSpec, trust_domain};
use rialto_types::error::{Code, Problem};
use rialto_types::format::Format;
use rialto_types::id::{ClusterName, InstanceId, ResourceName, Role, SpiffeId, TrustDomain};
use rialto_wire::grpc::join_server::Join;
use rialto_wire::grpc::{
    Anchor, Credentials, IssueRequest, MemberAddress, MemberSecrets, RedeemRequest, problem_status,
};
use rialto_wire::identity::now;
use rialto_wire::transport::PeerIdentity;
use tonic::{Request, Response, Status};

use super::{
    ApiResult, NodeService, authority_problem, cluster_of, membership_problem, not_bootstrapped,
    unexpected,
};
use crate::authority::{self, TokenSecret};
use crate::raft::{MemberId, MembershipChange};
use crate::store::CommandOutcome;
use crate::trust::domain_of;

/// The gRPC service for redeeming join tokens.
#[derive(Debug, Clone)]
pub(crate) struct JoinService(pub(crate) Arc<NodeService>);

#[tonic::async_trait]
impl Join for JoinService {
    async fn redeem(
        &self,
        request: Request<RedeemRequest>,
    ) -> Result<Response<Credentials>, Status> {
        let redeemed = self.0.redeem(request.into_inner()).await;
        redeemed.map(Response::new).map_err(|problem| problem_status(&problem))
    }
}

fn malformed(error: &rialto_types::id::Error) -> Problem {
    Problem::new(Code::TokenMalformed, error.to_string())
}

impl NodeService {
    async fn redeem(&self, request: RedeemRequest) -> ApiResult<Credentials> {
        let name: ResourceName = request.token_name.parse().map_err(|error| malformed(&error))?;
        let instance: InstanceId = request.id.parse().map_err(|error| malformed(&error))?;
        let secret_hash = TokenSecret::hash_of(&request.secret);
        self.catch_up().await?;
        // Check before proposing, so that unauthenticated clients cannot fill the log.
        let checked = self.store.read().check_token(&name, &secret_hash, now()).cloned();
        let spec = checked.map_err(Problem::from)?;
        let redeem = RedeemToken { name, secret_hash, instance: instance.clone() };
        if let Some(cluster) = &spec.cluster {
            self.check_vacant(cluster, &redeem).await?;
        }
        if spec.role == JoinRole::Member {
            self.check_new_member(&instance, &request.address)?;
        }
        let domain = domain_of(spec.cluster.as_ref());
        let id = SpiffeId::component(&domain, spec.role.role(), &instance);
        // Sign before the token is consumed, so that a bad request does not waste it.
        let mut credentials = self.certify(&id, &request.certificate_request)?;
        let token =
            Some(redeem.name.clone()).filter(|_| Format::from(request.format) >= Format::EIGHTH);
        let actor = format!("token:{}", redeem.name);
        let outcome = self.commit(actor, None, Action::RedeemToken(redeem)).await?;
        let CommandOutcome::Redeemed(JoinTokenSpec { role, .. }) = outcome else {
            return Err(unexpected(&outcome));
        };
        if let Some(cluster) = &spec.cluster {
            self.admit_agent(cluster, token).await?;
        }
        if role == JoinRole::Member {
            credentials.member = Some(self.add_member(instance, request.address).await?);
        }
        tracing::info!(%id, "join token redeemed");
        Ok(credentials)
    }

    /// Waits, with a timeout, until it is known whether the cluster's agent is alive. With
    /// `needs_all_nodes`, also waits for an agent that may be connected to an unreachable node.
    pub(super) async fn vacancy(&self, cluster: &ClusterName, needs_all_nodes: bool) -> Vacancy {
        let began = Instant::now();
        loop {
            let (at, gathered) = self.members.gather_shared(|| self.own_report()).await;
            let waited = at.saturating_duration_since(began);
            let is_unsettled = needs_all_nodes && !gathered.warnings.is_empty();
            let vacancy = join::vacancy(&gathered.merged.agent(cluster), waited, is_unsettled);
            if vacancy != Vacancy::Undecided || waited > 2 * limits::LEASE {
                return vacancy;
            }
            tokio::time::sleep(limits::VACANCY_POLL_INTERVAL).await;
        }
    }

    /// Rejects a second agent, whose first report would replace everything the first agent
    /// reported.
    async fn check_vacant(&self, cluster: &ClusterName, redeem: &RedeemToken) -> ApiResult<()> {
        match self.vacancy(cluster, true).await {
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
        self.commit(actor, Some(reason), Action::RedeemToken(redeem.clone())).await?;
        let hint = "join under another name; or, to replace that agent, stop it first and make a \
                    new token: this one is used up";
        Err(Problem::new(Code::InUse, text)
            .with_subject(format!("Cluster {cluster}"))
            .with_hint(hint))
    }

    /// Locks out the cluster's previous agent, whose certificate stays valid.
    async fn admit_agent(
        &self,
        cluster: &ClusterName,
        token: Option<ResourceName>,
    ) -> ApiResult<()> {
        let action = Action::AdmitAgent { cluster: cluster.clone(), token };
        if action.format() > self.store.format() {
            return Ok(());
        }
        self.commit(format!("member:{}", self.id), None, action).await.map(drop)
    }

    /// Checks the name and address first, so that a duplicate name or unusable address does not
    /// waste the token.
    fn check_new_member(&self, name: &InstanceId, address: &str) -> ApiResult<()> {
        members::check_address(address)?;
        let state = self.store.read();
        let raft_id = state.last_raft_id() + 1;
        let member = Member { raft_id, name: name.clone(), address: address.into() };
        state.check_member(&member).map_err(Problem::from)
    }

    /// Adds the new member under the next free ID. If a concurrent join takes that ID, tries the
    /// one after it.
    async fn reserve_raft_id(&self, name: InstanceId, address: String) -> ApiResult<u64> {
        let mut last = None;
        for _ in 0..limits::MEMBERS_MAX {
            let raft_id = self.store.read().last_raft_id().max(last.unwrap_or(0)) + 1;
            let member = Member { raft_id, name: name.clone(), address: address.clone() };
            let actor = format!("member:{name}");
            match self.commit(actor, None, Action::PutMember(member)).await {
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
        let added = self.forward.change(MembershipChange::AddLearner(id)).await;
        added.map_err(|error| membership_problem(&error))?;
        let members = self.members.all().into_iter().map(|known| MemberAddress {
            member_id: known.raft_id,
            address: known.address,
            name: known.name.to_string(),
        });
        // Catch up, so as not to hand out a key that was replaced before this node was added. A
        // learner does not count towards the quorum of this read.
        self.catch_up().await?;
        let seal_key = self.authority.keys().get(self.store.read().seal());
        let seal_key = seal_key.map_err(|error| Problem::new(Code::Internal, error.to_string()))?;
        Ok(MemberSecrets {
            member_id: raft_id,
            seal_key: seal_key.as_bytes().to_vec().into(),
            members: members.collect(),
        })
    }

    /// Issues a certificate to the caller, or at an agent's request to a component of its cluster.
    pub(super) fn issue(&self, request: Request<IssueRequest>) -> ApiResult<Credentials> {
        let caller = match request.extensions().get::<PeerIdentity>() {
            Some(PeerIdentity(Some(id))) => id.clone(),
            Some(PeerIdentity(None)) | None => {
                return Err(Problem::new(
                    Code::IdentityRefused,
                    "the caller presented no certificate",
                ));
            }
        };
        let request = request.into_inner();
        let id =
            if request.role.is_empty() { caller } else { self.delegated_id(&caller, &request)? };
        if id.as_component().is_none() {
            return Err(Problem::new(
                Code::IdentityRefused,
                format!("`{id}` is not a Rialto component"),
            ));
        }
        self.certify(&id, &request.certificate_request)
    }

    fn delegated_id(&self, caller: &SpiffeId, request: &IssueRequest) -> ApiResult<SpiffeId> {
        let refuse = |text: String| Problem::new(Code::IdentityRefused, text);
        let is_agent = caller.as_component().is_some_and(|(role, _)| role == Role::Agent);
        let cluster = cluster_of(caller).filter(|_| is_agent);
        let Some(cluster) = cluster else {
            return Err(refuse(format!(
                "only an agent may request certificates for others, and `{caller}` is not an agent"
            )));
        };
        let role: Role = request.role.parse().map_err(|error| malformed(&error))?;
        if !matches!(role, Role::Gateway | Role::Dns) {
            return Err(refuse(format!("an agent may not ask for a certificate of a {role}")));
        }
        let instance: InstanceId = request.id.parse().map_err(|error| malformed(&error))?;
        Ok(SpiffeId::component(&trust_domain(&cluster), role, &instance))
    }

    pub(crate) fn certify(&self, id: &SpiffeId, csr: &[u8]) -> ApiResult<Credentials> {
        let cluster = cluster_of(id);
        let issuer = self.issuer(cluster.as_ref())?;
        let chain = self.authority.certify(csr, id, &issuer, now());
        let chain = chain.map_err(|error| authority_problem(&error).with_subject(id))?;
        Ok(Credentials {
            spiffe_id: id.to_string(),
            chain: chain.into_iter().map(Into::into).collect(),
            anchors: self.anchors(cluster.as_ref())?,
            bridges: self.addresses(),
            member: None,
        })
    }

    fn issuer(&self, cluster: Option<&ClusterName>) -> ApiResult<SealedCa> {
        let state = self.store.read();
        let issuer = match cluster {
            Some(name) => state.cluster(name).map(|cluster| cluster.issuer.clone()),
            None => state.federation().map(|federation| federation.issuer.clone()),
        };
        issuer.ok_or_else(|| match cluster {
            Some(name) => Problem::new(Code::ClusterUnknown, format!("no cluster `{name}`")),
            None => not_bootstrapped(),
        })
    }

    /// Returns the trust anchors for a component: those of the control plane and of its own
    /// cluster. Gateways get the other clusters' anchors from their snapshot. Control plane nodes
    /// get all of them.
    fn anchors(&self, cluster: Option<&ClusterName>) -> ApiResult<Vec<Anchor>> {
        let state = self.store.read();
        let decode = |domain: &TrustDomain, issuer: &SealedCa| -> ApiResult<Anchor> {
            let anchor = authority::trust_anchor(domain, issuer);
            let certificate = anchor.map_err(|error| authority_problem(&error))?.into();
            Ok(Anchor { trust_domain: domain.to_string(), certificate })
        };
        let mut anchors = Vec::new();
        for (of, authority) in state.authorities() {
            if cluster.is_none() || of.is_none() || of == cluster {
                for issuer in authority.trusted() {
                    anchors.push(decode(&domain_of(of), issuer)?);
                }
            }
        }
        Ok(anchors)
    }
}
