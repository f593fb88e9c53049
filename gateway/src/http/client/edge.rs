//! The edge stage of a request: health path, rate limit, the Gateway's route, and forwarding
//! headers. Its result is a request to one service, which continues like any other.

use std::borrow::Cow;
use std::net::IpAddr;
use std::time::Duration;

use bytes::BytesMut;
use rialto_core::choose::{self, CallError, RouteFilters};
use rialto_core::edge::{self, Destination, EdgeAction, RequestDecision};
use rialto_core::refusal::Rejection;
use rialto_types::error::Code;
use rialto_types::route::{HeaderField, HeaderModifier, Scheme};

use super::ClientInfo;
use super::attempt::RequestAbort;
use super::filters::{RouteResponse, request_changes};
use crate::edge::{EdgeClient, EdgeView, refusal_reason};
use crate::http::error::CodecError;
use crate::http::forwarded::{self, ForwardedHeaders};
use crate::http::head::{HttpVersion, RequestHead};
use crate::http::hop::{self, RequestChanges};
use crate::http::local_response::LocalResponse;
use crate::http::policy::http_request;
use crate::observe::FlowInfo;
use crate::shared::Tables;

/// A request that a rule of the Gateway has sent to a backend.
pub(super) struct EdgeRequest<'a> {
    /// The client, as if it had connected to the backend.
    pub(super) downstream: ClientInfo<'a>,
    /// The head with the forwarding headers, after the rule's filters.
    pub(super) head: RequestHead,
    pub(super) filters: RouteFilters<'a>,
    pub(super) timeout: Option<Duration>,
    pub(super) response_headers: Option<Cow<'a, HeaderModifier>>,
    /// Selects the mirrors.
    pub(super) draw: u64,
}

impl<'a> EdgeRequest<'a> {
    /// The error is the edge's own response. The result is boxed, so that the futures of east-west
    /// requests do not contain it.
    pub(super) fn route(
        client: &EdgeClient,
        tables: &'a Tables,
        head: &RequestHead,
        flow: &mut FlowInfo,
    ) -> Result<Box<Self>, RequestAbort> {
        let view = tables.edge.as_deref().expect("an edge listens only once it has a table");
        let (address, scheme) = client_of(view, client, head);
        flow.set_client_address(address);
        if view.router.is_health_check(head.method(), head.path()) {
            return Err(RequestAbort::Route(health_response(view, tables)));
        }
        let invalid = |error| RequestAbort::Local(LocalResponse::from_error(error));
        let host = head.host().and_then(|host| std::str::from_utf8(host).ok());
        let host = host.ok_or_else(|| invalid(CodecError::HostMissing))?;
        flow.update_edge(|record| record.host = Some(host.to_owned()));
        view.admit_request(address).map_err(rate_limited)?;

        let forwarded = ForwardedHeaders::new(address, scheme, host);
        let forwarded = forwarded.fields();
        // Rules match on what the service will get, never on what a client has forged.
        let own = head.headers().end_to_end().filter(|it| !forwarded::is_reserved(it.0.as_bytes()));
        let headers: Vec<(&str, &[u8])> = own.chain(forwarded).collect();
        let request = http_request(head, &headers);
        let draw = rand::random();
        let decision = view.router.route_request(client.connection(), host, request, draw);
        let RequestDecision { listener, rule, filters, timeout, action } =
            decision.map_err(refused)?;
        // The port's protocol may have changed since the client connected.
        if listener.protocol.is_tls() != client.tls.is_some() {
            return Err(refused(CallError::new(Code::Misdirected, "open a new connection")));
        }
        flow.update_edge(|record| record.rule = Some(rule.to_owned()));
        let Destination { service, port } = destination(action, filters, &request)?;

        let changes = RequestChanges { forwarded: &forwarded, ..request_changes(&filters, head) };
        let mut bytes = BytesMut::new();
        hop::write_request(head, b"", &changes, &mut bytes);
        let filtered = RequestHead::parse(bytes.freeze()).map_err(invalid)?;
        flow.set_edge_backend(service.clone(), port);
        // A browser's choice of HTTP/2 says nothing about the backend, but gRPC needs it.
        let is_http2 = head.version() == HttpVersion::Http2 && head.is_grpc();
        let scheme = if client.tls.is_some() { Scheme::Https } else { Scheme::Http };
        let listener = Some((scheme, client.port));
        Ok(Box::new(Self {
            downstream: ClientInfo { address, service, endpoint: None, port, is_http2, listener },
            head: filtered,
            filters,
            timeout,
            response_headers: filters.response_headers(&request),
            draw,
        }))
    }

    /// Applies the rule's response headers, such as those of CORS, to a response that the outbound
    /// path has generated.
    pub(super) fn adapt_response(&self, abort: &mut RequestAbort) {
        if let RequestAbort::Local(response) = abort
            && let code = edge::http_error_code(response.code)
            && code != response.code
            && response.fallback.is_none()
        {
            let text = std::mem::take(&mut response.text);
            *response = error_response(CallError::new(code, text));
        }
        let Some(changes) = &self.response_headers else { return };
        if let RequestAbort::Local(LocalResponse { headers, .. })
        | RequestAbort::Route(RouteResponse { headers, .. }) = abort
        {
            headers.retain(|field| !changes.replaces(field.name.as_bytes()));
            headers.extend(changes.headers_to_write().cloned());
        }
    }
}

/// The client's address and scheme, which a trusted proxy may report.
fn client_of(view: &EdgeView, client: &EdgeClient, head: &RequestHead) -> (IpAddr, &'static str) {
    let own_scheme = if client.tls.is_some() { "https" } else { "http" };
    if !edge::trusts_forwarded_headers(view.settings(), client.peer) {
        return (client.peer, own_scheme);
    }
    let forwarded_for = header_values(head, "x-forwarded-for").into_iter();
    let scheme = header_values(head, "x-forwarded-proto").pop().and_then(forwarded::parse_scheme);
    (
        edge::client_address(view.settings(), client.peer, forwarded_for),
        scheme.unwrap_or(own_scheme),
    )
}

fn header_values<'h>(head: &'h RequestHead, wanted: &str) -> Vec<&'h [u8]> {
    let named = head.headers().end_to_end().filter(|(name, _)| name.eq_ignore_ascii_case(wanted));
    named.map(|(_, value)| value).collect()
}

fn health_response(view: &EdgeView, tables: &Tables) -> RouteResponse {
    let is_out =
        view.state.is_stopping() || edge::is_drained(&tables.snapshot, &tables.local.cluster);
    let headers = vec![HeaderField { name: "cache-control".into(), value: "no-store".into() }];
    RouteResponse { status: if is_out { 503 } else { 200 }, headers }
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
        EdgeAction::Preflight(headers) => {
            RequestAbort::Route(RouteResponse { status: 204, headers })
        }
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
    let text = "this address sends too many requests";
    let rejection = Rejection::new(Code::LimitReached, "client_rate", text);
    RequestAbort::Local(Rejection { retry_after: Some(wait), ..rejection }.into())
}
