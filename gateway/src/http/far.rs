//! Near the endpoint: the requests on a stream that a peer gateway opened, one after another.
//!
//! Nothing that the peer says of the request is believed: the head is parsed again, and this parse
//! is what is judged.

use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use crate::limits;
use bytes::BytesMut;
use rialto_core::authorize::Caller;
use rialto_core::choose::{self, affinity::EndpointId};
use rialto_core::refusal::Rejection;
use rialto_core::retry;
use rialto_types::error::{Chain, Code};
use rialto_types::format::Format;
use tokio::time::Instant;

use super::alarm::Alarm;
use super::answer::Answer;
use super::chunks::Chunks;
use super::client::record_of;
use super::endpoint::EndpointCall;
use super::exchange::{self, Failure, Gap, Request, RequestLimits, Response, Terms};
use super::head::{Framing, RequestHead};
use super::hop::{self, ClientConnection, RequestChanges};
use super::session::SessionHeaders;
use super::side::{Sink, Source as _, TunnelSink, TunnelSource, abandoned};
use super::{Http, Status, policy, traced};
use crate::call::inbound::Inbound;
use crate::call::peer::{self, Admitted};
use crate::call::{Failed, Hold, Protocol, Stopped, ToEndpoint};
use crate::observe::Flow;
use crate::shared::{FlowGuard, Tables};
use crate::tunnel::header::{self, Mode, Next, Open, Refusal, RefusalCode};
use crate::tunnel::pool::PeerId;
use crate::tunnel::{RecvStream, ResetCode, SendStream};

/// Serves the requests of a stream, the first of which was admitted.
pub(crate) async fn serve(
    http: &Http,
    peer: &PeerId,
    admitted: Admitted,
    send: SendStream,
    recv: RecvStream,
) {
    let Admitted { guard, open, caller } = admitted;
    let limits = http.limits.get();
    let timer = pin!(Alarm::timer());
    let names_endpoint = open.affinity.is_some()
        && http.shared.pool().reads(peer, Format::EIGHTH)
        && http.shared.look(|tables| choose::pins_sessions(&tables.snapshot, &open.service));
    let mut stream = Stream {
        names_endpoint,
        peer,
        http,
        tables: http.shared.tables(),
        open,
        caller,
        source: TunnelSource::new(recv),
        sink: TunnelSink::new(send),
        alarm: Alarm::new(timer),
        limits,
    };
    let mut draining = pin!(http.shared.draining());
    let mut guard = Some(guard);
    while stream.serve_request().await == Then::Next {
        drop(guard.take());
        let next = tokio::select! {
            biased;
            next = header::read_next(stream.source.stream()) => next,
            // What the peer sends from here on, it is told, was not delivered.
            () = &mut draining => Ok(Some(Next { flow: 0, deadline_ms: None })),
        };
        match next {
            Ok(Some(next)) => match stream.admit(peer, next) {
                Ok(admitted) => guard = Some(admitted),
                Err(refusal) => {
                    let (send, recv) = (stream.sink.stream(), stream.source.stream());
                    return peer::turn_away(&http.shared, peer, send, recv, refusal).await;
                }
            },
            Ok(None) => return stream.sink.finish(),
            Err(error) => {
                tracing::debug!(%peer, error = %Chain(&error), "no other request can be read");
                return;
            }
        }
    }
    drop(guard);
}

/// What becomes of a stream behind a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Then {
    Next,
    End,
}

/// A stream of a peer gateway, and what holds for all requests on it.
struct Stream<'a> {
    http: &'a Http,
    /// By which the caller was believed.
    tables: Rc<Tables>,
    /// The header, with what the present request changed in it.
    open: Open,
    caller: Caller,
    source: TunnelSource,
    sink: TunnelSink,
    alarm: Alarm<'a>,
    limits: RequestLimits,
    peer: &'a PeerId,
    /// Whether the peer expects responses to name their endpoint, and removes that header.
    names_endpoint: bool,
}

impl Stream<'_> {
    fn admit(&mut self, peer: &PeerId, next: Next) -> Result<FlowGuard, Refusal> {
        let guard = peer::enter(&self.http.shared)?;
        let tables = self.http.shared.tables();
        if !tables.is_same(&self.tables) {
            self.caller = peer::believe(&tables, peer, &self.open)?;
            self.tables = tables;
        }
        self.open.flow = next.flow;
        self.open.deadline_ms = next.deadline_ms;
        Ok(guard)
    }

    async fn serve_request(&mut self) -> Then {
        let mut flow = Flow::far(self.caller.clone(), &self.open);
        let head = {
            let Self { source, limits, alarm, .. } = self;
            let mut inbox = Chunks::default();
            let head = pin!(exchange::read_request_head(source, &mut inbox, limits.headers));
            alarm.within(limits.head, head).await
        };
        let refusal = match head {
            Some(Ok(Some(head))) => {
                traced::begin(&self.http.shared, &mut flow, Some(&head));
                return self.serve_head(flow, &head).await;
            }
            Some(Ok(None)) => return Then::End,
            Some(Err(defect)) => Refusal::new(RefusalCode::BadHeader, defect.to_string()),
            None => Refusal::new(
                RefusalCode::BadHeader,
                "the headers did not arrive within `http.headerTimeMax`",
            ),
        };
        refuse(self.http, flow, None, &mut self.source, &mut self.sink, refusal).await;
        Then::End
    }

    async fn serve_head(&mut self, mut flow: Flow, head: &RequestHead) -> Then {
        let Self { http, open, source, sink, alarm, limits, .. } = self;
        let mut bytes = BytesMut::new();
        hop::write_request(head, &default_host(head, open), &RequestChanges::default(), &mut bytes);
        let mut request = Request::new(source, bytes.freeze(), head.framing());
        traced::tell(&flow, &mut request);
        let mut terms = Terms::of(head, *limits);
        terms.client_stays &= open.mode.is_kept();
        terms.shared = Some(&http.shared);
        terms.deadline =
            open.deadline_ms.map(|left| Instant::now() + Duration::from_millis(left.into()));
        let mode = open.mode;
        let mut serving = Serving {
            http,
            head,
            mode,
            names_endpoint: self.names_endpoint,
            terms,
            request,
            sink,
            alarm,
            is_accepted: false,
        };
        let request = Some(policy::view(head));
        let inbound = Inbound { shared: &http.shared, flow: &mut flow, open, request };
        let served = inbound.run(&mut serving).await;
        flow.bytes.from_client = serving.request.content_bytes();
        let is_accepted = serving.is_accepted;
        let result = match served {
            Ok(result) => result,
            Err(stopped) => {
                self.stop(flow, head, stopped, is_accepted).await;
                return Then::End;
            }
        };
        let stays = result.as_ref().is_ok_and(|response| response.client_stays);
        if !stays {
            exchange::settle(source);
        }
        let status = conclude(&mut flow, result, head, source, sink).await;
        end(http, flow, Some(head), status);
        if stays { Then::Next } else { Then::End }
    }

    /// Tells the peer why the request ends here. One that was accepted can no longer be refused.
    async fn stop(
        &mut self,
        mut flow: Flow,
        head: &RequestHead,
        stopped: Stopped,
        is_accepted: bool,
    ) {
        let Self { http, peer, source, sink, .. } = self;
        if matches!(stopped, Stopped::CallerLeft) {
            flow.abandon();
            return end(http, flow, Some(head), Status::default());
        }
        let rejection = stopped.into_rejection();
        // An older gateway would not pass `Retry-After` on from a refusal.
        let needs_response =
            rejection.retry_after.is_some() && !http.shared.pool().reads(peer, Format::EIGHTH);
        if !is_accepted && !needs_response {
            return refuse(http, flow, Some(head), source, sink, rejection.into()).await;
        }
        source.stop(ResetCode::Cancelled);
        if flow.timing().response().is_some() {
            flow.fail(rejection.code, rejection.reason);
            sink.reset(ResetCode::Revoked);
            return end(http, flow, Some(head), Status::default());
        }
        if !is_accepted {
            sink.hold(header::Answer::Accepted.encode());
        }
        let status = answer(&mut flow, head, sink, &rejection.into()).await;
        end(http, flow, Some(head), status);
    }
}

/// HTTP's part in the inbound loop.
struct Serving<'a, 't> {
    http: &'a Http,
    head: &'a RequestHead,
    mode: Mode,
    names_endpoint: bool,
    terms: Terms<'a>,
    request: Request<'a, TunnelSource>,
    sink: &'a mut TunnelSink,
    alarm: &'a mut Alarm<'t>,
    is_accepted: bool,
}

impl Serving<'_, '_> {
    /// Has the next write tell the peer that the request was accepted, unless it knows.
    fn accept(&mut self) {
        if !std::mem::replace(&mut self.is_accepted, true) {
            let is_kept = self.mode.is_kept();
            let word = if is_kept { header::Answer::Kept } else { header::Answer::Accepted };
            self.sink.hold(word.encode());
        }
    }
}

impl Protocol for Serving<'_, '_> {
    type Done = Result<Response, Failure>;

    async fn to_endpoint(&mut self, attempt: &ToEndpoint<'_>) -> Result<Self::Done, Failed> {
        let not_connected = || Failed::new(retry::Failure::NotConnected, "connect_failed");
        let call = EndpointCall::new(self.http, attempt, self.head, self.mode == Mode::Http2Kept);
        let connection = call.connect(self.terms.limits.connect).await.ok_or_else(not_connected)?;
        self.accept();
        let is_acceptance_held = is_small(self.head) && connection.is_reused();
        // A peer that has given up must not be served: it may have asked someone else.
        let is_given_up = if is_acceptance_held {
            self.request.source().is_reset()
        } else {
            self.sink.release().await.is_err()
        };
        if is_given_up {
            return Ok(Err(Failure::ClientGone));
        }
        let session = self
            .names_endpoint
            .then(|| SessionHeaders::NameEndpoint(EndpointId::of(attempt.address)));
        let terms = Terms { is_acceptance_held, session: session.as_ref(), ..self.terms };
        match call.exchange(connection, &mut self.request, self.sink, &terms, self.alarm).await {
            // Another endpoint may do what this one, about to stop, did not begin.
            Err(Failure::NotSent) if self.request.can_repeat() => Err(not_connected()),
            result => Ok(result),
        }
    }

    async fn hold(&mut self, _: Hold) -> Stopped {
        // The peer would take the wait for the silence of a dead gateway.
        self.accept();
        if self.sink.release().await.is_err() {
            return Stopped::CallerLeft;
        }
        tokio::select! {
            biased;
            () = abandoned(self.sink) => Stopped::CallerLeft,
            stopped = hold_content(self.http, self.head, self.request.source()) => stopped,
        }
    }
}

/// Keeps the content of a request that waits in line, and resolves if it cannot: what stays unread
/// fills the window that all streams of the peer's connection share.
async fn hold_content(http: &Http, head: &RequestHead, source: &mut TunnelSource) -> Stopped {
    let unread = match (source.read_ahead(limits::HTTP_PENDING_READ_BYTES).await, head.framing()) {
        (Err(_), _) => return Stopped::CallerLeft,
        (Ok(false), _) => 0,
        (Ok(true), framing) => framing.length().unwrap_or(u64::MAX),
    };
    let unread = unread.min(limits::HTTP_PENDING_STREAM_BYTES_MAX as u64);
    match http.pending_bytes.try_acquire_many(u32::try_from(unread).expect("at most a window")) {
        Ok(_room) => {
            source.broken_off().await;
            Stopped::CallerLeft
        }
        Err(_) => {
            let text = "too many large requests wait for their turn in a gateway of the service's \
                        cluster; try again later";
            Stopped::Rejected(Rejection::new(Code::Overloaded, "pending", text))
        }
    }
}

/// The near gateway sends more than it can repeat only when the request was taken on.
fn is_small(head: &RequestHead) -> bool {
    match head.framing() {
        Framing::None => true,
        // The exchange stops holding the acceptance if the body turns out to be large.
        Framing::Frames(None) => true,
        Framing::Length(length) | Framing::Frames(Some(length)) => {
            length <= limits::HTTP_ACCEPTANCE_HELD_BYTES_MAX
        }
        Framing::Chunked | Framing::UntilClose => false,
    }
}

/// Source gateways add a missing Host, but nothing that a peer sends is trusted.
fn default_host(head: &RequestHead, open: &Open) -> Vec<u8> {
    match head.host() {
        Some(_) => Vec::new(),
        None => open.service.to_string().into_bytes(),
    }
}

/// Tells the peer how it ended; the status that it got.
async fn conclude(
    flow: &mut Flow,
    result: Result<Response, Failure>,
    head: &RequestHead,
    source: &mut TunnelSource,
    sink: &mut TunnelSink,
) -> Status {
    let failure = match result {
        Ok(response) => {
            flow.bytes.to_client = response.content_bytes;
            return Status { http: Some(response.status), grpc: response.grpc_status };
        }
        Err(failure) => failure,
    };
    source.stop(ResetCode::Cancelled);
    let said = match failure {
        Failure::TimedOut => {
            let text = "the service did not answer in time; is it overloaded?";
            Answer::new(Code::UpstreamTimeout, "timed_out", text)
        }
        Failure::BadResponse(defect) => {
            let text = format!("the service's answer is not valid: {defect}");
            Answer::new(Code::UpstreamFailed, defect.label(), text)
        }
        // The near gateway knows best whether the request may be repeated.
        Failure::Unanswered
        | Failure::NotSent
        | Failure::NotAccepted
        | Failure::Silent
        | Failure::Left(_)
        | Failure::Refused(_) => {
            flow.fail(Code::UpstreamFailed, "unanswered");
            sink.reset(ResetCode::Reset);
            return Status::default();
        }
        Failure::Interrupted { status, gap } => {
            flow.fail(Code::UpstreamFailed, "interrupted");
            match gap {
                // A reset would overtake what is on its way.
                Gap::Shows => sink.finish(),
                Gap::NeedsReset => sink.reset(ResetCode::Reset),
            }
            return status.into();
        }
        Failure::BadRequest(defect) => Answer::of_defect(defect),
        Failure::SlowRequest => {
            flow.fail(Code::RequestMalformed, "slow_request");
            sink.reset(ResetCode::TimedOut);
            return Status::default();
        }
        Failure::ClientGone => {
            flow.abandon();
            return Status::default();
        }
    };
    answer(flow, head, sink, &said).await
}

/// Answers in the service's place.
async fn answer(
    flow: &mut Flow,
    head: &RequestHead,
    sink: &mut TunnelSink,
    answer: &Answer,
) -> Status {
    flow.fail(answer.code, answer.reason);
    let mut out = Chunks::default();
    out.push(answer.encode(ClientConnection::Closes, Some(head)));
    if sink.write(&mut out).await.is_err() {
        return Status::default();
    }
    sink.finish();
    answer.status.into()
}

async fn refuse(
    http: &Http,
    mut flow: Flow,
    head: Option<&RequestHead>,
    source: &mut TunnelSource,
    sink: &mut TunnelSink,
    refusal: Refusal,
) {
    tracing::debug!(%refusal, "request of a peer gateway refused");
    flow.fail(refusal.code.code(), refusal.code.label());
    source.stop(ResetCode::Cancelled);
    let mut out = Chunks::default();
    out.push(header::Answer::Refused(refusal).encode());
    // Who no longer listens needs no answer.
    if sink.write(&mut out).await.is_ok() {
        sink.finish();
    }
    end(http, flow, head, Status::default());
}

fn end(http: &Http, flow: Flow, head: Option<&RequestHead>, status: Status) {
    let record = head.map(|head| record_of(head, status)).unwrap_or_default();
    flow.end_http(record, &http.shared);
}
