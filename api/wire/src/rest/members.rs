//! Handlers for node removal, upgrades, token replacement and backups.

use std::sync::Arc;

use axum::Json;
use axum::extract::{Path, State};
use axum::response::{IntoResponse, Response};
use rialto_types::api::TokenReplacement;
use rialto_types::error::{Code, Problem};
use rialto_types::id::InstanceId;

use super::ControlPlane;
use super::actions::JsonBody;
use super::objects::json;
use super::query::{NoQuery, StrictQuery, WriteQuery};
use super::response::{ApiError, AuthMethod, Principal};

pub(super) async fn remove<C: ControlPlane>(
    State(control_plane): State<Arc<C>>,
    Path(name): Path<String>,
    caller: Principal,
    StrictQuery(query): StrictQuery<WriteQuery>,
) -> Result<Response, ApiError> {
    let name: InstanceId = name.parse().map_err(|error: rialto_types::id::Error| {
        ApiError(Problem::new(Code::NotFound, error.to_string()))
    })?;
    let removed = control_plane.remove_member(name, query.context(caller)).await?;
    Ok(Json(removed).into_response())
}

pub(super) async fn upgrade<C: ControlPlane>(
    State(control_plane): State<Arc<C>>,
    StrictQuery(NoQuery {}): StrictQuery<NoQuery>,
) -> Result<Response, ApiError> {
    Ok(Json(control_plane.upgrade().await?).into_response())
}

pub(super) async fn finish_upgrade<C: ControlPlane>(
    State(control_plane): State<Arc<C>>,
    caller: Principal,
    StrictQuery(query): StrictQuery<WriteQuery>,
) -> Result<Response, ApiError> {
    Ok(Json(control_plane.finish_upgrade(query.context(caller)).await?).into_response())
}

/// Requires a token: a browser may run untrusted scripts, which could lock everyone out.
pub(super) async fn replace_token<C: ControlPlane>(
    State(control_plane): State<Arc<C>>,
    caller: Principal,
    StrictQuery(query): StrictQuery<WriteQuery>,
    body: JsonBody<TokenReplacement>,
) -> Result<Response, ApiError> {
    let AuthMethod::Token = caller.auth else {
        let detail = "a session cannot replace the token; use a token";
        return Err(ApiError(Problem::new(Code::CrossSite, detail)));
    };
    Ok(Json(control_plane.replace_token(json(body)?, query.context(caller)).await?).into_response())
}

/// Requires a token: a backup holds every key, and a browser may run untrusted scripts.
pub(super) async fn backup<C: ControlPlane>(
    State(control_plane): State<Arc<C>>,
    caller: Principal,
    StrictQuery(NoQuery {}): StrictQuery<NoQuery>,
) -> Result<Response, ApiError> {
    let AuthMethod::Token = caller.auth else {
        let detail = "a session cannot take a backup; use a token";
        return Err(ApiError(Problem::new(Code::CrossSite, detail)));
    };
    Ok(Json(control_plane.backup(caller.actor).await?).into_response())
}
