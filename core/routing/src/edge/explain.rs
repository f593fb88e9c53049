//! `rialto explain` for an edge: the edge's own decision, then the call that it makes.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use rialto_types::api::{ExplainRequest, ExplainStep, Explanation};
use rialto_types::edge::{EdgeExplainRequest, EdgeExplanation, ListenerProtocol};
use rialto_types::error::Code;
use rialto_types::id::{SpiffeId, Timestamp};
use rialto_types::resource::route::HeaderModifier;
use rialto_types::resource::service::Transport;
use rialto_types::snapshot::Snapshot;

use super::router::{
    Destination, EdgeAction, EdgeConnection, EdgeRouter, RequestDecision, http_error_code,
};
use super::view::health_failure;
use crate::choose::{CallError, DecisionTrace, HttpRequest, Stage, port_protocol};
use crate::explain::{Ingress, LocalView, explain_entered};

/// What keeps a running edge from serving its table.
#[derive(Debug, Default)]
pub struct ListenerFaults {
    pub unbound_ports: BTreeSet<(Transport, u16)>,
    /// The names of the listeners whose certificate files cannot be loaded.
    pub without_certificate: BTreeSet<String>,
}

/// How the edge stage ends.
enum EdgeOutcome {
    Call(Box<ExplainRequest>),
    Response(String),
}

/// Explains a hypothetical request at an edge whose calls have the identity `caller`. `snapshot`
/// and `view` are the edge's views, which have its local Services.
pub fn explain(
    (router, faults): (&EdgeRouter, &ListenerFaults),
    (snapshot, view): (&Snapshot, LocalView<'_>),
    caller: &SpiffeId,
    request: &EdgeExplainRequest,
    (now, time): (Instant, Timestamp),
    draw: u64,
) -> EdgeExplanation {
    let mut explainer =
        Explainer { router, faults, snapshot, view, caller, request, now, steps: Vec::new() };
    let result = explainer.trace(draw);
    let mut steps: Vec<ExplainStep> = Vec::new();
    steps.step(Stage::Listener, format_args!("the caller is the edge gateway `{caller}`"));
    steps.extend(explainer.steps);
    let mut namespaces =
        BTreeSet::from_iter(router.table().rules.iter().filter_map(|it| it.namespace()));
    let (outcome, allowed) = match result {
        Ok(EdgeOutcome::Call(call)) => {
            namespaces.insert(call.service.namespace.clone());
            let ingress = match call.method {
                Some(_) => Ingress::EdgeRequest(http_error_code),
                None => Ingress::EdgeConnection,
            };
            let rest = explain_entered(snapshot, Some(view), &call, (now, time), draw, ingress);
            // An edge resolves no DNS name.
            steps.extend(rest.steps.into_iter().filter(|it| it.stage != Stage::Name.as_str()));
            (rest.outcome, rest.allowed)
        }
        Ok(EdgeOutcome::Response(outcome)) => (outcome, true),
        Err(error) => (format!("{}: {error}", error.code), false),
    };
    let revision = snapshot.revision;
    let explanation = Explanation { steps, outcome, allowed, gateway: None, revision };
    EdgeExplanation { explanation, namespaces }
}

struct Explainer<'a> {
    router: &'a EdgeRouter,
    faults: &'a ListenerFaults,
    snapshot: &'a Snapshot,
    view: LocalView<'a>,
    caller: &'a SpiffeId,
    request: &'a EdgeExplainRequest,
    now: Instant,
    steps: Vec<ExplainStep>,
}

impl Explainer<'_> {
    fn trace(&mut self, draw: u64) -> Result<EdgeOutcome, CallError> {
        let Self { router, request, .. } = *self;
        let port = request.port;
        let transport = if request.udp { Transport::Udp } else { Transport::Tcp };
        let Some(protocol) = router.port_protocol(transport, port) else {
            let text = format!(
                "Gateway {} has no accepted listener on port {port}; see its status",
                router.table().gateway
            );
            return Err(CallError::new(Code::RouteUnmatched, text));
        };
        if self.faults.unbound_ports.contains(&(transport, port)) {
            let text = format!("the edge cannot listen on port {port}; `rialto check` says why");
            return Err(CallError::new(Code::RouteUnmatched, text));
        }
        let name = request.server_name.as_deref().or(request.host.as_deref());
        let server_name = name.filter(|_| protocol.is_tls());
        let connection = EdgeConnection { transport, port, server_name, client: None };
        let protocol = if protocol.is_tls() { self.handshake(connection)? } else { protocol };
        if protocol.is_http() {
            return self.trace_request(connection, draw);
        }
        let destination = router.route_connection_traced(connection, draw, &mut self.steps)?;
        let server_name = server_name.filter(|_| protocol == ListenerProtocol::TlsPassthrough);
        let server_name = server_name.map(Into::into);
        Ok(EdgeOutcome::Call(Box::new(ExplainRequest { server_name, ..self.call(destination) })))
    }

    fn handshake(&self, connection: EdgeConnection<'_>) -> Result<ListenerProtocol, CallError> {
        let text = match self.router.listener(connection) {
            None => "the TLS handshake fails: no listener serves this server name".to_owned(),
            Some(it) if it.protocol.terminates_tls() && it.certificates.is_empty() => format!(
                "the TLS handshake fails: listener {} has no certificate; see the Gateway's status",
                it.name
            ),
            Some(it) if self.faults.without_certificate.contains(&it.name) => format!(
                "the TLS handshake fails: the edge cannot load the certificate of listener {}; \
                 `rialto check` says why",
                it.name
            ),
            Some(listener) => return Ok(listener.protocol),
        };
        Err(CallError::new(Code::RouteUnmatched, text))
    }

    fn trace_request(
        &mut self,
        connection: EdgeConnection<'_>,
        draw: u64,
    ) -> Result<EdgeOutcome, CallError> {
        let Self { router, request, .. } = *self;
        let host = request.host.as_deref().or(connection.server_name).unwrap_or_default();
        let target = request.path.as_deref().unwrap_or("/");
        let (path, query) = target.split_once('?').map_or((target, None), |(a, b)| (a, Some(b)));
        let method = request.method.as_deref().unwrap_or("GET");
        if router.is_health_check(method, path) {
            let failure = health_failure(router.table(), self.snapshot, self.view, self.now);
            let state = failure.map_or("succeeds".into(), |why| format!("fails: {why}"));
            return Ok(EdgeOutcome::Response(format!("the edge's health check {state}")));
        }
        let given = request.headers.iter().filter(|(name, _)| !name.eq_ignore_ascii_case("host"));
        let given = given.map(|(name, value)| (name.as_str(), value.as_bytes()));
        let headers: Vec<(&str, &[u8])> = given.chain([("host", host.as_bytes())]).collect();
        let http = HttpRequest::new(method, path, query, &headers);
        let decision =
            router.route_request_traced(connection, host, http, draw, &mut self.steps)?;
        let destination = match decision.action.clone() {
            EdgeAction::Forward(destination) => destination,
            EdgeAction::Redirect { status, location } => {
                let text = format_args!("the edge responds {status} with a redirect to {location}");
                self.steps.step(Stage::Route, text);
                return Ok(EdgeOutcome::Response(format!("redirected to {location}")));
            }
            EdgeAction::Preflight(_) => {
                return Ok(EdgeOutcome::Response("the edge responds to the preflight".into()));
            }
            EdgeAction::Fail(error) => return Err(error),
        };
        self.trace_guards(&decision)?;
        let filters = decision.filters;
        let mut call = self.call(destination);
        let path = filters.rewritten_path(path).unwrap_or_else(|| path.into());
        call.path = Some(query.map_or_else(|| path.clone(), |query| format!("{path}?{query}")));
        call.method = Some(method.into());
        for (name, value) in filtered_headers(&request.headers, filters.request_headers()) {
            let joined = call.headers.entry(name.to_ascii_lowercase()).or_default();
            let separator = if joined.is_empty() { "" } else { "," };
            joined.extend([separator, value]);
        }
        call.headers.insert("host".into(), filters.rewritten_host().unwrap_or(host).into());
        Ok(EdgeOutcome::Call(Box::new(call)))
    }

    fn trace_guards(&mut self, decision: &RequestDecision<'_>) -> Result<(), CallError> {
        for provider in self.router.providers(decision) {
            let (issuer, audiences) = (&provider.issuer, &provider.audiences);
            let text = format_args!("the client needs a token of {issuer} for {audiences:?}");
            self.steps.step(Stage::Access, text);
        }
        let authorizer = decision.guards.authorizer.as_ref().and_then(|it| it.target.in_view());
        let Some((service, port)) = authorizer else { return Ok(()) };
        if port_protocol(self.snapshot, &service, port).is_none() {
            let text = format!(
                "this cluster does not import the authorizer {service} port {port}; export it"
            );
            return Err(CallError::new(Code::ClientDenied, text));
        }
        let text = format_args!("the result depends on the authorizer {service} port {port}");
        self.steps.step(Stage::Access, text);
        Ok(())
    }

    fn call(&self, destination: Destination<'_>) -> ExplainRequest {
        ExplainRequest {
            endpoint: None,
            from_cluster: self.view.table.cluster.clone(),
            caller: Some(self.caller.clone()),
            service: destination.service.clone(),
            port: Some(destination.port),
            method: None,
            path: None,
            headers: BTreeMap::new(),
            udp: self.request.udp,
            server_name: None,
            gateway: None,
        }
    }
}

fn filtered_headers<'a>(
    headers: &'a BTreeMap<String, String>,
    modifier: Option<&'a HeaderModifier>,
) -> impl Iterator<Item = (&'a str, &'a str)> {
    let given = headers.iter().map(|(name, value)| (name.as_str(), value.as_str()));
    let kept =
        given.filter(move |(name, _)| !modifier.is_some_and(|it| it.replaces(name.as_bytes())));
    let added = modifier.into_iter().flat_map(HeaderModifier::headers_to_write);
    kept.chain(added.map(|field| (field.name.as_str(), field.value.as_str())))
}
