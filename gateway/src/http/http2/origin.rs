//! Connections to endpoints that speak HTTP/2, each shared by many requests.

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt;
use h2::client::SendRequest;
use tokio::net::TcpStream;
use tokio::sync::Semaphore;
use tokio::time::Instant;

use super::message::Outgoing;
use super::response::ResponseReader;
use super::socket::Socket;
use super::window::StreamWindow;
use super::{broken, convert, keep_alive, settings};
use crate::http::alarm::Alarm;
use crate::http::chunks::Chunks;
use crate::http::exchange::{self, Failure, Request, Response, Terms};
use crate::http::head::{Framing, RequestHead};
use crate::http::side::{Sink, Source};
use crate::memory::MemoryBudget;
use crate::socket::Silence;
use crate::{config, limits};

/// The right to one stream on a connection.
#[derive(Debug)]
pub(crate) struct StreamSlot {
    requests: SendRequest<Bytes>,
    state: Rc<ConnectionState>,
    /// Whether dropping the request now resets its stream.
    is_open: bool,
}

/// What a connection's task, its slots and the pool know of it.
#[derive(Debug)]
struct ConnectionState {
    /// Requests under way.
    busy: Cell<usize>,
    cancelled: Cell<usize>,
    has_ended: Cell<bool>,
    budget: MemoryBudget,
}

impl ConnectionState {
    fn new(budget: &MemoryBudget) -> Self {
        Self {
            busy: Cell::new(0),
            cancelled: Cell::new(0),
            has_ended: Cell::new(false),
            budget: budget.clone(),
        }
    }
}

impl StreamSlot {
    fn new(requests: SendRequest<Bytes>, state: &Rc<ConnectionState>) -> Self {
        state.busy.update(|busy| busy + 1);
        Self { requests, state: Rc::clone(state), is_open: false }
    }
}

impl Drop for StreamSlot {
    fn drop(&mut self) {
        self.state.busy.update(|busy| busy - 1);
        self.state.cancelled.update(|cancelled| cancelled + usize::from(self.is_open));
    }
}

/// The connections of one worker.
#[derive(Debug, Default)]
pub(crate) struct Connections {
    config: config::Http2,
    budget: MemoryBudget,
    open: RefCell<HashMap<SocketAddr, Vec<Connection>>>,
    /// The latest dial to each endpoint. It has no permits, and is closed when the dial ends.
    dialling: RefCell<HashMap<SocketAddr, Rc<Semaphore>>>,
}

#[derive(Debug)]
struct Connection {
    requests: SendRequest<Bytes>,
    state: Rc<ConnectionState>,
    used: Instant,
    socket: Socket,
    silence: Silence,
}

impl Connection {
    /// A slot for one more request, unless the connection ends or is full.
    fn take(&mut self) -> Option<StreamSlot> {
        let streams_max =
            self.requests.current_max_send_streams().min(limits::HTTP2_ORIGIN_STREAMS_MAX);
        if self.is_retired() || self.state.busy.get() >= streams_max {
            return None;
        }
        let requests = self.requests.clone().ready().now_or_never()?.ok()?;
        self.used = Instant::now();
        Some(StreamSlot::new(requests, &self.state))
    }

    /// Servers close a connection on which many streams are reset, and with it the calls of callers
    /// who cancelled nothing. This one is replaced before it gets there.
    fn is_retired(&self) -> bool {
        self.state.has_ended.get() || self.state.cancelled.get() >= limits::HTTP2_ORIGIN_CANCELS_MAX
    }

    fn is_idle(&self) -> bool {
        self.state.busy.get() == 0
    }

    fn is_unheard(&mut self, unheard_max: Duration) -> bool {
        let facts = self.socket.facts().filter(|_| !self.is_idle()).unwrap_or_default();
        self.silence.observe(&facts, Instant::now()) >= unheard_max
    }
}

/// Wakes the requests that wait for a dial when it ends, in whatever way.
struct Dial(Rc<Semaphore>);

impl Drop for Dial {
    fn drop(&mut self) {
        self.0.close();
    }
}

impl Connections {
    pub(crate) fn new(config: config::Http2, budget: MemoryBudget) -> Self {
        Self { config, budget, ..Self::default() }
    }

    pub(crate) fn take(&self, endpoint: SocketAddr) -> Option<StreamSlot> {
        self.open.borrow_mut().get_mut(&endpoint)?.iter_mut().find_map(Connection::take)
    }

    /// Waits for a dial that is under way and takes a slot on its connection, so that a burst of
    /// requests does not open a connection for each. `None` if the caller has to dial itself.
    pub(crate) async fn join_dial(&self, endpoint: SocketAddr) -> Option<StreamSlot> {
        let has_room = |dial: &&Rc<Semaphore>| {
            !dial.is_closed() && Rc::strong_count(dial) <= limits::HTTP2_ORIGIN_STREAMS_MAX
        };
        let dial = Rc::clone(self.dialling.borrow().get(&endpoint).filter(has_room)?);
        let _closed = dial.acquire().await;
        self.take(endpoint)
    }

    /// Begins to speak HTTP/2 on the connection that `connect` makes.
    pub(crate) async fn dial(
        &self,
        endpoint: SocketAddr,
        connect: impl Future<Output = io::Result<TcpStream>>,
    ) -> io::Result<StreamSlot> {
        let dial = Dial(Rc::new(Semaphore::new(0)));
        self.dialling.borrow_mut().insert(endpoint, Rc::clone(&dial.0));
        let socket = Socket::of_endpoint(connect.await?);
        let config = self.config;
        let mut window = StreamWindow::new(config.stream_window_bytes, self.budget.usage());
        let settings = settings::for_endpoint(&config, window.bytes());
        let (requests, mut connection) =
            settings.handshake(socket.clone()).await.map_err(broken)?;
        let state = Rc::new(ConnectionState::new(&self.budget));
        let (driven, shared) = (socket.clone(), Rc::clone(&state));
        // Ends by itself once nobody has a request on it, nor may send one.
        tokio::task::spawn_local(async move {
            let pings = connection.ping_pong();
            let unanswered =
                keep_alive::unanswered(pings, &config, &shared.busy, || driven.signs_of_life());
            let connection = poll_fn(|context| {
                window.follow(shared.budget.usage(), |it| connection.set_initial_window_size(it));
                connection.poll_unpin(context)
            });
            tokio::select! {
                done = driven.drive(connection) => if let Err(error) = done {
                    tracing::debug!(%endpoint, %error, "an endpoint's HTTP/2 connection broke");
                },
                () = unanswered => tracing::info!(
                    %endpoint,
                    limit = "http.http2.pingTimeMax",
                    "closing the HTTP/2 connection to an endpoint that does not answer a ping"
                ),
            }
            shared.has_ended.set(true);
            driven.shut_down();
        });
        let slot = StreamSlot::new(requests.clone().ready().await.map_err(broken)?, &state);
        let connection = Connection {
            requests,
            state,
            used: Instant::now(),
            socket,
            silence: Silence::default(),
        };
        let mut open = self.open.borrow_mut();
        let connections = open.entry(endpoint).or_default();
        connections.retain(|connection| !(connection.is_retired() && connection.is_idle()));
        connections.push(connection);
        Ok(slot)
    }

    /// Ends connections that nobody uses, and those to hosts that have been silent for so long.
    pub(crate) fn close_expired(&self, unheard_max: Duration) {
        self.dialling.borrow_mut().retain(|_, dial| !dial.is_closed());
        self.open.borrow_mut().retain(|_, connections| {
            connections.retain_mut(|connection| {
                if connection.is_unheard(unheard_max) {
                    connection.socket.shut_down();
                    return false;
                }
                let is_fresh = connection.used.elapsed() < limits::HTTP2_ORIGIN_IDLE;
                !connection.is_idle() || (is_fresh && !connection.is_retired())
            });
            !connections.is_empty()
        });
    }
}

/// What a request on such a connection came to.
pub(crate) enum Served {
    Done(Result<Response, Failure>),
    /// The endpoint says that it did nothing with it: it was about to close, or has too much to do.
    Untouched,
}

/// Makes the request and relays the response.
pub(crate) async fn serve<C: Source>(
    mut slot: StreamSlot,
    head: &RequestHead,
    request: &mut Request<'_, C>,
    client: &mut impl Sink,
    (terms, alarm): (&Terms<'_>, &mut Alarm<'_>),
) -> Served {
    let framing = head.framing();
    let time_left = || Some(terms.deadline?.saturating_duration_since(Instant::now()));
    let sent = match convert::request(request.replaced_head().as_ref().unwrap_or(head), time_left) {
        Ok(converted) => slot.requests.send_request(converted, framing == Framing::None),
        Err(defect) => return Served::Done(Err(Failure::BadRequest(defect))),
    };
    let Ok((response, stream)) = sent else { return Served::Untouched };
    slot.is_open = true;
    if framing != Framing::None {
        request.keep_more(&slot.state.budget);
    }
    let reader = ResponseReader::new(response, head, terms, &slot.state.budget);
    let upstream =
        (&mut &reader, &mut RequestSink(Outgoing::new(stream, framing, &slot.state.budget)));
    let mut exchange = pin!(exchange::run_without_head(request, upstream, client, terms, alarm));
    let result = poll_fn(|context| {
        let polled = exchange.as_mut().poll(context);
        if polled.is_pending() {
            reader.fill(context);
        }
        polled
    })
    .await;
    if reader.is_untouched() && result == Err(Failure::Unanswered) {
        return Served::Untouched;
    }
    slot.is_open = !matches!(result, Ok(Response { upstream_is_clean: true, .. }));
    Served::Done(result)
}

/// The body of a request, for an endpoint.
struct RequestSink<'a>(Outgoing<'a>);

impl Sink for RequestSink<'_> {
    async fn write(&mut self, chunks: &mut Chunks) -> io::Result<()> {
        self.0.write(chunks).await
    }

    fn finish(&mut self) {
        self.0.finish();
    }

    fn is_abandoned(&mut self) -> bool {
        poll_fn(|context| self.0.stream.poll_reset(context)).now_or_never().is_some()
    }

    fn takes_neutral(&self) -> bool {
        true
    }
}

#[cfg(test)]
mod tests;
