//! HTTP's implementation of the outbound loop: one attempt, on a local endpoint or through a peer
//! gateway.

use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use rialto_gateway_http::error::CodecError;
use rialto_gateway_io::clock;
use rialto_gateway_io::prefetch::rarely;
use rialto_gateway_tunnel::TunnelConnection;
use rialto_gateway_tunnel::header::{NextRequestHeader, StreamMode, StreamRefusal};
use rialto_gateway_tunnel::pool::OpenedStream;
use rialto_routing::authorize::requirements::AuthorizerRef;
use rialto_routing::choose::StickySession;
use rialto_routing::choose::affinity::AffinityKey;
use rialto_routing::detect;
use rialto_routing::failure::refusal::{RefusalCode, Rejection};
use rialto_routing::failure::retry::AttemptFailure;
use rialto_types::error::Code;
use rialto_types::format::Format;
use tokio::time::{Instant, timeout_at};

use super::{
    ClientInfo, FilteredAttempt, Outcome, Request, SidePurpose, ask_for_policy, has_filters,
};
use crate::call::outbound::{self, PeerAttempt, PeerProtocol, RetryContext};
use crate::call::{
    AttemptError, CallAbort, CallProtocol, EndpointAttempt, HoldReason, PendingDecision,
};
use crate::http::alarm::LazyAlarm;
use crate::http::endpoint::EndpointCall;
use crate::http::exchange::{
    self, AcceptTimeout, ExchangeError, ExchangeOptions, ProxyRequest, RequestOptions, Response,
    Truncation,
};
use crate::http::local_response::{LocalResponse, RouteResponse};
use crate::http::session::SessionHeaders;
use crate::http::stream_pool::{PoolKey, StreamPool};
use crate::http::transport::{ChunkSink, ChunkSource, TunnelSink, TunnelSource};
use crate::http::{propagation, upstream};
use crate::limits;
use crate::observe::FlowInfo;

/// Why a request ends without a complete response from the service.
pub(crate) enum RequestAbort {
    /// The gateway responds with an error.
    Local(LocalResponse),
    /// The route makes the gateway respond, for example with a redirect.
    Route(RouteResponse),
    Interrupted {
        status: u16,
        truncation: Truncation,
        timed_out: bool,
    },
    /// The request is reset: it was revoked in the middle of its response, or a fault was injected.
    Reset(Rejection),
    ClientGone,
}

impl From<CodecError> for RequestAbort {
    fn from(error: CodecError) -> Self {
        Self::Local(LocalResponse::from_error(error))
    }
}

impl RequestAbort {
    pub(super) fn from_abort(abort: CallAbort, flow: &FlowInfo) -> Self {
        match abort {
            CallAbort::Revoked(rejection) if flow.timing.response().is_some() => {
                Self::Reset(rejection)
            }
            CallAbort::Rejected(rejection) | CallAbort::Revoked(rejection) => {
                Self::Local(rejection.into())
            }
            CallAbort::FaultResponse { status, text } => Self::Local(LocalResponse {
                status,
                ..LocalResponse::new(Code::FaultOnDemand, "fault", text)
            }),
            CallAbort::Denied(denial) => Self::Local(denial.into()),
            CallAbort::FaultReset => Self::Reset(abort.into_rejection()),
            CallAbort::CallerClosed => {
                flow.timing.set_waiting_since(flow.started.into_std());
                Self::ClientGone
            }
        }
    }
}

/// The client-side I/O that all attempts of a request share, including those on a fallback.
pub(crate) struct RequestIo<'a, 'r, 't, R, W> {
    pub(crate) request: &'a mut ProxyRequest<'r, R>,
    pub(crate) client: &'a mut W,
    pub(crate) alarm: &'a mut LazyAlarm<'t>,
    /// The stream pool that the client's last request to a peer used.
    pub(crate) pool: &'a mut Option<Rc<StreamPool>>,
}

/// A request that is being sent to one service.
pub(super) struct OutboundRequest<'s, 'a, 'r, 't, R, W> {
    pub(super) staged: &'s Request<'s>,
    pub(super) options: &'s RequestOptions<'s>,
    pub(super) session: Option<&'s StickySession<'s>>,
    pub(super) per_try_timeout: Option<Duration>,
    pub(super) io: &'s mut RequestIo<'a, 'r, 't, R, W>,
}

impl<R: ChunkSource, W: ChunkSink> CallProtocol for OutboundRequest<'_, '_, '_, '_, R, W> {
    type Done = Outcome;

    async fn proxy_to_endpoint(
        &mut self,
        attempt: &EndpointAttempt<'_>,
    ) -> Result<Self::Done, AttemptError> {
        let retry = attempt.retry.expect("the outbound loop has a plan");
        let should_retry = |status| retry.retries.try_retry_status(status, clock::coarse());
        let session = self
            .session
            .map(|it| SessionHeaders::for_endpoint(it, self.staged.downstream.port, attempt));
        let options = ExchangeOptions {
            session: session.as_ref(),
            should_retry: Some(&should_retry),
            ..self.options.for_attempt(self.deadline(retry))
        };
        let RequestIo { request, client, alarm, .. } = &mut *self.io;
        let edited = self.staged.head_for_attempt(attempt.flow);
        let head = edited.as_deref().unwrap_or(self.staged.head);
        let (http, is_http2) = (self.staged.http, self.staged.downstream.is_http2);
        if has_filters(attempt.tables, attempt.flow) {
            // Policies refuse this too, but cannot recognize the calls of an edge.
            if self.staged.side.is_some_and(|it| it != SidePurpose::Mirror) {
                let text = "an authorizer or a filter's upstream cannot have a filter";
                let denial = LocalResponse::new(Code::AccessDenied, "nested_filter", text);
                return Ok(Err(RequestAbort::Local(denial)));
            }
            let filtered = FilteredAttempt { http, attempt, head, is_http2, options: &options };
            return match rarely(|| filtered.run(request, *client, alarm)).await {
                Ok(result) => self.finish_attempt(attempt.flow, result),
                Err(reply) => match reply.as_missing_filter() {
                    Some(refusal) => Err(AttemptError::refused(refusal)),
                    None => Ok(Err(RequestAbort::Local(reply))),
                },
            };
        }
        let call = EndpointCall::new(http, attempt, head, is_http2);
        let result = match call.connect(self.options.limits.connect_timeout).await {
            Some(connection) => call.exchange(connection, request, *client, &options, alarm).await,
            None => Err(ExchangeError::NotSent),
        };
        self.finish_attempt(attempt.flow, result)
    }

    fn ask(&self, asked: AuthorizerRef<'_>, flow: &FlowInfo) -> PendingDecision {
        if self.staged.side.is_some_and(|it| it != SidePurpose::Mirror) {
            let text = "an authorizer or a filter's upstream cannot have an authorizer";
            return Box::pin(async move {
                Err(Rejection::new(Code::ClientDenied, "nested_authorizer", text))
            });
        }
        ask_for_policy(self.staged.http, asked, self.staged.head, flow)
    }

    async fn aborted_while_held(&mut self, _: HoldReason) -> CallAbort {
        self.io.request.cancelled(self.io.client).await;
        CallAbort::CallerClosed
    }
}

impl<R: ChunkSource, W: ChunkSink> PeerProtocol for OutboundRequest<'_, '_, '_, '_, R, W> {
    async fn proxy_to_peer(
        &mut self,
        attempt: &PeerAttempt<'_>,
    ) -> Result<Self::Done, AttemptError> {
        let mut is_revoked = false;
        let result = self.exchange_with_peer(attempt, &mut is_revoked).await;
        if is_revoked {
            let abort = CallAbort::Revoked(outbound::revoked_by_peer());
            return Ok(Err(RequestAbort::from_abort(abort, attempt.flow)));
        }
        self.finish_attempt(attempt.flow, result)
    }
}

impl<R: ChunkSource, W: ChunkSink> OutboundRequest<'_, '_, '_, '_, R, W> {
    async fn exchange_with_peer(
        &mut self,
        attempt: &PeerAttempt<'_>,
        is_revoked: &mut bool,
    ) -> Result<Response, ExchangeError> {
        let PeerAttempt { flow, retry, .. } = *attempt;
        self.check_peer_format(attempt)?;
        let edited = self.staged.head_for_attempt(flow);
        let head = edited.as_deref().unwrap_or(self.staged.head);
        let deadline = self.deadline(retry);
        let streams = &self.staged.http.streams;
        let pool = self.stream_pool(attempt);
        let deadline_ms = retry.deadline.map(milliseconds_until);
        let (OpenedStream { send, recv, connection }, opened_at, next) =
            match streams.checkout(&pool) {
                Some((opened, opened_at)) => {
                    (opened, opened_at, NextRequestHeader { flow: flow.id, deadline_ms }.encode())
                }
                None => {
                    let mode = if self.staged.downstream.is_http2 {
                        StreamMode::Http2Reusable
                    } else {
                        StreamMode::HttpReusable
                    };
                    let opened = attempt.open(mode, deadline_ms).await;
                    (opened.map_err(|_| ExchangeError::NotSent)?, Instant::now(), Bytes::new())
                }
            };
        if !connection.is_confirmed() && !retry.retries.may_abandon_gateway() {
            rarely(|| confirm_peer(attempt, &connection, deadline)).await?;
        }
        let accept_timeout = AcceptTimeout {
            time_max: connection.response_timeout(),
            replies: &|| connection.stats().replies,
            ping: &|| connection.ping(),
            on_timeout: &|| attempt.on_accept_timeout(&connection),
            wait_max: attempt.accept_time_max(),
            time_until_stalled: &|| {
                let left = connection.time_until_unresponsive().unwrap_or(limits::TUNNEL_TICK);
                (!connection.is_stalled()).then_some(left)
            },
        };
        let session = SessionHeaders::for_peer(self.session, self.staged.downstream.port, attempt);
        let options = ExchangeOptions {
            session: session.as_ref(),
            accept_timeout: Some(accept_timeout),
            should_retry: Some(&|status| retry.retries.try_retry_status(status, clock::coarse())),
            observer: Some(&flow.observer(None)),
            ..self.options.for_attempt(deadline)
        };
        let mut source = TunnelSource::new(recv);
        let mut sink = TunnelSink::new(send);
        sink.accepts_neutral = self.staged.http.shared.pool.supports(attempt.peer, Format::EIGHTH);
        sink.defer(next);
        let RequestIo { request, client, alarm, .. } = &mut *self.io;
        let result =
            exchange::run(Some(head), request, (&mut source, &mut sink), *client, &options, alarm)
                .await;
        let response = result.inspect_err(|_| *is_revoked = source.is_revoked)?;
        if response.is_reusable && source.is_reusable {
            let opened = OpenedStream { send: sink.stream, recv: source.stream, connection };
            streams.checkin(&pool, opened, opened_at);
        } else {
            sink.finish();
        }
        Ok(response)
    }

    fn deadline(&self, retry: RetryContext<'_>) -> Option<Instant> {
        let per_try = self.per_try_timeout.map(|time_max| Instant::now() + time_max);
        retry.deadline.into_iter().chain(per_try).min()
    }

    /// Fails if the peer runs an earlier release that would use another HTTP version towards the
    /// endpoint.
    fn check_peer_format(&self, attempt: &PeerAttempt<'_>) -> Result<(), ExchangeError> {
        let PeerAttempt { peer, chosen, tables, .. } = attempt;
        let pool = &self.staged.http.shared.pool;
        let sent = upstream::client_protocol(self.staged.head, self.staged.downstream.is_http2);
        let upstream =
            || detect::upstream_protocol(&tables.snapshot, &chosen.backend, chosen.port, sent);
        if pool.supports(peer, Format::CURRENT) || pool.supports(peer, upstream().min_format()) {
            return Ok(());
        }
        let text = format!("{peer} runs an earlier release; reconnect, or upgrade it");
        Err(ExchangeError::Refused(StreamRefusal::new(RefusalCode::NotUnderstood, text)))
    }

    /// Returns the pool of idle streams for this caller and destination.
    fn stream_pool(&mut self, attempt: &PeerAttempt<'_>) -> Rc<StreamPool> {
        let PeerAttempt { peer, chosen, flow, .. } = *attempt;
        let caller = &flow.caller.identity;
        let affinity = chosen.affinity.map(AffinityKey::number);
        let ClientInfo { service, endpoint, port, is_http2, .. } = self.staged.downstream;
        // Compare without cloning: most requests of a client go to the same destination as its last
        // one.
        let is_same = |key: &PoolKey| {
            (&key.peer, &key.service, &key.backend, &key.caller)
                == (peer, service, &chosen.backend, caller)
                && key.endpoint.as_ref() == endpoint
                && key.has_certificate == flow.caller.has_certificate
                && (key.port, key.backend_port, key.affinity, key.is_http2)
                    == (port, chosen.port, affinity, is_http2)
        };
        if let Some(pool) = self.io.pool.as_ref().filter(|pool| is_same(&pool.key)) {
            return Rc::clone(pool);
        }
        let key = PoolKey {
            peer: peer.clone(),
            service: service.clone(),
            endpoint: endpoint.cloned(),
            port,
            backend: chosen.backend.clone(),
            backend_port: chosen.port,
            caller: caller.clone(),
            has_certificate: flow.caller.has_certificate,
            affinity,
            is_http2,
        };
        Rc::clone(self.io.pool.insert(self.staged.http.streams.get_or_create(key)))
    }

    /// Separates final results from failures that `routing::failure::retry` may retry.
    fn finish_attempt(
        &self,
        flow: &FlowInfo,
        result: Result<Response, ExchangeError>,
    ) -> Result<Outcome, AttemptError> {
        propagation::end_attempt(flow, &result);
        let failure = match result {
            Ok(response) => return Ok(Ok(response)),
            Err(failure) => failure,
        };
        let reason = failure.label();
        let upstream_error = |failure, text: &str| {
            let rejection = Rejection::new(Code::UpstreamFailed, reason, text);
            AttemptError::with_rejection(failure, rejection)
        };
        let respond = |reply| Ok(Err(RequestAbort::Local(reply)));
        let failed = match failure {
            ExchangeError::Refused(refusal) => AttemptError::refused(refusal),
            ExchangeError::NotSent => AttemptError::new(AttemptFailure::NotConnected, reason),
            ExchangeError::AcceptTimedOut => outbound::peer_timed_out(),
            ExchangeError::NotAccepted => {
                let text = "the connection to a gateway of the service's cluster failed before the \
                     gateway responded; the request may have been processed";
                upstream_error(AttemptFailure::NotAccepted, text)
            }
            ExchangeError::NoResponse => {
                let text = "the connection closed before a response arrived; the request may have \
                     been processed";
                upstream_error(AttemptFailure::Reset, text)
            }
            ExchangeError::RetriableStatus(status) => {
                flow.timing.retried_status.set(Some(status));
                let text =
                    format!("the service responded with {status}, and the retry got no response");
                upstream_error(AttemptFailure::Status, &text)
            }
            ExchangeError::TimedOut => {
                let text = "the service did not respond in time; check whether it is overloaded \
                     or the route's timeout is too short";
                let rejection = Rejection::new(Code::UpstreamTimeout, reason, text);
                AttemptError::with_rejection(AttemptFailure::TimedOut, rejection)
            }
            ExchangeError::BadResponse(error) => {
                return respond(LocalResponse::bad_response(error));
            }
            ExchangeError::BadRequest(error) => return respond(LocalResponse::from_error(error)),
            ExchangeError::SlowRequest => return respond(LocalResponse::request_timeout()),
            ExchangeError::ClientGone => return Ok(Err(RequestAbort::ClientGone)),
            ExchangeError::Interrupted { status, truncation, timed_out } => {
                return Ok(Err(RequestAbort::Interrupted { status, truncation, timed_out }));
            }
        };
        flow.timing.discard_response();
        Err(AttemptError { can_replay: self.io.request.can_replay(), ..failed })
    }
}

async fn confirm_peer(
    attempt: &PeerAttempt<'_>,
    connection: &TunnelConnection,
    deadline: Option<Instant>,
) -> Result<(), ExchangeError> {
    let is_confirmed = match deadline {
        Some(deadline) => timeout_at(deadline, attempt.confirm_peer(connection)).await,
        None => Ok(attempt.confirm_peer(connection).await),
    };
    is_confirmed.map_err(|_| ExchangeError::TimedOut)?.then_some(()).ok_or(ExchangeError::NotSent)
}

/// Rounds up, so that the destination gateway never times out before the source gateway.
fn milliseconds_until(deadline: Instant) -> u32 {
    let left = deadline.saturating_duration_since(Instant::now());
    u32::try_from(left.as_nanos().div_ceil(1_000_000)).unwrap_or(u32::MAX)
}
