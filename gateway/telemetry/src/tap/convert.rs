//! Decides what a tap shows of a call. It has no header, body or query to show.

use rialto_gateway_http::grpc;
use rialto_routing::outcome::{Outcome, is_client_error};
use rialto_types::api::tap::{CallOutcome, PATH_ENDS, TappedCall};
use rialto_types::id::ServiceName;
use rialto_types::resource::service::Transport;

use super::CallNotes;
use crate::access_log::AccessRecord;
use crate::access_log::otlp_sink::parse_traceparent;

pub(super) fn to_outcome(outcome: Outcome) -> CallOutcome {
    match outcome {
        Outcome::Served => CallOutcome::Served,
        Outcome::Failed(_) => CallOutcome::Failed,
        Outcome::Refused(_) => CallOutcome::Refused,
    }
}

pub(super) fn to_call(
    record: &AccessRecord<'_>,
    outcome: Outcome,
    notes: Option<&CallNotes>,
) -> TappedCall {
    let http = record.http.as_ref();
    let request = http.filter(|it| !it.method.is_empty());
    // A message may quote the path.
    let is_path_cut = http.is_some_and(|it| it.path.contains(PATH_ENDS));
    let message = notes.and_then(|it| it.message.as_deref()).filter(|_| !is_path_cut);
    let protocol = match (record.transport, http) {
        (Transport::Udp, _) => "udp",
        (Transport::Tcp, None) => "tcp",
        (Transport::Tcp, Some(http)) if http.grpc_status.is_some() => "grpc",
        (Transport::Tcp, Some(_)) => "http",
    };
    let trace = http.and_then(|it| parse_traceparent(it.traceparent?));
    let mut call = TappedCall {
        time: record.time,
        flow: format!("{:032x}", record.flow),
        // The control plane fills it in from the gateway's certificate.
        reported_by: String::new(),
        caller: record.caller.cloned(),
        caller_cluster: record.caller_cluster.clone(),
        caller_address: record.caller_address,
        service: public_name(record.service),
        port: record.port,
        protocol: protocol.into(),
        method: request.map(|it| it.method.into()),
        path: request.and_then(|it| it.path.split(PATH_ENDS).next()).map(str::to_owned),
        status: http.and_then(|it| it.status),
        grpc_status: http.and_then(|it| it.grpc_status),
        edge_route: record.edge.and_then(|it| it.rule.clone()),
        route: record.route.map(str::to_owned),
        backend: record.backend.map(public_name),
        cluster: record.cluster.cloned(),
        gateway: record.gateway.map(ToString::to_string),
        endpoint: record.endpoint,
        attempts: record.attempts,
        failed_attempts: notes.map(|it| it.failed_attempts.clone()).unwrap_or_default(),
        duration_us: record.duration_us,
        bytes_from_client: record.bytes_from_client,
        bytes_to_client: record.bytes_to_client,
        outcome: to_outcome(outcome),
        code: record.code.map(|code| code.to_string()),
        reason: record.reason.map(str::to_owned),
        cause: cause(record, outcome, message),
        would_deny: record.would_deny.map(|denial| match &denial.policy {
            Some(policy) => format!("AccessPolicy {}/{policy}", denial.service.namespace),
            None => format!("Service {}", public_name(&denial.service)),
        }),
        trace_id: trace.map(|(id, _)| format!("{id:032x}")),
    };
    call.truncate();
    call
}

fn public_name(service: &ServiceName) -> ServiceName {
    let mut service = service.clone();
    service.strip_local();
    service
}

fn cause(record: &AccessRecord<'_>, outcome: Outcome, message: Option<&str>) -> Option<String> {
    if let Some(code) = record.code {
        // For these reasons, the code's title would mislead.
        let title = match record.reason {
            Some("client_gone") => "the caller disconnected before the call ended",
            Some("authorizer_denied") => "an authorizer or a filter denied the request",
            Some("filter_response") => "a WebAssembly filter responded instead of the service",
            Some(_) | None => code.title(),
        };
        return Some(message.filter(|it| !it.is_empty()).unwrap_or(title).to_owned());
    }
    let http = record.http.as_ref()?;
    let status = http.status?;
    let is_error = outcome != Outcome::Served || is_client_error(status, http.grpc_status);
    let who = if record.attempts == 0 { "the gateway" } else { "the service" };
    is_error.then(|| match http.grpc_status {
        Some(status) => format!("{who} responded with {}", grpc::status_name(status)),
        None => format!("{who} responded with {status}"),
    })
}
