//! The connection pool for local endpoints. An HTTP/1.1 connection carries one request at a time.
//!
//! A connection returns to the pool only if request and response were consumed exactly. It is
//! reused only if nothing arrived while it was idle. Callers share no connection, in case a faulty
//! endpoint sends more later.

use std::cell::{Cell, RefCell};
use std::hash::{BuildHasher as _, RandomState};
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use rialto_gateway_http::head::RequestHead;
use rialto_gateway_io::clock;
use rialto_gateway_io::memory::MemoryBudget;
use rialto_gateway_io::prefetch::rarely;
use rialto_gateway_io::scratch::ScratchBuffer;
use rialto_gateway_rpc::Protocol;
use rialto_gateway_rpc::read_only::ReadOnlyProviders;
use rialto_routing::authorize::CallerInfo;
use rialto_routing::detect::DownstreamProtocol;
use rialto_types::resource::service::AppProtocol;
use rustc_hash::FxHashMap;
use socket2::SockRef;
use tokio::time::Instant;

use super::alarm::LazyAlarm;
use super::exchange::{self, ExchangeError, ExchangeOptions, ProxyRequest, Response};
use super::http2::upstream as http2;
use super::replay;
use super::transport::{ChunkSink, ChunkSource, TcpSource};
use super::upstream_key::{UpstreamKey, needs_own_connection};
use crate::call::dial::{EndpointSocket, TlsDialer};
use crate::config;
use crate::limits::{self, ENDPOINT_ACK_TIME_MAX};

mod rpc;
mod sink;

use sink::EndpointSink;

/// One worker's connections to endpoints.
#[derive(Debug)]
pub(crate) struct UpstreamPool {
    idle_max: Duration,
    idle: RefCell<FxHashMap<UpstreamKey, Vec<IdleConnection>>>,
    count: Cell<usize>,
    hasher: RandomState,
    http2: http2::Http2Pool,
    read_only: ReadOnlyProviders,
    budget: MemoryBudget,
}

#[derive(Debug)]
struct IdleConnection {
    stream: EndpointSocket,
    since: Instant,
}

/// A connection to an endpoint, ready for a request.
#[derive(Debug)]
pub(crate) struct UpstreamConnection {
    transport: UpstreamTransport,
    key: UpstreamKey,
    tls: Option<Box<TlsDialer>>,
    pub(crate) is_reused: bool,
}

#[derive(Debug)]
enum UpstreamTransport {
    Http1(EndpointSocket),
    Http2(http2::StreamSlot),
    Rpc(EndpointSocket, Protocol),
}

impl UpstreamPool {
    pub(crate) fn new(config: &config::HttpConfig, budget: MemoryBudget) -> Self {
        Self {
            idle_max: config.http1.endpoint_idle_time_max,
            idle: RefCell::default(),
            count: Cell::new(0),
            hasher: RandomState::new(),
            http2: http2::Http2Pool::new(config.http2, budget.clone()),
            read_only: ReadOnlyProviders::default(),
            budget,
        }
    }

    pub(crate) fn key(&self, endpoint: SocketAddr, caller: &CallerInfo) -> UpstreamKey {
        let caller = match &caller.identity {
            Some(identity) => self.hasher.hash_one(identity),
            None => self.hasher.hash_one((&caller.cluster, caller.address)),
        };
        UpstreamKey { endpoint, caller, is_exclusive: false }
    }

    /// Returns the most recently used idle connection that suits the request, or a new one.
    pub(crate) async fn connect(
        &self,
        mut key: UpstreamKey,
        tls: Option<Box<TlsDialer>>,
        protocol: AppProtocol,
        request: &RequestHead,
        connect_time_max: Duration,
    ) -> io::Result<UpstreamConnection> {
        if let Some(tls) = &tls {
            key.caller ^= self.hasher.hash_one(tls.pool_key());
        }
        let idle_max = if replay::is_replayable(request) {
            self.idle_max
        } else {
            self.idle_max.min(limits::HTTP_UPSTREAM_IDLE_NO_RETRY)
        };
        let pooled = if protocol == AppProtocol::Http2 {
            key.is_exclusive = needs_own_connection(request);
            self.http2.checkout(key).map(UpstreamTransport::Http2)
        } else if let Some(rpc) = Protocol::of(protocol) {
            key.caller ^= self.hasher.hash_one(protocol);
            rpc::checkout(self, key, rpc)?.map(|stream| UpstreamTransport::Rpc(stream, rpc))
        } else {
            self.checkout(key, idle_max).map(UpstreamTransport::Http1)
        };
        match pooled {
            Some(transport) => Ok(UpstreamConnection { transport, key, tls, is_reused: true }),
            None => {
                rarely(move || self.join_or_connect(key, tls, protocol, connect_time_max)).await
            }
        }
    }

    async fn join_or_connect(
        &self,
        key: UpstreamKey,
        tls: Option<Box<TlsDialer>>,
        protocol: AppProtocol,
        connect_time_max: Duration,
    ) -> io::Result<UpstreamConnection> {
        let began = Instant::now();
        if protocol == AppProtocol::Http2
            && !key.is_exclusive
            && let Some(slot) = self.http2.join_dial(key).await
        {
            let transport = UpstreamTransport::Http2(slot);
            return Ok(UpstreamConnection { transport, key, tls, is_reused: true });
        }
        // The dial that this request waited for may have succeeded for others only.
        let time_left = connect_time_max.saturating_sub(began.elapsed()).max(connect_time_max / 4);
        self.connect_new(key, tls, protocol, time_left).await
    }

    async fn connect_new(
        &self,
        key: UpstreamKey,
        tls: Option<Box<TlsDialer>>,
        protocol: AppProtocol,
        connect_time_max: Duration,
    ) -> io::Result<UpstreamConnection> {
        let connect =
            EndpointSocket::dial(key.endpoint, tls.as_deref(), protocol, connect_time_max);
        let transport = if protocol == AppProtocol::Http2 {
            UpstreamTransport::Http2(self.http2.dial(key, connect).await?)
        } else {
            let stream = connect.await?;
            SockRef::from(&stream.stream).set_tcp_user_timeout(Some(ENDPOINT_ACK_TIME_MAX))?;
            match Protocol::of(protocol) {
                Some(rpc) => UpstreamTransport::Rpc(stream, rpc),
                None => UpstreamTransport::Http1(stream),
            }
        };
        Ok(UpstreamConnection { transport, key, tls, is_reused: false })
    }

    fn checkout(&self, key: UpstreamKey, idle_max: Duration) -> Option<EndpointSocket> {
        std::iter::from_fn(|| self.pop_idle(key, idle_max)).find(EndpointSocket::is_quiet)
    }

    fn pop_idle(&self, key: UpstreamKey, idle_max: Duration) -> Option<EndpointSocket> {
        let mut idle = self.idle.borrow_mut();
        let connections = idle.get_mut(&key)?;
        let now = clock::for_timer(clock::coarse());
        // The last is the most recent. One that is too old for this request may still suit the
        // next.
        let IdleConnection { stream, .. } = connections.pop_if(|it| now - it.since < idle_max)?;
        self.count.set(self.count.get() - 1);
        Some(stream)
    }

    fn checkin(&self, key: UpstreamKey, stream: EndpointSocket) {
        if self.count.get() >= limits::HTTP_UPSTREAM_IDLE_MAX {
            return;
        }
        let mut idle = self.idle.borrow_mut();
        let connections = idle.entry(key).or_default();
        if connections.len() < limits::HTTP_UPSTREAM_IDLE_PER_ENDPOINT_MAX {
            connections.push(IdleConnection { stream, since: clock::for_timer(clock::coarse()) });
            self.count.set(self.count.get() + 1);
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.count.get() == 0 && self.http2.is_empty()
    }

    pub(super) fn close_expired(&self) {
        self.http2.close_expired(limits::HTTP2_ACK_TIME_MAX);
        self.read_only.remove_expired();
        let mut count = 0;
        self.idle.borrow_mut().retain(|_, connections| {
            connections.retain(|idle| idle.since.elapsed() < self.idle_max);
            count += connections.len();
            !connections.is_empty()
        });
        self.count.set(count);
    }
}

/// Classifies how the client sent the request.
pub(crate) fn client_protocol(head: &RequestHead, is_http2: bool) -> DownstreamProtocol {
    match (head.upgrade(), is_http2) {
        (Some(_), _) => DownstreamProtocol::Upgrade,
        (None, true) => DownstreamProtocol::Http2,
        (None, false) => DownstreamProtocol::Http1,
    }
}

/// Sends the request on `connection` and relays the response.
///
/// A server may close an idle connection just as it is reused. The request is then sent again on a
/// new connection, if that is safe.
pub(crate) async fn serve<C: ChunkSource>(
    pool: &UpstreamPool,
    mut connection: UpstreamConnection,
    (head, request): (&RequestHead, &mut ProxyRequest<'_, C>),
    client: &mut impl ChunkSink,
    (options, alarm): (&ExchangeOptions<'_>, &mut LazyAlarm<'_>),
    scratch: &ScratchBuffer,
) -> Result<Response, ExchangeError> {
    loop {
        let UpstreamConnection { transport, key, tls, is_reused } = connection;
        let (protocol, failure) = match transport {
            UpstreamTransport::Http1(mut stream) => {
                let result = {
                    let ((reader, writer), tls) = (stream.stream.split(), stream.tls.as_deref());
                    let may_be_stale = is_reused && replay::is_replayable(head);
                    let upstream = (
                        &mut TcpSource::new(reader, scratch)
                            .with_tls(tls)
                            .with_stale_check(may_be_stale),
                        &mut EndpointSink::new(writer, tls, ENDPOINT_ACK_TIME_MAX),
                    );
                    exchange::run(Some(head), request, upstream, client, options, alarm).await
                };
                match result {
                    Ok(response) => {
                        // A server that refuses an upload often closes without having read it.
                        let may_be_unread = response.status >= 400
                            && request.body_bytes() > limits::HTTP_REFUSED_BODY_BYTES_MAX;
                        if response.is_reusable && !may_be_unread && !head.has_connection_auth() {
                            pool.checkin(key, stream);
                        }
                        return Ok(response);
                    }
                    Err(ExchangeError::NoResponse) if head.is_idempotent() => {
                        (AppProtocol::Http, ExchangeError::NoResponse)
                    }
                    Err(failure) => return Err(failure),
                }
            }
            UpstreamTransport::Rpc(stream, rpc) => {
                let (to, message) = ((pool, key, rpc), (head, request));
                let rest = (options, alarm);
                return rarely(|| rpc::serve(to, (stream, scratch), message, client, rest)).await;
            }
            UpstreamTransport::Http2(slot) => {
                let served = http2::serve(slot, head, request, client, (options, alarm)).await;
                match served {
                    http2::Http2Outcome::Done(result) => return result,
                    http2::Http2Outcome::Unprocessed => {
                        (AppProtocol::Http2, ExchangeError::NotSent)
                    }
                }
            }
        };
        let is_unprocessed = failure == ExchangeError::NotSent;
        if !(request.can_replay() || is_unprocessed && request.is_buffered()) {
            return Err(ExchangeError::NoResponse);
        }
        if !is_reused {
            return Err(failure);
        }
        connection = rarely(move || {
            pool.connect_new(key, tls, protocol, options.request.limits.connect_timeout)
        })
        .await
        .map_err(|_| failure)?;
    }
}

#[cfg(test)]
mod tests;
