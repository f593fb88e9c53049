//! One attempt at a request: it goes up to whoever serves it while the response comes down.
//!
//! ```text
//!   client --> Request (head, content, replay) --upload--> upstream
//!   client <------------------------download-------------- upstream
//!                          watch: silence, no response, standstill
//! ```
//!
//! Both directions run at once in one task, because a service may answer before it has read the
//! whole request, and a client may wait for `100 Continue`.

use std::future::poll_fn;
use std::io;
use std::pin::pin;
use std::task::Poll;
use std::time::Duration;

use crate::{config, limits};
use bytes::Buf;
use futures::FutureExt;
use rialto_core::outcome::http_status_of_grpc;
use rialto_types::route::HeaderModifier;
use tokio::time::{Instant, timeout};

use super::alarm::Alarm;
use super::chunks::Chunks;
use super::collect::Collector;
use super::defect::Defect;
use super::head::neutral::Flags;
use super::head::{Framing, HeaderLimits, RequestHead, ResponseHead, Version, WEBSOCKET};
use super::hop::ClientConnection;
use super::replay::Replay;
use super::session::SessionHeaders;
use super::side::{NotAccepted, Sink, Source};
use crate::observe::Observer;
use crate::shared::Shared;
use crate::throttle::Throttle;
use crate::tunnel::header::Refusal;

mod content;
mod convert;
mod progress;
mod request;
mod throttled;
mod traced;
mod watch;
mod websocket;

use content::{Content, read_served};
use convert::Http1Request;
use progress::Progress;
pub(crate) use request::{Request, read_request_head};
use throttled::Throttled;
use watch::watch;

/// What the attempt must keep to.
#[derive(Clone, Copy)]
pub(crate) struct Terms<'a> {
    pub(crate) is_head_request: bool,
    pub(crate) client_version: Version,
    /// Whether the service may answer with a switch to WebSocket.
    pub(crate) may_switch: bool,
    /// Whether its content may stop for as long as its sender likes: the sides of a call of gRPC
    /// speak in turns.
    pub(crate) may_pause: bool,
    /// Who knows when WebSockets have to go.
    pub(crate) shared: Option<&'a Shared>,
    /// They go as well when nothing has passed for so long.
    pub(crate) idle_max: Option<Duration>,
    /// Whether the client's connection may stay open.
    pub(crate) client_stays: bool,
    /// `None` if the upstream accepts by being connected.
    pub(crate) silence: Option<Silence<'a>>,
    /// What a route makes of the response.
    pub(crate) changes: Option<&'a HeaderModifier>,
    pub(crate) session: Option<&'a SessionHeaders<'a>>,
    /// Asked when a response has come that could still be left for another attempt: whether it is.
    pub(crate) leaves: Option<&'a dyn Fn(u16) -> bool>,
    /// Told when the response begins.
    pub(crate) observer: Option<&'a Observer<'a>>,
    /// Only next to the endpoint.
    pub(crate) throttle: Option<&'a Throttle<'a>>,
    /// When the response must be whole.
    pub(crate) deadline: Option<Instant>,
    /// Whether the client is still to be told that the request was taken on.
    pub(crate) is_acceptance_held: bool,
    pub(crate) limits: RequestLimits,
}

/// How long the peer may take to accept or refuse: as [`crate::tunnel::Connection::unanswered`] has
/// it.
#[derive(Clone, Copy)]
pub(crate) struct Silence<'a> {
    pub(crate) answer_time_max: Duration,
    /// Bytes that came from the peer so far.
    pub(crate) heard: &'a dyn Fn() -> u64,
    /// Told of each silence; whether to look elsewhere. If not, the peer may still answer.
    pub(crate) leaves: &'a dyn Fn() -> bool,
}

impl Terms<'_> {
    pub(crate) fn of(request: &RequestHead, limits: RequestLimits) -> Self {
        Self {
            is_head_request: request.is_head_request(),
            client_version: request.version(),
            may_switch: request.switch().is_some(),
            may_pause: request.is_grpc(),
            shared: None,
            idle_max: None,
            client_stays: request.is_persistent(),
            silence: None,
            changes: None,
            session: None,
            leaves: None,
            observer: None,
            throttle: None,
            deadline: None,
            is_acceptance_held: false,
            limits,
        }
    }
}

/// The configured limits that apply to one request.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RequestLimits {
    pub(crate) client_idle: Duration,
    pub(crate) head: Duration,
    /// How long an HTTP/1.1 client may pause its request body.
    pub(crate) idle: Duration,
    pub(crate) connect: Duration,
    pub(crate) half_close: Duration,
    pub(crate) interim_responses: u32,
    pub(crate) headers: HeaderLimits,
}

impl From<&config::Http> for RequestLimits {
    fn from(config: &config::Http) -> Self {
        Self {
            client_idle: config.idle_time_max,
            head: config.header_time_max,
            idle: config.http1.body_idle_time_max,
            connect: config.connect_time_max,
            half_close: config.http1.half_close_time_max,
            interim_responses: config.interim_responses_max,
            headers: config.into(),
        }
    }
}

impl Default for RequestLimits {
    fn default() -> Self {
        Self::from(&config::Http::default())
    }
}

/// A response that has reached the client whole.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Response {
    pub(crate) status: u16,
    /// How a call of gRPC ended.
    pub(crate) grpc_status: Option<u16>,
    pub(crate) content_bytes: u64,
    /// Whether the client was told that its connection stays open.
    pub(crate) client_stays: bool,
    /// Whether request and response were consumed exactly, so that the upstream connection holds
    /// nothing that another client could get.
    pub(crate) upstream_is_clean: bool,
}

impl Response {
    /// Both connections have ended with what followed the head.
    fn of_switch(head: &ResponseHead, content_bytes: u64) -> Self {
        Self {
            status: head.status(),
            grpc_status: None,
            content_bytes,
            client_stays: false,
            upstream_is_clean: false,
        }
    }
}

/// Why the client got no whole response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Failure {
    /// Nothing was delivered.
    Refused(Refusal),
    /// Nobody was connected to send it to.
    NotSent,
    /// Neither accepted nor refused in time. It may have been delivered: the word of it may be late
    /// or lost.
    Silent,
    /// The carrier broke before the peer's word came. It may have been delivered.
    NotAccepted,
    /// It may have been delivered; no byte of a response came.
    Unanswered,
    /// A response with this status came, and the route has the request sent again instead.
    Left(u16),
    /// The response was not whole when the route's time was up.
    TimedOut,
    /// The response is not one; nothing of it has reached the client.
    BadResponse(Defect),
    /// The content of the request is not valid, and the response has not begun.
    BadRequest(Defect),
    /// The content of the request stopped coming; the response has not begun.
    SlowRequest,
    /// The client left, or broke the rules amid its answer.
    ClientGone,
    /// The response has begun to reach the client and cannot be completed.
    Interrupted { status: u16, gap: Gap },
}

/// Whether who reads an interrupted response sees that something is missing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Gap {
    /// By its length or chunks: the connection may end in order, so that what was sent arrives.
    Shows,
    /// The content ends with the connection: only a reset tells.
    NeedsReset,
}

/// Sends the request and relays the response.
pub(crate) async fn run<C: Source, U: Source>(
    request: &mut Request<'_, C>,
    upstream: (&mut U, &mut impl Sink),
    client: &mut impl Sink,
    terms: &Terms<'_>,
    alarm: &mut Alarm<'_>,
) -> Result<Response, Failure> {
    let progress = Progress::default();
    progress.can_repeat.set(request.can_repeat());
    // Only the gateway next to an HTTP/1.1 client limits its pauses.
    progress.may_pause.set(terms.may_pause || request.source.sends_neutral());
    request.body.limit_trailers(&terms.limits.headers);
    let (source, sink) = upstream;
    let sink = &mut Throttled { sink, throttle: terms.throttle, progress: &progress };
    let client = &mut Throttled { sink: client, throttle: terms.throttle, progress: &progress };
    let result = {
        let mut upload = pin!(upload(request, sink, &progress, terms));
        let mut download = pin!(download(source, client, &progress, terms));
        let mut watch = pin!(watch(&progress, terms, alarm));
        let mut is_uploading = true;
        loop {
            tokio::select! {
                biased;
                sent = &mut upload, if is_uploading => match sent {
                    // An upstream that takes no more may still have an answer.
                    Ok(()) | Err(NotSent::Upstream) => is_uploading = false,
                    Err(NotSent::Client) => break Err(Failure::ClientGone),
                    Err(NotSent::Defect(defect)) => break Err(progress.bad_request(defect)),
                },
                done = &mut download => break done,
                expired = &mut watch => break Err(expired),
            }
        }
    };
    if result.is_ok() {
        settle(source);
    }
    result
}

/// The same for an upstream that has the head already.
pub(crate) async fn run_without_head<C: Source, U: Source>(
    request: &mut Request<'_, C>,
    upstream: (&mut U, &mut impl Sink),
    client: &mut impl Sink,
    terms: &Terms<'_>,
    alarm: &mut Alarm<'_>,
) -> Result<Response, Failure> {
    let head = std::mem::take(&mut request.head);
    let result = run(request, upstream, client, terms, alarm).await;
    // Another attempt may need it.
    request.head = head;
    result
}

enum NotSent {
    Upstream,
    Client,
    Defect(Defect),
}

async fn upload<C: Source>(
    request: &mut Request<'_, C>,
    sink: &mut impl Sink,
    progress: &Progress,
    terms: &Terms<'_>,
) -> Result<(), NotSent> {
    let mut inbox = Chunks::default();
    let mut out = Chunks::default();
    let needs_http1 = Flags::of(&request.head).is_some() && !sink.takes_neutral();
    let mut http1 = needs_http1.then(Box::<Http1Request>::default);
    let mut holds_acceptance = terms.is_acceptance_held;
    out.push(request.head.clone());
    for chunk in request.replay.chunks().unwrap_or_default() {
        out.push(chunk.clone());
    }
    loop {
        let is_held = |replay: &Replay| replay.is_full() && !progress.accepted.get();
        while !request.body.is_complete() && !is_held(&request.replay) {
            let arrived = if out.is_empty() {
                progress.awaits_content.set(true);
                let arrived = request.source.read(&mut inbox).await;
                progress.awaits_content.set(false);
                arrived
            } else {
                match read_arrived(request.source, &mut inbox, &out) {
                    Some(arrived) => arrived,
                    None => break,
                }
            };
            match arrived {
                Ok(true) => request.take(&mut inbox, &mut out).map_err(NotSent::Defect)?,
                Ok(false) => return Err(NotSent::Defect(Defect::Truncated)),
                Err(_) => return Err(NotSent::Client),
            }
            if progress.answered.get() {
                request.replay.drop_excess();
            }
            progress.can_repeat.set(request.can_repeat());
            progress.move_on();
        }
        if holds_acceptance && request.content_bytes() > limits::HTTP_ACCEPTANCE_HELD_BYTES_MAX {
            // The peer stops sending soon unless it hears that the request was accepted.
            holds_acceptance = false;
            progress.is_client_due.set(true);
        }
        if let Some(http1) = &mut http1 {
            http1.convert(&mut out).map_err(NotSent::Defect)?;
        }
        if !out.is_empty() {
            write_upstream(sink, &mut out, progress).await.map_err(|_| NotSent::Upstream)?;
            progress.move_on();
        }
        if request.body.is_complete() {
            progress.uploaded.set(true);
            terms.observer.inspect(|observer| observer.sent());
            if !terms.may_switch {
                request.source.broken_off().await;
                return Err(NotSent::Client);
            }
            // What comes behind the head is the next request, unless the service switches.
            progress.switch.notified().await;
            request.has_switched = true;
            return upload_frames(request, sink, progress).await;
        }
        if is_held(&request.replay) {
            progress.acceptance.notified().await;
        }
    }
}

/// While the upstream takes nothing, the upload reads nothing and so cannot notice that a peer
/// gateway gave up. The download checks for that instead.
async fn write_upstream(
    sink: &mut impl Sink,
    out: &mut Chunks,
    progress: &Progress,
) -> io::Result<()> {
    let mut write = pin!(sink.write(out));
    if let Poll::Ready(written) = poll_fn(|context| Poll::Ready(write.as_mut().poll(context))).await
    {
        return written;
    }
    loop {
        match Box::pin(timeout(limits::HTTP_BLOCKED_CHECK_EVERY, &mut write)).await {
            Ok(written) => return written,
            Err(_) => progress.is_client_due.set(!progress.switched.get()),
        }
    }
}

/// What a WebSocket's client says, to its end; the service may go on.
async fn upload_frames<C: Source>(
    request: &mut Request<'_, C>,
    sink: &mut impl Sink,
    progress: &Progress,
) -> Result<(), NotSent> {
    let mut frames = Chunks::default();
    while request.source.read(&mut frames).await.map_err(|_| NotSent::Client)? {
        request.switched_bytes += frames.remaining() as u64;
        sink.write(&mut frames).await.map_err(|_| NotSent::Upstream)?;
        progress.move_on();
    }
    sink.end().await.map_err(|_| NotSent::Upstream)
}

/// Reads what has come by now, so that it leaves in one write with what is ready; `None` if nothing
/// has, or enough is ready.
fn read_arrived(
    source: &mut impl Source,
    inbox: &mut Chunks,
    ready: &Chunks,
) -> Option<io::Result<bool>> {
    if ready.remaining() >= limits::HTTP_READ_BYTES_MAX {
        return None;
    }
    source.read_arrived(inbox)
}

async fn download(
    source: &mut impl Source,
    client: &mut impl Sink,
    progress: &Progress,
    terms: &Terms<'_>,
) -> Result<Response, Failure> {
    source.accepted().await.map_err(|not| match not {
        NotAccepted::Refused(refusal) => Failure::Refused(refusal),
        NotAccepted::Broken => Failure::NotAccepted,
        NotAccepted::Reset => Failure::Unanswered,
    })?;
    progress.accept();
    let mut inbox = Chunks::default();
    let head = read_head(source, &mut inbox, client, progress, terms).await?;
    terms.observer.inspect(|observer| observer.answered(head.status()));
    if head.switches() {
        progress.switch();
    }
    // A call of gRPC that fails before its first message has its status in the headers.
    let status = head.grpc_status().map_or(head.status(), http_status_of_grpc);
    if progress.can_repeat.get() && terms.leaves.is_some_and(|leaves| leaves(status)) {
        return Err(Failure::Left(status));
    }

    let framing = head.framing(terms.is_head_request);
    let client_framing = convert::client_framing(&head, framing, terms);
    let client_stays =
        terms.client_stays && progress.uploaded.get() && client_framing != Framing::UntilClose;
    let connection = if client_stays { ClientConnection::Stays } else { ClientConnection::Closes };
    let out = convert::response_head(&head, client_framing, connection, terms);

    let gap = if client_framing == Framing::UntilClose { Gap::NeedsReset } else { Gap::Shows };
    if let Some(shared) = terms.shared.filter(|_| head.switch() == Some(WEBSOCKET)) {
        progress.begun.set(Some((head.status(), gap)));
        let sides = ((source, inbox), (&mut *client, out));
        let leaving = websocket::leaving(progress, shared, terms.idle_max);
        let content_bytes = websocket::relay(sides, progress, leaving).await?;
        client.finish();
        return Ok(Response::of_switch(&head, content_bytes));
    }
    let mut content = Content {
        body: convert::response_body(framing, client_framing, terms),
        begins: (head.status(), gap),
        inbox,
        out,
        is_exact: true,
        observer: terms.observer,
        has_length: framing.length().is_some(),
    };
    content.relay(source, client, progress).await?;
    let Content { is_exact, body, .. } = content;
    if !client_stays {
        client.finish();
    }
    let upstream_is_clean = is_exact
        && head.keeps_connection()
        && framing != Framing::UntilClose
        && progress.uploaded.get();
    Ok(Response {
        status: head.status(),
        grpc_status: body.grpc_status().or_else(|| head.grpc_status()),
        content_bytes: body.content_bytes(),
        client_stays,
        upstream_is_clean,
    })
}

/// Passes interim responses on and returns the final one; content stays in `inbox`.
async fn read_head(
    source: &mut impl Source,
    inbox: &mut Chunks,
    client: &mut impl Sink,
    progress: &Progress,
    terms: &Terms<'_>,
) -> Result<ResponseHead, Failure> {
    for _ in 0..=terms.limits.interim_responses {
        let mut collector = Collector::for_response().within(terms.limits.headers);
        if source.sends_neutral() {
            collector = collector.or_neutral();
        }
        let head = loop {
            let Some(mut chunk) = inbox.pop() else {
                let arrived = read_served(source, inbox, client, progress).await?;
                if !matches!(arrived, Ok(true)) {
                    return Err(if progress.answered.get() {
                        Failure::BadResponse(Defect::Truncated)
                    } else {
                        Failure::Unanswered
                    });
                }
                progress.answered.set(true);
                progress.move_on();
                continue;
            };
            let found = collector.push(&mut chunk).map_err(Failure::BadResponse)?;
            inbox.push_front(chunk);
            if let Some(head) = found {
                break ResponseHead::parse(head).map_err(Failure::BadResponse)?;
            }
        };
        if head.switches() && !terms.may_switch {
            return Err(Failure::BadResponse(Defect::UnaskedSwitch));
        }
        if !head.is_interim() {
            return Ok(head);
        }
        if terms.client_version != Version::Http10 {
            let mut out =
                convert::response_head(&head, Framing::None, ClientConnection::Stays, terms);
            client.write(&mut out).await.map_err(|_| Failure::ClientGone)?;
        }
    }
    Err(Failure::BadResponse(Defect::TooManyInterim))
}

/// Takes in the end of the upstream's message if it is there already: a reader that is dropped
/// before the end would have to tell the sender to stop.
pub(crate) fn settle(source: &mut impl Source) {
    if source.ends_with_message() {
        let _ = source.read(&mut Chunks::default()).now_or_never();
    }
}

#[cfg(test)]
mod tests;
