//! Handlers that steer traffic: drain, shift, unshift and fault injection.

use std::fmt::Debug;
use std::sync::Arc;

use async_trait::async_trait;
use axum::Json;
use axum::extract::{FromRequest as _, Path, Request, State};
use axum::response::IntoResponse as _;
use rialto_types::api::command;
use rialto_types::api::fault::{FaultRequest, FaultsChanged};
use rialto_types::api::{
    DrainResult, ShiftRequest, ShiftResult, UnshiftRequest, UnshiftResult, WriteResponse,
};
use rialto_types::id::{ClusterName, Revision, ServiceName};
use rialto_types::object::Document;

use super::path;
use super::query::WriteContext;
use super::response::{self, ApiResult, HandlerResult, JsonBody};
use crate::diff;

/// The actions that steer traffic.
#[async_trait]
pub trait TrafficApi: Debug + Send + Sync {
    async fn set_drained(
        &self,
        cluster: ClusterName,
        drained: bool,
        context: WriteContext,
    ) -> ApiResult<DrainResult>;

    async fn shift(
        &self,
        service: ServiceName,
        request: ShiftRequest,
        context: WriteContext,
    ) -> ApiResult<WriteResponse>;

    /// Ends a shift. If the service's routes do not allow that, the problem's subject is the
    /// service.
    async fn unshift(
        &self,
        service: ServiceName,
        request: UnshiftRequest,
        context: WriteContext,
    ) -> ApiResult<ActionWrites>;

    /// Replaces the service's injected faults with `request`, or removes them all.
    async fn set_fault(
        &self,
        service: ServiceName,
        request: Option<FaultRequest>,
        context: WriteContext,
    ) -> ApiResult<ActionWrites>;
}

/// The writes of an action that changes several objects.
#[derive(Debug)]
pub struct ActionWrites {
    pub written: Vec<WriteResponse>,
    /// The revision of the last write. For a dry run or a no-op, the revision that was read.
    pub revision: Revision,
    pub warnings: Vec<String>,
}

type Backend = State<Arc<dyn TrafficApi>>;

pub(super) async fn cluster_action(
    api: Backend,
    Path(segment): Path<String>,
    context: WriteContext,
) -> HandlerResult<Json<DrainResult>> {
    let (name, verb) = path::split_action(&segment, &["drain", "undrain"])?;
    let cluster = path::parse_name(name)?;
    Ok(Json(api.set_drained(cluster, verb == "drain", context).await?))
}

pub(super) async fn service_action(
    api: Backend,
    Path((namespace, segment)): Path<(String, String)>,
    mut context: WriteContext,
    request: Request,
) -> HandlerResult {
    let (name, verb) = path::split_action(&segment, &["shift", "unshift"])?;
    let service = path::parse_service(&namespace, name)?;
    if verb == "unshift" {
        let Json(request) = Json::<UnshiftRequest>::from_request(request, &()).await?;
        let command = command::unshift(&service, request.header, context.reason.as_deref());
        let ActionWrites { written, revision, warnings } =
            api.unshift(service, request, context).await?;
        let diff = written.iter().map(diff_of).collect();
        return Ok(
            Json(UnshiftResult { written, revision, warnings, diff, command }).into_response()
        );
    }
    let Json(request) = Json::<ShiftRequest>::from_request(request, &()).await?;
    context.reason = context.reason.or_else(|| request.reason.clone());
    let ShiftRequest { weights, header, .. } = &request;
    let command = command::shift(&service, weights, header.as_ref(), context.reason.as_deref());
    let written = api.shift(service, request, context).await?;
    let shifted = ShiftResult { diff: diff_of(&written), written, command };
    Ok(response::from_write(&shifted.written, &shifted))
}

pub(super) async fn start_fault(
    api: Backend,
    Path((namespace, name)): Path<(String, String)>,
    context: WriteContext,
    body: JsonBody<FaultRequest>,
) -> HandlerResult<Json<FaultsChanged>> {
    let service = path::parse_service(&namespace, &name)?;
    let Json(request) = body?;
    let command = command::start_fault(&service, &request, context.reason.as_deref());
    Ok(faults_changed(api.set_fault(service, Some(request), context).await?, command))
}

pub(super) async fn stop_faults(
    api: Backend,
    Path((namespace, name)): Path<(String, String)>,
    context: WriteContext,
) -> HandlerResult<Json<FaultsChanged>> {
    let service = path::parse_service(&namespace, &name)?;
    let command = command::stop_faults(&service, context.reason.as_deref());
    Ok(faults_changed(api.set_fault(service, None, context).await?, command))
}

fn faults_changed(writes: ActionWrites, command: String) -> Json<FaultsChanged> {
    let ActionWrites { written, revision, warnings } = writes;
    let diff = written.iter().map(diff_of).collect();
    Json(FaultsChanged { written, revision, warnings, diff, command })
}

fn diff_of(written: &WriteResponse) -> String {
    let before = written.before.as_deref();
    let after = written.after.as_deref();
    let subject = before.or(after).map(Document::subject).unwrap_or_default();
    diff::unified_or_error(&subject, before, after)
}
