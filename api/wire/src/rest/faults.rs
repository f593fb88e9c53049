//! Handlers that start and stop fault injection.

use std::sync::Arc;

use axum::Json;
use axum::extract::{Path, State};
use axum::response::{IntoResponse, Response};
use rialto_types::api::WriteResponse;
use rialto_types::command;
use rialto_types::fault::{FaultRequest, FaultsChanged};
use rialto_types::id::{Revision, ServiceName};

use super::ControlPlane;
use super::actions::{HandlerResult, JsonBody, diff_of, not_found};
use super::objects::json;
use super::query::{StrictQuery, WriteQuery};
use super::response::Principal;

pub(super) async fn start<C: ControlPlane>(
    State(control_plane): State<Arc<C>>,
    Path((namespace, name)): Path<(String, String)>,
    caller: Principal,
    StrictQuery(query): StrictQuery<WriteQuery>,
    body: JsonBody<FaultRequest>,
) -> HandlerResult {
    let service: ServiceName = format!("{namespace}/{name}").parse().map_err(not_found)?;
    let request = json(body)?;
    let context = query.context(caller);
    let command = command::start_fault(&service, &request, context.reason.as_deref());
    Ok(changed(control_plane.set_fault(service, Some(request), context).await?, command))
}

pub(super) async fn stop<C: ControlPlane>(
    State(control_plane): State<Arc<C>>,
    Path((namespace, name)): Path<(String, String)>,
    caller: Principal,
    StrictQuery(query): StrictQuery<WriteQuery>,
) -> HandlerResult {
    let service: ServiceName = format!("{namespace}/{name}").parse().map_err(not_found)?;
    let context = query.context(caller);
    let command = command::stop_faults(&service, context.reason.as_deref());
    Ok(changed(control_plane.set_fault(service, None, context).await?, command))
}

fn changed((written, revision): (Vec<WriteResponse>, Revision), command: String) -> Response {
    let warnings = written.iter().flat_map(|written| written.warnings.clone()).collect();
    let diff = written.iter().map(diff_of).collect();
    Json(FaultsChanged { written, revision, warnings, diff, command }).into_response()
}
