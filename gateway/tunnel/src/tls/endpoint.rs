//! The TCP transport's endpoint: its listener, TLS configuration, dialling and accepting.

use std::io;
use std::net::{Shutdown, SocketAddr};
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use rialto_gateway_io::memory::MemoryBudget;
use rialto_wire::listener::back_off;
use rialto_wire::proxy::HttpProxy;
use rialto_wire::transport::connect_with_small_segments;
use rustls::pki_types::ServerName;
use socket2::{Domain, Protocol, SockRef, Socket, Type};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio_util::task::TaskTracker;

use super::{Mux, TlsConnection, TlsSession, TlsSocket};
use crate::credit::AlpnProtocols;
use crate::quic::{DialError, QuicOptions, TunnelTls};
use crate::{ByTransport, ConnectionLost, TunnelConnection, TunnelVersion};

/// A change to the meaning of frames or of the stream header needs a new version.
const PROTOCOLS: AlpnProtocols =
    AlpnProtocols([(TunnelVersion::V2, b"rialto-tcp/2"), (TunnelVersion::V1, b"rialto-tcp/1")]);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SegmentSize {
    Full,
    /// For a path that may drop large packets.
    Small,
}

/// The TCP listener and its connections.
#[derive(Debug)]
pub struct TlsEndpoint {
    listener: TcpListener,
    is_accepting: watch::Sender<bool>,
    common: TlsContext,
    proxy: Option<&'static HttpProxy>,
}

/// What every connection of an endpoint needs.
#[derive(Debug, Clone)]
pub struct TlsContext {
    tls: TunnelTls,
    budget: MemoryBudget,
    pub(super) outage_max: Duration,
    pub(super) drivers: TaskTracker,
    connections: Arc<Mutex<Vec<Weak<TlsConnection>>>>,
    #[cfg(any(test, feature = "testing"))]
    pub(super) frozen: Arc<std::sync::atomic::AtomicBool>,
}

impl TlsEndpoint {
    /// Must be called on the runtime that will drive the endpoint.
    pub fn bind(
        address: SocketAddr,
        common: TlsContext,
        proxy: Option<&'static HttpProxy>,
    ) -> io::Result<Self> {
        let listener = TcpListener::from_std(listen(address)?.into())?;
        Ok(Self { listener, is_accepting: watch::Sender::new(true), common, proxy })
    }

    pub fn local_address(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }

    /// A proxy gets `host` instead of the IP address, unless it has an exception for either.
    pub async fn dial(
        &self,
        address: SocketAddr,
        host: Option<&str>,
        server_name: &str,
        segments: SegmentSize,
    ) -> Result<TunnelConnection, DialError> {
        let literal = address.to_string();
        let target = host.map_or(literal.clone(), |host| format!("{host}:{}", address.port()));
        let proxy = self.proxy.filter(|it| it.is_used_for(&target) && it.is_used_for(&literal));
        let socket = match proxy {
            Some(proxy) => proxy.connect(&target).await.map(TlsSocket::Proxied),
            None if segments == SegmentSize::Small => {
                connect_with_small_segments(address).await.map(TlsSocket::Direct)
            }
            None => TcpStream::connect(address).await.map(TlsSocket::Direct),
        };
        let socket =
            socket.map_err(|error| DialError::Start { address, reason: error.to_string() })?;
        self.common.dial(socket, address, server_name).await
    }

    /// Waits for the next incoming connection. Never resolves after `stop_accepting`.
    pub async fn accept(&self) -> TlsIncoming {
        loop {
            if !*self.is_accepting.borrow() {
                return std::future::pending().await;
            }
            let mut stopped = self.is_accepting.subscribe();
            let accepted = tokio::select! {
                accepted = self.listener.accept() => accepted,
                _ = stopped.changed() => continue,
            };
            match accepted {
                Ok((socket, address)) => {
                    return TlsIncoming::new(TlsSocket::Direct(socket), address, &self.common);
                }
                // Another worker has shut the listener down.
                Err(error) if error.kind() == std::io::ErrorKind::InvalidInput => {
                    self.stop_accepting()
                }
                Err(error) => back_off(&error).await,
            }
        }
    }

    /// Stops accepting connections. Existing ones are unaffected.
    pub fn stop_accepting(&self) {
        self.is_accepting.send_replace(false);
    }

    /// Makes the kernel refuse connections. Call `stop_accepting` first.
    pub fn shut_down_listener(&self) {
        if let Err(error) = SockRef::from(&self.listener).shutdown(Shutdown::Read) {
            tracing::debug!(%error, "the tunnel's TCP listener stays open, but accepts nothing");
        }
    }

    /// Closes all connections and waits until the peers have been notified.
    pub async fn close(&self, reason: &str) {
        self.common.close(reason).await;
    }

    /// While frozen, nothing is sent or received, as if the host had lost power.
    #[cfg(any(test, feature = "testing"))]
    pub fn freeze(&self, is_frozen: bool) {
        self.common.frozen.store(is_frozen, std::sync::atomic::Ordering::Relaxed);
    }
}

/// An accepted connection before its TLS handshake.
#[derive(Debug)]
pub struct TlsIncoming {
    socket: TlsSocket,
    address: SocketAddr,
    common: TlsContext,
}

impl TlsIncoming {
    pub fn new(socket: TlsSocket, address: SocketAddr, common: &TlsContext) -> Self {
        Self { socket, address, common: common.clone() }
    }

    pub fn remote_address(&self) -> SocketAddr {
        self.address
    }

    pub async fn handshake(self) -> Result<TunnelConnection, ConnectionLost> {
        let server = rustls::ServerConnection::new(Arc::clone(&self.common.tls.server));
        let server = server.map_err(|error| ConnectionLost::Transport(error.to_string()))?;
        self.common.start(self.socket, self.address, server.into()).await
    }
}

impl TlsContext {
    pub fn new(options: &QuicOptions, tls: &TunnelTls) -> Self {
        Self {
            tls: tls.with_protocols(PROTOCOLS.up_to(options.version_max)),
            budget: options.budget.clone(),
            outage_max: options.outage_max,
            drivers: TaskTracker::new(),
            connections: Arc::default(),
            #[cfg(any(test, feature = "testing"))]
            frozen: Arc::default(),
        }
    }

    /// Runs the client's handshake.
    pub async fn dial(
        &self,
        socket: TlsSocket,
        address: SocketAddr,
        server_name: &str,
    ) -> Result<TunnelConnection, DialError> {
        let start = |reason: String| DialError::Start { address, reason };
        let name = ServerName::try_from(server_name.to_owned());
        let name = name.map_err(|error| start(error.to_string()))?;
        let client = rustls::ClientConnection::new(Arc::clone(&self.tls.client), name);
        let client = client.map_err(|error| start(error.to_string()))?;
        let connection = self.start(socket, address, client.into()).await;
        connection.map_err(|source| DialError::Handshake { address, source })
    }

    /// Closes all connections and waits until the peers have been notified.
    pub async fn close(&self, reason: &str) {
        let connections = std::mem::take(&mut *self.connections.lock());
        for connection in connections.iter().filter_map(Weak::upgrade) {
            connection.close(reason);
        }
        self.drivers.close();
        self.drivers.wait().await;
    }

    async fn start(
        &self,
        mut socket: TlsSocket,
        address: SocketAddr,
        tls: rustls::Connection,
    ) -> Result<TunnelConnection, ConnectionLost> {
        let failed = |error: io::Error| ConnectionLost::Transport(error.to_string());
        socket.configure(self.outage_max).map_err(failed)?;
        let mut session = TlsSession::new(tls);
        session.handshake(&mut socket).await.map_err(failed)?;
        let version = session.tls().alpn_protocol().and_then(|name| PROTOCOLS.version_of(name));
        let Some(version) = version else {
            return Err(ConnectionLost::Transport("peer speaks another protocol".into()));
        };
        let has_dialled = matches!(session.tls(), rustls::Connection::Client(_));
        let mux = Mux::new(has_dialled, version, &self.budget);
        let connection = TlsConnection::start(socket, session, mux, address, self);
        let mut connections = self.connections.lock();
        connections.retain(|connection| connection.strong_count() > 0);
        connections.push(Arc::downgrade(&connection));
        Ok(TunnelConnection(ByTransport::Tls(connection)))
    }
}

/// Whether a TCP listener can be bound to the address.
pub fn is_port_free(address: SocketAddr) -> bool {
    listen(address).is_ok()
}

fn listen(address: SocketAddr) -> io::Result<Socket> {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, Some(Protocol::TCP))?;
    socket.set_nonblocking(true)?;
    socket.set_reuse_address(true)?;
    // Each worker has a listener of its own.
    socket.set_reuse_port(true)?;
    socket.bind(&address.into())?;
    socket.listen(rialto_gateway_io::limits::LISTEN_BACKLOG)?;
    Ok(socket)
}
