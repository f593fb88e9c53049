//! The REST backends for authorization and API tokens. The rules are in `control::rbac`.

use std::sync::Arc;

use async_trait::async_trait;
use rialto_control::rbac::Permissions;
use rialto_control::state::command::Action;
use rialto_rest::secret::TokenSecret;
use rialto_rest::server::{AccessApi, ApiResult, RefusedWrite, TokenApi, WriteContext};
use rialto_types::error::{Code, Problem};
use rialto_types::object::{Metadata, Permission, Resource, Spec};
use rialto_types::rbac::{Location, UserInfo};
use rialto_types::resource::tenancy::{ApiTokenIssued, ApiTokenRequest, ApiTokenSpec};
use rialto_wire::identity::now;

use super::write::write;
use crate::authority::random_bytes;
use crate::limits;
use crate::node::Node;

#[derive(Debug)]
pub(super) struct AccessService {
    pub(super) node: Arc<Node>,
}

#[async_trait]
impl AccessApi for AccessService {
    fn authorize(
        &self,
        user: &UserInfo,
        permission: Permission,
        location: Option<&Location>,
    ) -> ApiResult<()> {
        let state = self.node.store.read();
        Permissions::of(&state, user).check(&state, permission, location)
    }

    async fn record_refusal(&self, user: &UserInfo, refused: RefusedWrite) {
        let RefusedWrite { request, reason, problem } = refused;
        let node = self.node.clone();
        let actor = user.actor.clone();
        let audit = async move { node.audit(&actor, reason, request, Some(problem.detail)).await };
        // Without a quorum, the refusal must not wait for the commit's timeout.
        let _ = tokio::time::timeout(limits::AUDIT_ENTRY_WAIT, tokio::spawn(audit)).await;
    }
}

#[async_trait]
impl TokenApi for AccessService {
    async fn create(
        &self,
        request: ApiTokenRequest,
        context: WriteContext,
    ) -> ApiResult<ApiTokenIssued> {
        request.check().map_err(|error| {
            Problem::new(Code::Invalid, error.to_string()).with_field(error.field)
        })?;
        let ApiTokenRequest { name, role, scope, ttl } = request;
        let secret = TokenSecret::api_token(&name, random_bytes()?);
        let permissions = Permissions::of(&self.node.store.read(), &context.user);
        let expires_at =
            ttl.map_or_else(|| permissions.default_token_expiry(now()), |ttl| now().plus(ttl));
        let created_by = context.user.actor.clone();
        let spec = ApiTokenSpec { role, scope, expires_at, secret_hash: secret.hash(), created_by };
        let metadata = Metadata::new(None, name.clone());
        let resource = Resource { metadata, spec: Spec::ApiToken(spec.clone()) };
        self.node.check_change(&context.user, &resource.key(), Some(&resource))?;
        let token = if context.dry_run { String::new() } else { secret.reveal().to_owned() };
        let written = write(&self.node, Action::CreateApiToken { name, spec }, context).await?;
        Ok(ApiTokenIssued { token, expires_at, revision: written.revision })
    }
}
