//! Applies one service's route to a request: filters, session persistence, retries and mirrors.
//! Both the original service and its fallback use this path.

use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use rialto_core::choose::{self, RouteFilters};
use rialto_core::retry::{Retries, RetryKind};
use rialto_wire::identity;

use super::attempt::{OutboundRequest, RequestAbort, RequestIo};
use super::filters::{headers_for_routes, request_changes, route_filters, route_response};
use super::{ClientInfo, default_host, mirror};
use crate::call::outbound::Outbound;
use crate::call::select::TargetQuery;
use crate::http::exchange::{RequestOptions, Response};
use crate::http::head::RequestHead;
use crate::http::local_response::LocalResponse;
use crate::http::policy::{self, http_request};
use crate::http::transport::{ChunkSink, ChunkSource};
use crate::http::{HttpContext, hop};
use crate::jwt::RequestToken;
use crate::observe::FlowInfo;
use crate::shared::Tables;

pub(super) struct RoutedRequest<'a> {
    pub(super) http: &'a Rc<HttpContext>,
    pub(super) tables: &'a Rc<Tables>,
    pub(super) downstream: ClientInfo<'a>,
    /// The head as received, which routes match on.
    original: &'a RequestHead,
    headers: Vec<(&'a str, &'a [u8])>,
    changes: Option<RouteFilters<'a>>,
    /// The head after filters, parsed again so that policies evaluate what the service gets.
    filtered: Option<Box<RequestHead>>,
    /// The rule of the Gateway that sent the request here, and its timeout.
    pub(super) edge_rule: Option<(RouteFilters<'a>, Option<Duration>)>,
}

impl<'a> RoutedRequest<'a> {
    /// Applies the route's filters. Also returns the encoded head to forward.
    pub(super) fn new(
        http: &'a Rc<HttpContext>,
        tables: &'a Rc<Tables>,
        downstream: ClientInfo<'a>,
        original: &'a RequestHead,
    ) -> Result<(Self, Bytes), RequestAbort> {
        let headers = headers_for_routes(tables, downstream, original);
        let request = http_request(original, &headers);
        let changes = route_filters(tables, downstream, request);
        if let Some(response) =
            route_response(tables, downstream, changes.as_ref(), (original, request))
        {
            return Err(RequestAbort::Route(response));
        }
        let default_host = default_host(original, downstream.service);
        let filters = changes.map(|it| request_changes(&it, original)).unwrap_or_default();
        let bytes = hop::encode_request(original, default_host.as_bytes(), &filters);
        let filtered = changes
            .filter(RouteFilters::modifies_request)
            .map(|_| RequestHead::parse(bytes.clone()).map(Box::new))
            .transpose()
            .map_err(|it| RequestAbort::Local(LocalResponse::from_error(it)))?;
        let edge_rule = None;
        let routed =
            Self { http, tables, downstream, original, headers, changes, filtered, edge_rule };
        Ok((routed, bytes))
    }

    /// The request head after filters.
    pub(super) fn head(&self) -> &RequestHead {
        self.filtered.as_deref().unwrap_or(self.original)
    }

    /// The edge's rule and then the service's. The first retry policy applies, and the shortest
    /// timeouts.
    fn rules(&self) -> impl Iterator<Item = RouteFilters<'a>> + use<'a> {
        self.edge_rule.map(|(filters, _)| filters).into_iter().chain(self.changes)
    }

    /// The timeout in addition to that of the service's route.
    fn timeout(&self) -> Option<Duration> {
        let of_edge = self.edge_rule.and_then(|(_, timeout)| timeout);
        self.head().grpc_timeout().into_iter().chain(of_edge).min()
    }

    /// Sends the request through the outbound loop, and to the fallback if the service is
    /// unavailable. For a fallback, `options` include the response filters of the original route.
    pub(super) async fn send<R: ChunkSource, W: ChunkSink>(
        &self,
        flow: &mut FlowInfo,
        options: RequestOptions<'_>,
        io: &mut RequestIo<'_, '_, '_, R, W>,
    ) -> Result<Response, RequestAbort> {
        let Self { http, tables, downstream, changes, .. } = *self;
        let head = self.head();
        let request = http_request(self.original, &self.headers);
        let draw = rand::random();
        // Boxed, because few routes have sessions.
        let session =
            changes.and_then(|it| it.session(&request, identity::now(), draw).map(Box::new));
        let mut filters = changes.and_then(|it| it.response_headers(&request));
        if let (Some(inner), Some(outer)) = (&mut filters, options.changes) {
            inner.to_mut().append(outer);
        }
        let options = RequestOptions { changes: filters.as_deref().or(options.changes), ..options };
        let budget = http.retry_budget.for_service(tables.view(), downstream.service);
        budget.deposit();
        let route = self.rules().find_map(|it| it.retry());
        let kind = RetryKind::Request { is_idempotent: head.is_idempotent(), route, budget };
        let query = TargetQuery {
            service: downstream.service,
            endpoint: downstream.endpoint,
            port: downstream.port,
            flow: choose::FlowKind::Http(request),
            caller: downstream.address,
            draw: session.as_ref().map_or(draw, |session| session.draw()),
        };
        let token = RequestToken::new(&http.shared.tokens, head, flow.time);
        let view = policy::request_view(head).with_token(&token);
        let mut outbound = Outbound {
            shared: &http.shared,
            flow: &mut *flow,
            query,
            request: Some(view),
            routed_by: Some(tables),
            timeout: self.timeout(),
            retries: Retries::new(kind, draw),
        };
        let per_try_timeout = self.rules().filter_map(|it| it.attempt_timeout()).min();
        let mut sending = OutboundRequest {
            http,
            downstream,
            head,
            options: &options,
            session: session.as_deref(),
            per_try_timeout,
            io: &mut *io,
        };
        let sent = outbound.run(&mut sending).await;
        let mut result = sent.unwrap_or_else(|abort| Err(RequestAbort::from_abort(abort, flow)));
        if downstream.endpoint.is_none()
            && let Err(RequestAbort::Local(reply)) = result
        {
            result = Box::pin(self.fall_back(reply, view, flow, options, io)).await;
        }
        io.request.consume_unread().await;
        match (&mut result, changes) {
            (Err(RequestAbort::Local(reply)), Some(changes)) if reply.headers.is_empty() => {
                reply.headers = changes.local_reply_headers(&request);
            }
            (Ok(_), Some(changes)) => {
                mirror::send(http, tables, downstream, changes.sample_mirrors(draw), io.request);
            }
            (_, _) => {}
        }
        result
    }
}
