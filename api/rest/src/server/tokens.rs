//! The handler that creates API tokens. They are listed and revoked like other objects.

use std::fmt::Debug;
use std::sync::Arc;

use async_trait::async_trait;
use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use rialto_types::resource::tenancy::{ApiTokenIssued, ApiTokenRequest};

use super::query::WriteContext;
use super::response::{ApiResult, HandlerResult, JsonBody};

/// API tokens for machines.
#[async_trait]
pub trait TokenApi: Debug + Send + Sync {
    async fn create(
        &self,
        request: ApiTokenRequest,
        context: WriteContext,
    ) -> ApiResult<ApiTokenIssued>;
}

pub(super) async fn create(
    api: State<Arc<dyn TokenApi>>,
    context: WriteContext,
    body: JsonBody<ApiTokenRequest>,
) -> HandlerResult<(StatusCode, Json<ApiTokenIssued>)> {
    Ok((StatusCode::CREATED, Json(api.create(body?.0, context).await?)))
}
