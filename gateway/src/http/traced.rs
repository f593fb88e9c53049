//! Requests as parts of traces: each hop is told whose child it is. Does nothing unless the gateway
//! traces.

use super::exchange::{Failure, Request, Response};
use super::head::RequestHead;
use crate::observe::Flow;
use crate::shared::Shared;
use crate::trace::Trace;

/// Begins the request's span; a head that could not be read tells nothing of a trace.
pub(super) fn begin(shared: &Shared, flow: &mut Flow, head: Option<&RequestHead>) {
    let Some(tracer) = shared.tracer() else { return };
    let fields = head.into_iter().flat_map(|head| head.fields().iter());
    let mut trace = Trace::begin(tracer, fields.map(|(_, name, value)| (name, value)), flow.id());
    if let Some(head) = head {
        // A call of gRPC has its method for a path.
        let call = head.is_grpc().then(|| head.path().trim_start_matches('/'));
        trace.describe(head.host(), call);
    }
    flow.begin_trace(trace);
}

/// Has whoever gets the request next know that it is a part of this flow.
pub(super) fn tell<C>(flow: &Flow, request: &mut Request<'_, C>) {
    flow.with_trace(|trace| {
        trace.carry(&request.head());
        request.replace_head(trace.head());
    });
}

/// Has it know the attempt that has just begun as its parent.
pub(super) fn tell_attempt<C>(flow: &Flow, request: &mut Request<'_, C>) {
    flow.with_trace(|trace| request.replace_head(trace.head()));
}

/// What became of the last attempt.
pub(super) fn end_attempt(flow: &Flow, result: &Result<Response, Failure>) {
    let (status, failure) = match result {
        Ok(response) => (Some(response.status), None),
        Err(failure) => of_failure(failure),
    };
    flow.with_trace(|trace| trace.end_attempt(status, failure));
}

/// Its status and reason, as the counters of retries have it.
fn of_failure(failure: &Failure) -> (Option<u16>, Option<&'static str>) {
    let label = match failure {
        Failure::Left(status) => return (Some(*status), Some("status")),
        Failure::Interrupted { status, .. } => return (Some(*status), Some("interrupted")),
        Failure::Refused(refusal) => refusal.code.label(),
        Failure::NotSent => "not_connected",
        Failure::Silent => "silence",
        Failure::NotAccepted => "not_accepted",
        Failure::Unanswered => "unanswered",
        Failure::TimedOut => "timed_out",
        Failure::BadResponse(defect) | Failure::BadRequest(defect) => defect.label(),
        Failure::SlowRequest => "slow_request",
        Failure::ClientGone => "client_gone",
    };
    (None, Some(label))
}
