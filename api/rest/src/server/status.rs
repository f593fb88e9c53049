//! Handlers that report on the federation: status, checks, convergence, explain and traffic.

use std::fmt::Debug;
use std::sync::Arc;

use async_trait::async_trait;
use axum::Json;
use axum::extract::State;
use rialto_types::api::check::CheckReport;
use rialto_types::api::{Convergence, ExplainRequest, Explanation, FederationStatus};
use rialto_types::edge::EdgeExplainRequest;
use rialto_types::id::Revision;
use rialto_types::inventory::{CertificateList, EndpointList, EndpointsQuery, GatewayList};
use rialto_types::rbac::UserInfo;
use rialto_types::traffic::{TrafficHistory, TrafficHistoryQuery, TrafficQuery, TrafficSummary};

use super::query::{ConvergenceQuery, NoQuery, StrictQuery};
use super::response::{ApiResult, HandlerResult, JsonBody, Principal};

/// Read-only reports on the part of the federation that the user may read.
#[async_trait]
pub trait StatusApi: Debug + Send + Sync {
    async fn status(&self, user: &UserInfo) -> FederationStatus;

    /// The Gateways that the agents report, with the statuses of their routes.
    async fn gateways(&self, user: &UserInfo) -> GatewayList;

    /// The CAs, and the certificates that the agents report.
    async fn certificates(&self, user: &UserInfo) -> CertificateList;

    /// Asks a gateway of each cluster, because the control plane does not have endpoints.
    async fn endpoints(&self, user: &UserInfo, query: EndpointsQuery) -> EndpointList;

    /// Runs the checks now.
    async fn check(&self, user: &UserInfo) -> ApiResult<CheckReport>;

    /// Returns which components serve the revision, by default the current one.
    async fn convergence(&self, user: &UserInfo, revision: Option<Revision>) -> Convergence;

    async fn explain(&self, user: &UserInfo, request: ExplainRequest) -> ApiResult<Explanation>;

    /// Asks an edge of the Gateway, because the control plane does not have its routes.
    async fn explain_edge(
        &self,
        user: &UserInfo,
        request: EdgeExplainRequest,
    ) -> ApiResult<Explanation>;

    /// Returns the gateways' current traffic statistics.
    async fn traffic(&self, user: &UserInfo, query: TrafficQuery) -> ApiResult<TrafficSummary>;

    /// Returns traffic statistics older than the nodes keep.
    async fn traffic_history(
        &self,
        user: &UserInfo,
        query: TrafficHistoryQuery,
    ) -> ApiResult<TrafficHistory>;
}

type Backend = State<Arc<dyn StatusApi>>;

pub(super) async fn status(
    api: Backend,
    caller: Principal,
    _: StrictQuery<NoQuery>,
) -> Json<FederationStatus> {
    Json(api.status(&caller.user).await)
}

pub(super) async fn gateways(
    api: Backend,
    caller: Principal,
    _: StrictQuery<NoQuery>,
) -> Json<GatewayList> {
    Json(api.gateways(&caller.user).await)
}

pub(super) async fn certificates(
    api: Backend,
    caller: Principal,
    _: StrictQuery<NoQuery>,
) -> Json<CertificateList> {
    Json(api.certificates(&caller.user).await)
}

pub(super) async fn endpoints(
    api: Backend,
    caller: Principal,
    StrictQuery(query): StrictQuery<EndpointsQuery>,
) -> Json<EndpointList> {
    Json(api.endpoints(&caller.user, query).await)
}

pub(super) async fn check(
    api: Backend,
    caller: Principal,
    _: StrictQuery<NoQuery>,
) -> HandlerResult<Json<CheckReport>> {
    Ok(Json(api.check(&caller.user).await?))
}

pub(super) async fn convergence(
    api: Backend,
    caller: Principal,
    StrictQuery(query): StrictQuery<ConvergenceQuery>,
) -> Json<Convergence> {
    Json(api.convergence(&caller.user, query.revision).await)
}

pub(super) async fn explain(
    api: Backend,
    caller: Principal,
    _: StrictQuery<NoQuery>,
    body: JsonBody<ExplainRequest>,
) -> HandlerResult<Json<Explanation>> {
    Ok(Json(api.explain(&caller.user, body?.0).await?))
}

pub(super) async fn explain_edge(
    api: Backend,
    caller: Principal,
    _: StrictQuery<NoQuery>,
    body: JsonBody<EdgeExplainRequest>,
) -> HandlerResult<Json<Explanation>> {
    Ok(Json(api.explain_edge(&caller.user, body?.0).await?))
}

pub(super) async fn traffic(
    api: Backend,
    caller: Principal,
    StrictQuery(query): StrictQuery<TrafficQuery>,
) -> HandlerResult<Json<TrafficSummary>> {
    Ok(Json(api.traffic(&caller.user, query).await?))
}

pub(super) async fn traffic_history(
    api: Backend,
    caller: Principal,
    StrictQuery(query): StrictQuery<TrafficHistoryQuery>,
) -> HandlerResult<Json<TrafficHistory>> {
    Ok(Json(api.traffic_history(&caller.user, query).await?))
}
