//! Handlers that predict the effect of a change or an outage. They change nothing.

use std::fmt::Debug;
use std::sync::Arc;

use async_trait::async_trait;
use axum::Json;
use axum::extract::State;
use rialto_types::api::plan::{Plan, PlanRequest, Rehearsal, RehearsalRequest};
use rialto_types::rbac::UserInfo;

use super::query::{NoQuery, StrictQuery};
use super::response::{ApiResult, HandlerResult, JsonBody, Principal};

/// Predictions. They show only the services that the user may read.
#[async_trait]
pub trait PlanApi: Debug + Send + Sync {
    /// Fails if the user may not make the change, or if one of its writes would be rejected.
    async fn plan(&self, user: UserInfo, request: PlanRequest) -> ApiResult<Plan>;

    async fn rehearse(&self, user: UserInfo, request: RehearsalRequest) -> ApiResult<Rehearsal>;
}

type Backend = State<Arc<dyn PlanApi>>;

pub(super) async fn plan(
    api: Backend,
    _: StrictQuery<NoQuery>,
    caller: Principal,
    body: JsonBody<PlanRequest>,
) -> HandlerResult<Json<Plan>> {
    Ok(Json(api.plan(caller.user, body?.0).await?))
}

pub(super) async fn rehearse(
    api: Backend,
    _: StrictQuery<NoQuery>,
    caller: Principal,
    body: JsonBody<RehearsalRequest>,
) -> HandlerResult<Json<Rehearsal>> {
    Ok(Json(api.rehearse(caller.user, body?.0).await?))
}
