//! The handler that suggests an AccessPolicy.

use std::fmt::Debug;
use std::sync::Arc;

use async_trait::async_trait;
use axum::Json;
use axum::extract::{Path, State};
use rialto_types::api::suggest::{PolicySuggestion, SuggestionQuery};
use rialto_types::id::ServiceName;

use super::path;
use super::query::StrictQuery;
use super::response::{ApiResult, HandlerResult};

/// Suggestions from observed traffic. They change nothing.
#[async_trait]
pub trait SuggestApi: Debug + Send + Sync {
    async fn policy(
        &self,
        service: ServiceName,
        query: SuggestionQuery,
    ) -> ApiResult<PolicySuggestion>;
}

pub(super) async fn policy(
    api: State<Arc<dyn SuggestApi>>,
    Path((namespace, name)): Path<(String, String)>,
    StrictQuery(query): StrictQuery<SuggestionQuery>,
) -> HandlerResult<Json<PolicySuggestion>> {
    let service = path::parse_service(&namespace, &name)?;
    Ok(Json(api.policy(service, query).await?))
}
