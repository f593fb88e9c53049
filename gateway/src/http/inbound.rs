//! HTTP at the destination gateway: serves the requests on a peer gateway's stream, one at a time.
//!
//! The gateway does not trust the peer: it parses the headers again before it applies policies.

use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use rialto_gateway_http::authorizer::DENIED_HEADER;
use rialto_gateway_http::chunks::Chunks;
use rialto_gateway_http::head::{Framing, RequestHead};
use rialto_gateway_http::hop::ClientConnection;
use rialto_gateway_io::prefetch::{prefetch, rarely};
use rialto_gateway_telemetry::access_log::HttpRecord;
use rialto_gateway_tunnel::header::{
    self, NextRequestHeader, OpenHeader, OpenResponse, RefusalCode, StreamMode, StreamRefusal,
};
use rialto_gateway_tunnel::pool::PeerId;
use rialto_gateway_tunnel::{RecvStream, ResetCode, SendStream};
use rialto_routing::authorize::CallerInfo;
use rialto_routing::authorize::requirements::AuthorizerRef;
use rialto_routing::choose;
use rialto_routing::choose::affinity::EndpointId;
use rialto_routing::failure::refusal::Rejection;
use rialto_routing::failure::retry;
use rialto_types::error::{Chain, Code};
use rialto_types::format::Format;
use rialto_types::resource::route::HeaderField;
use tokio::time::Instant;

use super::alarm::LazyAlarm;
use super::client::http_record;
use super::endpoint::EndpointCall;
use super::exchange::{
    self, ExchangeError, ExchangeOptions, ProxyRequest, RequestLimits, RequestOptions, Response,
    Truncation,
};
use super::local_response::LocalResponse;
use super::pipeline::{FilteredAttempt, ask_for_policy, default_host, has_filters};
use super::session::SessionHeaders;
use super::transport::{ChunkSink, ChunkSource as _, TunnelSink, TunnelSource, wait_closed};
use super::{HttpContext, ResponseStatus, policy, propagation};
use crate::call::inbound::Inbound;
use crate::call::peer::{self, AdmittedStream};
use crate::call::{
    AttemptError, CallAbort, CallProtocol, EndpointAttempt, HoldReason, PendingDecision,
};
use crate::jwt::RequestToken;
use crate::limits;
use crate::observe::FlowInfo;
use crate::shared::{FlowGuard, Tables};

/// Serves the requests on a stream. The first one is already admitted. The stream is boxed, or
/// the future would keep room for a second copy of it, and prefetch that for every request.
pub(crate) async fn serve(
    http: &Rc<HttpContext>,
    peer: &PeerId,
    stream: Box<(AdmittedStream, SendStream, RecvStream)>,
) {
    let (AdmittedStream { guard, open, caller }, send, recv) = *{ stream };
    let limits = http.limits.get();
    let timer = pin!(LazyAlarm::timer());
    let sends_endpoint_header = open.affinity.is_some()
        && http.shared.pool.supports(peer, Format::EIGHTH)
        && http.shared.tables.with(|tables| choose::pins_sessions(&tables.snapshot, &open.service));
    let mut stream = InboundHttpStream {
        sends_endpoint_header,
        peer,
        http,
        tables: http.shared.tables.current(),
        open,
        caller,
        source: TunnelSource::new(recv),
        sink: TunnelSink::new(send),
        alarm: LazyAlarm::new(timer),
        limits,
    };
    let mut draining = pin!(http.shared.flows.refusals_started());
    let mut guard = Some(guard);
    while stream.serve_request().await == StreamAction::Reuse {
        drop(guard.take());
        let next = tokio::select! {
            biased;
            next = header::read_next(stream.source.rewind()) => next,
            // Refuse whatever the peer sends next, so that it knows that nothing was delivered.
            () = &mut draining => Ok(Some(NextRequestHeader { flow: 0, deadline_ms: None })),
        };
        match next {
            Ok(Some(next)) => match stream.admit(next) {
                Ok(admitted) => guard = Some(admitted),
                Err(refusal) => {
                    let send = &mut stream.sink.stream;
                    let recv = stream.source.rewind();
                    return peer::refuse_stream(&http.shared, peer, send, recv, refusal).await;
                }
            },
            Ok(None) => return stream.sink.finish(),
            Err(error) => {
                tracing::debug!(%peer, error = %Chain(&error), "cannot read the next request on a \
                     stream");
                return;
            }
        }
    }
    drop(guard);
}

/// What happens to a stream after a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum StreamAction {
    Reuse,
    Close,
}

/// A peer gateway's stream, with the state shared by its requests.
struct InboundHttpStream<'a> {
    http: &'a Rc<HttpContext>,
    /// The tables against which the caller was verified.
    tables: Rc<Tables>,
    /// The stream header, updated with the current request's flow id and deadline.
    open: OpenHeader,
    caller: CallerInfo,
    source: TunnelSource,
    sink: TunnelSink,
    alarm: LazyAlarm<'a>,
    limits: RequestLimits,
    peer: &'a PeerId,
    /// Whether the peer expects responses to name their endpoint, and removes that header.
    sends_endpoint_header: bool,
}

impl InboundHttpStream<'_> {
    fn admit(&mut self, next: NextRequestHeader) -> Result<FlowGuard, StreamRefusal> {
        let guard = peer::acquire_flow(&self.http.shared)?;
        let tables = self.http.shared.tables.current();
        if !tables.is_same(&self.tables) {
            self.caller = peer::verify_caller(&tables, self.peer, &self.open)?;
            self.tables = tables;
        }
        prefetch(self.tables.runtime.failures().address_of(next.flow));
        self.open.flow = next.flow;
        self.open.deadline_ms = next.deadline_ms;
        Ok(guard)
    }

    async fn serve_request(&mut self) -> StreamAction {
        let mut flow = FlowInfo::inbound(self.caller.clone(), &self.open);
        let mut head = {
            let Self { source, limits, alarm, .. } = self;
            let mut inbox = Chunks::default();
            let head = pin!(exchange::read_request_head(source, &mut inbox, limits.headers));
            alarm.timeout(limits.header_timeout, head).await
        };
        let refusal = match &mut head {
            Some(Ok(Some(head))) => {
                propagation::start_span(&self.http.shared, &mut flow, Some(head));
                propagation::inject(&flow, head);
                // The source gateway adds one too, but is not trusted.
                if head.host().is_none() {
                    head.set_host(&default_host(&self.open.service));
                }
                let (action, status) = self.serve_head(&mut flow, head).await;
                flow.end_http(http_record(head, status), &self.http.shared);
                return action;
            }
            Some(Ok(None)) => return StreamAction::Close,
            Some(Err(error)) => StreamRefusal::new(RefusalCode::BadHeader, error.to_string()),
            // The source gateway had all of them, so the tunnel is at fault and not the client.
            None => StreamRefusal::new(
                RefusalCode::Overloaded,
                "the headers did not arrive within `http.headerTimeMax`",
            ),
        };
        refuse(&mut flow, &mut self.source, &mut self.sink, refusal).await;
        flow.end_http(HttpRecord::default(), &self.http.shared);
        StreamAction::Close
    }

    async fn serve_head(
        &mut self,
        flow: &mut FlowInfo,
        head: &RequestHead,
    ) -> (StreamAction, ResponseStatus) {
        let Self { http, open, source, sink, alarm, limits, .. } = self;
        let mut options = RequestOptions::new(head, *limits);
        options.keep_alive &= open.mode.is_reusable();
        options.flows = Some(&http.shared.flows);
        let deadline =
            open.deadline_ms.map(|left| Instant::now() + Duration::from_millis(left.into()));
        let mut serving = InboundRequest {
            http,
            head,
            mode: open.mode,
            sends_endpoint_header: self.sends_endpoint_header,
            options: options.for_attempt(deadline),
            request: ProxyRequest::new(source, head.framing()),
            sink,
            alarm,
            is_accepted: false,
            filter_response: None,
        };
        let token = RequestToken::new(&http.shared.tokens, head, flow.time);
        let request = Some(policy::request_view(head).with_token(&token));
        let mut inbound = Inbound { shared: &http.shared, flow, open, request };
        let served = inbound.run(&mut serving).await;
        flow.bytes.from_client = serving.request.body_bytes();
        let is_accepted = serving.is_accepted;
        if let Some(reply) = serving.filter_response {
            source.stream.stop(ResetCode::Cancelled);
            return (StreamAction::Close, send_local_response(flow, head, sink, *reply).await);
        }
        let result = match served {
            Ok(result) => result,
            Err(abort) => {
                return (StreamAction::Close, self.abort(flow, head, abort, is_accepted).await);
            }
        };
        let keep_alive = result.as_ref().is_ok_and(|response| response.keep_alive);
        if !keep_alive {
            exchange::consume_eof(source);
        }
        let action = if keep_alive { StreamAction::Reuse } else { StreamAction::Close };
        (action, finish_request(flow, result, head, source, sink).await)
    }

    /// Tells the peer why the request is aborted. An accepted request can no longer be refused.
    async fn abort(
        &mut self,
        flow: &mut FlowInfo,
        head: &RequestHead,
        abort: CallAbort,
        is_accepted: bool,
    ) -> ResponseStatus {
        let Self { http, peer, source, sink, .. } = self;
        if matches!(abort, CallAbort::CallerClosed) {
            flow.mark_abandoned();
            return ResponseStatus::default();
        }
        // The request was accepted while it was held.
        if let CallAbort::Denied(denial) = abort {
            source.stream.stop(ResetCode::Cancelled);
            return send_local_response(flow, head, sink, denial.into()).await;
        }
        let is_undelivered = matches!(abort, CallAbort::Rejected(_));
        let rejection = abort.into_rejection();
        // An older gateway would make neither `Retry-After` nor a 401 out of a refusal.
        let is_new = rejection.retry_after.is_some() || rejection.code == Code::JwtRequired;
        let needs_response = is_new && !http.shared.pool.supports(peer, Format::EIGHTH);
        if !is_accepted && !needs_response {
            refuse(flow, source, sink, rejection.into()).await;
            return ResponseStatus::default();
        }
        source.stream.stop(ResetCode::Cancelled);
        if flow.timing.response().is_some() {
            flow.record_failure(rejection.code, rejection.reason);
            sink.stream.reset(ResetCode::Revoked);
            return ResponseStatus::default();
        }
        if !is_accepted {
            sink.defer(OpenResponse::Accepted.encode());
        }
        let mut reply = LocalResponse::from(rejection.clone());
        if is_undelivered
            && (!flow.approvals.borrow().is_empty() || has_filters(&self.tables, flow))
            && reply.code != Code::ClientDenied
            && http.shared.pool.supports(peer, Format::NINTH)
        {
            let value = StreamRefusal::from(rejection).to_header();
            reply.headers.push(HeaderField { name: StreamRefusal::HEADER.into(), value });
        }
        send_local_response(flow, head, sink, reply).await
    }
}

/// One HTTP request, which [`Inbound::run`] proxies to an endpoint through [`CallProtocol`].
struct InboundRequest<'a, 't> {
    http: &'a Rc<HttpContext>,
    head: &'a RequestHead,
    mode: StreamMode,
    sends_endpoint_header: bool,
    options: ExchangeOptions<'a>,
    request: ProxyRequest<'a, TunnelSource>,
    sink: &'a mut TunnelSink,
    alarm: &'a mut LazyAlarm<'t>,
    is_accepted: bool,
    /// What the peer gets instead of the result, if a WebAssembly filter responds or fails.
    filter_response: Option<Box<LocalResponse>>,
}

impl InboundRequest<'_, '_> {
    /// Like [`CallProtocol::proxy_to_endpoint`], for a service with WebAssembly filters.
    async fn proxy_filtered(
        &mut self,
        attempt: &EndpointAttempt<'_>,
    ) -> Result<Result<Response, ExchangeError>, AttemptError> {
        // A filter may wait for the body or for a call.
        self.queue_accept();
        if self.sink.flush_deferred().await.is_err() {
            return Ok(Err(ExchangeError::ClientGone));
        }
        let session = self
            .sends_endpoint_header
            .then(|| SessionHeaders::ReportEndpoint(EndpointId::of(attempt.address)));
        let options = &ExchangeOptions { session: session.as_ref(), ..self.options };
        let (http, head, is_http2) = (self.http, self.head, self.mode == StreamMode::Http2Reusable);
        let filtered = FilteredAttempt { http, attempt, head, is_http2, options };
        match filtered.run(&mut self.request, self.sink, self.alarm).await {
            Ok(Err(ExchangeError::NotSent)) if self.request.can_replay() => {
                Err(AttemptError::new(retry::AttemptFailure::NotConnected, "connect_failed"))
            }
            Ok(result) => Ok(result),
            Err(mut reply) => {
                if let Some(value) = reply.as_missing_filter().map(|it| it.to_header()) {
                    reply.headers.push(HeaderField { name: StreamRefusal::HEADER.into(), value });
                }
                self.filter_response = Some(Box::new(reply));
                Ok(Err(ExchangeError::NotSent))
            }
        }
    }

    /// Queues the acceptance for the next write, unless that was done before.
    fn queue_accept(&mut self) {
        if !std::mem::replace(&mut self.is_accepted, true) {
            let reply = if self.mode.is_reusable() {
                OpenResponse::Reusable
            } else {
                OpenResponse::Accepted
            };
            self.sink.defer(reply.encode());
        }
    }
}

impl CallProtocol for InboundRequest<'_, '_> {
    type Done = Result<Response, ExchangeError>;

    async fn proxy_to_endpoint(
        &mut self,
        attempt: &EndpointAttempt<'_>,
    ) -> Result<Self::Done, AttemptError> {
        if has_filters(attempt.tables, attempt.flow) {
            return rarely(|| self.proxy_filtered(attempt)).await;
        }
        let not_connected =
            || AttemptError::new(retry::AttemptFailure::NotConnected, "connect_failed");
        let is_http2 = self.mode == StreamMode::Http2Reusable;
        let call = EndpointCall::new(self.http, attempt, self.head, is_http2);
        let connect_timeout = self.options.request.limits.connect_timeout;
        let connection = call.connect(connect_timeout).await.ok_or_else(not_connected)?;
        self.queue_accept();
        let is_accept_deferred = can_defer_accept(self.head) && connection.is_reused;
        // Do not forward a cancelled request: the peer may have retried it elsewhere.
        let is_cancelled = if is_accept_deferred {
            self.request.source.is_reset()
        } else {
            self.sink.flush_deferred().await.is_err()
        };
        if is_cancelled {
            return Ok(Err(ExchangeError::ClientGone));
        }
        let session = self
            .sends_endpoint_header
            .then(|| SessionHeaders::ReportEndpoint(EndpointId::of(attempt.address)));
        let options =
            ExchangeOptions { is_accept_deferred, session: session.as_ref(), ..self.options };
        match call.exchange(connection, &mut self.request, self.sink, &options, self.alarm).await {
            // This endpoint did not process the request, so another one can.
            Err(ExchangeError::NotSent) if self.request.can_replay() => Err(not_connected()),
            result => Ok(result),
        }
    }

    fn ask(&self, asked: AuthorizerRef<'_>, flow: &FlowInfo) -> PendingDecision {
        ask_for_policy(self.http, asked, self.head, flow)
    }

    async fn aborted_while_held(&mut self, _: HoldReason) -> CallAbort {
        // Accept now, or the peer would mistake the wait for a dead gateway.
        self.queue_accept();
        if self.sink.flush_deferred().await.is_err() {
            return CallAbort::CallerClosed;
        }
        tokio::select! {
            biased;
            () = wait_closed(self.sink) => CallAbort::CallerClosed,
            abort = buffer_queued_body(self.http, self.head, self.request.source) => abort,
        }
    }
}

/// Buffers the body of a queued request, and resolves if it cannot. Unread data would fill the flow
/// control window that all streams of the peer's connection share.
async fn buffer_queued_body(
    http: &HttpContext,
    head: &RequestHead,
    source: &mut TunnelSource,
) -> CallAbort {
    let unread = match (source.read_ahead(limits::HTTP_PENDING_READ_BYTES).await, head.framing()) {
        (Err(_), _) => return CallAbort::CallerClosed,
        (Ok(false), _) => 0,
        (Ok(true), framing) => framing.length().unwrap_or(u64::MAX),
    };
    let unread = unread.min(limits::HTTP_PENDING_STREAM_BYTES_MAX as u64);
    match http.pending_bytes.try_acquire_many(u32::try_from(unread).expect("at most a window")) {
        Ok(_permit) => {
            source.aborted().await;
            CallAbort::CallerClosed
        }
        Err(_) => {
            let text = "too many large requests are queued in a gateway of the service's cluster; \
                 try again later";
            CallAbort::Rejected(Rejection::new(Code::Overloaded, "pending", text))
        }
    }
}

/// Whether the acceptance can be deferred. The source gateway only sends more than it can replay
/// after the request is accepted.
fn can_defer_accept(head: &RequestHead) -> bool {
    match head.framing() {
        Framing::None => true,
        // The exchange sends the acceptance early if the body turns out to be large.
        Framing::Frames(None) => true,
        Framing::Length(length) | Framing::Frames(Some(length)) => {
            length <= limits::HTTP_ACCEPT_DELAY_BYTES_MAX
        }
        Framing::Chunked | Framing::UntilClose => false,
    }
}

/// Reports the result to the peer, and returns the status that it got.
async fn finish_request(
    flow: &mut FlowInfo,
    result: Result<Response, ExchangeError>,
    head: &RequestHead,
    source: &mut TunnelSource,
    sink: &mut TunnelSink,
) -> ResponseStatus {
    let failure = match result {
        Ok(response) => {
            flow.bytes.to_client = response.body_bytes;
            return ResponseStatus { http: Some(response.status), grpc: response.grpc_status };
        }
        Err(failure) => failure,
    };
    source.stream.stop(ResetCode::Cancelled);
    let reply = match failure {
        ExchangeError::TimedOut => {
            let text = "the service did not respond in time; check whether it is overloaded";
            LocalResponse::new(Code::UpstreamTimeout, "timed_out", text)
        }
        ExchangeError::BadResponse(error) => LocalResponse::bad_response(error),
        // The source gateway decides whether to retry.
        ExchangeError::NoResponse
        | ExchangeError::NotSent
        | ExchangeError::NotAccepted
        | ExchangeError::AcceptTimedOut
        | ExchangeError::RetriableStatus(_)
        | ExchangeError::Refused(_) => {
            flow.record_failure(Code::UpstreamFailed, "unanswered");
            sink.stream.reset(ResetCode::Reset);
            return ResponseStatus::default();
        }
        ExchangeError::Interrupted { status, truncation, timed_out } => {
            flow.mark_interrupted(timed_out);
            match truncation {
                // A reset would discard data that is still in flight.
                Truncation::Detectable => sink.finish(),
                Truncation::NeedsReset => sink.stream.reset(ResetCode::Reset),
            }
            return status.into();
        }
        ExchangeError::BadRequest(error) => LocalResponse::from_error(error),
        ExchangeError::SlowRequest => {
            flow.record_failure(Code::RequestMalformed, "slow_request");
            sink.stream.reset(ResetCode::TimedOut);
            return ResponseStatus::default();
        }
        ExchangeError::ClientGone => {
            flow.mark_abandoned();
            return ResponseStatus::default();
        }
    };
    send_local_response(flow, head, sink, reply).await
}

async fn send_local_response(
    flow: &mut FlowInfo,
    head: &RequestHead,
    sink: &mut TunnelSink,
    reply: LocalResponse,
) -> ResponseStatus {
    let mut reply = reply.for_caller(&flow.caller);
    flow.record_failure(reply.code, reply.reason);
    if matches!(reply.code, Code::ClientDenied | Code::FilterFailed) {
        reply.headers.push(HeaderField { name: DENIED_HEADER.into(), value: reply.reason.into() });
    }
    let mut out = Chunks::from(reply.encode(ClientConnection::Close, Some(head)));
    if sink.write(&mut out).await.is_err() {
        return ResponseStatus::default();
    }
    sink.finish();
    reply.status.into()
}

async fn refuse(
    flow: &mut FlowInfo,
    source: &mut TunnelSource,
    sink: &mut TunnelSink,
    refusal: StreamRefusal,
) {
    tracing::debug!(%refusal, "refused a request from a peer gateway");
    flow.record_failure(refusal.code.code(), refusal.code.label());
    source.stream.stop(ResetCode::Cancelled);
    let mut out = Chunks::from(OpenResponse::Refused(refusal).encode());
    // A write error means that the peer no longer waits for the reply.
    if sink.write(&mut out).await.is_ok() {
        sink.finish();
    }
}
