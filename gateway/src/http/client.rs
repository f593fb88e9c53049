//! Serves a local client's requests, for any HTTP version: starts each flow, runs the pipeline, and
//! sends the gateway's own responses.

use std::cell::OnceCell;
use std::rc::{Rc, Weak};

use bytes::Bytes;
use rialto_gateway_http::chunks::Chunks;
use rialto_gateway_http::error::CodecError;
use rialto_gateway_http::grpc;
use rialto_gateway_http::head::RequestHead;
use rialto_gateway_http::hop::ClientConnection;
use rialto_gateway_telemetry::access_log::HttpRecord;
use rialto_routing::authorize::{CallerInfo, pending};
use rialto_types::error::Code;
use tokio::time::timeout;

use super::alarm::LazyAlarm;
use super::exchange::{ProxyRequest, RequestLimits, Truncation};
use super::local_response::LocalResponse;
use super::pipeline::{self, ClientInfo, Outcome, Request, RequestAbort, RequestIo, Stage};
use super::policy::http_request;
use super::stream_pool::StreamPool;
use super::transport::{ChunkSink, ChunkSource};
use super::{HttpContext, ResponseStatus};
use crate::limits;
use crate::observe::FlowInfo;
use crate::shared::{CallerValidity, Tables};

/// How to close a client's connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum CloseMode {
    /// Between two requests, or after the last.
    Clean,
    /// After a response, complete or detectably truncated, that must arrive even though the client
    /// may still be sending.
    Linger,
    /// During a response that the client would otherwise mistake for complete.
    Reset,
}

/// Serves one client: reads its requests from `source` and writes the responses to `sink`.
pub(super) struct ClientHandler<'a, R, W> {
    pub(super) http: &'a Rc<HttpContext>,
    /// The tables at the time of the last request. An idle connection must not keep them.
    tables: Weak<Tables>,
    /// The client's identity according to `tables`.
    pub(super) caller: CallerInfo,
    downstream: ClientInfo<'a>,
    /// The stage that selects each request's service, if the listener names none.
    first: Option<&'a dyn Stage>,
    pub(super) source: R,
    pub(super) sink: W,
    /// The stream pool that the last request to a peer gateway used.
    pub(super) pool: Option<Rc<StreamPool>>,
    pub(super) limits: RequestLimits,
    /// Whether the last request exceeded its body limit, perhaps after its response had begun.
    pub(super) was_too_large: bool,
}

impl<'a, R: ChunkSource, W: ChunkSink> ClientHandler<'a, R, W> {
    pub(super) fn new(
        http: &'a Rc<HttpContext>,
        downstream: ClientInfo<'a>,
        first: Option<&'a dyn Stage>,
        source: R,
        sink: W,
    ) -> Self {
        let tables = http.shared.tables.current();
        let caller = tables.caller(downstream.address);
        let limits = http.limits.get();
        Self {
            http,
            tables: Rc::downgrade(&tables),
            caller,
            downstream,
            first,
            source,
            sink,
            pool: None,
            limits,
            was_too_large: false,
        }
    }

    /// Rejects a request with unparseable headers. The connection must close, because the start of
    /// the next request is unknown.
    pub(super) async fn reject_head(&mut self, reply: LocalResponse) -> CloseMode {
        let (_, mut flow) = self.start_flow(None);
        let reply = reply.for_caller(&flow.caller);
        flow.record_failure(reply.code, reply.reason);
        let is_sent = self.write(reply.encode(ClientConnection::Close, None)).await;
        let record = HttpRecord { status: Some(reply.status), ..HttpRecord::default() };
        flow.end_http(record, &self.http.shared);
        if is_sent { CloseMode::Linger } else { CloseMode::Reset }
    }

    /// Serves one request. Returns `None` if the connection can be reused.
    pub(super) async fn serve_request(
        &mut self,
        head: &RequestHead,
        alarm: &mut LazyAlarm<'_>,
    ) -> Option<CloseMode> {
        let (tables, mut flow) = self.start_flow(Some(head));
        let http = self.http;
        let keep_alive = head.is_persistent() && !http.shared.flows.is_draining();
        let versions = OnceCell::new();
        let mut request = Request::new(http, &tables, self.downstream, head, &versions);
        request.first = self.first;
        let Self { source, sink: client, pool, .. } = self;
        let mut body = ProxyRequest::new(source, head.framing());
        let mut io = RequestIo { request: &mut body, client, alarm, pool };
        let result = request.run(&mut flow, &mut io).await;
        flow.bytes.from_client = body.body_bytes();
        // An unread body would be parsed as the next request.
        let is_consumed = body.is_consumed();
        self.was_too_large = body.is_too_large();
        drop(body);
        let (close, status) =
            self.finish_request(result, head, (keep_alive, is_consumed), &mut flow).await;
        flow.end_http(http_record(head, status), &http.shared);
        close
    }

    /// Sends the client the local response, if there is one, and decides whether to close its
    /// connection.
    async fn finish_request(
        &mut self,
        result: Outcome,
        head: &RequestHead,
        (keep_alive, is_consumed): (bool, bool),
        flow: &mut FlowInfo,
    ) -> (Option<CloseMode>, ResponseStatus) {
        let is_reusable = keep_alive && is_consumed;
        let connection =
            if is_reusable { ClientConnection::KeepAlive } else { ClientConnection::Close };
        let after = |is_sent| match (is_sent, is_reusable) {
            (true, true) => None,
            (true, false) => Some(CloseMode::Linger),
            (false, _) => Some(CloseMode::Reset),
        };
        match result {
            Ok(response) => {
                flow.bytes.to_client = response.body_bytes;
                // A filter's failure is an error of the service, not a refusal of the client.
                if response.is_denial && response.status != Code::FilterFailed.status() {
                    flow.record_failure(Code::ClientDenied, "authorizer_denied");
                }
                let is_reusable = response.keep_alive && is_consumed;
                let status =
                    ResponseStatus { http: Some(response.status), grpc: response.grpc_status };
                // A client that asked to close sends nothing more, unless it already has.
                let is_quiet = is_consumed && !self.source.has_unread() && !head.is_persistent();
                let close = if is_quiet { CloseMode::Clean } else { CloseMode::Linger };
                ((!is_reusable).then_some(close), status)
            }
            Err(RequestAbort::Local(reply)) => {
                let reply = self.retryable_if_pending(reply, head, flow);
                flow.record_error((reply.code, reply.reason), &reply.text, &self.http.shared);
                let reply = reply.for_caller(&flow.caller);
                let is_sent = self.write(reply.encode(connection, Some(head))).await;
                (after(is_sent), reply.status.into())
            }
            Err(RequestAbort::Route(reply)) => {
                (after(self.write(reply.encode(connection, head)).await), reply.status.into())
            }
            Err(RequestAbort::Reset(error)) => {
                flow.record_error((error.code, error.reason), &error.text, &self.http.shared);
                (Some(CloseMode::Reset), ResponseStatus::default())
            }
            Err(RequestAbort::Interrupted { status, truncation, timed_out }) => {
                if self.was_too_large {
                    flow.record_failure(
                        CodecError::BodyTooLarge.code(),
                        CodecError::BodyTooLarge.label(),
                    );
                }
                flow.mark_interrupted(timed_out);
                let close = match truncation {
                    Truncation::Detectable => CloseMode::Linger,
                    Truncation::NeedsReset => CloseMode::Reset,
                };
                (Some(close), status.into())
            }
            Err(RequestAbort::ClientGone) => {
                // A gRPC client cancels its call when the deadline passes.
                let elapsed = flow.started.elapsed() + limits::DEADLINE_SKEW;
                if head.grpc_timeout().is_some_and(|time_max| elapsed >= time_max) {
                    flow.record_failure(Code::UpstreamTimeout, "timed_out");
                }
                flow.mark_abandoned();
                (Some(CloseMode::Reset), ResponseStatus::default())
            }
        }
    }

    /// Clients retry a 503, and not a 403. It still counts as a denial.
    fn retryable_if_pending(
        &self,
        reply: LocalResponse,
        head: &RequestHead,
        flow: &FlowInfo,
    ) -> LocalResponse {
        let Some(tables) = self.tables.upgrade() else { return reply };
        let (Tables { snapshot, local, .. }, service) = (&*tables, self.downstream.service);
        if reply.code != Code::AccessDenied
            || matches!(self.http.shared.tables.caller_validity(), CallerValidity::Expired { .. })
            || !pending::may_become_allowed(
                snapshot,
                local,
                &flow.caller,
                service,
                http_request(head, &[]),
            )
        {
            return reply;
        }
        let text = "Kubernetes has not confirmed which pod has the caller's address yet; try again";
        let retry_after_s = Some(limits::OVERLOADED_RETRY_AFTER_S);
        LocalResponse { status: 503, text: text.into(), retry_after_s, ..reply }
    }

    /// Starts the flow for the next request, and returns it with the tables that apply to it.
    fn start_flow(&mut self, head: Option<&RequestHead>) -> (Rc<Tables>, FlowInfo) {
        let tables = self.http.shared.tables.current();
        if self.tables.as_ptr() != Rc::as_ptr(&tables) {
            self.caller = tables.caller(self.downstream.address);
            self.tables = Rc::downgrade(&tables);
        }
        let ClientInfo { address, opened, service, port, .. } = self.downstream;
        let caller = self.http.shared.tables.unless_expired(self.caller.clone(), opened);
        let caller = caller.with_certificate(self.downstream.identity);
        let mut flow = FlowInfo::outbound(caller, address, service.clone(), port, rand::random());
        pipeline::stages(self.first).for_each(|it| it.on_start(&self.http.shared, head, &mut flow));
        (tables, flow)
    }

    /// Returns whether the write succeeded in time.
    async fn write(&mut self, response: Bytes) -> bool {
        let mut out = Chunks::from(response);
        let write = self.sink.write(&mut out);
        matches!(timeout(self.limits.body_idle_timeout, write).await, Ok(Ok(())))
    }
}

pub(super) fn http_record(head: &RequestHead, status: ResponseStatus) -> HttpRecord<'_> {
    let refused = status.http.filter(|http| *http != 200 && head.is_grpc());
    HttpRecord {
        method: head.method(),
        path: head.path(),
        status: status.http,
        traceparent: head.trace_parent(),
        grpc_status: status.grpc.or(refused.map(grpc::status_from_http)),
    }
}
