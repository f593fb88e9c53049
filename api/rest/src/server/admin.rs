//! Handlers for join tokens, node removal, upgrades, token replacement and backups.

use std::fmt::Debug;
use std::sync::Arc;

use async_trait::async_trait;
use axum::Json;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use rialto_types::api::backup::Backup;
use rialto_types::api::upgrade::Upgrade;
use rialto_types::api::{MemberRemoved, TokenReplaced, TokenReplacement};
use rialto_types::id::InstanceId;
use rialto_types::resource::cluster::{JoinTokenIssued, JoinTokenRequest};

use super::path;
use super::query::{NoQuery, StrictQuery, WriteContext};
use super::response::{ApiResult, HandlerResult, JsonBody, Principal};

/// The administration of the control plane.
#[async_trait]
pub trait AdminApi: Debug + Send + Sync {
    async fn create_token(
        &self,
        request: JoinTokenRequest,
        context: WriteContext,
    ) -> ApiResult<JoinTokenIssued>;

    /// Permanently removes a control plane node.
    async fn remove_member(
        &self,
        name: InstanceId,
        context: WriteContext,
    ) -> ApiResult<MemberRemoved>;

    /// Replaces the administrator's token.
    async fn replace_token(
        &self,
        replacement: TokenReplacement,
        context: WriteContext,
    ) -> ApiResult<TokenReplaced>;

    /// Returns whether a downgrade is still possible, and the format that each node reads.
    async fn upgrade_status(&self) -> ApiResult<Upgrade>;

    /// Lets the nodes store this release's format, which makes a downgrade impossible.
    async fn finish_upgrade(&self, context: WriteContext) -> ApiResult<Upgrade>;

    /// Returns the control plane's full state, including keys.
    async fn backup(&self, actor: String) -> ApiResult<Backup>;
}

type Backend = State<Arc<dyn AdminApi>>;

pub(super) async fn create_token(
    api: Backend,
    context: WriteContext,
    body: JsonBody<JoinTokenRequest>,
) -> HandlerResult<(StatusCode, Json<JoinTokenIssued>)> {
    Ok((StatusCode::CREATED, Json(api.create_token(body?.0, context).await?)))
}

pub(super) async fn remove_member(
    api: Backend,
    Path(name): Path<String>,
    context: WriteContext,
) -> HandlerResult<Json<MemberRemoved>> {
    Ok(Json(api.remove_member(path::parse_name(&name)?, context).await?))
}

pub(super) async fn upgrade_status(
    api: Backend,
    _: StrictQuery<NoQuery>,
) -> HandlerResult<Json<Upgrade>> {
    Ok(Json(api.upgrade_status().await?))
}

pub(super) async fn finish_upgrade(
    api: Backend,
    context: WriteContext,
) -> HandlerResult<Json<Upgrade>> {
    Ok(Json(api.finish_upgrade(context).await?))
}

/// Requires a token, because a script in a browser could lock everyone out.
pub(super) async fn replace_token(
    api: Backend,
    caller: Principal,
    context: WriteContext,
    body: JsonBody<TokenReplacement>,
) -> HandlerResult<Json<TokenReplaced>> {
    caller.require_token("replace the token")?;
    Ok(Json(api.replace_token(body?.0, context).await?))
}

/// Requires a token, because a backup holds every key.
pub(super) async fn backup(
    api: Backend,
    caller: Principal,
    _: StrictQuery<NoQuery>,
) -> HandlerResult<Json<Backup>> {
    caller.require_token("take a backup")?;
    Ok(Json(api.backup(caller.user.actor).await?))
}
