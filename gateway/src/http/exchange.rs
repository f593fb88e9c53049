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

use super::alarm::LazyAlarm;
use super::chunks::Chunks;
use super::error::CodecError;
use super::head::neutral::Flags;
use super::head::{Framing, HeaderLimits, HttpVersion, RequestHead, ResponseHead, WEBSOCKET};
use super::head_reader::HeadReader;
use super::hop::ClientConnection;
use super::replay::ReplayBuffer;
use super::session::SessionHeaders;
use super::transport::{AcceptError, ChunkSink, ChunkSource};
use crate::observe::Observer;
use crate::shared::WorkerState;
use crate::throttle::Throttle;
use crate::tunnel::header::StreamRefusal;

mod convert;
mod progress;
mod request;
mod response_body;
mod throttled;
mod timeouts;
mod traced;
mod websocket;

use convert::Http1Request;
use progress::ExchangeProgress;
pub(crate) use request::{ProxyRequest, read_request_head};
use response_body::{BodyRelay, read_upstream};
use throttled::Throttled;
use timeouts::wait_for_timeout;

/// What the attempt must keep to.
#[derive(Clone, Copy)]
pub(crate) struct ExchangeOptions<'a> {
    pub(crate) is_head_request: bool,
    pub(crate) client_version: HttpVersion,
    /// Whether the service may answer with a switch to WebSocket.
    pub(crate) may_upgrade: bool,
    /// Whether its content may stop for as long as its sender likes: the sides of a call of gRPC
    /// speak in turns.
    pub(crate) may_pause: bool,
    /// Who knows when WebSockets have to go.
    pub(crate) shared: Option<&'a WorkerState>,
    /// They go as well when nothing has passed for so long.
    pub(crate) idle_max: Option<Duration>,
    /// Whether the client's connection may stay open.
    pub(crate) keep_alive: bool,
    /// `None` if the upstream accepts by being connected.
    pub(crate) accept_timeout: Option<AcceptTimeout<'a>>,
    /// What a route makes of the response.
    pub(crate) changes: Option<&'a HeaderModifier>,
    pub(crate) session: Option<&'a SessionHeaders<'a>>,
    /// Asked when a response has come that could still be left for another attempt: whether it is.
    pub(crate) should_retry: Option<&'a dyn Fn(u16) -> bool>,
    /// Told when the response begins.
    pub(crate) observer: Option<&'a Observer<'a>>,
    /// Only next to the endpoint.
    pub(crate) throttle: Option<&'a Throttle<'a>>,
    /// When the response must be whole.
    pub(crate) deadline: Option<Instant>,
    /// Whether the client is still to be told that the request was taken on.
    pub(crate) is_accept_deferred: bool,
    pub(crate) limits: RequestLimits,
}

/// How long the peer may take to accept or refuse: as [`crate::tunnel::Connection::unanswered`] has
/// it.
#[derive(Clone, Copy)]
pub(crate) struct AcceptTimeout<'a> {
    pub(crate) time_max: Duration,
    /// Bytes that came from the peer so far.
    pub(crate) bytes_received: &'a dyn Fn() -> u64,
    /// Told of each silence; whether to look elsewhere. If not, the peer may still answer.
    pub(crate) on_timeout: &'a dyn Fn() -> bool,
}

impl ExchangeOptions<'_> {
    pub(crate) fn new(request: &RequestHead, limits: RequestLimits) -> Self {
        Self {
            is_head_request: request.is_head_request(),
            client_version: request.version(),
            may_upgrade: request.upgrade().is_some(),
            may_pause: request.is_grpc(),
            shared: None,
            idle_max: None,
            keep_alive: request.is_persistent(),
            accept_timeout: None,
            changes: None,
            session: None,
            should_retry: None,
            observer: None,
            throttle: None,
            deadline: None,
            is_accept_deferred: false,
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

impl From<&config::HttpConfig> for RequestLimits {
    fn from(config: &config::HttpConfig) -> Self {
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
        Self::from(&config::HttpConfig::default())
    }
}

/// A response that has reached the client whole.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Response {
    pub(crate) status: u16,
    /// How a call of gRPC ended.
    pub(crate) grpc_status: Option<u16>,
    pub(crate) body_bytes: u64,
    /// Whether the client was told that its connection stays open.
    pub(crate) keep_alive: bool,
    /// Whether request and response were consumed exactly, so that the upstream connection holds
    /// nothing that another client could get.
    pub(crate) is_reusable: bool,
}

impl Response {
    /// Both connections have ended with what followed the head.
    fn upgraded(head: &ResponseHead, body_bytes: u64) -> Self {
        Self {
            status: head.status(),
            grpc_status: None,
            body_bytes,
            keep_alive: false,
            is_reusable: false,
        }
    }
}

/// Why the client got no whole response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ExchangeError {
    /// Nothing was delivered.
    Refused(StreamRefusal),
    /// Nobody was connected to send it to.
    NotSent,
    /// Neither accepted nor refused in time. It may have been delivered: the word of it may be late
    /// or lost.
    AcceptTimedOut,
    /// The carrier broke before the peer's word came. It may have been delivered.
    NotAccepted,
    /// It may have been delivered; no byte of a response came.
    NoResponse,
    /// A response with this status came, and the route has the request sent again instead.
    RetriableStatus(u16),
    /// The response was not whole when the route's time was up.
    TimedOut,
    /// The response is not one; nothing of it has reached the client.
    BadResponse(CodecError),
    /// The content of the request is not valid, and the response has not begun.
    BadRequest(CodecError),
    /// The content of the request stopped coming; the response has not begun.
    SlowRequest,
    /// The client left, or broke the rules amid its answer.
    ClientGone,
    /// The response has begun to reach the client and cannot be completed.
    Interrupted { status: u16, truncation: Truncation },
}

/// Whether who reads an interrupted response sees that something is missing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Truncation {
    /// By its length or chunks: the connection may end in order, so that what was sent arrives.
    Detectable,
    /// The content ends with the connection: only a reset tells.
    NeedsReset,
}

/// Sends the request and relays the response.
pub(crate) async fn run<C: ChunkSource, U: ChunkSource>(
    request: &mut ProxyRequest<'_, C>,
    upstream: (&mut U, &mut impl ChunkSink),
    client: &mut impl ChunkSink,
    options: &ExchangeOptions<'_>,
    alarm: &mut LazyAlarm<'_>,
) -> Result<Response, ExchangeError> {
    let progress = ExchangeProgress::default();
    progress.can_replay.set(request.can_replay());
    // Only the gateway next to an HTTP/1.1 client limits its pauses.
    progress.may_pause.set(options.may_pause || request.source.sends_neutral());
    request.body.limit_trailers(&options.limits.headers);
    let (source, sink) = upstream;
    let sink = &mut Throttled { sink, throttle: options.throttle, progress: &progress };
    let client = &mut Throttled { sink: client, throttle: options.throttle, progress: &progress };
    let result = {
        let mut upload = pin!(upload(request, sink, &progress, options));
        let mut download = pin!(download(source, client, &progress, options));
        let mut watch = pin!(wait_for_timeout(&progress, options, alarm));
        let mut is_uploading = true;
        loop {
            tokio::select! {
                biased;
                sent = &mut upload, if is_uploading => match sent {
                    // An upstream that takes no more may still have an answer.
                    Ok(()) | Err(UploadError::Upstream) => is_uploading = false,
                    Err(UploadError::Client) => break Err(ExchangeError::ClientGone),
                    Err(UploadError::Invalid(error)) => break Err(progress.bad_request(error)),
                },
                done = &mut download => break done,
                expired = &mut watch => break Err(expired),
            }
        }
    };
    if result.is_ok() {
        consume_eof(source);
    }
    result
}

/// The same for an upstream that has the head already.
pub(crate) async fn run_without_head<C: ChunkSource, U: ChunkSource>(
    request: &mut ProxyRequest<'_, C>,
    upstream: (&mut U, &mut impl ChunkSink),
    client: &mut impl ChunkSink,
    options: &ExchangeOptions<'_>,
    alarm: &mut LazyAlarm<'_>,
) -> Result<Response, ExchangeError> {
    let head = std::mem::take(&mut request.head);
    let result = run(request, upstream, client, options, alarm).await;
    // Another attempt may need it.
    request.head = head;
    result
}

enum UploadError {
    Upstream,
    Client,
    Invalid(CodecError),
}

async fn upload<C: ChunkSource>(
    request: &mut ProxyRequest<'_, C>,
    sink: &mut impl ChunkSink,
    progress: &ExchangeProgress,
    options: &ExchangeOptions<'_>,
) -> Result<(), UploadError> {
    let mut inbox = Chunks::default();
    let mut out = Chunks::default();
    let needs_http1 = Flags::of(&request.head).is_some() && !sink.accepts_neutral();
    let mut http1 = needs_http1.then(Box::<Http1Request>::default);
    let mut defers_accept = options.is_accept_deferred;
    out.push(request.head.clone());
    for chunk in request.replay.chunks().unwrap_or_default() {
        out.push(chunk.clone());
    }
    loop {
        let must_wait = |replay: &ReplayBuffer| replay.is_full() && !progress.accepted.get();
        while !request.body.is_complete() && !must_wait(&request.replay) {
            let arrived = if out.is_empty() {
                progress.awaits_body.set(true);
                let arrived = request.source.read(&mut inbox).await;
                progress.awaits_body.set(false);
                arrived
            } else {
                match read_more(request.source, &mut inbox, &out) {
                    Some(arrived) => arrived,
                    None => break,
                }
            };
            match arrived {
                Ok(true) => request.decode(&mut inbox, &mut out).map_err(UploadError::Invalid)?,
                Ok(false) => return Err(UploadError::Invalid(CodecError::Truncated)),
                Err(_) => return Err(UploadError::Client),
            }
            if progress.responded.get() {
                request.replay.drop_excess();
            }
            progress.can_replay.set(request.can_replay());
            progress.record_activity();
        }
        if defers_accept && request.body_bytes() > limits::HTTP_ACCEPT_DELAY_BYTES_MAX {
            // The peer stops sending soon unless it hears that the request was accepted.
            defers_accept = false;
            progress.check_client.set(true);
        }
        if let Some(http1) = &mut http1 {
            http1.convert(&mut out).map_err(UploadError::Invalid)?;
        }
        if !out.is_empty() {
            write_upstream(sink, &mut out, progress).await.map_err(|_| UploadError::Upstream)?;
            progress.record_activity();
        }
        if request.body.is_complete() {
            progress.uploaded.set(true);
            options.observer.inspect(|observer| observer.on_request_sent());
            if !options.may_upgrade {
                request.source.aborted().await;
                return Err(UploadError::Client);
            }
            // What comes behind the head is the next request, unless the service switches.
            progress.upgrade.notified().await;
            request.is_upgraded = true;
            return upload_upgraded(request, sink, progress).await;
        }
        if must_wait(&request.replay) {
            progress.acceptance.notified().await;
        }
    }
}

/// While the upstream takes nothing, the upload reads nothing and so cannot notice that a peer
/// gateway gave up. The download checks for that instead.
async fn write_upstream(
    sink: &mut impl ChunkSink,
    out: &mut Chunks,
    progress: &ExchangeProgress,
) -> io::Result<()> {
    let mut write = pin!(sink.write(out));
    if let Poll::Ready(written) = poll_fn(|context| Poll::Ready(write.as_mut().poll(context))).await
    {
        return written;
    }
    loop {
        match Box::pin(timeout(limits::HTTP_BLOCKED_CHECK_INTERVAL, &mut write)).await {
            Ok(written) => return written,
            Err(_) => progress.check_client.set(!progress.upgraded.get()),
        }
    }
}

/// What a WebSocket's client says, to its end; the service may go on.
async fn upload_upgraded<C: ChunkSource>(
    request: &mut ProxyRequest<'_, C>,
    sink: &mut impl ChunkSink,
    progress: &ExchangeProgress,
) -> Result<(), UploadError> {
    let mut frames = Chunks::default();
    while request.source.read(&mut frames).await.map_err(|_| UploadError::Client)? {
        request.upgraded_bytes += frames.remaining() as u64;
        sink.write(&mut frames).await.map_err(|_| UploadError::Upstream)?;
        progress.record_activity();
    }
    sink.shutdown().await.map_err(|_| UploadError::Upstream)
}

/// Reads what has come by now, so that it leaves in one write with what is ready; `None` if nothing
/// has, or enough is ready.
fn read_more(
    source: &mut impl ChunkSource,
    inbox: &mut Chunks,
    ready: &Chunks,
) -> Option<io::Result<bool>> {
    if ready.remaining() >= limits::HTTP_READ_BYTES_MAX {
        return None;
    }
    source.try_read(inbox)
}

async fn download(
    source: &mut impl ChunkSource,
    client: &mut impl ChunkSink,
    progress: &ExchangeProgress,
    options: &ExchangeOptions<'_>,
) -> Result<Response, ExchangeError> {
    source.accepted().await.map_err(|error| match error {
        AcceptError::Refused(refusal) => ExchangeError::Refused(refusal),
        AcceptError::Broken => ExchangeError::NotAccepted,
        AcceptError::Reset => ExchangeError::NoResponse,
    })?;
    progress.accept();
    let mut inbox = Chunks::default();
    let head = read_head(source, &mut inbox, client, progress, options).await?;
    options.observer.inspect(|observer| observer.on_response(head.status()));
    if head.is_upgrade() {
        progress.upgrade();
    }
    // A call of gRPC that fails before its first message has its status in the headers.
    let status = head.grpc_status().map_or(head.status(), http_status_of_grpc);
    if progress.can_replay.get()
        && options.should_retry.is_some_and(|should_retry| should_retry(status))
    {
        return Err(ExchangeError::RetriableStatus(status));
    }

    let framing = head.framing(options.is_head_request);
    let client_framing = convert::client_framing(&head, framing, options);
    let keep_alive =
        options.keep_alive && progress.uploaded.get() && client_framing != Framing::UntilClose;
    let connection = if keep_alive { ClientConnection::KeepAlive } else { ClientConnection::Close };
    let out = convert::response_head(&head, client_framing, connection, options);

    let truncation = if client_framing == Framing::UntilClose {
        Truncation::NeedsReset
    } else {
        Truncation::Detectable
    };
    if let Some(shared) = options.shared.filter(|_| head.upgrade() == Some(WEBSOCKET)) {
        progress.started.set(Some((head.status(), truncation)));
        let sides = ((source, inbox), (&mut *client, out));
        let shutdown = websocket::should_close(progress, shared, options.idle_max);
        let body_bytes = websocket::relay(sides, progress, shutdown).await?;
        client.finish();
        return Ok(Response::upgraded(&head, body_bytes));
    }
    let mut transfer = BodyRelay {
        body: convert::response_body(framing, client_framing, options),
        started: (head.status(), truncation),
        inbox,
        out,
        is_exact: true,
        observer: options.observer,
        has_length: framing.length().is_some(),
    };
    transfer.relay(source, client, progress).await?;
    let BodyRelay { is_exact, body, .. } = transfer;
    if !keep_alive {
        client.finish();
    }
    let is_reusable = is_exact
        && head.is_persistent()
        && framing != Framing::UntilClose
        && progress.uploaded.get();
    Ok(Response {
        status: head.status(),
        grpc_status: body.grpc_status().or_else(|| head.grpc_status()),
        body_bytes: body.body_bytes(),
        keep_alive,
        is_reusable,
    })
}

/// Passes interim responses on and returns the final one; content stays in `inbox`.
async fn read_head(
    source: &mut impl ChunkSource,
    inbox: &mut Chunks,
    client: &mut impl ChunkSink,
    progress: &ExchangeProgress,
    options: &ExchangeOptions<'_>,
) -> Result<ResponseHead, ExchangeError> {
    for _ in 0..=options.limits.interim_responses {
        let mut reader = HeadReader::for_response().with_limits(options.limits.headers);
        if source.sends_neutral() {
            reader = reader.allow_neutral();
        }
        let head = loop {
            let Some(mut chunk) = inbox.pop() else {
                let arrived = read_upstream(source, inbox, client, progress).await?;
                if !matches!(arrived, Ok(true)) {
                    return Err(if progress.responded.get() {
                        ExchangeError::BadResponse(CodecError::Truncated)
                    } else {
                        ExchangeError::NoResponse
                    });
                }
                progress.responded.set(true);
                progress.record_activity();
                continue;
            };
            let found = reader.push(&mut chunk).map_err(ExchangeError::BadResponse)?;
            inbox.push_front(chunk);
            if let Some(head) = found {
                break ResponseHead::parse(head).map_err(ExchangeError::BadResponse)?;
            }
        };
        if head.is_upgrade() && !options.may_upgrade {
            return Err(ExchangeError::BadResponse(CodecError::UnexpectedUpgrade));
        }
        if !head.is_interim() {
            return Ok(head);
        }
        if options.client_version != HttpVersion::Http10 {
            let mut out =
                convert::response_head(&head, Framing::None, ClientConnection::KeepAlive, options);
            client.write(&mut out).await.map_err(|_| ExchangeError::ClientGone)?;
        }
    }
    Err(ExchangeError::BadResponse(CodecError::TooManyInterim))
}

/// Takes in the end of the upstream's message if it is there already: a reader that is dropped
/// before the end would have to tell the sender to stop.
pub(crate) fn consume_eof(source: &mut impl ChunkSource) {
    if source.ends_with_message() {
        let _ = source.read(&mut Chunks::default()).now_or_never();
    }
}

#[cfg(test)]
mod tests;
