//! The REST backend for administration: join tokens, node removal, the admin token, upgrades and
//! backups. The rules are in `control::members` and `control::upgrade`.

use std::sync::Arc;
use std::time::Instant;

use async_trait::async_trait;
use rialto_control::state::command::Action;
use rialto_operations::members;
use rialto_operations::upgrade::{self, Repair};
use rialto_rest::secret::TokenSecret;
use rialto_rest::server::{AdminApi, ApiResult, WriteContext};
use rialto_types::api::backup::Backup;
use rialto_types::api::upgrade::Upgrade;
use rialto_types::api::{MemberRemoved, TokenReplaced, TokenReplacement};
use rialto_types::error::{Code, Problem};
use rialto_types::format::Format;
use rialto_types::id::{ClusterName, InstanceId, ResourceName, Revision};
use rialto_types::object::{Metadata, Resource, Spec};
use rialto_types::resource::cluster::{
    JoinRole, JoinTokenIssued, JoinTokenRequest, JoinTokenSpec, bridge_trust_domain,
};
use rialto_types::token::JoinToken;
use rialto_wire::digest::hex;
use rialto_wire::identity::{Fingerprint, now, token};

use super::install::JoinCommand;
use crate::authority::{self, random_bytes};
use crate::blocking::run_blocking;
use crate::node::Node;
use crate::problem::not_bootstrapped;
use crate::raft::{MemberId, MembershipChange, MembershipError};
use crate::{limits, recovery};

/// The length of a SHA-256 digest in hex.
const HEX_DIGITS: usize = 64;

#[derive(Debug)]
pub(super) struct AdminService {
    pub(super) node: Arc<Node>,
}

#[async_trait]
impl AdminApi for AdminService {
    async fn create_token(
        &self,
        request: JoinTokenRequest,
        context: WriteContext,
    ) -> ApiResult<JoinTokenIssued> {
        self.node.read_barrier().await?;
        let bridges = match self.node.shared_address.clone().filter(|_| request.cluster.is_some()) {
            Some(address) => vec![address],
            None => members::advertised_addresses(&self.node.members.all())?,
        };
        let secret = TokenSecret::join_token(random_bytes()?);
        let suffix = hex(&random_bytes::<4>()?);
        let prefix = request.cluster.as_ref().map_or("bridge", ClusterName::as_str);
        let name: ResourceName =
            format!("{}-{suffix}", prefix.chars().take(50).collect::<String>())
                .parse()
                .map_err(|error| Problem::new(Code::Internal, format!("{error}")))?;
        let expires_at = now().plus(request.ttl);
        let spec = JoinTokenSpec {
            role: request.role,
            cluster: request.cluster.clone(),
            secret_hash: secret.hash(),
            expires_at,
            used_at: None,
            hosts: request.hosts.clone(),
            revoked: Vec::new(),
        };
        let anchor = {
            let state = self.node.store.read();
            let federation = state.federation().ok_or_else(not_bootstrapped)?;
            let domain = bridge_trust_domain();
            authority::trust_anchor(&domain, &federation.issuer)?
        };
        let metadata = Metadata::new(None, name.clone());
        let resource = Resource { metadata, spec: Spec::JoinToken(spec.clone()) };
        self.node.check_change(&context.user, &resource.key(), Some(&resource))?;
        let install = JoinCommand::new(&self.node, &request)?;
        if context.dry_run {
            let command = install.with_token("TOKEN");
            return Ok(JoinTokenIssued { token: String::new(), expires_at, command });
        }
        let action = Action::CreateToken { name: name.clone(), spec };
        self.node.commit(context.user.actor, context.reason, action).await?;
        let fleet = match request.cluster.as_ref().filter(|_| request.role == JoinRole::Host) {
            Some(cluster) => Some(super::fleet::contacts(&self.node, cluster).await),
            None => None,
        };
        let text = token::encode(&JoinToken {
            fleet,
            name,
            secret: secret.reveal().to_string(),
            role: request.role,
            cluster: request.cluster,
            bridges,
            fingerprint: Fingerprint::of(&anchor).to_string(),
        });
        let command = install.with_token(&text);
        Ok(JoinTokenIssued { token: text, expires_at, command })
    }

    /// Changes the Raft membership first, then the state. After a failure between the two,
    /// repeating the request completes the removal.
    async fn remove_member(
        &self,
        name: InstanceId,
        context: WriteContext,
    ) -> ApiResult<MemberRemoved> {
        self.node.read_barrier().await?;
        let gathered = self.node.gather_liveness().await;
        let known = self.node.members.all();
        members::check_removal(&gathered.statuses, &name)?;
        let member = known.into_iter().find(|known| known.name == name);
        let member = member.and_then(|known| MemberId::new(known.raft_id));
        let member = member.ok_or_else(|| Problem::new(Code::NotFound, name.to_string()))?;
        if name == self.node.id {
            let text = format!("{name} is the node that received this request");
            return Err(Problem::new(Code::InUse, text)
                .with_subject(format!("member {name}"))
                .with_hint("send it to another node with `--server`"));
        }
        let mut staying = self.node.members.fetch_formats().await;
        staying.retain(|member| member.id != name);
        let action = Action::RemoveMember { name: name.clone() };
        let repair = upgrade::plan_repair(&action, self.node.store.format(), &staying)?;
        if !context.dry_run {
            match self.node.forwarder.change_membership(MembershipChange::Remove(member)).await {
                Ok(_) | Err(MembershipError::NotMember(_)) => {}
                Err(error) => return Err(error.into()),
            }
            self.commit_repair(action, &repair, context).await?;
        }
        let revision = self.node.store.read().revision();
        Ok(MemberRemoved { id: name, revision, warnings: repair.warnings })
    }

    async fn replace_token(
        &self,
        replacement: TokenReplacement,
        context: WriteContext,
    ) -> ApiResult<TokenReplaced> {
        let TokenReplacement { token_hash: admin_token_hash } = replacement;
        let is_digit = |byte: u8| byte.is_ascii_digit() || (b'a'..=b'f').contains(&byte);
        if admin_token_hash.len() != HEX_DIGITS || !admin_token_hash.bytes().all(is_digit) {
            let text = "expected the SHA-256 of the new token, as 64 lower-case hexadecimal digits";
            return Err(Problem::new(Code::Invalid, text).with_field("tokenHash"));
        }
        let action = Action::ReplaceToken { admin_token_hash };
        let current = self.node.upgrade_status().await?;
        let repair = upgrade::plan_repair(&action, current.stored, &current.members)?;
        if !context.dry_run {
            self.commit_repair(action, &repair, context).await?;
        }
        Ok(TokenReplaced { revision: self.node.store.read().revision(), warnings: repair.warnings })
    }

    async fn upgrade_status(&self) -> ApiResult<Upgrade> {
        self.node.upgrade_status().await
    }

    async fn finish_upgrade(&self, context: WriteContext) -> ApiResult<Upgrade> {
        let before = self.node.upgrade_status().await?;
        if before.finished {
            return Ok(before);
        }
        upgrade::check_finish(&before.members)?;
        if context.dry_run {
            return Ok(before);
        }
        let action = Action::FinishUpgrade { format: Format::CURRENT };
        self.node.commit_unchecked(context.user.actor, context.reason, action).await?;
        let after = self.node.upgrade_status().await?;
        Ok(Upgrade { warnings: self.wait_for_all_nodes(after.revision).await, ..after })
    }

    async fn backup(&self, actor: String) -> ApiResult<Backup> {
        self.node.read_barrier().await?;
        tracing::info!(actor, "a backup is taken; it holds the key that unseals all CAs");
        self.node.audit(&actor, None, "took a backup".into(), None).await;
        let state = self.node.store.copy();
        let authority = self.node.authority.clone();
        let backup =
            run_blocking(move || recovery::create_backup(&state, authority.keys(), now())).await;
        backup.ok_or_else(not_bootstrapped)
    }
}

impl AdminService {
    /// Waits until all nodes have applied `revision`, and returns a warning for each late one. A
    /// node reports its applied index only after writing its snapshot.
    async fn wait_for_all_nodes(&self, revision: Revision) -> Vec<String> {
        let began = Instant::now();
        loop {
            let mut late = self.node.gather_liveness().await.statuses;
            late.retain(|member| member.applied < Some(revision.index));
            if late.is_empty() || began.elapsed() >= limits::UPGRADE_STORED_TIMEOUT {
                let text = "has not stored it yet: start it with this release only";
                return late.iter().map(|member| format!("{} {text}", member.id)).collect();
            }
            tokio::time::sleep(limits::RAFT_LEADER_RETRY_DELAY).await;
        }
    }

    async fn commit_repair(
        &self,
        action: Action,
        repair: &Repair,
        context: WriteContext,
    ) -> ApiResult<()> {
        for action in repair.prerequisite.clone().into_iter().chain([action]) {
            self.node
                .commit_unchecked(context.user.actor.clone(), context.reason.clone(), action)
                .await?;
        }
        Ok(())
    }
}
