//! `rialto explain`: traces a hypothetical request through the real routing and authorization code.

use std::time::Instant;

use rialto_types::api::{ExplainRequest, ExplainStep, Explanation};
use rialto_types::backend_tls::Trust;
use rialto_types::error::Code;
use rialto_types::id::{ClusterName, ServiceName, Timestamp};
use rialto_types::local::LocalTable;
use rialto_types::resource::service::{AppProtocol, Transport, dns_name};
use rialto_types::snapshot::{ServiceEntry, Snapshot};

use crate::authorize::{AuthzReason, CallerInfo, Operation, audit, authorize, verify_peer_caller};
use crate::choose::{
    self, CallError, DecisionTrace, FlowKind, HttpRequest, RouteRequest, SEE_EXPLAIN, Stage,
};
use crate::health::Health;
use crate::jwt::BearerToken;
use crate::limits;

mod headless;
mod policies;
mod retries;

/// The state that a gateway has besides the snapshot. The control plane does not have it.
#[derive(Debug, Clone, Copy)]
pub struct LocalView<'a> {
    pub table: &'a LocalTable,
    pub health: &'a Health,
}

/// Explains a hypothetical request from `request.from_cluster`, using that cluster's snapshot.
///
/// Without a view, the explanation ends at the backend, because only a gateway can select the
/// cluster.
pub fn explain(
    snapshot: &Snapshot,
    view: Option<LocalView<'_>>,
    request: &ExplainRequest,
    now: (Instant, Timestamp),
    draw: u64,
) -> Explanation {
    explain_entered(snapshot, view, request, now, draw, Ingress::Workload)
}

/// How a call enters its gateway.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Ingress {
    Workload,
    /// An edge reports some errors of requests under another code.
    EdgeRequest(fn(Code) -> Code),
    /// An edge's listener that does not read requests, whatever the backend's port speaks.
    EdgeConnection,
}

/// Like [`explain`], for any way into a gateway.
pub(crate) fn explain_entered(
    snapshot: &Snapshot,
    view: Option<LocalView<'_>>,
    request: &ExplainRequest,
    (now, time): (Instant, Timestamp),
    draw: u64,
    ingress: Ingress,
) -> Explanation {
    let mut steps: Vec<ExplainStep> = Vec::new();
    let result = trace_request(snapshot, view, (request, ingress), (now, time), draw, &mut steps);
    let (outcome, allowed) = match result {
        Ok((outcome, None)) => (outcome, true),
        Ok((outcome, Some(denied))) => {
            (format!("{}: {denied} (else {outcome})", denied.code), false)
        }
        Err(refusal) => {
            let text = refusal.to_string().replace(SEE_EXPLAIN, "");
            let code = match ingress {
                Ingress::EdgeRequest(reported_code) => reported_code(refusal.code),
                Ingress::Workload | Ingress::EdgeConnection => refusal.code,
            };
            (format!("{code}: {text}"), code == Code::NoHealthyEndpoint)
        }
    };
    Explanation { steps, outcome, allowed, gateway: None, revision: snapshot.revision }
}

/// Returns a one-line description of the destination, and the error if the call would be denied.
fn trace_request(
    snapshot: &Snapshot,
    view: Option<LocalView<'_>>,
    (request, ingress): (&ExplainRequest, Ingress),
    (now, time): (Instant, Timestamp),
    draw: u64,
    steps: &mut Vec<ExplainStep>,
) -> Result<(String, Option<CallError>), CallError> {
    if headless::applies(snapshot, request) {
        return headless::trace(snapshot, view, request, (now, time), draw, steps);
    }
    let (port, protocol) = explain_name(snapshot, (request, ingress), steps)?;
    let headers = headers(request);
    let head = http_request(request, protocol, &headers);
    let path = head.path;
    let http = protocol.is_http().then_some(head);
    let server_name = request.server_name.as_deref();
    let flow = flow_kind(http, protocol, server_name);
    let call = RouteRequest { service: &request.service, port, flow, caller: None, excluded: &[] };
    let caller = verify_peer_caller(snapshot, &request.from_cluster, request.caller.clone());
    let filters =
        http.and_then(|http| choose::route_filters(snapshot, &request.service, port, http));
    // Authorization applies to the rewritten path, which is what the service receives.
    let rewritten = filters.and_then(|filters| filters.rewritten_path(path));
    let authz_http =
        http.map(|http| HttpRequest { path: rewritten.as_deref().unwrap_or(path), ..http });
    let check_access = |backend, steps: &mut Vec<ExplainStep>| {
        let operation = Operation { service: &request.service, backend, http: authz_http };
        explain_access(snapshot, caller.clone(), &operation, steps)
    };
    let check_faults = |backend, steps: &mut Vec<ExplainStep>| {
        let operation = Operation { service: &request.service, backend, http: authz_http };
        let caller = caller.as_ref().ok()?;
        policies::explain_faults(snapshot, &operation, caller, (protocol, time), steps)
    };
    let host = format!("{}:{port}", dns_name(&request.service));
    if let Some((status, location)) = filters.and_then(|it| it.redirect(&host, port, &head)) {
        let text = format_args!("the gateway responds {status} with a redirect to {location}");
        steps.step(Stage::Route, text);
        return Ok((format!("redirected to {location}"), None));
    }
    let Some(LocalView { table, health }) = view else {
        let (backend, port) = choose::choose_backend(snapshot, &call, draw, steps)?;
        let denied = check_access(backend, steps).or_else(|| check_faults(backend, steps));
        return Ok((explain_without_gateway(&request.from_cluster, backend, port, steps), denied));
    };
    let choice = match choose::choose_traced(snapshot, table, health, &call, now, draw, steps) {
        Ok(choice) => choice,
        Err(refusal) => {
            let service = &request.service;
            let backend = choose::routed_backend(snapshot, &call, draw).unwrap_or(service);
            check_access(backend, steps).map_or(Ok(()), Err)?;
            let operation = Operation { service, backend: service, http: authz_http };
            let (failed, caller) = ((&operation, &call, draw), caller.ok());
            return policies::explain_fallback(snapshot, table, failed, caller, refusal, steps);
        }
    };
    if matches!(choice.target, choose::RouteTarget::Local { .. }) {
        explain_tls(table, (choice.backend, choice.port), protocol, steps);
    }
    let denied =
        check_access(choice.backend, steps).or_else(|| check_faults(choice.backend, steps));
    if denied.is_none() {
        let policy = snapshot.traffic.get(&request.service);
        retries::explain(http, filters.and_then(|it| it.retry()), policy, now, steps);
    }
    Ok((format!("to `{}` port {}: {}", choice.backend, choice.port, choice.target), denied))
}

/// Describes the destination as far as the control plane knows it.
fn explain_without_gateway(
    cluster: &ClusterName,
    backend: &ServiceName,
    port: u16,
    steps: &mut Vec<ExplainStep>,
) -> String {
    steps.step(Stage::Health, format_args!("Unknown: no gateway of {cluster} responded"));
    format!(
        "to `{backend}` port {port}; no gateway of `{cluster}` responded, so the serving cluster \
         is Unknown"
    )
}

/// Only the endpoint's own cluster knows its policies.
fn explain_tls(
    table: &LocalTable,
    (backend, port): (&ServiceName, u16),
    protocol: AppProtocol,
    steps: &mut Vec<ExplainStep>,
) {
    let tls = table.tls.find(backend, port, protocol.is_http());
    let Some(tls) = tls.filter(|_| protocol != AppProtocol::Udp) else { return };
    let effect = match tls.trust {
        Trust::Nothing => "is invalid, so no connection is made".into(),
        Trust::System | Trust::Bundle(_) => format!("demands TLS to {}", tls.server_name),
    };
    steps.step(Stage::Endpoint, format_args!("BackendTLSPolicy {} {effect}", tls.policy));
}

fn flow_kind<'a>(
    http: Option<HttpRequest<'a>>,
    protocol: AppProtocol,
    server_name: Option<&'a str>,
) -> FlowKind<'a> {
    match (http, protocol) {
        (Some(http), _) => FlowKind::Http(http),
        (None, AppProtocol::Udp) => FlowKind::Udp,
        (None, _) => FlowKind::Tcp { server_name },
    }
}

fn explain_name(
    snapshot: &Snapshot,
    (request, ingress): (&ExplainRequest, Ingress),
    steps: &mut Vec<ExplainStep>,
) -> Result<(u16, AppProtocol), CallError> {
    let (entry, port, protocol) = find_port(snapshot, request)?;
    let dns = dns_name(&request.service);
    let addresses: Vec<String> = entry.virtual_ips.iter().map(ToString::to_string).collect();
    if addresses.is_empty() {
        steps.step(Stage::Name, format_args!("{dns} has no virtual IP in this cluster"));
    } else {
        steps.step(Stage::Name, format_args!("{dns} is {}", addresses.join(", ")));
    }
    explain_hostnames(snapshot, request, steps);
    steps.step(Stage::Name, format_args!("port {port} speaks {}", protocol.as_str()));
    explain_pinning(entry, &request.from_cluster, steps);
    if matches!(ingress, Ingress::EdgeConnection) && protocol.is_http() {
        if protocol.is_declared_http() {
            let text = "the listener carries the connection as TCP, without reading its requests";
            steps.step(Stage::Route, format_args!("{text}"));
        }
        return Ok((port, AppProtocol::Tcp));
    }
    Ok((port, protocol))
}

fn explain_pinning(entry: &ServiceEntry, from: &ClusterName, steps: &mut Vec<ExplainStep>) {
    let Some(pinning) = &entry.stateful.pinning else { return };
    let only = pinning.cluster_for(from);
    let lacks = if entry.clusters.contains_key(only) { "" } else { ", which does not export it" };
    let text = format_args!("failover is disabled: callers in {from} always use {only}{lacks}");
    steps.step(Stage::Name, text);
}

/// The service and the port that the request names, by default its first port.
fn find_port<'a>(
    snapshot: &'a Snapshot,
    request: &ExplainRequest,
) -> Result<(&'a ServiceEntry, u16, AppProtocol), CallError> {
    let service = &request.service;
    let zone = snapshot.services.get(service);
    let udp = || zone.into_iter().flat_map(|entry| &entry.udp_ports).map(|port| port.port.get());
    let tcp = || zone.into_iter().flat_map(|entry| &entry.ports).map(|port| port.port.get());
    let port = request.port.or_else(|| tcp().chain(udp()).next()).unwrap_or(0);
    let is_udp = request.udp || (!tcp().any(|it| it == port) && udp().any(|it| it == port));
    let transport = if is_udp { Transport::Udp } else { Transport::Tcp };
    let entry = choose::find_service(snapshot, service, transport, port)?;
    let protocol = match transport {
        Transport::Tcp => choose::port_protocol(snapshot, service, port).unwrap_or_default(),
        Transport::Udp => AppProtocol::Udp,
    };
    Ok((entry, port, protocol))
}

fn http_request<'a>(
    request: &'a ExplainRequest,
    protocol: AppProtocol,
    headers: &'a [(&'a str, &'a [u8])],
) -> HttpRequest<'a> {
    let path = request.path.as_deref().unwrap_or("/");
    let (path, query) =
        path.split_once('?').map_or((path, None), |(path, query)| (path, Some(query)));
    let method = if protocol.is_rpc() { "POST" } else { "GET" };
    HttpRequest::new(request.method.as_deref().unwrap_or(method), path, query, headers)
}

/// Adds the service's names outside `clusterset.local`, and whether callers here can use them.
fn explain_hostnames(snapshot: &Snapshot, request: &ExplainRequest, steps: &mut Vec<ExplainStep>) {
    let cluster = &request.from_cluster;
    let mut hosts = snapshot.hosts.values().filter(|host| host.service == request.service);
    for host in hosts.by_ref().take(limits::ALIAS_HOSTNAMES_MAX) {
        let text = match (host.external, host.applies_in(cluster)) {
            (true, true) => {
                "is an external server; its name resolves to the same virtual IP".into()
            }
            (true, false) => format!(
                "is an external server; callers in {cluster} that use this name connect directly, \
                 and no policy applies to them"
            ),
            (false, true) if host.is_cluster_local() => {
                "leads here too; in Kubernetes, only while the cluster has no ready pod".into()
            }
            (false, true) => "resolves to the same virtual IP".into(),
            (false, false) => format!("does not lead here: its ServiceAlias omits {cluster}"),
        };
        steps.step(Stage::Name, format_args!("{} {text}", host.hostname));
    }
    if let more @ 1.. = hosts.count() {
        steps.step(Stage::Name, format_args!("and {more} more names"));
    }
}

fn headers(request: &ExplainRequest) -> Vec<(&str, &[u8])> {
    let headers = request.headers.iter();
    headers.map(|(name, value)| (name.as_str(), value.as_bytes())).collect()
}

/// Adds the step of authorization. Returns the error if the call is denied.
fn explain_access(
    snapshot: &Snapshot,
    caller: Result<CallerInfo, CallError>,
    operation: &Operation<'_>,
    steps: &mut Vec<ExplainStep>,
) -> Option<CallError> {
    let allowed = caller.and_then(|caller| {
        let verdict = authorize(snapshot, &caller, operation);
        if verdict.reason == AuthzReason::NoCertificate {
            let proven = CallerInfo { has_certificate: true, ..caller.clone() };
            let verdict = authorize(snapshot, &proven, operation);
            steps
                .step(Stage::Access, format_args!("with a certificate for this caller, {verdict}"));
        }
        if verdict.code() == Some(Code::JwtRequired) {
            let http = operation.http.map(|it| HttpRequest { token: BearerToken::ASSUMED, ..it });
            let with_token = authorize(snapshot, &caller, &Operation { http, ..*operation });
            let assuming = "tokens are not verified here; with a valid token and suitable claims";
            steps.step(Stage::Access, format_args!("{assuming}, {with_token}"));
        }
        verdict.to_error(&caller).map_or(Ok((verdict.to_string(), caller)), Err)
    });
    match &allowed {
        Ok((text, caller)) => {
            steps.step(Stage::Access, format_args!("{text}"));
            policies::explain_guardrails(snapshot, operation, caller, steps);
            explain_audit(snapshot, caller, operation, steps);
            policies::explain_requirements(snapshot, operation, steps);
        }
        Err(refusal) => steps.step(Stage::Access, format_args!("{refusal}")),
    }
    allowed.err()
}

/// Adds what the policies in audit mode would do to an allowed call, if there are any.
fn explain_audit(
    snapshot: &Snapshot,
    caller: &CallerInfo,
    operation: &Operation<'_>,
    steps: &mut Vec<ExplainStep>,
) {
    if let Some(denial) = audit(snapshot, caller, operation) {
        steps.step(Stage::Access, format_args!("audit mode: would be denied: {denial}"));
    } else if operation
        .services(snapshot)
        .any(|service| snapshot.access_audit.contains_key(service))
    {
        steps.step(Stage::Access, format_args!("audit mode: would still be allowed"));
    }
}

#[cfg(test)]
mod tests;
