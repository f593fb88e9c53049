//! Rotation of CAs and of the sealing key. A browser may run what others wrote, so these need a
//! token.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use rialto_types::error::{Code, Problem};
use rialto_types::rotation::RotationRequest;

use super::ControlPlane;
use super::actions::Body;
use super::answer::{Caller, Proof, Refused};
use super::objects::json;
use super::query::{Checked, WriteQuery};

pub(super) async fn rotate<C: ControlPlane>(
    State(control_plane): State<Arc<C>>,
    caller: Caller,
    Checked(query): Checked<WriteQuery>,
    body: Body<RotationRequest>,
) -> Result<Response, Refused> {
    require_token(&caller)?;
    Ok(Json(control_plane.rotate(json(body)?, query.context(caller)).await?).into_response())
}

pub(super) async fn replace_seal_key<C: ControlPlane>(
    State(control_plane): State<Arc<C>>,
    caller: Caller,
    Checked(query): Checked<WriteQuery>,
) -> Result<Response, Refused> {
    require_token(&caller)?;
    Ok(Json(control_plane.replace_seal_key(query.context(caller)).await?).into_response())
}

fn require_token(caller: &Caller) -> Result<(), Refused> {
    match caller.proof {
        Proof::Token => Ok(()),
        Proof::Session(_) => {
            Err(Refused(Problem::new(Code::CrossSite, "a session cannot rotate keys; use a token")))
        }
    }
}
