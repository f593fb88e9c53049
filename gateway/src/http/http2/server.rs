//! The HTTP/2 server for local clients. Each request on a connection is routed independently.

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::io;
use std::net::IpAddr;
use std::pin::pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use ::http::Request;
use bytes::Bytes;
use futures::FutureExt;
use h2::server::{Connection, SendResponse};
use h2::{Reason, RecvStream};
use rialto_core::choose;
use rialto_core::detect::{self, DownstreamProtocol};
use rialto_types::id::{EndpointName, ServiceName};
use rialto_types::service::AppProtocol;
use tokio::time::{Instant, sleep_until, timeout};

use super::message::{RecvBody, SendBody, invalid_data};
use super::socket::Http2Socket;
use super::window::StreamWindow;
use super::{convert, io_error, keep_alive, settings};
use crate::edge::EdgeClient;
use crate::grpc;
use crate::http::HttpContext;
use crate::http::alarm::LazyAlarm;
use crate::http::chunks::Chunks;
use crate::http::client::{ClientHandler, ClientInfo};
use crate::http::head::{Framing, HeaderLimits, RequestHead, ResponseHead};
use crate::http::head_reader::HeadReader;
use crate::http::hop::ClientConnection;
use crate::http::local_response::LocalResponse;
use crate::http::stream_pool::StreamPool;
use crate::http::transport::{ChunkSink, ChunkSource};
use crate::ingress::Downstream;
use crate::memory::MemoryBudget;
use crate::metrics::Side;
use crate::prefetch::prefetched;
use crate::shared::FlowGuard;

/// Serves a connection until it closes. `prefix` holds the bytes that were already read from it.
pub(crate) async fn serve(http: &Rc<HttpContext>, incoming: Downstream, prefix: Bytes) {
    let Downstream { stream, source, service, endpoint, port, edge } = incoming;
    let protocol =
        http.shared.tables.with(|tables| choose::port_protocol(&tables.snapshot, &service, port));
    let is_translated = protocol == Some(AppProtocol::Http);
    let tls = edge.as_ref().and_then(|edge| edge.tls.clone());
    let socket = Http2Socket::for_client(stream, tls, prefix);
    let address = source.ip();
    let caller = Http2Client {
        address,
        service,
        endpoint,
        port,
        edge,
        is_translated,
        active: Cell::new(0),
        pool: RefCell::default(),
    };
    let window =
        StreamWindow::new(http.http2.stream_window_bytes, http.shared.metrics.memory.usage());
    let settings = settings::for_client(&http.http2, window.bytes());
    let handshake = timeout(http.limits.get().header_timeout, settings.handshake(socket.clone()));
    let Ok(Ok(connection)) = socket.drive(handshake).await else {
        return tracing::debug!("a client's HTTP/2 connection failed during its handshake");
    };
    socket.drive(accept_streams(http, &Rc::new(caller), connection, window, &socket)).await;
}

async fn accept_streams(
    http: &Rc<HttpContext>,
    caller: &Rc<Http2Client>,
    mut connection: Connection<Http2Socket, Bytes>,
    mut window: StreamWindow,
    socket: &Http2Socket,
) {
    let shared = &http.shared;
    let Http2Client { service, port, .. } = &**caller;
    let idle_max = http.limits.get().keep_alive_timeout;
    let upstream = shared.tables.with(|it| {
        detect::upstream_protocol(&it.snapshot, service, *port, DownstreamProtocol::Http2)
    });
    let mut draining = pin!(shared.flows.drain_started().fuse());
    let mut is_ending = false;
    let mut last_request = Instant::now();
    let mut idle = pin!(sleep_until(last_request + idle_max));
    let mut guard = FloodGuard::new(last_request);
    let pings = connection.ping_pong();
    let activity = || socket.activity();
    let mut ping_timeout =
        pin!(keep_alive::timed_out(pings, &http.http2, &caller.active, activity));
    loop {
        let accept = poll_fn(|context| {
            let usage = shared.metrics.memory.usage();
            window.update(usage, |it| connection.set_initial_window_size(it));
            pin!(connection.accept()).poll(context)
        });
        tokio::select! {
            biased;
            accepted = accept => {
                let (request, mut respond) = match accepted {
                    Some(Ok(stream)) => stream,
                    Some(Err(error)) => return log_failure(caller, &error),
                    None => return,
                };
                last_request = Instant::now();
                if respond.poll_reset(&mut Context::from_waker(Waker::noop())).is_pending() {
                    dispatch_request(http, caller, request, respond);
                    guard.warn_if_full(http, caller);
                } else if guard.record_reset(http, caller, last_request) {
                    connection.abrupt_shutdown(Reason::ENHANCE_YOUR_CALM);
                }
                // With a gateway of an earlier release, the client's next connection is forwarded
                // unparsed.
                if caller.edge.is_none() && !shared.pool.all_support(upstream.min_format()) {
                    connection.graceful_shutdown();
                }
            }
            // Open streams continue; new requests use another connection.
            () = &mut draining => connection.graceful_shutdown(),
            () = &mut ping_timeout => return log_ping_timeout(service),
            () = &mut idle => {
                if last_request.elapsed() >= idle_max {
                    if caller.active.get() == 0 {
                        // A client that is still connected one idle period after GOAWAY is
                        // considered dead.
                        if std::mem::replace(&mut is_ending, true) {
                            return;
                        }
                        connection.graceful_shutdown();
                    }
                    last_request = Instant::now();
                }
                idle.as_mut().reset(last_request + idle_max);
            }
        }
    }
}

fn log_ping_timeout(service: &ServiceName) {
    tracing::info!(
        %service,
        limit = "http.http2.pingTimeMax",
        "closing the HTTP/2 connection of a client that does not acknowledge pings"
    );
}

fn log_failure(caller: &Http2Client, error: &h2::Error) {
    if error.is_library() && error.reason() == Some(Reason::ENHANCE_YOUR_CALM) {
        let service = &caller.service;
        tracing::info!(%service, %error, "closed the HTTP/2 connection of a client that floods it");
    } else {
        tracing::debug!(%error, "a client's HTTP/2 connection broke");
    }
}

/// Detects rapid reset floods on a connection, and logs when it reaches its stream limit.
struct FloodGuard {
    /// The start of the current one-second window, in which `resets` streams arrived already reset.
    window_start: Instant,
    resets: u32,
    has_logged_full: bool,
}

impl FloodGuard {
    fn new(now: Instant) -> Self {
        Self { window_start: now, resets: 0, has_logged_full: false }
    }

    /// Counts a stream that was reset before it was accepted. Returns `true` once, when the limit
    /// is exceeded.
    fn record_reset(&mut self, http: &HttpContext, caller: &Http2Client, now: Instant) -> bool {
        if now.duration_since(self.window_start) >= Duration::from_secs(1) {
            self.window_start = now;
            self.resets = 0;
        }
        self.resets += 1;
        if self.resets != http.http2.resets_per_second_max + 1 {
            return false;
        }
        http.shared.metrics.count_refusal(Side::Near, "too_many_resets");
        tracing::info!(
            service = %caller.service,
            limit = "http.http2.resetsPerSecondMax",
            "closing the HTTP/2 connection of a client that resets too many streams"
        );
        true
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
    service: ServiceName,
    endpoint: Option<EndpointName>,
    port: u16,
    edge: Option<Rc<EdgeClient>>,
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
    request: Request<RecvStream>,
    mut respond: SendResponse<Bytes>,
) {
    // A stream that its client has reset is free for `h2` at once, while its task may still be
    // connecting. Without this, resets would get a client around the stream limit.
    let has_capacity = caller.active.get() < 2 * http.http2.streams_max as usize;
    let Some(guard) = has_capacity.then(|| http.shared.flows.track(Side::Near)).flatten() else {
        http.shared.metrics.count_refusal(Side::Near, "too_many_flows");
        // REFUSED_STREAM lets the client retry any request safely.
        return respond.send_reset(Reason::REFUSED_STREAM);
    };
    caller.active.update(|active| active + 1);
    let has_body = !request.body().is_end_stream();
    let accepted = AcceptedRequest {
        is_websocket: convert::is_websocket(&request),
        head: convert::encode_request_head(&request, has_body),
        has_body,
        stream: request.into_body(),
        respond,
        caller: Rc::clone(caller),
        _guard: guard,
    };
    http.http2_requests
        .submit(accepted, || http.shared.flows.spawn(serve_requests(Rc::clone(http))));
}

/// An accepted request that waits for a pooled task.
pub(crate) struct AcceptedRequest {
    head: Bytes,
    is_websocket: bool,
    has_body: bool,
    stream: RecvStream,
    respond: SendResponse<Bytes>,
    caller: Rc<Http2Client>,
    _guard: FlowGuard,
}

/// A pooled task: serves requests from any connection, one at a time.
async fn serve_requests(http: Rc<HttpContext>) {
    let budget = &http.shared.metrics.memory;
    let timer = pin!(LazyAlarm::timer());
    let mut alarm = LazyAlarm::new(timer);
    while let Some(accepted) = http.http2_requests.next().await {
        let AcceptedRequest { head, stream, respond, caller, _guard, .. } = accepted;
        let body = RefCell::new(match (accepted.is_websocket, accepted.has_body) {
            (true, _) => RecvBody::for_websocket(stream, budget),
            (false, true) => RecvBody::new(stream, Framing::Frames(None), budget),
            (false, false) => RecvBody::new(stream, Framing::None, budget),
        });
        let served = pin!(serve_request(&http, &caller, head, &body, respond, &mut alarm));
        let mut served = pin!(prefetched(served));
        poll_fn(|context| {
            let polled = served.as_mut().poll(context);
            if polled.is_pending() {
                body.borrow_mut().poll_fill(context);
            }
            polled
        })
        .await;
        caller.active.update(|active| active - 1);
    }
}

async fn serve_request(
    http: &Rc<HttpContext>,
    caller: &Http2Client,
    head: Bytes,
    body: &RefCell<RecvBody<'_>>,
    respond: SendResponse<Bytes>,
    alarm: &mut LazyAlarm<'_>,
) {
    let began = Instant::now();
    let parsed = RequestHead::parse(head);
    let sink = ResponseSink {
        budget: &http.shared.metrics.memory,
        respond,
        is_head_request: parsed.as_ref().is_ok_and(RequestHead::is_head_request),
        is_websocket: !body.borrow().is_framed,
        head: response_head_reader(),
        parsed: None,
        body: None,
    };
    let Http2Client { address, ref service, port, .. } = *caller;
    let downstream = ClientInfo {
        address,
        service,
        endpoint: caller.endpoint.as_ref(),
        port,
        is_http2: !caller.is_translated,
        listener: None,
    };
    let edge = caller.edge.as_deref();
    let mut client = ClientHandler::new(http, downstream, edge, RequestSource(body), sink);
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
    client.pool = caller.pool.borrow().clone();
    let ending = client.serve_request(head, alarm).await;
    caller.pool.replace(client.pool.take());
    if !client.sink.body.as_ref().is_some_and(SendBody::has_ended) {
        tracing::debug!(?ending, "a response was aborted");
        let is_over = head.grpc_timeout().is_some_and(|time_max| began.elapsed() >= time_max);
        let status = if is_over { grpc::DEADLINE_EXCEEDED } else { grpc::UNAVAILABLE };
        client.sink.abort(head.is_grpc().then_some(status)).await;
    }
}

/// The body of a client's request.
struct RequestSource<'a, 'b>(&'a RefCell<RecvBody<'b>>);

impl RequestSource<'_, '_> {
    fn poll_read(&self, context: &mut Context<'_>, out: &mut Chunks) -> Poll<io::Result<bool>> {
        let body = &mut *self.0.borrow_mut();
        let is_framed = body.is_framed;
        body.poll_read(context, out, |end, queue| {
            let trailers = end.map_err(io_error)?;
            if is_framed {
                queue.push_end(trailers.iter().flat_map(convert::header_pairs));
            }
            Ok(())
        })
    }
}

impl ChunkSource for RequestSource<'_, '_> {
    async fn read(&mut self, chunks: &mut Chunks) -> io::Result<bool> {
        self.0.borrow_mut().release_capacity();
        poll_fn(|context| self.poll_read(context, chunks)).await
    }

    fn try_read(&mut self, chunks: &mut Chunks) -> Option<io::Result<bool>> {
        poll_fn(|context| self.poll_read(context, chunks)).now_or_never()
    }

    fn unread(&mut self, chunk: Bytes) {
        self.0.borrow_mut().queue.push_front(chunk);
    }

    fn sends_neutral(&self) -> bool {
        true
    }
}

/// Sends a response, in the neutral form or in HTTP/1.1, on the client's stream.
struct ResponseSink<'a> {
    budget: &'a MemoryBudget,
    respond: SendResponse<Bytes>,
    is_head_request: bool,
    is_websocket: bool,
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
        let response = convert::to_h2_response(head, self.is_websocket).map_err(invalid_data)?;
        if head.is_interim() {
            self.head = response_head_reader();
            return self.respond.send_informational(response).map_err(io_error);
        }
        let framing = head.framing(self.is_head_request);
        let stream = self.respond.send_response(response, framing == Framing::None);
        self.body = Some(SendBody::new(stream.map_err(io_error)?, framing, self.budget));
        Ok(())
    }

    /// Aborts the response. A gRPC client gets `grpc_status` in trailers if the head was already
    /// sent.
    async fn abort(&mut self, grpc_status: Option<u16>) {
        let Some(body) = &mut self.body else {
            return self.respond.send_reset(Reason::INTERNAL_ERROR);
        };
        let message = "the response was interrupted; see the gateway's access log";
        let trailers = grpc_status.map(|status| convert::grpc_trailers(status, message));
        if trailers.is_none_or(|trailers| body.stream.send_trailers(trailers).is_err()) {
            body.reset(Reason::INTERNAL_ERROR).await;
        }
    }

    fn poll_reset(&mut self, context: &mut Context<'_>) -> Poll<()> {
        let reset = match &mut self.body {
            Some(body) => body.stream.poll_reset(context),
            None => self.respond.poll_reset(context),
        };
        reset.map(drop)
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
        self.closed().now_or_never().is_some()
    }

    async fn closed(&mut self) {
        poll_fn(|context| self.poll_reset(context)).await;
    }
}
