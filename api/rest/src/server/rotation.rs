//! Handlers that rotate CAs and the sealing key.

use std::fmt::Debug;
use std::sync::Arc;

use async_trait::async_trait;
use axum::Json;
use axum::extract::State;
use rialto_types::api::rotation::{RotationRequest, RotationStatus, SealKeyReplaced};

use super::query::WriteContext;
use super::response::{ApiResult, HandlerResult, JsonBody, Principal};

/// The rotation of keys.
#[async_trait]
pub trait RotationApi: Debug + Send + Sync {
    /// Takes one step in the rotation of a CA.
    async fn rotate_ca(
        &self,
        request: RotationRequest,
        context: WriteContext,
    ) -> ApiResult<RotationStatus>;

    async fn replace_seal_key(&self, context: WriteContext) -> ApiResult<SealKeyReplaced>;
}

type Backend = State<Arc<dyn RotationApi>>;

pub(super) async fn rotate_ca(
    api: Backend,
    caller: Principal,
    context: WriteContext,
    body: JsonBody<RotationRequest>,
) -> HandlerResult<Json<RotationStatus>> {
    caller.require_token("rotate keys")?;
    Ok(Json(api.rotate_ca(body?.0, context).await?))
}

pub(super) async fn replace_seal_key(
    api: Backend,
    caller: Principal,
    context: WriteContext,
) -> HandlerResult<Json<SealKeyReplaced>> {
    caller.require_token("rotate keys")?;
    Ok(Json(api.replace_seal_key(context).await?))
}
