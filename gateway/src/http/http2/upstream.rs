//! The pool of HTTP/2 connections to endpoints. The requests of one caller share them.

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::io;
use std::net::Shutdown;
use std::rc::{Rc, Weak};
use std::time::Duration;

use futures::FutureExt as _;
use rialto_gateway_http::error::CodecError;
use rialto_gateway_http::head::{Framing, RequestHead};
use rialto_gateway_http::http2::encode;
use rialto_gateway_http::http2::session::{Http2Session, PeerRole};
use rialto_gateway_io::clock;
use rialto_gateway_io::memory::MemoryBudget;
use rialto_gateway_io::scratch::ScratchBuffer;
use rialto_gateway_io::socket::{AckTimer, TcpStats};
use rustc_hash::FxHashMap;
use tokio::net::TcpStream;
use tokio::sync::Semaphore;
use tokio::time::Instant;

use super::keep_alive;
use super::response::ResponseReader;
use super::send_body::SendBody;
use super::socket::{self, Http2Socket};
use super::stream::{Http2Stream, SharedSession};
use crate::call::dial::EndpointSocket;
use crate::http::alarm::LazyAlarm;
use crate::http::exchange::{self, ExchangeError, ExchangeOptions, ProxyRequest, Response};
use crate::http::transport::{ChunkSink, ChunkSource};
use crate::http::upstream_key::UpstreamKey;
use crate::{config, limits};

/// A reservation for one stream on a connection.
#[derive(Debug)]
pub(crate) struct StreamSlot {
    state: Rc<Http2ConnectionState>,
}

/// State shared by a connection's task, its slots and the pool.
#[derive(Debug)]
struct Http2ConnectionState {
    /// Requests in flight.
    active: Cell<usize>,
    scheme: &'static str,
    session: SharedSession,
    budget: MemoryBudget,
}

impl StreamSlot {
    fn new(state: &Rc<Http2ConnectionState>) -> Self {
        state.active.update(|active| active + 1);
        Self { state: Rc::clone(state) }
    }

    /// Returns `None` if the endpoint has stopped taking streams since the slot was reserved.
    fn send_request(
        &self,
        head: &RequestHead,
        deadline: Option<Instant>,
    ) -> Result<Option<Http2Stream>, CodecError> {
        let path = encode::path(head)?;
        let session = &self.state.session;
        let key = session.borrow_mut().open_stream(head.is_head_request());
        let Some(stream) = key.map(|key| Http2Stream::new(session, key)) else { return Ok(None) };
        let time_left = || Some(deadline?.saturating_duration_since(Instant::now()));
        let encode = |out: &mut _| encode::request(head, self.state.scheme, &path, time_left, out);
        stream.send_headers(head.framing() == Framing::None, encode).expect("the stream is new");
        Ok(Some(stream))
    }
}

impl Drop for StreamSlot {
    fn drop(&mut self) {
        self.state.active.update(|active| active - 1);
    }
}

/// One worker's HTTP/2 connections to endpoints.
#[derive(Debug, Default)]
pub(crate) struct Http2Pool {
    config: config::Http2Config,
    budget: MemoryBudget,
    scratch: Rc<ScratchBuffer>,
    open: RefCell<FxHashMap<UpstreamKey, Vec<Http2Connection>>>,
    /// The latest dial to each endpoint. It has no permits, and is closed when the dial ends.
    dialing: RefCell<FxHashMap<UpstreamKey, Rc<Semaphore>>>,
}

#[derive(Debug)]
struct Http2Connection {
    state: Rc<Http2ConnectionState>,
    last_used: Instant,
    /// The connection's task owns the socket.
    socket: Weak<RefCell<TcpStream>>,
    ack_monitor: AckTimer,
}

impl Http2Connection {
    /// Reserves a stream, unless the connection is retired, full or held up.
    fn reserve_stream(&mut self, is_exclusive: bool) -> Option<StreamSlot> {
        let session = self.state.session.borrow();
        let limit = if is_exclusive { 1 } else { limits::HTTP2_UPSTREAM_STREAMS_MAX };
        if self.state.active.get() >= limit.min(session.streams_max())
            || session.is_held_up()
            || self.is_retired()
        {
            return None;
        }
        self.last_used = clock::for_timer(clock::coarse());
        Some(StreamSlot::new(&self.state))
    }

    /// Servers close a connection with too many reset streams, which also fails its other
    /// requests. The pool replaces a connection before it reaches that point.
    fn is_retired(&self) -> bool {
        let session = self.state.session.borrow();
        session.is_exhausted()
            || session.is_strained()
            || session.reset_count() >= limits::HTTP2_UPSTREAM_CANCELS_MAX
    }

    fn is_idle(&self) -> bool {
        self.state.active.get() == 0
    }

    /// Ends the connection if its host has acknowledged nothing for `ack_timeout`.
    fn close_if_unresponsive(&mut self, ack_timeout: Duration) {
        let Some(stream) = self.socket.upgrade() else { return };
        let stream = stream.borrow();
        let info = TcpStats::from_socket(&*stream).filter(|_| !self.is_idle()).unwrap_or_default();
        if self.ack_monitor.observe(&info, Instant::now()) >= ack_timeout {
            self.state.session.borrow_mut().close();
            socket::shut_down(&stream, Shutdown::Both);
        }
    }
}

impl Drop for Http2Connection {
    fn drop(&mut self) {
        self.state.session.borrow_mut().shut_down();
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
        let scratch = Rc::new(ScratchBuffer::new(budget.clone()));
        Self { config, budget, scratch, ..Self::default() }
    }

    pub(crate) fn checkout(&self, key: UpstreamKey) -> Option<StreamSlot> {
        self.open
            .borrow_mut()
            .get_mut(&key)?
            .iter_mut()
            .find_map(|connection| connection.reserve_stream(key.is_exclusive))
    }

    /// Waits for a dial in progress and reserves a stream on its connection, so that a burst of
    /// requests does not open one connection each. Returns `None` if the caller has to dial itself.
    pub(crate) async fn join_dial(&self, key: UpstreamKey) -> Option<StreamSlot> {
        let has_capacity = |dial: &&Rc<Semaphore>| {
            !dial.is_closed() && Rc::strong_count(dial) <= limits::HTTP2_UPSTREAM_STREAMS_MAX
        };
        let dial = Rc::clone(self.dialing.borrow().get(&key).filter(has_capacity)?);
        let _closed = dial.acquire().await;
        self.checkout(key)
    }

    /// Connects. Requests are sent without waiting for the endpoint's settings.
    pub(crate) async fn dial(
        &self,
        key: UpstreamKey,
        connect: impl Future<Output = io::Result<EndpointSocket>>,
    ) -> io::Result<StreamSlot> {
        let dial = DialGuard(Rc::new(Semaphore::new(0)));
        self.dialing.borrow_mut().insert(key, Rc::clone(&dial.0));
        let EndpointSocket { stream, tls, watch } = connect.await?;
        let scheme = if tls.is_some() { "https" } else { "http" };
        let session = Http2Session::new(PeerRole::Endpoint, self.config, &self.budget);
        let socket = Http2Socket::new(stream, tls, session, &self.budget);
        let state = Rc::new(Http2ConnectionState {
            active: Cell::new(0),
            scheme,
            session: Rc::clone(&socket.session),
            budget: self.budget.clone(),
        });
        let slot = StreamSlot::new(&state);
        let connection = Http2Connection {
            state: Rc::clone(&state),
            last_used: Instant::now(),
            socket: Rc::downgrade(&socket.stream),
            ack_monitor: AckTimer::default(),
        };
        let scratch = Rc::clone(&self.scratch);
        tokio::task::spawn_local(
            drive(key, socket, state, self.config, scratch).map(|()| drop(watch)),
        );
        let mut open = self.open.borrow_mut();
        let connections = open.entry(key).or_default();
        connections.retain(|connection| !(connection.is_retired() && connection.is_idle()));
        connections.push(connection);
        Ok(slot)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.open.borrow().is_empty()
    }

    /// Closes idle connections, and those whose host has acknowledged nothing for `ack_timeout`.
    pub(crate) fn close_expired(&self, ack_timeout: Duration) {
        self.dialing.borrow_mut().retain(|_, dial| !dial.is_closed());
        self.open.borrow_mut().retain(|_, connections| {
            connections.retain_mut(|connection| {
                connection.close_if_unresponsive(ack_timeout);
                let is_fresh = connection.last_used.elapsed() < limits::HTTP2_UPSTREAM_IDLE;
                !connection.is_idle() || (is_fresh && !connection.is_retired())
            });
            !connections.is_empty()
        });
    }
}

/// The connection's task. It ends when the pool has dropped the connection, or the endpoint has.
async fn drive(
    UpstreamKey { endpoint, .. }: UpstreamKey,
    mut socket: Http2Socket,
    state: Rc<Http2ConnectionState>,
    config: config::Http2Config,
    scratch: Rc<ScratchBuffer>,
) {
    tokio::select! {
        biased;
        reason = poll_fn(|context| socket.poll_turn(context, &scratch)) => {
            tracing::debug!(%endpoint, %reason, "an endpoint's HTTP/2 connection ended");
            socket.close(&reason, &scratch).await;
        }
        () = keep_alive::timed_out(&state.session, &config, &state.active) => tracing::info!(
            %endpoint,
            limit = "http.http2.pingTimeMax",
            "closing the HTTP/2 connection to an endpoint that does not acknowledge pings"
        ),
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
    slot: StreamSlot,
    head: &RequestHead,
    request: &mut ProxyRequest<'_, C>,
    client: &mut impl ChunkSink,
    (options, alarm): (&ExchangeOptions<'_>, &mut LazyAlarm<'_>),
) -> Http2Outcome {
    let framing = head.framing();
    let stream = match slot.send_request(head, options.deadline) {
        Ok(Some(stream)) => stream,
        Ok(None) => return Http2Outcome::Unprocessed,
        Err(error) => return Http2Outcome::Done(Err(ExchangeError::BadRequest(error))),
    };
    if framing != Framing::None {
        request.raise_replay_limit(&slot.state.budget);
    }
    let mut reader = ResponseReader::new(&stream, head, options);
    let upstream = (&mut reader, &mut SendBody::new(&stream, framing));
    let result = exchange::run(None, request, upstream, client, options, alarm).await;
    if reader.is_unprocessed() && result == Err(ExchangeError::NoResponse) {
        return Http2Outcome::Unprocessed;
    }
    Http2Outcome::Done(result)
}

#[cfg(test)]
mod tests;
