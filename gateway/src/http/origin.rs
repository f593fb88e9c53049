//! Connections to endpoints of the own cluster: pooled while idle, used for one request at a time.
//!
//! A connection goes back to the pool only if request and response were consumed exactly, and comes
//! out only if nothing arrived on it meanwhile. So nothing of one client's answer reaches another.

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use rialto_core::detect::Sent;
use rialto_types::service::AppProtocol;
use socket2::SockRef;
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout};

use super::alarm::Alarm;
use super::exchange::{self, Failure, Request, Response, Terms};
use super::head::RequestHead;
use super::http2::origin as http2;
use super::replay;
use super::side::{Sink, Source, TcpSource};
use crate::config;
use crate::limits::{self, ENDPOINT_UNHEARD_MAX as UNHEARD_MAX};
use crate::memory::MemoryBudget;
use crate::scratch::Scratch;
use crate::socket::prepare;

mod sink;

use sink::EndpointSink;

/// The idle connections of one worker.
#[derive(Debug)]
pub(crate) struct Origins {
    idle_max: Duration,
    idle: RefCell<HashMap<SocketAddr, Vec<Idle>>>,
    count: Cell<usize>,
    http2: http2::Connections,
}

#[derive(Debug)]
struct Idle {
    stream: TcpStream,
    since: Instant,
}

/// A connection to an endpoint, ready for a request.
#[derive(Debug)]
pub(crate) struct Connection {
    carrier: Carrier,
    endpoint: SocketAddr,
    is_reused: bool,
}

#[derive(Debug)]
enum Carrier {
    Http1(TcpStream),
    Http2(http2::StreamSlot),
}

impl Connection {
    pub(crate) fn is_reused(&self) -> bool {
        self.is_reused
    }
}

impl Origins {
    pub(crate) fn new(config: &config::Http, budget: MemoryBudget) -> Self {
        Self {
            idle_max: config.http1.endpoint_idle_time_max,
            idle: RefCell::default(),
            count: Cell::new(0),
            http2: http2::Connections::new(config.http2, budget),
        }
    }

    /// The freshest idle connection that is still good for the request, or a new one.
    pub(crate) async fn connect(
        &self,
        endpoint: SocketAddr,
        protocol: AppProtocol,
        request: &RequestHead,
        connect_time_max: Duration,
    ) -> io::Result<Connection> {
        let idle_max = if replay::can_repeat(request) {
            self.idle_max
        } else {
            self.idle_max.min(limits::HTTP_ORIGIN_IDLE_ONCE)
        };
        let kept = if protocol == AppProtocol::Http2 {
            self.http2.take(endpoint).map(Carrier::Http2)
        } else {
            self.take(endpoint, idle_max).map(Carrier::Http1)
        };
        match kept {
            Some(carrier) => Ok(Connection { carrier, endpoint, is_reused: true }),
            None => Box::pin(self.join_or_connect(endpoint, protocol, connect_time_max)).await,
        }
    }

    async fn join_or_connect(
        &self,
        endpoint: SocketAddr,
        protocol: AppProtocol,
        connect_time_max: Duration,
    ) -> io::Result<Connection> {
        let began = Instant::now();
        if protocol == AppProtocol::Http2
            && let Some(slot) = self.http2.join_dial(endpoint).await
        {
            return Ok(Connection { carrier: Carrier::Http2(slot), endpoint, is_reused: true });
        }
        // The dial that this request waited for may have succeeded for others only.
        let time_left = connect_time_max.saturating_sub(began.elapsed()).max(connect_time_max / 4);
        self.connect_anew(endpoint, protocol, time_left).await
    }

    async fn connect_anew(
        &self,
        endpoint: SocketAddr,
        protocol: AppProtocol,
        connect_time_max: Duration,
    ) -> io::Result<Connection> {
        let connect = async {
            let Ok(stream) = timeout(connect_time_max, TcpStream::connect(endpoint)).await else {
                let text = "the endpoint accepted no connection within `http.connectTimeMax`";
                return Err(io::Error::new(io::ErrorKind::TimedOut, text));
            };
            stream.inspect(prepare)
        };
        let carrier = if protocol == AppProtocol::Http2 {
            Carrier::Http2(self.http2.dial(endpoint, connect).await?)
        } else {
            let stream = connect.await?;
            SockRef::from(&stream).set_tcp_user_timeout(Some(UNHEARD_MAX))?;
            Carrier::Http1(stream)
        };
        Ok(Connection { carrier, endpoint, is_reused: false })
    }

    fn take(&self, endpoint: SocketAddr, idle_max: Duration) -> Option<TcpStream> {
        let mut idle = self.idle.borrow_mut();
        let connections = idle.get_mut(&endpoint)?;
        // The last is the freshest; what is too old for this request may do for the next.
        while connections.last().is_some_and(|idle| idle.since.elapsed() < idle_max) {
            let Idle { stream, .. } = connections.pop()?;
            self.count.set(self.count.get() - 1);
            if is_quiet(&stream) {
                return Some(stream);
            }
        }
        None
    }

    fn put(&self, endpoint: SocketAddr, stream: TcpStream) {
        if self.count.get() >= limits::HTTP_ORIGIN_IDLE_MAX {
            return;
        }
        let mut idle = self.idle.borrow_mut();
        let connections = idle.entry(endpoint).or_default();
        if connections.len() < limits::HTTP_ORIGIN_IDLE_PER_ENDPOINT_MAX {
            connections.push(Idle { stream, since: Instant::now() });
            self.count.set(self.count.get() + 1);
        }
    }

    pub(super) fn close_expired(&self) {
        self.http2.close_expired(limits::HTTP2_UNHEARD_MAX);
        let mut count = 0;
        self.idle.borrow_mut().retain(|_, connections| {
            connections.retain(|idle| idle.since.elapsed() < self.idle_max);
            count += connections.len();
            !connections.is_empty()
        });
        self.count.set(count);
    }

    #[cfg(test)]
    pub(crate) fn idle_count(&self) -> usize {
        self.count.get()
    }
}

/// Whether nothing has arrived: neither the end nor bytes that nobody asked for.
fn is_quiet(stream: &TcpStream) -> bool {
    let mut byte = [0];
    matches!(stream.try_read(&mut byte), Err(error) if error.kind() == io::ErrorKind::WouldBlock)
}

/// How the client sent it.
pub(crate) fn sent(head: &RequestHead, is_http2: bool) -> Sent {
    match (head.switch(), is_http2) {
        (Some(_), _) => Sent::Upgrade,
        (None, true) => Sent::Http2,
        (None, false) => Sent::Http1,
    }
}

/// Makes the request on `connection` and relays the response.
///
/// An idle connection that its server closed at the same moment gives no response. Then the request
/// is made on a new connection, if that is safe.
pub(crate) async fn serve<C: Source>(
    origins: &Origins,
    mut connection: Connection,
    (head, request): (&RequestHead, &mut Request<'_, C>),
    client: &mut impl Sink,
    (terms, alarm): (&Terms<'_>, &mut Alarm<'_>),
    scratch: &Scratch,
) -> Result<Response, Failure> {
    loop {
        let Connection { carrier, endpoint, is_reused } = connection;
        let (protocol, failure) = match carrier {
            Carrier::Http1(mut stream) => {
                let result = {
                    let (reader, writer) = stream.split();
                    let may_be_stale = is_reused && replay::can_repeat(head);
                    let upstream = (
                        &mut TcpSource::new(reader, scratch).may_be_stale(may_be_stale),
                        &mut EndpointSink::new(writer, UNHEARD_MAX),
                    );
                    exchange::run(request, upstream, client, terms, alarm).await
                };
                match result {
                    Ok(response) => {
                        if response.upstream_is_clean && !head.logs_connection_in() {
                            origins.put(endpoint, stream);
                        }
                        return Ok(response);
                    }
                    Err(Failure::Unanswered) if head.is_idempotent() => {
                        (AppProtocol::Http, Failure::Unanswered)
                    }
                    Err(failure) => return Err(failure),
                }
            }
            Carrier::Http2(slot) => {
                let served = http2::serve(slot, head, request, client, (terms, alarm)).await;
                match served {
                    http2::Served::Done(result) => return result,
                    http2::Served::Untouched => (AppProtocol::Http2, Failure::NotSent),
                }
            }
        };
        let is_unprocessed = failure == Failure::NotSent;
        if !(request.can_repeat() || is_unprocessed && request.is_kept()) {
            return Err(Failure::Unanswered);
        }
        if !is_reused {
            return Err(failure);
        }
        connection = Box::pin(origins.connect_anew(endpoint, protocol, terms.limits.connect))
            .await
            .map_err(|_| failure)?;
    }
}

#[cfg(test)]
mod tests;
