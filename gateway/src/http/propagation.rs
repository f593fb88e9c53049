//! Trace context propagation: gives each hop its parent span. A no-op if tracing is disabled.

use rialto_gateway_http::head::RequestHead;
use rialto_gateway_telemetry::trace::RequestTrace;

use super::exchange::ExchangeError::{Interrupted, RetriableStatus};
use super::exchange::{ExchangeError, Response};
use crate::observe::FlowInfo;
use crate::shared::WorkerState;

/// Starts the request's span. Without a parsed head there is no incoming trace context.
pub(super) fn start_span(shared: &WorkerState, flow: &mut FlowInfo, head: Option<&RequestHead>) {
    let Some(tracer) = &shared.telemetry.tracer else { return };
    let headers = head.into_iter().flat_map(|head| head.headers().iter());
    let mut trace =
        RequestTrace::begin(tracer, headers.map(|(_, name, value)| (name, value)), flow.id);
    if let Some(head) = head {
        // The path of a gRPC call is its method name.
        let call = head.is_grpc().then(|| head.path().trim_start_matches('/'));
        trace.set_host_and_rpc(head.host(), call);
    }
    flow.begin_trace(trace);
}

/// Makes the current span the request's parent: that of the attempt, if there is one.
pub(super) fn inject(flow: &FlowInfo, head: &mut RequestHead) {
    flow.with_trace(|trace| {
        head.remove_headers(|name| trace.replaces_header(name));
        for (name, value) in trace.next_hop_headers().lines().filter_map(|it| it.split_once(':')) {
            head.add_header(name, value.as_bytes());
        }
    });
}

/// Records the result of the current attempt.
pub(super) fn end_attempt(flow: &FlowInfo, result: &Result<Response, ExchangeError>) {
    let (status, failure) = match result {
        Ok(response) => (Some(response.status), None),
        Err(failure @ (RetriableStatus(status) | Interrupted { status, .. })) => {
            (Some(*status), Some(failure.label()))
        }
        Err(failure) => (None, Some(failure.label())),
    };
    flow.with_trace(|trace| trace.end_attempt(status, failure));
}
