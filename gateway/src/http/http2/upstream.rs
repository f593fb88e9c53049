//! The pool of HTTP/2 connections to endpoints. Many requests share each connection.

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt;
use h2::client::SendRequest;
use rustc_hash::FxHashMap;
use tokio::net::TcpStream;
use tokio::sync::Semaphore;
use tokio::time::Instant;

use super::message::SendBody;
use super::response::ResponseReader;
use super::socket::Http2Socket;
use super::window::StreamWindow;
use super::{convert, io_error, keep_alive, settings};
use crate::http::alarm::LazyAlarm;
use crate::http::chunks::Chunks;
use crate::http::exchange::{self, ExchangeError, ExchangeOptions, ProxyRequest, Response};
use crate::http::head::{Framing, RequestHead};
use crate::http::transport::{ChunkSink, ChunkSource};
use crate::memory::MemoryBudget;
use crate::socket::AckTimer;
use crate::{config, limits};

/// A reservation for one stream on a connection.
#[derive(Debug)]
pub(crate) struct StreamSlot {
    requests: SendRequest<Bytes>,
    state: Rc<Http2ConnectionState>,
    /// Whether dropping the request now resets its stream.
    resets_on_drop: bool,
}

/// State shared by a connection's task, its slots and the pool.
#[derive(Debug)]
struct Http2ConnectionState {
    /// Requests in flight.
    active: Cell<usize>,
    cancelled: Cell<usize>,
    has_ended: Cell<bool>,
    budget: MemoryBudget,
}

impl Http2ConnectionState {
    fn new(budget: &MemoryBudget) -> Self {
        Self {
            active: Cell::new(0),
            cancelled: Cell::new(0),
            has_ended: Cell::new(false),
            budget: budget.clone(),
        }
    }
}

impl StreamSlot {
    fn new(requests: SendRequest<Bytes>, state: &Rc<Http2ConnectionState>) -> Self {
        state.active.update(|active| active + 1);
        Self { requests, state: Rc::clone(state), resets_on_drop: false }
    }
}

impl Drop for StreamSlot {
    fn drop(&mut self) {
        self.state.active.update(|active| active - 1);
        self.state.cancelled.update(|cancelled| cancelled + usize::from(self.resets_on_drop));
    }
}

/// One worker's HTTP/2 connections to endpoints.
#[derive(Debug, Default)]
pub(crate) struct Http2Pool {
    config: config::Http2Config,
    budget: MemoryBudget,
    open: RefCell<FxHashMap<SocketAddr, Vec<Http2Connection>>>,
    /// The latest dial to each endpoint. It has no permits, and is closed when the dial ends.
    dialing: RefCell<FxHashMap<SocketAddr, Rc<Semaphore>>>,
}

#[derive(Debug)]
struct Http2Connection {
    requests: SendRequest<Bytes>,
    state: Rc<Http2ConnectionState>,
    last_used: Instant,
    socket: Http2Socket,
    ack_monitor: AckTimer,
}

impl Http2Connection {
    /// Reserves a stream, unless the connection is retired or full.
    fn reserve_stream(&mut self) -> Option<StreamSlot> {
        let streams_max =
            self.requests.current_max_send_streams().min(limits::HTTP2_UPSTREAM_STREAMS_MAX);
        if self.is_retired() || self.state.active.get() >= streams_max {
            return None;
        }
        let requests = self.requests.clone().ready().now_or_never()?.ok()?;
        self.last_used = Instant::now();
        Some(StreamSlot::new(requests, &self.state))
    }

    /// Servers close a connection with too many reset streams, which also fails other callers'
    /// requests. The pool replaces a connection before it reaches that point.
    fn is_retired(&self) -> bool {
        self.state.has_ended.get()
            || self.state.cancelled.get() >= limits::HTTP2_UPSTREAM_CANCELS_MAX
    }

    fn is_idle(&self) -> bool {
        self.state.active.get() == 0
    }

    fn is_unresponsive(&mut self, ack_timeout: Duration) -> bool {
        let info = self.socket.tcp_info().filter(|_| !self.is_idle()).unwrap_or_default();
        self.ack_monitor.observe(&info, Instant::now()) >= ack_timeout
    }
}

/// Wakes the requests that wait for a dial when it succeeds, fails or is cancelled.
struct DialGuard(Rc<Semaphore>);

impl Drop for DialGuard {
    fn drop(&mut self) {
        self.0.close();
    }
}

impl Http2Pool {
    pub(crate) fn new(config: config::Http2Config, budget: MemoryBudget) -> Self {
        Self { config, budget, ..Self::default() }
    }

    pub(crate) fn checkout(&self, endpoint: SocketAddr) -> Option<StreamSlot> {
        self.open
            .borrow_mut()
            .get_mut(&endpoint)?
            .iter_mut()
            .find_map(Http2Connection::reserve_stream)
    }

    /// Waits for a dial in progress and reserves a stream on its connection, so that a burst of
    /// requests does not open one connection each. Returns `None` if the caller has to dial itself.
    pub(crate) async fn join_dial(&self, endpoint: SocketAddr) -> Option<StreamSlot> {
        let has_capacity = |dial: &&Rc<Semaphore>| {
            !dial.is_closed() && Rc::strong_count(dial) <= limits::HTTP2_UPSTREAM_STREAMS_MAX
        };
        let dial = Rc::clone(self.dialing.borrow().get(&endpoint).filter(has_capacity)?);
        let _closed = dial.acquire().await;
        self.checkout(endpoint)
    }

    /// Connects and performs the HTTP/2 handshake.
    pub(crate) async fn dial(
        &self,
        endpoint: SocketAddr,
        connect: impl Future<Output = io::Result<TcpStream>>,
    ) -> io::Result<StreamSlot> {
        let dial = DialGuard(Rc::new(Semaphore::new(0)));
        self.dialing.borrow_mut().insert(endpoint, Rc::clone(&dial.0));
        let socket = Http2Socket::for_endpoint(connect.await?);
        let config = self.config;
        let mut window = StreamWindow::new(config.stream_window_bytes, self.budget.usage());
        let settings = settings::for_endpoint(&config, window.bytes());
        let (requests, mut connection) =
            settings.handshake(socket.clone()).await.map_err(io_error)?;
        let state = Rc::new(Http2ConnectionState::new(&self.budget));
        let driven = socket.clone();
        let shared = Rc::clone(&state);
        // The task ends when the connection has no requests and no handles left.
        tokio::task::spawn_local(async move {
            let pings = connection.ping_pong();
            let ping_timeout =
                keep_alive::timed_out(pings, &config, &shared.active, || driven.activity());
            let connection = poll_fn(|context| {
                window.update(shared.budget.usage(), |it| connection.set_initial_window_size(it));
                connection.poll_unpin(context)
            });
            tokio::select! {
                done = driven.drive(connection) => if let Err(error) = done {
                    tracing::debug!(%endpoint, %error, "an endpoint's HTTP/2 connection broke");
                },
                () = ping_timeout => tracing::info!(
                    %endpoint,
                    limit = "http.http2.pingTimeMax",
                    "closing the HTTP/2 connection to an endpoint that does not acknowledge pings"
                ),
            }
            shared.has_ended.set(true);
            driven.shut_down();
        });
        let slot = StreamSlot::new(requests.clone().ready().await.map_err(io_error)?, &state);
        let last_used = Instant::now();
        let ack_monitor = AckTimer::default();
        let connection = Http2Connection { requests, state, last_used, socket, ack_monitor };
        let mut open = self.open.borrow_mut();
        let connections = open.entry(endpoint).or_default();
        connections.retain(|connection| !(connection.is_retired() && connection.is_idle()));
        connections.push(connection);
        Ok(slot)
    }

    /// Closes idle connections, and those whose host has acknowledged nothing for `ack_timeout`.
    pub(crate) fn close_expired(&self, ack_timeout: Duration) {
        self.dialing.borrow_mut().retain(|_, dial| !dial.is_closed());
        self.open.borrow_mut().retain(|_, connections| {
            connections.retain_mut(|connection| {
                if connection.is_unresponsive(ack_timeout) {
                    connection.socket.shut_down();
                    return false;
                }
                let is_fresh = connection.last_used.elapsed() < limits::HTTP2_UPSTREAM_IDLE;
                !connection.is_idle() || (is_fresh && !connection.is_retired())
            });
            !connections.is_empty()
        });
    }
}

/// The result of a request on an HTTP/2 connection.
pub(crate) enum Http2Outcome {
    Done(Result<Response, ExchangeError>),
    /// The endpoint did not process the request, because it is shutting down or overloaded.
    Unprocessed,
}

/// Sends the request and relays the response.
pub(crate) async fn serve<C: ChunkSource>(
    mut slot: StreamSlot,
    head: &RequestHead,
    request: &mut ProxyRequest<'_, C>,
    client: &mut impl ChunkSink,
    (options, alarm): (&ExchangeOptions<'_>, &mut LazyAlarm<'_>),
) -> Http2Outcome {
    let framing = head.framing();
    let time_left = || Some(options.deadline?.saturating_duration_since(Instant::now()));
    let sent =
        match convert::to_h2_request(request.replaced_head().as_ref().unwrap_or(head), time_left) {
            Ok(converted) => slot.requests.send_request(converted, framing == Framing::None),
            Err(error) => return Http2Outcome::Done(Err(ExchangeError::BadRequest(error))),
        };
    let Ok((response, stream)) = sent else { return Http2Outcome::Unprocessed };
    slot.resets_on_drop = true;
    if framing != Framing::None {
        request.raise_replay_limit(&slot.state.budget);
    }
    let reader = ResponseReader::new(response, head, options, &slot.state.budget);
    let upstream =
        (&mut &reader, &mut RequestSink(SendBody::new(stream, framing, &slot.state.budget)));
    let mut exchange = pin!(exchange::run_without_head(request, upstream, client, options, alarm));
    let result = poll_fn(|context| {
        let polled = exchange.as_mut().poll(context);
        if polled.is_pending() {
            reader.poll_fill(context);
        }
        polled
    })
    .await;
    if reader.is_unprocessed() && result == Err(ExchangeError::NoResponse) {
        return Http2Outcome::Unprocessed;
    }
    slot.resets_on_drop = !matches!(result, Ok(Response { is_reusable: true, .. }));
    Http2Outcome::Done(result)
}

/// Writes a request body to an endpoint's stream.
struct RequestSink<'a>(SendBody<'a>);

impl ChunkSink for RequestSink<'_> {
    async fn write(&mut self, chunks: &mut Chunks) -> io::Result<()> {
        self.0.write(chunks).await
    }

    fn finish(&mut self) {
        self.0.finish();
    }

    fn is_closed(&mut self) -> bool {
        poll_fn(|context| self.0.stream.poll_reset(context)).now_or_never().is_some()
    }

    fn accepts_neutral(&self) -> bool {
        true
    }
}

#[cfg(test)]
mod tests;
