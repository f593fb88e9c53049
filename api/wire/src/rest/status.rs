//! Handlers that report on the federation: status, checks, convergence, explain and traffic.

use std::fmt::Debug;
use std::sync::Arc;

use async_trait::async_trait;
use axum::Json;
use axum::extract::State;
use rialto_types::api::{Convergence, ExplainRequest, Explanation, FederationStatus};
use rialto_types::check::CheckReport;
use rialto_types::id::Revision;
use rialto_types::traffic::{TrafficHistory, TrafficHistoryQuery, TrafficQuery, TrafficSummary};

use super::query::{ConvergenceQuery, NoQuery, StrictQuery};
use super::response::{ApiResult, HandlerResult, JsonBody};

/// Read-only reports on the federation.
#[async_trait]
pub trait StatusApi: Debug + Send + Sync {
    async fn status(&self) -> FederationStatus;

    /// Checks the whole federation now.
    async fn check(&self) -> ApiResult<CheckReport>;

    /// Returns which components serve the revision, by default the current one.
    async fn convergence(&self, revision: Option<Revision>) -> Convergence;

    async fn explain(&self, request: ExplainRequest) -> ApiResult<Explanation>;

    /// Returns the gateways' current traffic statistics.
    async fn traffic(&self, query: TrafficQuery) -> ApiResult<TrafficSummary>;

    /// Returns traffic statistics older than the nodes keep.
    async fn traffic_history(&self, query: TrafficHistoryQuery) -> ApiResult<TrafficHistory>;
}

type Backend = State<Arc<dyn StatusApi>>;

pub(super) async fn status(api: Backend, _: StrictQuery<NoQuery>) -> Json<FederationStatus> {
    Json(api.status().await)
}

pub(super) async fn check(
    api: Backend,
    _: StrictQuery<NoQuery>,
) -> HandlerResult<Json<CheckReport>> {
    Ok(Json(api.check().await?))
}

pub(super) async fn convergence(
    api: Backend,
    StrictQuery(query): StrictQuery<ConvergenceQuery>,
) -> Json<Convergence> {
    Json(api.convergence(query.revision).await)
}

pub(super) async fn explain(
    api: Backend,
    _: StrictQuery<NoQuery>,
    body: JsonBody<ExplainRequest>,
) -> HandlerResult<Json<Explanation>> {
    Ok(Json(api.explain(body?.0).await?))
}

pub(super) async fn traffic(
    api: Backend,
    StrictQuery(query): StrictQuery<TrafficQuery>,
) -> HandlerResult<Json<TrafficSummary>> {
    Ok(Json(api.traffic(query).await?))
}

pub(super) async fn traffic_history(
    api: Backend,
    StrictQuery(query): StrictQuery<TrafficHistoryQuery>,
) -> HandlerResult<Json<TrafficHistory>> {
    Ok(Json(api.traffic_history(query).await?))
}
