//! Connections to endpoints that speak HTTP/2, each shared by many requests.

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::future::poll_fn;
use std::io;
use std::net::{Shutdown, SocketAddr};
use std::os::fd::AsFd;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt;
use h2::client::{Builder, ResponseFuture, SendRequest};
use h2::{Reason, SendStream};
use socket2::Socket;
use tokio::net::TcpStream;
use tokio::time::Instant;

use super::message::{Incoming, Outgoing};
use super::{broken, convert, keep_alive};
use crate::http::alarm::Alarm;
use crate::http::chunks::Chunks;
use crate::http::exchange::{self, Failure, Request, Response, Terms};
use crate::http::head::{Framing, RequestHead};
use crate::http::side::{Sink, Source};
use crate::limits;
use crate::socket::{Facts, Silence};

/// Room for one request on a connection, which counts as long as this lives.
#[derive(Debug)]
pub(crate) struct Room {
    requests: SendRequest<Bytes>,
    busy: Rc<Cell<usize>>,
}

impl Room {
    fn new(requests: SendRequest<Bytes>, busy: &Rc<Cell<usize>>) -> Self {
        busy.set(busy.get() + 1);
        Self { requests, busy: Rc::clone(busy) }
    }
}

impl Drop for Room {
    fn drop(&mut self) {
        self.busy.set(self.busy.get() - 1);
    }
}

/// The connections of one worker.
#[derive(Debug, Default)]
pub(crate) struct Connections {
    open: RefCell<HashMap<SocketAddr, Vec<Shared>>>,
}

#[derive(Debug)]
struct Shared {
    requests: SendRequest<Bytes>,
    /// Requests under way.
    busy: Rc<Cell<usize>>,
    used: Instant,
    has_ended: Rc<Cell<bool>>,
    /// The connection's, to see whether its host is still there, and to end it if not.
    socket: Socket,
    silence: Silence,
}

impl Shared {
    /// Room for one more request, unless the connection ends or is full.
    fn take(&mut self) -> Option<Room> {
        if self.has_ended.get() || self.busy.get() >= self.requests.current_max_send_streams() {
            return None;
        }
        let requests = self.requests.clone().ready().now_or_never()?.ok()?;
        self.used = Instant::now();
        Some(Room::new(requests, &self.busy))
    }

    fn is_unheard(&mut self, unheard_max: Duration) -> bool {
        let facts = Facts::of(&self.socket).filter(|_| self.busy.get() > 0).unwrap_or_default();
        self.silence.observe(&facts, Instant::now()) >= unheard_max
    }
}

impl Connections {
    pub(crate) fn take(&self, endpoint: SocketAddr) -> Option<Room> {
        self.open.borrow_mut().get_mut(&endpoint)?.iter_mut().find_map(Shared::take)
    }

    /// Begins to speak HTTP/2 on a new connection.
    pub(crate) async fn begin(&self, endpoint: SocketAddr, stream: TcpStream) -> io::Result<Room> {
        let socket = Socket::from(stream.as_fd().try_clone_to_owned()?);
        let (requests, mut connection) = settings().handshake(stream).await.map_err(broken)?;
        let (has_ended, busy) = (Rc::new(Cell::new(false)), Rc::new(Cell::new(0)));
        let (ended, under_way) = (Rc::clone(&has_ended), Rc::clone(&busy));
        // Ends by itself once nobody has a request on it, nor may send one.
        tokio::task::spawn_local(async move {
            let unanswered = keep_alive::unanswered(connection.ping_pong(), &under_way);
            tokio::select! {
                done = connection => if let Err(error) = done {
                    tracing::debug!(%endpoint, %error, "an endpoint's connection of HTTP/2 broke");
                },
                () = unanswered => tracing::debug!(%endpoint, "an endpoint answers no ping"),
            }
            ended.set(true);
        });
        let ready = requests.clone().ready().await.map_err(broken)?;
        let room = Room::new(ready, &busy);
        let shared = Shared {
            requests,
            busy,
            used: Instant::now(),
            has_ended,
            socket,
            silence: Silence::default(),
        };
        self.open.borrow_mut().entry(endpoint).or_default().push(shared);
        Ok(room)
    }

    /// Ends connections that nobody uses, and those to hosts that have been silent for so long.
    pub(crate) fn close_expired(&self, unheard_max: Duration) {
        self.open.borrow_mut().retain(|_, connections| {
            connections.retain_mut(|shared| {
                let is_used =
                    shared.busy.get() > 0 || shared.used.elapsed() < limits::HTTP2_ORIGIN_IDLE;
                if is_used && shared.is_unheard(unheard_max) {
                    // Its task sees that, and tells the requests.
                    let _ = shared.socket.shutdown(Shutdown::Both);
                    return false;
                }
                !shared.has_ended.get() && is_used
            });
            !connections.is_empty()
        });
    }
}

fn settings() -> Builder {
    let mut settings = Builder::new();
    settings
        .initial_window_size(limits::HTTP2_STREAM_WINDOW_BYTES)
        .initial_connection_window_size(limits::HTTP2_CONNECTION_WINDOW_BYTES)
        .max_header_list_size(limits::HTTP2_FIELDS_BYTES_MAX)
        .max_send_buffer_size(limits::HTTP2_SEND_BUFFER_BYTES_MAX)
        .enable_push(false);
    settings
}

/// What a request on such a connection came to.
pub(crate) enum Served {
    Done(Result<Response, Failure>),
    /// The endpoint says that it did nothing with it: it was about to close, or has too much to do.
    Untouched,
}

/// Makes the request and relays the response.
pub(crate) async fn serve<C: Source>(
    mut room: Room,
    head: &RequestHead,
    request: &mut Request<'_, C>,
    client: &mut impl Sink,
    (terms, alarm): (&Terms<'_>, &mut Alarm<'_>),
) -> Served {
    let replaced = request.replaced_head();
    let head = replaced.as_ref().unwrap_or(head);
    let asked = match convert::request(head) {
        Ok(asked) => asked,
        Err(defect) => return Served::Done(Err(Failure::BadRequest(defect))),
    };
    let framing = head.framing();
    let Ok((response, stream)) = room.requests.send_request(asked, framing == Framing::None) else {
        return Served::Untouched;
    };
    let stream = Rc::new(RefCell::new(stream));
    let mut source = ResponseSource {
        state: State::Head(response),
        unread: Chunks::default(),
        answers_head_request: terms.is_head_request,
        goes_on: head.expects_continue(),
        is_untouched: false,
    };
    let mut sink = RequestSink { content: Outgoing::new(Rc::clone(&stream), framing), stream };
    let upstream = (&mut source, &mut sink);
    let result = exchange::run_without_head(request, upstream, client, terms, alarm).await;
    if source.is_untouched && result == Err(Failure::Unanswered) {
        return Served::Untouched;
    }
    Served::Done(result)
}

/// An endpoint's response.
struct ResponseSource {
    state: State,
    unread: Chunks,
    answers_head_request: bool,
    /// Whether the client is still to be told that it may send its content.
    goes_on: bool,
    is_untouched: bool,
}

enum State {
    Head(ResponseFuture),
    Content(Incoming),
}

impl Source for ResponseSource {
    async fn read(&mut self, chunks: &mut Chunks) -> io::Result<bool> {
        if let Some(chunk) = self.unread.pop() {
            chunks.push(chunk);
            return Ok(true);
        }
        if std::mem::take(&mut self.goes_on) {
            chunks.push(Bytes::from_static(b"HTTP/1.1 100 Continue\r\n\r\n"));
            return Ok(true);
        }
        let mut response = match &mut self.state {
            State::Content(content) => return content.read(chunks).await,
            State::Head(response) => response.await.map_err(|error| {
                // Only the endpoint knows what it did not begin.
                self.is_untouched = error.is_remote()
                    && (error.is_go_away() || error.reason() == Some(Reason::REFUSED_STREAM));
                broken(error)
            })?,
        };
        let has_content = !response.body().is_end_stream();
        if has_content && !self.answers_head_request {
            convert::make_room_for_trailers(response.headers_mut());
        }
        let head = convert::response_head(&response, has_content, self.answers_head_request);
        let is_chunked = !response.headers().contains_key(::http::header::CONTENT_LENGTH);
        self.state = State::Content(Incoming::new(response.into_body(), is_chunked && has_content));
        chunks.push(head);
        Ok(true)
    }

    fn unread(&mut self, chunk: Bytes) {
        self.unread.push(chunk);
    }

    fn has_unread(&self) -> bool {
        !self.unread.is_empty()
    }

    fn ends_with_message(&self) -> bool {
        true
    }
}

/// The content of a request, for an endpoint.
struct RequestSink {
    content: Outgoing,
    stream: Rc<RefCell<SendStream<Bytes>>>,
}

impl Sink for RequestSink {
    async fn write(&mut self, chunks: &mut Chunks) -> io::Result<()> {
        self.content.write(chunks).await
    }

    fn finish(&mut self) {
        // An endpoint that has broken the stream off needs no end.
        let _ = self.content.finish();
    }

    fn is_abandoned(&mut self) -> bool {
        poll_fn(|context| self.stream.borrow_mut().poll_reset(context)).now_or_never().is_some()
    }
}

#[cfg(test)]
mod tests;
