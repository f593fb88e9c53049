//! Handlers that start, control and list rollouts.

use std::fmt::Debug;
use std::sync::Arc;

use async_trait::async_trait;
use axum::Json;
use axum::extract::{Path, State};
use rialto_types::api::WriteResponse;
use rialto_types::id::{Namespace, ServiceName};
use rialto_types::rbac::UserInfo;
use rialto_types::resource::rollout::{RolloutControl, RolloutRequest};
use rialto_types::resource::staged::{Rollouts, StagedRequest, StagedWrites};

use super::path;
use super::query::{NoQuery, StrictQuery, WriteContext};
use super::response::{self, ApiResult, HandlerResult, JsonBody, Principal};

/// Rollouts, which move a service's traffic to a backend step by step, and staged changes.
#[async_trait]
pub trait RolloutApi: Debug + Send + Sync {
    async fn begin(
        &self,
        parent: ServiceName,
        request: RolloutRequest,
        context: WriteContext,
    ) -> ApiResult<WriteResponse>;

    /// Must check the permission to write each object.
    async fn begin_staged(
        &self,
        namespace: Namespace,
        request: StagedRequest,
        context: WriteContext,
    ) -> ApiResult<StagedWrites>;

    /// Acts on the service's rollout and on its staged changes.
    async fn control(
        &self,
        parent: ServiceName,
        steer: RolloutControl,
        context: WriteContext,
    ) -> ApiResult<WriteResponse>;

    /// Lists the rollouts that the user may read, and what the open ones are waiting for.
    async fn list(&self, user: &UserInfo) -> ApiResult<Rollouts>;
}

type Backend = State<Arc<dyn RolloutApi>>;

pub(super) async fn list(
    api: Backend,
    caller: Principal,
    _: StrictQuery<NoQuery>,
) -> HandlerResult<Json<Rollouts>> {
    Ok(Json(api.list(&caller.user).await?))
}

pub(super) async fn begin(
    api: Backend,
    Path((namespace, name)): Path<(String, String)>,
    mut context: WriteContext,
    body: JsonBody<RolloutRequest>,
) -> HandlerResult {
    let parent = path::parse_service(&namespace, &name)?;
    let Json(request) = body?;
    context.reason = context.reason.or_else(|| request.reason.clone());
    let written = api.begin(parent, request, context).await?;
    Ok(response::from_write(&written, &written))
}

pub(super) async fn begin_staged(
    api: Backend,
    Path(namespace): Path<String>,
    context: WriteContext,
    body: JsonBody<StagedRequest>,
) -> HandlerResult<Json<StagedWrites>> {
    let namespace: Namespace = path::parse_name(&namespace)?;
    let Json(request) = body?;
    Ok(Json(api.begin_staged(namespace, request, context).await?))
}

pub(super) async fn control(
    api: Backend,
    Path((namespace, segment)): Path<(String, String)>,
    context: WriteContext,
) -> HandlerResult {
    let (name, verb) =
        path::split_action(&segment, &RolloutControl::ALL.map(RolloutControl::as_str))?;
    let parent = path::parse_service(&namespace, name)?;
    let steer = RolloutControl::ALL.into_iter().find(|steer| steer.as_str() == verb);
    let steer = steer.expect("`action` knows these verbs only");
    let written = api.control(parent, steer, context).await?;
    Ok(response::from_write(&written, &written))
}
