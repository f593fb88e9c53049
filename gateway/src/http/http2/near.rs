//! Near the client: a connection of HTTP/2, of which each request goes its own way.

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::io;
use std::net::IpAddr;
use std::pin::pin;
use std::rc::Rc;
use std::task::{Context, Poll};

use ::http::{HeaderMap, Request};
use bytes::Bytes;
use futures::FutureExt;
use h2::server::{Builder, SendResponse};
use h2::{Reason, RecvStream, SendStream};
use rialto_core::choose;
use rialto_core::detect::{self, Sent};
use rialto_types::id::ServiceName;
use rialto_types::service::AppProtocol;
use tokio::io::AsyncReadExt;
use tokio::time::{Instant, sleep_until, timeout};

use super::message::{Incoming, Outgoing};
use super::{broken, convert, keep_alive};
use crate::http::Http;
use crate::http::alarm::Alarm;
use crate::http::answer::Answer;
use crate::http::chunks::Chunks;
use crate::http::client::{Client, Dialler};
use crate::http::collect::Collector;
use crate::http::exchange::Timeouts;
use crate::http::head::{Framing, RequestHead, ResponseHead};
use crate::http::side::{Sink, Source};
use crate::ingress::Near;
use crate::metrics::Side;
use crate::{grpc, limits};

/// Serves a connection to its end; `begun` was read of it already.
pub(crate) async fn serve(http: Rc<Http>, near: Near, begun: Bytes) {
    let Near { stream, source, service, port } = near;
    let (reader, writer) = stream.into_split();
    let carrier = tokio::io::join(io::Cursor::new(begun).chain(reader), writer);
    let Timeouts { head: begin_max, client_idle: idle_max, .. } = http.timeouts.get();
    let Ok(Ok(mut connection)) = timeout(begin_max, settings().handshake(carrier)).await else {
        tracing::debug!("a client's connection of HTTP/2 broke, or came to nothing, at its start");
        return;
    };
    let shared = http.shared.clone();
    let protocol = shared.look(|tables| choose::protocol(&tables.snapshot, &service, port));
    let spoken = shared.look(|it| detect::spoken(&it.snapshot, &service, port, Sent::Http2));
    let (address, is_translated) = (source.ip(), protocol == Some(AppProtocol::Http));
    let caller = Rc::new(Caller { address, service, port, is_translated, busy: Cell::new(0) });
    let mut draining = pin!(shared.draining().fuse());
    let mut is_ending = false;
    let mut idle = pin!(sleep_until(Instant::now() + idle_max));
    let mut unanswered = pin!(keep_alive::unanswered(connection.ping_pong(), &caller.busy));
    loop {
        tokio::select! {
            () = &mut unanswered => return tracing::debug!("a client answers no ping"),
            accepted = connection.accept() => match accepted {
                Some(Ok((request, respond))) => {
                    idle.as_mut().reset(Instant::now() + idle_max);
                    start(&http, &caller, request, respond);
                    // For a gateway of an earlier release, its next connection passes as it is.
                    if !shared.pool().all_read(spoken.format()) {
                        connection.graceful_shutdown();
                    }
                }
                Some(Err(error)) => {
                    tracing::debug!(%error, "a client's connection of HTTP/2 broke");
                    return;
                }
                None => return,
            },
            // Its streams go on; those that follow go to another connection.
            () = &mut draining => connection.graceful_shutdown(),
            () = &mut idle => {
                if caller.busy.get() == 0 {
                    // A client that has not heard it by the second time is gone.
                    if std::mem::replace(&mut is_ending, true) {
                        return;
                    }
                    connection.graceful_shutdown();
                }
                idle.as_mut().reset(Instant::now() + idle_max);
            }
        }
    }
}

/// What makes a peer pay for floods: of streams, resets, headers and empty frames.
fn settings() -> Builder {
    let mut settings = Builder::new();
    settings
        .max_concurrent_streams(limits::HTTP2_STREAMS_MAX)
        .initial_window_size(limits::HTTP2_STREAM_WINDOW_BYTES)
        .initial_connection_window_size(limits::HTTP2_CONNECTION_WINDOW_BYTES)
        .max_header_list_size(limits::HTTP2_FIELDS_BYTES_MAX)
        .max_send_buffer_size(limits::HTTP2_SEND_BUFFER_BYTES_MAX)
        .enable_connect_protocol();
    settings
}

/// Who sends the requests of a connection.
struct Caller {
    address: IpAddr,
    service: ServiceName,
    port: u16,
    /// The port says that its endpoints speak HTTP/1.1.
    is_translated: bool,
    /// Requests under way.
    busy: Cell<usize>,
}

/// Serves a request in a task of its own.
fn start(
    http: &Rc<Http>,
    caller: &Rc<Caller>,
    request: Request<RecvStream>,
    mut respond: SendResponse<Bytes>,
) {
    let Some(guard) = http.shared.enter(Side::Near) else {
        // The client may repeat what was refused so, whatever it is.
        respond.send_reset(Reason::REFUSED_STREAM);
        return;
    };
    let (http, caller) = (Rc::clone(http), Rc::clone(caller));
    caller.busy.set(caller.busy.get() + 1);
    let shared = http.shared.clone();
    shared.spawn(async move {
        let _guard = guard;
        serve_request(&http, &caller, request, respond).await;
        caller.busy.set(caller.busy.get() - 1);
    });
}

async fn serve_request(
    http: &Rc<Http>,
    caller: &Caller,
    mut request: Request<RecvStream>,
    respond: SendResponse<Bytes>,
) {
    let (began, has_content) = (Instant::now(), !request.body().is_end_stream());
    if has_content {
        convert::make_room_for_trailers(request.headers_mut());
    }
    let head = convert::request_head(&request, has_content);
    let head = RequestHead::parse(head);
    let answering = Rc::new(RefCell::new(Answering { respond, stream: None }));
    let is_chunked = head.as_ref().is_ok_and(|head| head.framing() == Framing::Chunked);
    let source = RequestSource {
        content: Incoming::new(request.into_body(), is_chunked),
        unread: Chunks::default(),
        answering: Rc::clone(&answering),
    };
    let sink = ResponseSink {
        answering,
        answers_head_request: head.as_ref().is_ok_and(RequestHead::is_head_request),
        head: Collector::for_response(),
        content: None,
    };
    let Caller { address, ref service, port, .. } = *caller;
    let dialler = Dialler { address, service, port, is_http2: !caller.is_translated };
    let mut client = Client::new(http, dialler, source, sink);
    let (ending, is_grpc) = match &head {
        Ok(head) => {
            let timer = pin!(Alarm::timer());
            let ending = client.serve_request(head, &mut Alarm::new(timer)).await;
            (ending, head.is_grpc())
        }
        Err(defect) => (Some(client.refuse_head(&Answer::of_defect(*defect)).await), false),
    };
    if !client.sink.has_ended() {
        tracing::trace!(?ending, "a response is broken off");
        let time_max = head.as_ref().ok().and_then(RequestHead::time_max);
        let is_over = time_max.is_some_and(|time_max| began.elapsed() >= time_max);
        let status = if is_over { grpc::DEADLINE_EXCEEDED } else { grpc::UNAVAILABLE };
        client.sink.break_off(is_grpc.then_some(status));
    }
}

/// A stream on which the response goes out, and on which a client says that it wants none.
struct Answering {
    respond: SendResponse<Bytes>,
    /// Once the head has gone out.
    stream: Option<Rc<RefCell<SendStream<Bytes>>>>,
}

impl Answering {
    fn poll_broken_off(&mut self, context: &mut Context<'_>) -> Poll<()> {
        let reset = match &self.stream {
            Some(stream) => stream.borrow_mut().poll_reset(context),
            None => self.respond.poll_reset(context),
        };
        reset.map(drop)
    }
}

/// The content of a client's request.
struct RequestSource {
    content: Incoming,
    unread: Chunks,
    answering: Rc<RefCell<Answering>>,
}

impl Source for RequestSource {
    async fn read(&mut self, chunks: &mut Chunks) -> io::Result<bool> {
        if let Some(chunk) = self.unread.pop() {
            chunks.push(chunk);
            return Ok(true);
        }
        self.content.read(chunks).await
    }

    fn unread(&mut self, chunk: Bytes) {
        self.unread.push(chunk);
    }

    fn has_unread(&self) -> bool {
        !self.unread.is_empty()
    }

    async fn broken_off(&mut self) {
        poll_fn(|context| self.answering.borrow_mut().poll_broken_off(context)).await;
    }
}

/// Takes a response of HTTP/1.1 and sends it as one of HTTP/2.
struct ResponseSink {
    answering: Rc<RefCell<Answering>>,
    answers_head_request: bool,
    head: Collector,
    /// Once the head has gone out.
    content: Option<Outgoing>,
}

impl ResponseSink {
    fn send_head(&mut self, head: Bytes) -> io::Result<()> {
        let invalid = |defect| io::Error::new(io::ErrorKind::InvalidData, defect);
        let head = ResponseHead::parse(head).map_err(invalid)?;
        let response = convert::response(&head).map_err(invalid)?;
        let mut answering = self.answering.borrow_mut();
        if head.is_interim() {
            self.head = Collector::for_response();
            return answering.respond.send_informational(response).map_err(broken);
        }
        let framing = head.framing(self.answers_head_request);
        let ends = framing == Framing::None;
        let stream = answering.respond.send_response(response, ends).map_err(broken)?;
        let stream = Rc::new(RefCell::new(stream));
        answering.stream = Some(Rc::clone(&stream));
        self.content = Some(Outgoing::new(stream, framing));
        Ok(())
    }

    fn has_ended(&self) -> bool {
        self.content.as_ref().is_some_and(Outgoing::has_ended)
    }

    /// Whoever waits for the rest learns that none comes; a call of gRPC, why.
    fn break_off(&mut self, grpc_status: Option<u16>) {
        let mut answering = self.answering.borrow_mut();
        let Some(stream) = answering.stream.clone() else {
            return answering.respond.send_reset(Reason::INTERNAL_ERROR);
        };
        let mut stream = stream.borrow_mut();
        let mut trailers = HeaderMap::new();
        if let Some(status) = grpc_status {
            trailers.insert("grpc-status", status.into());
        }
        if trailers.is_empty() || stream.send_trailers(trailers).is_err() {
            stream.send_reset(Reason::INTERNAL_ERROR);
        }
    }
}

impl Sink for ResponseSink {
    async fn write(&mut self, chunks: &mut Chunks) -> io::Result<()> {
        while self.content.is_none() {
            let Some(mut chunk) = chunks.pop() else { return Ok(()) };
            let head = self.head.push(&mut chunk);
            let head = head.map_err(|defect| io::Error::new(io::ErrorKind::InvalidData, defect))?;
            chunks.push_front(chunk);
            if let Some(head) = head {
                self.send_head(head)?;
            }
        }
        match &mut self.content {
            Some(content) => content.write(chunks).await,
            None => Ok(()),
        }
    }

    fn finish(&mut self) {
        if let Some(content) = &mut self.content {
            // Whoever has broken the stream off needs no end.
            let _ = content.finish();
        }
    }

    /// The source of the request hears of it at once.
    fn is_abandoned(&mut self) -> bool {
        false
    }
}
