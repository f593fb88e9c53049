//! Handlers that start, control and list rollouts.

use std::sync::Arc;

use axum::Json;
use axum::extract::{Path, State};
use axum::response::IntoResponse;
use rialto_types::id::ServiceName;
use rialto_types::rollout::{RolloutControl, RolloutRequest};

use super::ControlPlane;
use super::actions::{HandlerResult, JsonBody, action, not_found};
use super::objects::json;
use super::query::{NoQuery, StrictQuery, WriteQuery};
use super::response::{self, Principal};

pub(super) async fn list<C: ControlPlane>(
    State(control_plane): State<Arc<C>>,
    StrictQuery(NoQuery {}): StrictQuery<NoQuery>,
) -> HandlerResult {
    Ok(Json(control_plane.rollouts().await?).into_response())
}

pub(super) async fn begin<C: ControlPlane>(
    State(control_plane): State<Arc<C>>,
    Path((namespace, name)): Path<(String, String)>,
    caller: Principal,
    StrictQuery(query): StrictQuery<WriteQuery>,
    body: JsonBody<RolloutRequest>,
) -> HandlerResult {
    let parent: ServiceName = format!("{namespace}/{name}").parse().map_err(not_found)?;
    let request = json(body)?;
    let mut context = query.context(caller);
    context.reason = context.reason.or_else(|| request.reason.clone());
    let written = control_plane.begin_rollout(parent, request, context).await?;
    Ok(response::written(&written))
}

pub(super) async fn steer<C: ControlPlane>(
    State(control_plane): State<Arc<C>>,
    Path((namespace, segment)): Path<(String, String)>,
    caller: Principal,
    StrictQuery(query): StrictQuery<WriteQuery>,
) -> HandlerResult {
    let (name, verb) = action(&segment, &RolloutControl::ALL.map(RolloutControl::as_str))?;
    let parent: ServiceName = format!("{namespace}/{name}").parse().map_err(not_found)?;
    let steer = RolloutControl::ALL.into_iter().find(|steer| steer.as_str() == verb);
    let steer = steer.expect("`action` knows these verbs only");
    let written = control_plane.steer_rollout(parent, steer, query.context(caller)).await?;
    Ok(response::written(&written))
}
