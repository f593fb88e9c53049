//! Near the endpoint: the requests on a stream that a peer gateway opened, one after another.
//!
//! Nothing that the peer says of the request is believed: the head is parsed again, and this parse
//! is what is judged.

use std::pin::pin;
use std::time::Duration;

use crate::limits;
use bytes::BytesMut;
use rialto_core::authorize::{self, Caller};
use rialto_core::breaker::{self, Pending, Room};
use rialto_core::detect::{self, Spoken};
use rialto_core::health::Outcome;
use rialto_types::error::{Chain, Code};
use rialto_types::service::Transport;
use tokio::time::{Instant, timeout};

use super::admission::{Denied, Entered, ask_room, enter_request, metered, wait};
use super::alarm::Alarm;
use super::answer::Answer;
use super::chunks::Chunks;
use super::client::record_of;
use super::exchange::{self, Failure, Gap, Request, Response, Terms, Timeouts};
use super::head::{Framing, RequestHead};
use super::hop::{self, ClientConnection, RequestChanges};
use super::origin::{self, Connection};
use super::side::{Sink, Source as _, TunnelSink, TunnelSource, abandoned};
use super::{Http, Status, traced};
use crate::admission::{self, Admitted};
use crate::observe::Flow;
use crate::shared::{FlowGuard, Tables, Tried};
use crate::throttle::Throttle;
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
    let timeouts = http.timeouts.get();
    let timer = pin!(Alarm::timer());
    let mut stream = Stream {
        http,
        tables: http.shared.tables(),
        open,
        caller,
        source: TunnelSource::new(recv),
        sink: TunnelSink::new(send),
        alarm: Alarm::new(timer),
        timeouts,
        is_accepted: false,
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
                    return admission::turn_away(&http.shared, peer, send, recv, refusal).await;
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
    tables: Tables,
    /// The header, with what the present request changed in it.
    open: Open,
    caller: Caller,
    source: TunnelSource,
    sink: TunnelSink,
    alarm: Alarm<'a>,
    timeouts: Timeouts,
    /// Whether the present request was taken on: it can only be answered then.
    is_accepted: bool,
}

impl Stream<'_> {
    fn admit(&mut self, peer: &PeerId, next: Next) -> Result<FlowGuard, Refusal> {
        let guard = admission::enter(&self.http.shared)?;
        let tables = self.http.shared.tables();
        if !tables.is_same(&self.tables) {
            self.caller = admission::believe(&tables, peer, &self.open)?;
            self.tables = tables;
        }
        self.open.flow = next.flow;
        self.open.deadline_ms = next.deadline_ms;
        Ok(guard)
    }

    async fn serve_request(&mut self) -> Then {
        self.is_accepted = false;
        let mut flow = Flow::far(self.caller.clone(), &self.open);
        let mut inbox = Chunks::default();
        let head = exchange::read_request_head(&mut self.source, &mut inbox);
        let refusal = match timeout(self.timeouts.head, head).await {
            Ok(Ok(Some(head))) => {
                traced::begin(&self.http.shared, &mut flow, Some(&head));
                match self.take_on(&mut flow, &head).await {
                    Ok((connection, entered)) => {
                        return self.relay(flow, head, connection, &entered).await;
                    }
                    Err(denial) => self.deny(flow, &head, denial).await,
                }
                return Then::End;
            }
            Ok(Ok(None)) => return Then::End,
            Ok(Err(defect)) => Refusal::new(RefusalCode::BadHeader, defect.to_string()),
            Err(_) => Refusal::new(RefusalCode::BadHeader, "no head came in time"),
        };
        refuse(self.http, flow, None, &mut self.source, &mut self.sink, refusal).await;
        Then::End
    }

    /// Whether the caller may do this; the endpoint, and the room that it takes of the service.
    async fn take_on(
        &mut self,
        flow: &mut Flow,
        head: &RequestHead,
    ) -> Result<(Connection, Entered), Denial> {
        let (tables, call) = (self.http.shared.tables(), metered(flow, head));
        let verdict = authorize::authorize(&tables.snapshot, call.caller, &call.operation);
        if let Some(refusal) = verdict.refusal(call.caller) {
            return Err(Denial::Refused(admission::convert(&refusal)));
        }
        let room = match ask_room(&tables, &call).map_err(Denied::Answered)? {
            Room::Taken(room) => room,
            Room::Pending(pending) => Box::pin(self.wait_in_line(head, pending)).await?,
        };
        // Endpoints may have come and gone while it waited.
        let fresh = self.is_accepted.then(|| self.http.shared.tables());
        let tables = fresh.as_ref().unwrap_or(&tables);
        let entered = enter_request(false, tables, &call, room)?;
        let connected = connect(self.http, tables, flow, &self.open, head, &mut Vec::new()).await;
        Ok((connected.map_err(Denial::Refused)?, entered))
    }

    async fn wait_in_line(
        &mut self,
        head: &RequestHead,
        pending: Box<Pending<'_>>,
    ) -> Result<breaker::Entered, Denial> {
        // The peer would take the wait for the silence of a dead gateway.
        self.accept();
        self.sink.release().await.map_err(|_| Denial::GivenUp)?;
        tokio::select! {
            biased;
            () = abandoned(&mut self.sink) => Err(Denial::GivenUp),
            room = wait(pending) => room.map_err(Denial::Answered),
            denial = hold_content(self.http, head, &mut self.source) => Err(denial),
        }
    }

    /// Has the next write tell the peer that the request was taken on, unless it knows.
    fn accept(&mut self) {
        if !std::mem::replace(&mut self.is_accepted, true) {
            let is_kept = self.open.mode.is_kept();
            let word = if is_kept { header::Answer::Kept } else { header::Answer::Accepted };
            self.sink.hold(word.encode());
        }
    }

    async fn deny(&mut self, mut flow: Flow, head: &RequestHead, denial: Denial) {
        let said = match denial {
            Denial::Answered(said) => said,
            Denial::Refused(Refusal { code, reason }) if self.is_accepted => {
                Answer::new(code.code(), code.label(), reason)
            }
            Denial::Refused(refusal) => {
                let Self { http, source, sink, .. } = self;
                return refuse(http, flow, Some(head), source, sink, refusal).await;
            }
            Denial::GivenUp => {
                flow.fail(Code::RequestMalformed, "client_gone");
                return end(self.http, flow, Some(head), Status::default());
            }
        };
        if !self.is_accepted {
            self.sink.hold(header::Answer::Accepted.encode());
        }
        self.source.stop(ResetCode::Cancelled);
        let status = answer(&mut flow, head, &mut self.sink, &said).await;
        end(self.http, flow, Some(head), status);
    }

    async fn relay(
        &mut self,
        mut flow: Flow,
        head: RequestHead,
        connection: Connection,
        entered: &Entered,
    ) -> Then {
        self.accept();
        let Self { http, open, source, sink, alarm, timeouts, .. } = self;
        let mut terms = Terms::of(&head, *timeouts);
        terms.client_stays &= open.mode.is_kept();
        terms.shared = Some(&http.shared);
        terms.idle_max = entered.idle_max();
        terms.is_acceptance_held = is_small(&head) && connection.is_reused();
        // A peer that has given up must not be served: it may have asked someone else.
        let is_given_up = if terms.is_acceptance_held {
            source.is_reset()
        } else {
            sink.release().await.is_err()
        };
        if is_given_up {
            flow.fail(Code::RequestMalformed, "client_gone");
            end(http, flow, Some(&head), Status::default());
            return Then::End;
        }
        let (mut bytes, unchanged) = (BytesMut::new(), RequestChanges::default());
        hop::write_request(&head, &default_host(&head, open), &unchanged, &mut bytes);
        let mut request = Request::new(source, bytes.freeze(), head.framing());
        traced::tell(&mut flow, &mut request);
        terms.deadline =
            open.deadline_ms.map(|left| Instant::now() + Duration::from_millis(left.into()));
        let (spoken, deadline) = (spoken(&self.tables, open, &head), terms.deadline);
        let (origins, scratch) = (&http.origins, http.shared.scratch());
        let (mut connection, mut tried) = (connection, Vec::new());
        let result = loop {
            let endpoint = connection.endpoint();
            let asked = (&head, &mut request);
            let observer = flow.observer(Some(&entered.awaited));
            let throttle = Some(&Throttle { shared: &http.shared, call: metered(&flow, &head) });
            let terms = (&Terms { observer: Some(&observer), throttle, ..terms }, &mut *alarm);
            let served = origin::serve(origins, connection, asked, sink, terms, scratch);
            let result = served.await;
            let outcome = origin::outcome_of(&result, &head, spoken, deadline);
            origin::learn(&http.shared, &observer, endpoint, &result, outcome);
            if result != Err(Failure::NotSent) || !request.can_repeat() {
                break result;
            }
            // Another one may do what this one, about to stop, did not begin.
            tried.push(Tried::Endpoint(endpoint));
            let tables = http.shared.tables();
            match connect(http, &tables, &mut flow, open, &head, &mut tried).await {
                Ok(next) => connection = next,
                Err(_) => break result,
            }
        };
        flow.bytes.from_client = request.content_bytes();
        let then = match &result {
            Ok(response) if response.client_stays => Then::Next,
            Ok(_) | Err(_) => Then::End,
        };
        if then == Then::End {
            exchange::settle(source);
        }
        let status = conclude(&mut flow, result, &head, source, sink).await;
        end(http, flow, Some(&head), status);
        then
    }
}

/// Keeps the content of a request that waits in line, and resolves if it cannot: what stays unread
/// fills the window that all streams of the peer's connection share.
async fn hold_content(http: &Http, head: &RequestHead, source: &mut TunnelSource) -> Denial {
    let unread = match (source.read_ahead(limits::HTTP_PENDING_READ_BYTES).await, head.framing()) {
        (Err(_), _) => return Denial::GivenUp,
        (Ok(false), _) => 0,
        (Ok(true), Framing::Length(length)) => length,
        (Ok(true), _) => u64::MAX,
    };
    let unread = unread.min(limits::TLS_STREAM_WINDOW_BYTES_MAX as u64);
    match http.pending_bytes.try_acquire_many(u32::try_from(unread).expect("at most a window")) {
        Ok(_room) => {
            source.broken_off().await;
            Denial::GivenUp
        }
        Err(_) => {
            let text = "too many large requests wait for their turn in a gateway of the service's \
                        cluster; try again later";
            Denial::Answered(Answer::new(Code::Overloaded, "pending", text))
        }
    }
}

/// The near gateway sends more than it can repeat only when the request was taken on.
fn is_small(head: &RequestHead) -> bool {
    match head.framing() {
        Framing::None => true,
        Framing::Length(length) => length <= limits::HTTP_ACCEPTANCE_HELD_BYTES_MAX,
        Framing::Chunked | Framing::UntilClose => false,
    }
}

/// Only a request of HTTP/1.0 may lack Host, and near gateways send HTTP/1.1.
fn default_host(head: &RequestHead, open: &Open) -> Vec<u8> {
    match head.host() {
        Some(_) => Vec::new(),
        None => open.service.to_string().into_bytes(),
    }
}

/// Why a request does not reach the service.
enum Denial {
    /// Another gateway or cluster may take it, if the code says so.
    Refused(Refusal),
    /// Nobody else would say anything else.
    Answered(Answer),
    /// Nobody waits for it any more.
    GivenUp,
}

impl From<Denied> for Denial {
    fn from(denied: Denied) -> Self {
        match denied {
            Denied::AtCapacity(refusal) => Self::Refused(refusal),
            Denied::Answered(answer) if answer.code == Code::LimitReached => Self::Answered(answer),
            Denied::Answered(answer) => {
                Self::Refused(Refusal::new(RefusalCode::of(answer.code), answer.text))
            }
        }
    }
}

fn spoken(tables: &Tables, open: &Open, head: &RequestHead) -> Spoken {
    let ((backend, port), is_http2) = (open.target(), open.mode == Mode::Http2Kept);
    detect::spoken(&tables.snapshot, backend, port, origin::sent(head, is_http2))
}

/// Connects the request to an endpoint.
async fn connect(
    http: &Http,
    tables: &Tables,
    flow: &mut Flow,
    open: &Open,
    head: &RequestHead,
    tried: &mut Vec<Tried>,
) -> Result<Connection, Refusal> {
    let (backend, port) = open.target();
    let protocol = spoken(tables, open, head).protocol;
    let draw = rand::random();
    let connect_time_max = http.timeouts.get().connect;
    while tried.len() < limits::ENDPOINT_ATTEMPTS_MAX {
        let endpoint = match http.shared.choose_endpoint(tables, open, tried, draw) {
            Ok(endpoint) => endpoint,
            Err(refusal) if tried.is_empty() => return Err(admission::convert(&refusal)),
            Err(_) => break,
        };
        flow.tries_endpoint(tables, port, endpoint);
        match http.origins.connect(endpoint, protocol, head, connect_time_max).await {
            Ok(connection) => return Ok(connection),
            Err(error) => {
                tracing::debug!(%endpoint, error = %Chain(&error), "endpoint not connected");
                http.shared.observe_endpoint(Transport::Tcp, endpoint, Outcome::ConnectFailure);
                http.shared.count_retry("connect_failed");
                tried.push(Tried::Endpoint(endpoint));
            }
        }
    }
    let text = format!("no endpoint of `{backend}` port {port} took the connection");
    Err(Refusal::new(RefusalCode::ConnectFailed, text))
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
        Failure::BadRequest(defect) => {
            flow.fail(defect.code(), defect.label());
            sink.reset(ResetCode::Protocol);
            return Status::default();
        }
        Failure::SlowRequest => {
            flow.fail(Code::RequestMalformed, "slow_request");
            sink.reset(ResetCode::TimedOut);
            return Status::default();
        }
        Failure::ClientGone => {
            flow.fail(Code::RequestMalformed, "client_gone");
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
