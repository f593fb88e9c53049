//! The edge's stage of the request pipeline: health path, rate limit, forwarding headers and the
//! Gateway's rule. Its result is a request to one service, which continues like any other.

use std::net::IpAddr;
use std::rc::Rc;
use std::time::Duration;

use rialto_gateway_http::authorizer::CALLER_HEADER;
use rialto_gateway_io::clock;
use rialto_gateway_telemetry::access_log::EdgeRecord;
use rialto_routing::choose::{self, CallError, RouteFilters};
use rialto_routing::edge::{
    self, Destination, EdgeAction, EdgeConnection, RequestDecision, RouteLoss,
};
use rialto_routing::explain::LocalView;
use rialto_routing::failure::refusal::Rejection;
use rialto_types::edge::Authorizer;
use rialto_types::edge::ListenerProtocol;
use rialto_types::error::Code;
use rialto_types::resource::route::HeaderField;

use super::{EdgeClient, EdgeView, forwarded, refusal_reason, revocation};
use crate::call::permit::{Grant, Revocation};
use crate::http::pipeline::{
    Authorization, ClientInfo, Ended, Request, RequestAbort, RouteResponse, Stage, Step,
};
use crate::http::{CodecError, HttpVersion, LocalResponse, RequestHead, http_request};
use crate::limits;
use crate::observe::FlowInfo;
use crate::shared::{Tables, WorkerState};

impl Stage for EdgeClient {
    fn on_start(&self, _: &WorkerState, _: Option<&RequestHead>, flow: &mut FlowInfo) {
        Grant::on_start(self, flow);
    }

    fn on_request<'a>(&'a self, request: &mut Request<'a>, flow: &mut FlowInfo) -> Step {
        let Request { tables, received, .. } = *request;
        let view = EdgeView::of(tables);
        let (address, scheme) = client_of(view, self, received);
        flow.set_client_address(address);
        if view.router.is_health_check(received.method(), received.path()) {
            return Err(RequestAbort::Route(health_response(view, tables, &request.http.shared)));
        }
        let host = host_of(received).ok_or(CodecError::HostMissing)?;
        // It already holds the server name, which is usually the same.
        host.clone_into(record(flow).host.get_or_insert_default());
        view.admit_request(address).map_err(rate_limited)?;
        check_hops(received)?;
        advertise_http3(view, self.port, host, request);
        let certificate = self.certificate(view).map_err(|_| {
            let text = "the connection has no valid client certificate";
            RequestAbort::Reset(Rejection::new(Code::ClientDenied, "client_certificate", text))
        })?;
        // Rules match on what the service will get, never on what a client has forged.
        record(flow).request_id = Some(request.edit_head(|head| {
            forwarded::replace(head, address, scheme, host);
            certificate.inspect(|it| head.add_header(CALLER_HEADER, it.as_bytes()));
            forwarded::ensure_request_id(head)
        }));
        let head = request.head;
        let headers = head.headers().collect_end_to_end();
        let http = http_request(head, &headers);
        let connection = EdgeConnection { client: Some(address), ..self.connection() };
        let decision =
            view.router.route_request(connection, host, http, rand::random()).map_err(refused)?;
        view.admit_routed(&decision, address).map_err(rate_limited)?;
        view.router.providers(&decision).for_each(|it| request.require_token(it));
        request.body_bytes_max = view.router.body_bytes_max(&decision);
        for (name, rules) in view.router.client_rules(&decision) {
            let owned =
                rules.wasm_filters.iter().map(|it| (view.router.table().owner_of(name), it));
            request.wasm_filters.extend(owned);
        }
        let RequestDecision { listener, rule, filters, rule_filters, timeout, action, guards } =
            decision;
        request.authorization =
            guards.authorizer.as_deref().map(|it| authorization(it, rule, request.head));
        // The port's protocol may have changed since the client connected.
        if listener.protocol.is_tls() != self.is_tls {
            return Err(refused(CallError::new(Code::Misdirected, "open a new connection")));
        }
        record(flow).rule = Some(rule.to_owned());
        let Destination { service, port } = destination(action, filters, &http)?;
        request.add_mirrors(rule_filters)?;
        request.apply_filters(filters, &http)?;
        request.retry = filters.retry();
        request.timeout = timeout;
        request.attempt_timeout = filters.attempt_timeout();

        flow.set_service(service.clone(), port);
        record(flow).is_forwarded = true;
        // A browser's choice of HTTP/2 says nothing about the backend, but gRPC needs it.
        let is_http2 = received.version() == HttpVersion::Http2 && received.is_grpc();
        let listener = Some(view.router.dialled(listener, &http));
        request.downstream =
            ClientInfo { address, service, port, is_http2, listener, ..request.downstream };
        Ok(())
    }

    /// Derives again what the rule matched on, so that an open request stores nothing for this.
    fn recheck(&self, request: &Request<'_>, tables: &Tables) -> Result<(), Revocation> {
        let ClientInfo { service, port, .. } = request.downstream;
        let host = host_of(request.received).unwrap_or_default();
        let (address, scheme) = client_of(EdgeView::of(request.tables), self, request.received);
        let mut head = request.received.clone();
        forwarded::replace(&mut head, address, scheme, host);
        forwarded::ensure_request_id(&mut head);
        let certificate = self.certificate(EdgeView::of(tables)).map_err(revocation)?;
        certificate.inspect(|it| head.add_header(CALLER_HEADER, it.as_bytes()));
        let headers = head.headers().collect_end_to_end();
        let http = http_request(&head, &headers);
        let backend = Destination { service, port };
        let router = &EdgeView::of(tables).router;
        let connection = EdgeConnection { client: Some(address), ..self.connection() };
        let was_asked = request.authorization.is_some();
        if !router.has_passed_guards(connection, host, http, was_asked, |it| request.has_token(it))
        {
            return Err(revocation(RouteLoss::Withdrawn));
        }
        let protocol = if self.is_tls { ListenerProtocol::Https } else { ListenerProtocol::Http };
        router.recheck_request(connection, protocol, host, http, backend).map_err(revocation)
    }

    fn on_end(&self, _: &Request<'_>, ended: &mut Ended<'_>) {
        if let Err(RequestAbort::Local(response)) = ended.outcome
            && let code = edge::http_error_code(response.code)
            && code != response.code
            && response.fallback.is_none()
        {
            let error = CallError::new(code, std::mem::take(&mut response.text));
            let headers = std::mem::take(&mut response.headers);
            *response = LocalResponse { headers, ..error_response(error) };
        }
    }
}

fn authorization<'a>(
    authorizer: &'a Authorizer,
    rule: &'a str,
    asked: &'a RequestHead,
) -> Rc<Authorization<'a>> {
    let (service, port) = authorizer.target.in_view().expect("a table has only valid authorizers");
    Rc::new(Authorization { service, port, options: &authorizer.options, asked, rule })
}

/// RFC 7838. The listener's port may differ from the one that the client dialled.
fn advertise_http3(view: &EdgeView, port: u16, host: &str, request: &mut Request<'_>) {
    if view.http3_ports.contains(&port) {
        let port = host.rsplit_once(':').and_then(|(_, it)| it.parse().ok()).unwrap_or(443_u16);
        let header = HeaderField { name: "alt-svc".into(), value: format!("h3=\":{port}\"") };
        request.response_headers.get_or_insert_default().to_mut().set.push(header);
    }
}

fn check_hops(received: &RequestHead) -> Step {
    if forwarded::earlier_hops(received) >= limits::EDGE_HOPS_MAX {
        let text = "the route's backend leads back to an edge; give it the server's own address";
        return Err(RequestAbort::Local(LocalResponse::new(
            Code::RouteWithoutBackend,
            "loop",
            text,
        )));
    }

    Ok(())
}

fn record(flow: &mut FlowInfo) -> &mut EdgeRecord {
    flow.edge.as_mut().expect("set when the flow starts")
}

fn host_of(head: &RequestHead) -> Option<&str> {
    str::from_utf8(head.host()?).ok()
}

/// The client's address and scheme, which a trusted proxy may report.
fn client_of(view: &EdgeView, client: &EdgeClient, head: &RequestHead) -> (IpAddr, &'static str) {
    let own_scheme = if client.is_tls { "https" } else { "http" };
    if !edge::trusts_forwarded_headers(view.settings(), client.peer) {
        return (client.peer, own_scheme);
    }
    let forwarded_for = Vec::from_iter(head.headers().values("x-forwarded-for")).into_iter();
    let scheme =
        head.headers().values("x-forwarded-proto").last().and_then(forwarded::parse_scheme);
    (
        edge::client_address(view.settings(), client.peer, forwarded_for),
        scheme.unwrap_or(own_scheme),
    )
}

fn health_response(view: &EdgeView, tables: &Tables, shared: &WorkerState) -> RouteResponse {
    let local = LocalView { table: &tables.local, health: &shared.health.state.borrow() };
    let now = clock::coarse();
    let is_out = view.state.is_stopping()
        || edge::health_failure(view.router.table(), &tables.snapshot, local, now).is_some();
    let headers = vec![HeaderField { name: "cache-control".into(), value: "no-store".into() }];
    RouteResponse::new(if is_out { 503 } else { 200 }, headers)
}

/// The backend, or the response with which the rule ends the request.
fn destination<'a>(
    action: EdgeAction<'a>,
    filters: RouteFilters<'_>,
    request: &choose::HttpRequest<'_>,
) -> Result<Destination<'a>, RequestAbort> {
    Err(match action {
        EdgeAction::Forward(destination) => return Ok(destination),
        EdgeAction::Redirect { status, location } => {
            let headers = filters.local_reply_headers(request);
            RequestAbort::Route(RouteResponse::redirect(status, location, headers))
        }
        EdgeAction::Preflight(headers) => RequestAbort::Route(RouteResponse::new(204, headers)),
        EdgeAction::Fail(error) => RequestAbort::Local(LocalResponse {
            headers: filters.local_reply_headers(request),
            ..error_response(error)
        }),
    })
}

fn refused(error: CallError) -> RequestAbort {
    RequestAbort::Local(error_response(error))
}

fn error_response(error: CallError) -> LocalResponse {
    LocalResponse::new(error.code, refusal_reason(&error), error.text)
}

fn rate_limited(wait: Duration) -> RequestAbort {
    let text = "the request exceeds a rate limit of the edge";
    let rejection = Rejection::new(Code::LimitReached, "client_rate", text);
    RequestAbort::Local(Rejection { retry_after: Some(wait), ..rejection }.into())
}
