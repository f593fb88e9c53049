//! Explains the limits of Guardrails, fault injection and fallbacks.

use rialto_types::api::ExplainStep;
use rialto_types::duration;
use rialto_types::error::Code;
use rialto_types::id::{ResourceName, Timestamp};
use rialto_types::local::LocalTable;
use rialto_types::resource::policy::Unit;
use rialto_types::resource::service::AppProtocol;
use rialto_types::snapshot::{Access, FallbackEntry, FaultEntry, IsolationEntry, Snapshot};

use crate::admission::rate;
use crate::authorize::{self, CallerInfo, Operation, requirements};
use crate::choose::{
    CallError, DecisionTrace as _, RouteRequest, SEE_EXPLAIN, Stage, choose_backend, port_protocol,
};
use crate::failure::{fallback, fault};

/// Adds a step for each isolation that an allowed call passes, and each limit of a Guardrail.
pub(super) fn explain_guardrails(
    snapshot: &Snapshot,
    operation: &Operation<'_>,
    caller: &CallerInfo,
    steps: &mut Vec<ExplainStep>,
) {
    if let Some(Access::Policies(entry)) = snapshot.access.get(operation.service) {
        for IsolationEntry { guardrail, .. } in &entry.guardrails.isolation {
            let text =
                format_args!("Guardrail `{guardrail}` isolates tenants, and admits this caller");
            steps.step(Stage::Access, text);
        }
    }
    for entry in operation.services(snapshot).filter_map(|service| snapshot.traffic.get(service)) {
        let mut add = |guardrail: &ResourceName, limit: String| {
            let service = &entry.service;
            let text = format_args!("Guardrail `{guardrail}` limits `{service}` to {limit}");
            steps.step(Stage::Access, text);
        };
        let breaker = entry.breaker.as_ref().map(|it| it.value).unwrap_or_default();
        let by = &entry.breaker_guardrails;
        let (what, max, guardrail) = match operation.http {
            Some(_) => ("requests", breaker.max_requests, &by.max_requests),
            None => ("connections", breaker.max_connections, &by.max_connections),
        };
        if let (Some(max), Some(guardrail)) = (max, guardrail) {
            add(guardrail, format!("{max} concurrent {what} in each gateway"));
        }
        let path = operation.http.map(|http| http.path);
        let uncounted = if path.is_some() { Unit::Connections } else { Unit::Requests };
        for limit in entry.rate_limits().iter().filter(|limit| limit.unit != uncounted) {
            if let Some(guardrail) = &limit.guardrail
                && rate::selects(limit, caller, path)
            {
                add(guardrail, rate::describe(limit));
            }
        }
    }
}

/// Adds what the endpoint's gateway does with an allowed request.
pub(super) fn explain_requirements(
    snapshot: &Snapshot,
    operation: &Operation<'_>,
    steps: &mut Vec<ExplainStep>,
) {
    for asked in requirements::authorizers(snapshot, operation) {
        let (service, port) = (&asked.authorizer.service, asked.authorizer.port);
        let lack = match port_protocol(snapshot, service, port.get()) {
            Some(_) => "",
            None => ", which this cluster does not import",
        };
        let text = format_args!("depends on the authorizer `{service}` port {port}{lack}");
        steps.step(Stage::Access, text);
    }
    for (_, filter) in requirements::wasm_filters(snapshot, operation) {
        let text = format_args!("depends on the WebAssembly filter `{}`", filter.name);
        steps.step(Stage::Access, text);
    }
    let mut entries = operation.services(snapshot).filter_map(|it| authorize::entry(snapshot, it));
    if entries.any(|it| it.requirements.caller_header.is_some()) {
        steps.step(Stage::Access, format_args!("X-Forwarded-Client-Cert names the caller"));
    }
}

/// Adds a step for each injected fault that may apply. Returns an error if one of them fails every
/// call.
pub(super) fn explain_faults(
    snapshot: &Snapshot,
    operation: &Operation<'_>,
    caller: &CallerInfo,
    (protocol, time): (AppProtocol, Timestamp),
    steps: &mut Vec<ExplainStep>,
) -> Option<CallError> {
    let caller = (caller, operation.http.as_ref().map(|it| it as &dyn authorize::Headers));
    let matching =
        fault::matching_faults(snapshot, operation.service, operation.backend, caller, time);
    // Datagrams can only be lost.
    for (_, entry, fault) in matching.filter(|(_, _, it)| it.loss || protocol != AppProtocol::Udp) {
        let service = &entry.service;
        let until = fault.until;
        let text = format!(
            "fault injection: {} % of such calls {} until {until}; `rialto fault {service} \
             --stop` ends it",
            fault.percent,
            describe_fault(fault, operation.http.is_some())
        );
        steps.step(Stage::Fault, format_args!("{text}"));
        // Only the first fault that hits applies, so later ones are never reached.
        if fault.percent >= 100 {
            let ends = fault.loss || fault.reset || fault.abort.is_some();
            return ends.then(|| CallError::new(Code::FaultOnDemand, text));
        }
    }
    None
}

fn describe_fault(fault: &FaultEntry, is_http: bool) -> String {
    if fault.loss {
        return "are lost".into();
    }
    let delay = fault.delay.map(|delay| format!("wait {}", duration::format(delay)));
    let end = match fault.abort {
        Some(status) if is_http && !fault.reset => Some(format!("get {status}")),
        abort => (abort.is_some() || fault.reset).then(|| "are reset".to_owned()),
    };
    delay.into_iter().chain(end).collect::<Vec<_>>().join(" and ")
}

/// Explains the fallback that replaces `refusal`, if there is one.
pub(super) fn explain_fallback(
    snapshot: &Snapshot,
    table: &LocalTable,
    (operation, request, draw): (&Operation<'_>, &RouteRequest<'_>, u64),
    caller: Option<CallerInfo>,
    refusal: CallError,
    steps: &mut Vec<ExplainStep>,
) -> Result<(String, Option<CallError>), CallError> {
    let service = operation.service;
    let code = refusal.code;
    let Some(caller) = caller.filter(|_| operation.http.is_some()) else { return Err(refusal) };
    let configured = fallback::find(snapshot, &caller, operation, code);
    let is_grpc = operation.http.is_some_and(|http| {
        let mut types = http.headers.iter().filter(|(name, _)| *name == "content-type");
        types.any(|(_, value)| value.starts_with(b"application/grpc"))
    });
    let is_rpc = crate::choose::port_protocol(snapshot, service, request.port)
        .is_some_and(AppProtocol::is_rpc);
    let (what, outcome) = match configured {
        Some(FallbackEntry::Service(other)) => {
            (format!("`{other}` is tried instead"), format!("to `{other}`, which is tried instead"))
        }
        Some(FallbackEntry::Answer(answer)) if !is_grpc && !is_rpc => {
            let what = format!("{} with the configured response", answer.status);
            (format!("the caller gets {what}"), format!("fallback: {what}"))
        }
        Some(FallbackEntry::Answer(_)) | None => return Err(refusal),
    };
    steps.step(Stage::Cluster, format_args!("{}", refusal.text.replace(SEE_EXPLAIN, "")));
    steps.step(Stage::Fallback, format_args!("{what}, as set by the TrafficPolicy of `{service}`"));
    let Some(FallbackEntry::Service(service)) = configured else { return Ok((outcome, None)) };
    for boundary in crate::choose::boundary::of(snapshot, operation.service) {
        steps.step(Stage::Fallback, format_args!("{boundary}, also for the fallback"));
    }
    // If the fallback cannot be tried, the caller gets the original error.
    let request = RouteRequest { service, ..*request };
    let (backend, port) = choose_backend(snapshot, &request, draw, steps).map_err(|_| refusal)?;
    super::explain_tls(table, (backend, port), AppProtocol::Http, steps);
    let operation = Operation { service, backend, http: operation.http };
    Ok((outcome, super::explain_access(snapshot, Ok(caller), &operation, steps)))
}
