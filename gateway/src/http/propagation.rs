//! Requests as parts of traces: each hop is told whose child it is. Does nothing unless the gateway
//! traces.

use super::exchange::{ExchangeError, ProxyRequest, Response};
use super::head::RequestHead;
use crate::observe::FlowInfo;
use crate::shared::WorkerState;
use crate::trace::RequestTrace;

/// Begins the request's span; a head that could not be read tells nothing of a trace.
pub(super) fn begin(shared: &WorkerState, flow: &mut FlowInfo, head: Option<&RequestHead>) {
    let Some(tracer) = shared.tracer() else { return };
    let headers = head.into_iter().flat_map(|head| head.headers().iter());
    let mut trace =
        RequestTrace::begin(tracer, headers.map(|(_, name, value)| (name, value)), flow.id());
    if let Some(head) = head {
        // A call of gRPC has its method for a path.
        let call = head.is_grpc().then(|| head.path().trim_start_matches('/'));
        trace.describe(head.host(), call);
    }
    flow.begin_trace(trace);
}

/// Has whoever gets the request next know that it is a part of this flow.
pub(super) fn inject<C>(flow: &FlowInfo, request: &mut ProxyRequest<'_, C>) {
    flow.with_trace(|trace| {
        trace.set_head(&request.head());
        request.replace_head(trace.head());
    });
}

/// Has it know the attempt that has just begun as its parent.
pub(super) fn inject_attempt<C>(flow: &FlowInfo, request: &mut ProxyRequest<'_, C>) {
    flow.with_trace(|trace| request.replace_head(trace.head()));
}

/// What became of the last attempt.
pub(super) fn end_attempt(flow: &FlowInfo, result: &Result<Response, ExchangeError>) {
    let (status, failure) = match result {
        Ok(response) => (Some(response.status), None),
        Err(failure) => status_and_reason(failure),
    };
    flow.with_trace(|trace| trace.end_attempt(status, failure));
}

/// Its status and reason, as the counters of retries have it.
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
