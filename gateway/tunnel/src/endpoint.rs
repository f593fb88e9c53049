//! Combines the QUIC and TCP endpoints: dials with either transport and accepts on both.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use futures::future::OptionFuture;
use rialto_wire::proxy::HttpProxy;
use rialto_wire::reload;

use super::quic::{BindError, DialError, TunnelTls};
use super::{ConnectionLost, TransportKind, TunnelConnection, quic, tls};
use crate::limits;
use crate::paths::PeerPaths;

/// The tunnel transports that a gateway enables.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum TransportMode {
    /// Both; the better one is chosen for each peer.
    #[default]
    Auto,
    Quic,
    Tcp,
}

/// Options of the tunnel endpoint.
#[derive(Debug, Clone)]
pub struct TunnelOptions {
    pub transports: TransportMode,
    /// Whether the endpoint only dials.
    pub is_outbound_only: bool,
    /// The proxy through which the TCP transport dials.
    pub proxy: Option<&'static HttpProxy>,
    pub quic: quic::QuicOptions,
    /// Shared by all workers.
    pub paths: PeerPaths,
    /// Tells peers whether the gateway has restarted.
    pub start_id: u64,
}

impl TunnelOptions {
    pub fn new(listen: SocketAddr) -> Self {
        Self {
            transports: TransportMode::default(),
            is_outbound_only: false,
            proxy: None,
            paths: PeerPaths::default(),
            start_id: reload::generation().map_or_else(rand::random, |it| it.start_id),
            quic: quic::QuicOptions::new(listen),
        }
    }

    pub fn for_worker(&self, socket: quic::WorkerSocket) -> Self {
        let quic = quic::QuicOptions { socket: Some(socket), ..self.quic.clone() };
        Self { quic, ..self.clone() }
    }
}

/// The tunnel's sockets: UDP and TCP on one address and port.
#[derive(Debug)]
pub struct TunnelEndpoint {
    quic: Option<quic::QuicEndpoint>,
    tls: Option<tls::TlsEndpoint>,
    /// For relayed connections, which use TLS whichever transports are enabled.
    relayed: tls::TlsContext,
    pub paths: PeerPaths,
    pub(crate) start_id: u64,
    pub outage_max: Duration,
    is_outbound_only: bool,
}

impl TunnelEndpoint {
    /// Must be called on the runtime that will drive the endpoint. In `Auto` mode, the gateway uses
    /// only QUIC if the TCP port cannot be bound.
    pub fn bind(options: &TunnelOptions, tls: &TunnelTls) -> Result<Self, BindError> {
        let failed = |source| BindError::Socket { address: options.quic.listen, source };
        let socket = match &options.quic.socket {
            Some(socket) => socket.clone(),
            None => bind_worker_sockets(options, 1).map_err(failed)?.remove(0),
        };
        let listen = socket.local_address().map_err(failed)?;
        let context = || tls::TlsContext::new(&options.quic, tls);
        let by_tls = || tls::TlsEndpoint::bind(listen, context(), options.proxy);
        let by_quic = || quic::QuicEndpoint::bind(&options.for_worker(socket).quic, tls);
        let warn = |error: &io::Error| {
            tracing::warn!(
                address = %listen, %error,
                "the tunnel's port is not free for TCP, so clusters that block UDP cannot be \
                 reached; free the port, or set tunnel.carriers to `quic`"
            );
        };
        let (quic, tls) = match options.transports {
            TransportMode::Tcp => (None, Some(by_tls().map_err(failed)?)),
            TransportMode::Quic => (Some(by_quic()?), None),
            TransportMode::Auto => (Some(by_quic()?), by_tls().inspect_err(warn).ok()),
        };
        let is_outbound_only = options.is_outbound_only;
        let endpoint = Self {
            quic,
            tls,
            relayed: context(),
            paths: options.paths.clone(),
            start_id: options.start_id,
            outage_max: options.quic.outage_max,
            is_outbound_only,
        };
        if is_outbound_only {
            endpoint.stop_listening();
        }
        Ok(endpoint)
    }

    pub fn is_outbound_only(&self) -> bool {
        self.is_outbound_only
    }

    /// Runs the client's handshake inside a stream that a relay has joined to the server.
    pub(crate) async fn dial_relayed(
        &self,
        stream: tls::RelayedStream,
        server_name: &str,
    ) -> Result<TunnelConnection, DialError> {
        let address = stream.relay_address;
        self.relayed.dial(tls::TlsSocket::Relayed(Box::new(stream)), address, server_name).await
    }

    pub fn accept_relayed(&self, stream: tls::RelayedStream) -> TunnelIncoming {
        let address = stream.relay_address;
        let socket = tls::TlsSocket::Relayed(Box::new(stream));
        TunnelIncoming::Tls(tls::TlsIncoming::new(socket, address, &self.relayed))
    }

    pub fn local_address(&self) -> io::Result<SocketAddr> {
        match (&self.quic, &self.tls) {
            (Some(quic), _) => quic.local_address(),
            (None, Some(tls)) => tls.local_address(),
            (None, None) => Err(io::ErrorKind::NotConnected.into()),
        }
    }

    /// How many connections to keep to each peer gateway.
    pub fn connections_per_peer(&self) -> usize {
        self.quic
            .as_ref()
            .map_or(limits::PEER_CONNECTIONS, quic::QuicEndpoint::connections_per_peer)
    }

    pub fn supports(&self, transport: TransportKind) -> bool {
        match transport {
            TransportKind::Quic => self.quic.is_some(),
            TransportKind::Tcp => self.tls.is_some(),
        }
    }

    pub async fn dial(
        &self,
        transport: TransportKind,
        address: SocketAddr,
        server_name: &str,
    ) -> Result<TunnelConnection, DialError> {
        self.dial_sized(transport, address, None, server_name, tls::SegmentSize::Full).await
    }

    /// QUIC ignores `segments`, because it finds its packet size itself.
    pub(crate) async fn dial_sized(
        &self,
        transport: TransportKind,
        address: SocketAddr,
        host: Option<&str>,
        server_name: &str,
        segments: tls::SegmentSize,
    ) -> Result<TunnelConnection, DialError> {
        let absent = || DialError::Start { address, reason: format!("{transport} is disabled") };
        match transport {
            TransportKind::Quic => {
                self.quic.as_ref().ok_or_else(absent)?.dial(address, server_name).await
            }
            TransportKind::Tcp => {
                self.tls
                    .as_ref()
                    .ok_or_else(absent)?
                    .dial(address, host, server_name, segments)
                    .await
            }
        }
    }

    /// Waits for the next incoming connection. Returns `None` once the endpoint is closed.
    pub async fn accept(&self) -> Option<TunnelIncoming> {
        let by_quic = OptionFuture::from(self.quic.as_ref().map(quic::QuicEndpoint::accept));
        let by_tls = OptionFuture::from(self.tls.as_ref().map(tls::TlsEndpoint::accept));
        tokio::select! {
            Some(incoming) = by_quic => incoming.map(|it| TunnelIncoming::Quic(Box::new(it))),
            Some(incoming) = by_tls => Some(TunnelIncoming::Tls(incoming)),
        }
    }

    /// Stops accepting connections. Existing ones are unaffected.
    pub fn stop_accepting(&self) {
        self.quic.iter().for_each(quic::QuicEndpoint::stop_accepting);
        self.tls.iter().for_each(tls::TlsEndpoint::stop_accepting);
    }

    /// Like [`Self::stop_accepting`], and the kernel refuses TCP connections too.
    pub(crate) fn stop_listening(&self) {
        self.stop_accepting();
        self.tls.iter().for_each(tls::TlsEndpoint::shut_down_listener);
    }

    /// Closes all connections and waits until the peers have been notified.
    pub async fn close(&self, reason: &str) {
        // First, because they need the others to notify their peers.
        self.relayed.close(reason).await;
        let by_quic = OptionFuture::from(self.quic.as_ref().map(|quic| quic.close(reason)));
        let by_tls = OptionFuture::from(self.tls.as_ref().map(|tls| tls.close(reason)));
        let _ = tokio::join!(tokio::time::timeout(limits::QUIC_CLOSE_TIME_MAX, by_quic), by_tls);
    }
}

/// Binds one UDP socket per worker to the tunnel address. With port 0, it picks a port that is also
/// free for TCP.
pub fn bind_worker_sockets(
    options: &TunnelOptions,
    workers: usize,
) -> io::Result<Vec<quic::WorkerSocket>> {
    let listen = options.quic.listen;
    let mut attempts = if listen.port() == 0 { limits::TUNNEL_PORT_ATTEMPTS_MAX } else { 1 };
    loop {
        attempts -= 1;
        let sockets = quic::bind_worker_sockets(listen, workers)?;
        if attempts == 0 || tls::is_port_free(sockets[0].local_address()?) {
            return Ok(sockets);
        }
    }
}

/// An incoming connection before its handshake. Dropping it refuses it.
#[derive(Debug)]
pub enum TunnelIncoming {
    Quic(Box<quic::QuicIncoming>),
    Tls(tls::TlsIncoming),
}

impl TunnelIncoming {
    pub fn remote_address(&self) -> SocketAddr {
        match self {
            Self::Quic(incoming) => incoming.remote_address(),
            Self::Tls(incoming) => incoming.remote_address(),
        }
    }

    /// Whether the peer has proved that it can receive at its source address.
    pub fn is_validated(&self) -> bool {
        match self {
            Self::Quic(incoming) => incoming.is_validated(),
            // The TCP handshake has proved it.
            Self::Tls(_) => true,
        }
    }

    /// Asks the peer to validate its address (QUIC Retry). Keeps no state.
    pub fn request_validation(self) {
        if let Self::Quic(incoming) = self {
            incoming.request_validation();
        }
    }

    pub async fn handshake(self) -> Result<TunnelConnection, ConnectionLost> {
        match self {
            Self::Quic(incoming) => incoming.handshake().await,
            Self::Tls(incoming) => incoming.handshake().await,
        }
    }
}

#[cfg(any(test, feature = "testing"))]
mod testing;
