//! The HTTP/2 server for local clients. Each request on a connection is routed independently.

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::io;
use std::net::IpAddr;
use std::pin::pin;
use std::rc::Rc;
use std::task::Poll;
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt;
use rialto_gateway_http::chunks::Chunks;
use rialto_gateway_http::frames::FrameEncoder;
use rialto_gateway_http::grpc;
use rialto_gateway_http::head::{Framing, HeaderLimits, RequestHead, ResponseHead};
use rialto_gateway_http::head_reader::HeadReader;
use rialto_gateway_http::hop::ClientConnection;
use rialto_gateway_http::http2::encode;
use rialto_gateway_http::http2::error::{ErrorCode, StreamFailure, Violation};
use rialto_gateway_http::http2::session::{Http2Session, MessageEnd, NewRequest, PeerRole};
use rialto_gateway_io::clock;
use rialto_gateway_io::prefetch::prefetched;
use rialto_routing::choose;
use rialto_routing::detect::{self, DownstreamProtocol};
use rialto_types::id::{EndpointName, ServiceName, SpiffeId};
use rialto_types::resource::service::AppProtocol;
use tokio::time::{Instant, sleep_until};

use super::keep_alive;
use super::send_body::{SendBody, invalid_data};
use super::socket::{ConnectionEnd, Http2Socket};
use super::stream::{Http2Stream, SharedSession};
use crate::http::HttpContext;
use crate::http::alarm::LazyAlarm;
use crate::http::client::ClientHandler;
use crate::http::exchange::RequestLimits;
use crate::http::local_response::LocalResponse;
use crate::http::pipeline::{ClientInfo, Stage};
use crate::http::stream_pool::StreamPool;
use crate::http::transport::{ChunkSink, ChunkSource};
use crate::ingress::Downstream;
use crate::limits;
use crate::metrics::Side;
use crate::shared::{DrainPhase, FlowGuard};

const TOO_MANY_RESETS: Violation = Violation::flood("too many streams were reset");

/// Serves a connection until it closes. `prefix` holds the bytes that were already read from it.
pub(crate) async fn serve(
    http: &Rc<HttpContext>,
    incoming: Downstream,
    first: Option<Rc<dyn Stage>>,
    prefix: Bytes,
) {
    let Downstream { stream, source, service, endpoint, port, tls, identity } = incoming;
    let protocol =
        http.shared.tables.with(|tables| choose::port_protocol(&tables.snapshot, &service, port));
    let is_translated = protocol == Some(AppProtocol::Http);
    let address = source.ip();
    let caller = Http2Client {
        address,
        identity,
        opened: clock::coarse(),
        service,
        endpoint,
        port,
        first,
        is_translated,
        active: Cell::new(0),
        pool: RefCell::default(),
    };
    let caller = Rc::new(caller);
    let budget = &http.shared.metrics.memory;
    let mut session = Http2Session::new(PeerRole::Client, http.http2, budget);
    if caller.first.is_some() {
        session.allow_window_growth();
    }
    let started = session.receive(&prefix);
    drop(prefix);
    let mut socket = Http2Socket::new(stream, tls, session, budget);
    let end = match started {
        Ok(()) => drive(http, &caller, &mut socket).await,
        Err(violation) => Some(violation.into()),
    };
    if let Some(end) = end {
        log_end(&caller, &end);
        socket.close(&end, &http.shared.scratch).await;
    }
}

/// Runs the connection until it ends. Returns `None` if the client has stopped responding.
async fn drive(
    http: &Rc<HttpContext>,
    caller: &Rc<Http2Client>,
    socket: &mut Http2Socket,
) -> Option<ConnectionEnd> {
    let shared = &http.shared;
    let session = Rc::clone(&socket.session);
    let Http2Client { service, port, .. } = &**caller;
    let RequestLimits { header_timeout, keep_alive_timeout: idle_max, .. } = http.limits.get();
    let upstream = shared.tables.with(|it| {
        detect::upstream_protocol(&it.snapshot, service, *port, DownstreamProtocol::Http2)
    });
    let mut draining = pin!(shared.flows.reached(DrainPhase::Redirecting).fuse());
    let mut is_ending = false;
    let mut last_request = Instant::now();
    let mut idle = pin!(sleep_until(last_request + header_timeout.min(idle_max)));
    let mut guard = FloodGuard::new(last_request);
    let mut ping_timeout = pin!(keep_alive::timed_out(&session, &http.http2, &caller.active));
    loop {
        let turn = poll_fn(|context| {
            let polled = socket.poll_turn(context, &shared.scratch);
            guard.report_refused_headers(http, caller, &session);
            if polled.is_ready() || session.borrow().request_count() == 0 {
                return polled;
            }
            last_request = clock::for_timer(clock::coarse());
            if let Err(violation) = accept_requests(http, caller, &session, &mut guard) {
                session.borrow_mut().abort(violation);
                return Poll::Ready(violation.into());
            }
            // With a gateway of an earlier release, the client's next connection is forwarded
            // unparsed.
            if caller.first.is_none() && !shared.pool.all_support(upstream.min_format()) {
                session.borrow_mut().shut_down();
            }
            Poll::Pending
        });
        tokio::select! {
            biased;
            end = turn => return Some(end),
            // Open streams continue; new requests use another connection.
            () = &mut draining => session.borrow_mut().shut_down(),
            () = &mut ping_timeout => {
                log_ping_timeout(service);
                return None;
            }
            () = &mut idle => {
                if !session.borrow().has_preface() {
                    return None;
                }
                if last_request.elapsed() >= idle_max {
                    if caller.active.get() == 0 {
                        // A client that is still connected one idle period after GOAWAY is
                        // considered dead.
                        if std::mem::replace(&mut is_ending, true) {
                            return None;
                        }
                        session.borrow_mut().shut_down();
                    }
                    last_request = Instant::now();
                }
                idle.as_mut().reset(last_request + idle_max);
            }
        }
    }
}

fn accept_requests(
    http: &Rc<HttpContext>,
    caller: &Rc<Http2Client>,
    session: &SharedSession,
    guard: &mut FloodGuard,
) -> Result<(), Violation> {
    http.http2_requests.prefetch(session.borrow().request_count());
    for request in std::iter::from_fn(|| session.borrow_mut().accept()) {
        let stream = Http2Stream::new(session, request.key);
        if stream.has_failed() {
            guard.record_reset(http, Instant::now())?;
        } else {
            dispatch_request(http, caller, request, stream);
        }
    }
    guard.warn_if_full(http, caller);
    Ok(())
}

fn log_ping_timeout(service: &ServiceName) {
    tracing::info!(
        %service,
        limit = "http.http2.pingTimeMax",
        "closing the HTTP/2 connection of a client that does not acknowledge pings"
    );
}

fn log_end(caller: &Http2Client, end: &ConnectionEnd) {
    if let ConnectionEnd::Violation(error) = end
        && error.code == ErrorCode::ENHANCE_YOUR_CALM
    {
        let service = &caller.service;
        let limit = (*error == TOO_MANY_RESETS).then_some("http.http2.resetsPerSecondMax");
        tracing::info!(
            %service,
            %error,
            limit,
            "closed the HTTP/2 connection of a client that floods it"
        );
    } else {
        tracing::debug!(reason = %end, "a client's HTTP/2 connection ended");
    }
}

/// Detects rapid reset floods on a connection, and reports the limits that it reaches.
struct FloodGuard {
    /// The start of the current one-second window, in which `resets` streams arrived already reset.
    window_start: Instant,
    resets: u32,
    has_logged_full: bool,
    has_logged_memory: bool,
}

impl FloodGuard {
    fn new(now: Instant) -> Self {
        Self { window_start: now, resets: 0, has_logged_full: false, has_logged_memory: false }
    }

    /// Counts a stream that was reset before it was accepted.
    fn record_reset(&mut self, http: &HttpContext, now: Instant) -> Result<(), Violation> {
        if now.duration_since(self.window_start) >= Duration::from_secs(1) {
            self.window_start = now;
            self.resets = 0;
        }
        self.resets += 1;
        if self.resets <= http.http2.resets_per_second_max {
            return Ok(());
        }
        http.shared.metrics.count_refusal(Side::Near, "too_many_resets");
        Err(TOO_MANY_RESETS)
    }

    /// Counts each stream that was reset for lack of memory, and logs the first.
    fn report_refused_headers(
        &mut self,
        http: &HttpContext,
        caller: &Http2Client,
        session: &SharedSession,
    ) {
        for _ in 0..session.borrow_mut().take_refused_blocks() {
            http.shared.metrics.count_refusal(Side::Near, "no_memory_for_headers");
            if !std::mem::replace(&mut self.has_logged_memory, true) {
                tracing::warn!(
                    service = %caller.service,
                    "refusing HTTP/2 requests with large headers while the memory budget is used up"
                );
            }
        }
    }

    /// Logs once when the stream limit is reached. The client queues further calls without an
    /// error, so only the gateway can report it.
    fn warn_if_full(&mut self, http: &HttpContext, caller: &Http2Client) {
        let is_full = caller.active.get() >= http.http2.streams_max as usize;
        if is_full && !std::mem::replace(&mut self.has_logged_full, true) {
            tracing::warn!(
                service = %caller.service,
                limit = "http.http2.streamsMax",
                "a client has reached the stream limit of its HTTP/2 connection; further calls wait"
            );
        }
    }
}

struct Http2Client {
    address: IpAddr,
    identity: Option<SpiffeId>,
    opened: std::time::Instant,
    service: ServiceName,
    endpoint: Option<EndpointName>,
    port: u16,
    first: Option<Rc<dyn Stage>>,
    /// The port declares that its endpoints speak HTTP/1.1.
    is_translated: bool,
    /// Requests in flight.
    active: Cell<usize>,
    /// The stream pool that the last request to a peer gateway used.
    pool: RefCell<Option<Rc<StreamPool>>>,
}

/// Hands a request to a pooled task.
fn dispatch_request(
    http: &Rc<HttpContext>,
    caller: &Rc<Http2Client>,
    request: NewRequest,
    stream: Http2Stream,
) {
    // A stream that its client has reset is closed at once, while its task may still be
    // connecting. Without this, resets would get a client around the stream limit.
    let has_capacity = caller.active.get() < 2 * http.http2.streams_max as usize;
    let Some(guard) = has_capacity.then(|| http.shared.flows.track(Side::Near)).flatten() else {
        http.shared.metrics.count_refusal(Side::Near, "too_many_flows");
        // REFUSED_STREAM lets the client retry any request safely.
        return stream.reset(ErrorCode::REFUSED_STREAM);
    };
    caller.active.update(|active| active + 1);
    let accepted = AcceptedRequest { request, stream, caller: Rc::clone(caller), _guard: guard };
    http.http2_requests
        .submit(accepted, || http.shared.flows.spawn(serve_requests(Rc::clone(http))));
}

/// An accepted request that waits for a pooled task.
pub(crate) struct AcceptedRequest {
    request: NewRequest,
    stream: Http2Stream,
    caller: Rc<Http2Client>,
    _guard: FlowGuard,
}

/// A pooled task: serves requests from any connection, one at a time.
async fn serve_requests(http: Rc<HttpContext>) {
    let timer = pin!(LazyAlarm::timer());
    let mut alarm = LazyAlarm::new(timer);
    while let Some(accepted) = http.http2_requests.next().await {
        let AcceptedRequest { request, stream, caller, _guard } = accepted;
        prefetched(pin!(serve_request(&http, &caller, request, &stream, &mut alarm))).await;
        caller.active.update(|active| active - 1);
    }
}

async fn serve_request(
    http: &Rc<HttpContext>,
    caller: &Http2Client,
    request: NewRequest,
    stream: &Http2Stream,
    alarm: &mut LazyAlarm<'_>,
) {
    let parsed = RequestHead::parse(request.head);
    let sink = ResponseSink {
        stream,
        is_head_request: parsed.as_ref().is_ok_and(RequestHead::is_head_request),
        is_websocket: request.is_websocket,
        has_refused: false,
        head: response_head_reader(),
        parsed: None,
        body: None,
    };
    let Http2Client { address, ref service, port, .. } = *caller;
    let downstream = ClientInfo {
        address,
        identity: caller.identity.as_ref(),
        opened: caller.opened,
        service,
        endpoint: caller.endpoint.as_ref(),
        port,
        is_http2: !caller.is_translated,
        listener: None,
    };
    let first = caller.first.as_deref();
    let mut client = ClientHandler::new(http, downstream, first, RequestSource(stream), sink);
    let head = match &parsed {
        Ok(head) => head,
        Err(error) => {
            client.reject_head(LocalResponse::from_error(*error)).await;
            return;
        }
    };
    if let Err(error) = client.limits.headers.check_http2(head.size(), head.headers().count()) {
        let reply = LocalResponse::from_error(error).for_caller(&client.caller);
        // Encode it here, where the request is known, so that a gRPC client gets the text in its
        // status. The sink ignores the second response.
        let mut out = Chunks::from(reply.encode(ClientConnection::KeepAlive, Some(head)));
        let _ = client.sink.write(&mut out).await;
        client.reject_head(reply).await;
        return;
    }
    let timeout = head.grpc_timeout().map(|time_max| (Instant::now(), time_max));
    client.pool = caller.pool.borrow().clone();
    let ending = client.serve_request(head, alarm).await;
    caller.pool.replace(client.pool.take());
    if !client.sink.body.as_ref().is_some_and(SendBody::has_ended) {
        tracing::debug!(?ending, "a response was aborted");
        let is_over = timeout.is_some_and(|(began, time_max)| began.elapsed() >= time_max);
        let status = if is_over { grpc::DEADLINE_EXCEEDED } else { grpc::UNAVAILABLE };
        let status = if client.was_too_large { grpc::RESOURCE_EXHAUSTED } else { status };
        client.sink.abort(head.is_grpc().then_some(status));
    } else if client.sink.has_refused && stream.is_receiving() {
        Box::pin(discard_upload(stream)).await;
    }
}

/// Gives a client time to end an upload that was refused. curl 7.88 drops the response
/// if the reset follows at once.
async fn discard_upload(stream: &Http2Stream) {
    let discard = async {
        while stream.is_receiving()
            && matches!(RequestSource(stream).read(&mut Chunks::default()).await, Ok(true))
        {
        }
    };
    let _ = tokio::time::timeout(limits::HTTP2_LINGER_TIME_MAX, discard).await;
}

/// The body of a client's request.
struct RequestSource<'a>(&'a Http2Stream);

fn queue_end(end: MessageEnd, queue: &mut FrameEncoder) -> Result<(), StreamFailure> {
    match end {
        MessageEnd::Trailers(lines) => {
            queue.push_end(&lines);
            Ok(())
        }
        MessageEnd::FailedBeforeHead(failure) | MessageEnd::FailedInBody(failure) => Err(failure),
    }
}

impl ChunkSource for RequestSource<'_> {
    async fn read(&mut self, chunks: &mut Chunks) -> io::Result<bool> {
        poll_fn(|context| self.0.poll_read(context, queue_end, chunks)).await
    }

    fn try_read(&mut self, chunks: &mut Chunks) -> Option<io::Result<bool>> {
        self.0.try_read(queue_end, chunks)
    }

    fn unread(&mut self, chunk: Bytes) {
        self.0.unread(chunk);
    }

    fn sends_neutral(&self) -> bool {
        true
    }
}

/// Sends a response, in the neutral form or in HTTP/1.1, on the client's stream.
struct ResponseSink<'a> {
    stream: &'a Http2Stream,
    is_head_request: bool,
    is_websocket: bool,
    /// Whether the status tells the client to stop its upload.
    has_refused: bool,
    head: HeadReader,
    /// The head that the next write probably begins with.
    parsed: Option<ResponseHead>,
    /// Set once the head is sent.
    body: Option<SendBody<'a>>,
}

fn response_head_reader() -> HeadReader {
    HeadReader::for_response().with_limits(HeaderLimits::NONE).allow_neutral()
}

impl ResponseSink<'_> {
    fn send_head(&mut self, head: &ResponseHead) -> io::Result<()> {
        let framing = head.framing(self.is_head_request);
        let ends_stream = framing == Framing::None && !head.is_interim();
        let encode = |out: &mut _| encode::response(head, self.is_websocket, out);
        self.stream.send_headers(ends_stream, encode)?;
        if head.is_interim() {
            self.head = response_head_reader();
        } else {
            self.has_refused = head.status() >= 300;
            self.body = Some(SendBody::new(self.stream, framing));
        }
        Ok(())
    }

    /// Aborts the response. A gRPC client gets `grpc_status` in trailers if the head was already
    /// sent.
    fn abort(&self, grpc_status: Option<u16>) {
        let Some(status) = grpc_status.filter(|_| self.body.is_some()) else {
            return self.stream.reset(ErrorCode::INTERNAL_ERROR);
        };
        let message = match status {
            grpc::RESOURCE_EXHAUSTED => "the request's body is larger than allowed",
            _ => "the response was interrupted; see the gateway's access log",
        };
        // This only fails if the stream has already ended.
        let _ = self.stream.send_headers(true, |out| encode::grpc_trailers(status, message, out));
    }
}

impl ChunkSink for ResponseSink<'_> {
    async fn write(&mut self, chunks: &mut Chunks) -> io::Result<()> {
        loop {
            if let Some(body) = &mut self.body {
                return body.write(chunks).await;
            }
            let Some(mut chunk) = chunks.pop() else { return Ok(()) };
            if let Some(head) = self.parsed.take().filter(|head| *head.bytes() == chunk) {
                self.send_head(&head)?;
                continue;
            }
            let head = self.head.push(&mut chunk).map_err(invalid_data)?;
            chunks.push_front(chunk);
            if let Some(head) = head {
                self.send_head(&ResponseHead::parse(head).map_err(invalid_data)?)?;
            }
        }
    }

    fn offer_parsed(&mut self, head: ResponseHead) {
        self.parsed = Some(head);
    }

    fn finish(&mut self) {
        if let Some(body) = &mut self.body {
            body.finish();
        }
    }

    fn is_closed(&mut self) -> bool {
        self.stream.has_failed()
    }

    async fn closed(&mut self) {
        self.stream.failed().await;
    }
}
