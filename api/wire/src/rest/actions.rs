//! Handlers for everything but resources: tokens, drain, shift, history, status, explain and
//! traffic.

use std::sync::Arc;

use crate::{diff, limits};
use axum::Json;
use axum::extract::rejection::JsonRejection;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use rialto_types::api::{
    ExplainRequest, ObjectChange, RevertResult, ShiftRequest, ShiftResult, WriteResponse,
};
use rialto_types::cluster::JoinTokenRequest;
use rialto_types::command;
use rialto_types::error::{Code, Problem};
use rialto_types::id::{ClusterName, Revision, ServiceName};
use rialto_types::object::Document;
use rialto_types::traffic;

use super::ControlPlane;
use super::objects::json;
use super::query::{ConvergenceQuery, HistoryQuery, NoQuery, StrictQuery, WriteQuery};
use super::response::{self, ApiError, Principal};

pub(super) type HandlerResult = Result<Response, ApiError>;
pub(super) type JsonBody<T> = Result<Json<T>, JsonRejection>;

/// Splits the last path segment of an action, `NAME:VERB`.
pub(super) fn action<'a>(segment: &'a str, verbs: &[&str]) -> Result<(&'a str, &'a str), ApiError> {
    let split = segment.rsplit_once(':').filter(|(_, verb)| verbs.contains(verb));
    split.ok_or_else(|| {
        let detail = format!("`{segment}` is not an action: expected NAME:{}", verbs.join(" or :"));
        ApiError(Problem::new(Code::PathUnknown, detail))
    })
}

pub(super) fn not_found(error: rialto_types::id::Error) -> ApiError {
    ApiError(Problem::new(Code::NotFound, error.to_string()))
}

pub(super) async fn create_token<C: ControlPlane>(
    State(control_plane): State<Arc<C>>,
    caller: Principal,
    StrictQuery(query): StrictQuery<WriteQuery>,
    body: JsonBody<JoinTokenRequest>,
) -> HandlerResult {
    let context = query.context(caller);
    let issued = control_plane.create_token(json(body)?, context).await?;
    Ok((StatusCode::CREATED, Json(issued)).into_response())
}

pub(super) async fn cluster_action<C: ControlPlane>(
    State(control_plane): State<Arc<C>>,
    Path(segment): Path<String>,
    caller: Principal,
    StrictQuery(query): StrictQuery<WriteQuery>,
) -> HandlerResult {
    let (name, verb) = action(&segment, &["drain", "undrain"])?;
    let name: ClusterName = name.parse().map_err(not_found)?;
    let context = query.context(caller);
    let result = control_plane.drain(name, verb == "drain", context).await?;
    Ok(Json(result).into_response())
}

pub(super) async fn service_action<C: ControlPlane>(
    State(control_plane): State<Arc<C>>,
    Path((namespace, segment)): Path<(String, String)>,
    caller: Principal,
    StrictQuery(query): StrictQuery<WriteQuery>,
    body: JsonBody<ShiftRequest>,
) -> HandlerResult {
    let (name, _) = action(&segment, &["shift"])?;
    let parent: ServiceName = format!("{namespace}/{name}").parse().map_err(not_found)?;
    let request = json(body)?;
    let mut context = query.context(caller);
    context.reason = context.reason.or_else(|| request.reason.clone());
    let ShiftRequest { weights, header, .. } = &request;
    let command = command::shift(&parent, weights, header.as_ref(), context.reason.as_deref());
    let written = control_plane.shift(parent, request, context).await?;
    let diff = diff_of(&written);
    Ok(response::shifted(&ShiftResult { written, diff, command }))
}

pub(super) fn diff_of(written: &WriteResponse) -> String {
    let before = written.before.as_ref();
    let after = written.after.as_ref();
    let subject = before.or(after).map(Document::subject).unwrap_or_default();
    diff::unified_or_error(&subject, before, after)
}

pub(super) async fn revision_action<C: ControlPlane>(
    State(control_plane): State<Arc<C>>,
    Path(segment): Path<String>,
    caller: Principal,
    StrictQuery(query): StrictQuery<WriteQuery>,
) -> HandlerResult {
    let (revision, verb) = action(&segment, &["revert", "undo"])?;
    let revision: Revision = revision.parse().map_err(not_found)?;
    let context = query.context(caller);
    let reason = context.reason.clone();
    let (entry, command) = if verb == "undo" {
        let entry = control_plane.undo(revision, context).await?;
        (entry, command::undo(revision, reason.as_deref()))
    } else {
        let entry = control_plane.revert(revision, context).await?;
        (entry, command::revert(revision, reason.as_deref()))
    };
    let diff = |ObjectChange { key, before, after }: &ObjectChange| {
        diff::unified_or_error(&key.to_string(), before.as_ref(), after.as_ref())
    };
    let diff = entry.changes.iter().map(diff).collect();
    Ok(Json(RevertResult { entry, diff, command }).into_response())
}

pub(super) async fn history<C: ControlPlane>(
    State(control_plane): State<Arc<C>>,
    StrictQuery(query): StrictQuery<HistoryQuery>,
) -> HandlerResult {
    let history =
        control_plane.history(query.limit.unwrap_or(limits::REST_HISTORY_DEFAULT)).await?;
    Ok(Json(history).into_response())
}

pub(super) async fn check<C: ControlPlane>(
    State(control_plane): State<Arc<C>>,
    StrictQuery(NoQuery {}): StrictQuery<NoQuery>,
) -> Result<Response, ApiError> {
    Ok(Json(control_plane.check().await?).into_response())
}

pub(super) async fn status<C: ControlPlane>(
    State(control_plane): State<Arc<C>>,
    StrictQuery(NoQuery {}): StrictQuery<NoQuery>,
) -> HandlerResult {
    Ok(Json(control_plane.status().await?).into_response())
}

pub(super) async fn convergence<C: ControlPlane>(
    State(control_plane): State<Arc<C>>,
    StrictQuery(query): StrictQuery<ConvergenceQuery>,
) -> HandlerResult {
    Ok(Json(control_plane.convergence(query.revision).await?).into_response())
}

pub(super) async fn explain<C: ControlPlane>(
    State(control_plane): State<Arc<C>>,
    StrictQuery(NoQuery {}): StrictQuery<NoQuery>,
    body: JsonBody<ExplainRequest>,
) -> HandlerResult {
    Ok(Json(control_plane.explain(json(body)?).await?).into_response())
}

pub(super) async fn traffic<C: ControlPlane>(
    State(control_plane): State<Arc<C>>,
    StrictQuery(query): StrictQuery<traffic::TrafficQuery>,
) -> HandlerResult {
    Ok(Json(control_plane.traffic(query).await?).into_response())
}

pub(super) async fn past<C: ControlPlane>(
    State(control_plane): State<Arc<C>>,
    StrictQuery(query): StrictQuery<traffic::TrafficHistoryQuery>,
) -> HandlerResult {
    Ok(Json(control_plane.past(query).await?).into_response())
}
