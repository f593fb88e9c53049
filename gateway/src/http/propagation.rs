//! Trace context propagation: gives each hop its parent span. It does nothing unless tracing is
//! enabled.

use super::exchange::{ExchangeError, ProxyRequest, Response};
use super::head::RequestHead;
use crate::observe::FlowInfo;
use crate::shared::WorkerState;
use crate::trace::RequestTrace;

/// Starts the request's span. Without a parsed head there is no incoming trace context.
pub(super) fn begin(shared: &WorkerState, flow: &mut FlowInfo, head: Option<&RequestHead>) {
    let Some(tracer) = &shared.telemetry.tracer else { return };
    let headers = head.into_iter().flat_map(|head| head.headers().iter());
    let mut trace =
        RequestTrace::begin(tracer, headers.map(|(_, name, value)| (name, value)), flow.id);
    if let Some(head) = head {
        // The path of a gRPC call is its method name.
        let call = head.is_grpc().then(|| head.path().trim_start_matches('/'));
        trace.describe(head.host(), call);
    }
    flow.begin_trace(trace);
}

/// Injects the trace context into the request's headers.
pub(super) fn inject<C>(flow: &FlowInfo, request: &mut ProxyRequest<'_, C>) {
    flow.with_trace(|trace| {
        trace.set_head(&request.head());
        request.replace_head(trace.head());
    });
}

/// Injects the span of the current attempt as the parent.
pub(super) fn inject_attempt<C>(flow: &FlowInfo, request: &mut ProxyRequest<'_, C>) {
    flow.with_trace(|trace| request.replace_head(trace.head()));
}

/// Records the result of the current attempt.
pub(super) fn end_attempt(flow: &FlowInfo, result: &Result<Response, ExchangeError>) {
    let (status, failure) = match result {
        Ok(response) => (Some(response.status), None),
        Err(failure) => status_and_reason(failure),
    };
    flow.with_trace(|trace| trace.end_attempt(status, failure));
}

/// Returns the status and the `reason` label, as in the retry metric.
fn status_and_reason(failure: &ExchangeError) -> (Option<u16>, Option<&'static str>) {
    let label = match failure {
        ExchangeError::RetriableStatus(status) => return (Some(*status), Some("status")),
        ExchangeError::Interrupted { status, .. } => return (Some(*status), Some("interrupted")),
        ExchangeError::Refused(refusal) => refusal.code.label(),
        ExchangeError::NotSent => "not_connected",
        ExchangeError::AcceptTimedOut => "silence",
        ExchangeError::NotAccepted => "not_accepted",
        ExchangeError::NoResponse => "unanswered",
        ExchangeError::TimedOut => "timed_out",
        ExchangeError::BadResponse(defect) | ExchangeError::BadRequest(defect) => defect.label(),
        ExchangeError::SlowRequest => "slow_request",
        ExchangeError::ClientGone => "client_gone",
    };
    (None, Some(label))
}
