//! Handlers that rotate CAs and the sealing key. They require a token, because a browser may run
//! untrusted scripts.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use rialto_types::error::{Code, Problem};
use rialto_types::rotation::RotationRequest;

use super::ControlPlane;
use super::actions::JsonBody;
use super::objects::json;
use super::query::{StrictQuery, WriteQuery};
use super::response::{ApiError, AuthMethod, Principal};

pub(super) async fn rotate<C: ControlPlane>(
    State(control_plane): State<Arc<C>>,
    caller: Principal,
    StrictQuery(query): StrictQuery<WriteQuery>,
    body: JsonBody<RotationRequest>,
) -> Result<Response, ApiError> {
    require_token(&caller)?;
    Ok(Json(control_plane.rotate(json(body)?, query.context(caller)).await?).into_response())
}

pub(super) async fn replace_seal_key<C: ControlPlane>(
    State(control_plane): State<Arc<C>>,
    caller: Principal,
    StrictQuery(query): StrictQuery<WriteQuery>,
) -> Result<Response, ApiError> {
    require_token(&caller)?;
    Ok(Json(control_plane.replace_seal_key(query.context(caller)).await?).into_response())
}

fn require_token(caller: &Principal) -> Result<(), ApiError> {
    match caller.auth {
        AuthMethod::Token => Ok(()),
        AuthMethod::Session(_) => Err(ApiError(Problem::new(
            Code::CrossSite,
            "a session cannot rotate keys; use a token",
        ))),
    }
}
