//! A QUIC endpoint on one UDP socket: its configuration, dialling and accepting.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use parking_lot::Mutex;
use quinn_proto::TransportConfig;
use quinn_proto::crypto::rustls::{QuicClientConfig, QuicServerConfig};

use super::driver::{ConnectionTable, EndpointShared, QuicDriver};
use super::options::QuicOptions;
use super::socket::QuicSocket;
use super::socket_group::WorkerSocket;
use super::state::{ConnectionGuard, TransmitQueue};
use super::stray::{self, ConnectionIdKey};
use super::stream_window::{self, StreamWindows};
use super::{CLOSE_NORMAL, PROTOCOLS, QuicConnection, congestion, to_connection_lost};
use crate::ConnectionLost;
use crate::limits;

/// Client and server TLS configuration. The caller provides verifiers and certificates.
#[derive(Debug, Clone)]
pub struct TunnelTls {
    pub client: Arc<rustls::ClientConfig>,
    pub server: Arc<rustls::ServerConfig>,
}

impl TunnelTls {
    /// Sets ALPN and disables resumption, because a resumed handshake would skip the verifiers.
    pub(crate) fn with_protocols(&self, protocols: Vec<Vec<u8>>) -> Self {
        let mut client = rustls::ClientConfig::clone(&self.client);
        client.alpn_protocols.clone_from(&protocols);
        client.resumption = rustls::client::Resumption::disabled();
        client.enable_early_data = false;
        let mut server = rustls::ServerConfig::clone(&self.server);
        server.alpn_protocols = protocols;
        server.send_tls13_tickets = 0;
        server.session_storage = Arc::new(rustls::server::NoServerSessionStorage {});
        server.max_early_data_size = 0;
        Self { client: Arc::new(client), server: Arc::new(server) }
    }
}

#[derive(Debug, thiserror::Error)]
pub enum BindError {
    #[error("cannot open the tunnel's UDP socket on {address}; is another gateway using it?")]
    Socket {
        address: SocketAddr,
        #[source]
        source: io::Error,
    },
    #[error(
        "the TLS configuration cannot be used for QUIC, which requires TLS 1.3 with AES-128-GCM"
    )]
    Tls,
}

#[derive(Debug, thiserror::Error)]
pub enum DialError {
    #[error("cannot dial {address}: {reason}")]
    Start { address: SocketAddr, reason: String },
    #[error("handshake with {address} failed")]
    Handshake {
        address: SocketAddr,
        #[source]
        source: ConnectionLost,
    },
}

/// One UDP socket and its QUIC connections.
#[derive(Debug)]
pub(super) struct SocketEndpoint {
    handle: EndpointHandle,
}

impl SocketEndpoint {
    /// Must be called on the runtime that will drive the endpoint.
    pub(super) fn bind(
        options: &QuicOptions,
        worker: &WorkerSocket,
        tls: &TunnelTls,
    ) -> Result<Self, BindError> {
        let socket_error = |source| BindError::Socket { address: options.listen, source };
        let socket = worker.clone_socket().and_then(QuicSocket::new).map_err(socket_error)?;
        let ids = options.secret.connection_id_key().for_worker(worker.steering);
        let tls = tls.with_protocols(PROTOCOLS.up_to(options.version_max));
        let crypto = QuicServerConfig::try_from(tls.server).map_err(|_| BindError::Tls)?;
        let mut server = quinn_proto::ServerConfig::with_crypto(Arc::new(crypto));
        server.max_incoming(limits::TUNNEL_HANDSHAKES_MAX);
        let endpoint = quinn_proto::Endpoint::new(
            Arc::new(endpoint_config(options, ids)),
            Some(Arc::new(server.clone())),
            !socket.may_fragment(),
            None,
        );
        let crypto = QuicClientConfig::try_from(tls.client).map_err(|_| BindError::Tls)?;
        let mut client = quinn_proto::ClientConfig::new(Arc::new(crypto));
        let (steering, version_max) = (worker.steering, options.version_max);
        let initial_id = move || stream_window::initial_id(steering, version_max);
        client.initial_dst_cid_provider(Arc::new(initial_id));
        let queue = Arc::new(TransmitQueue::default());
        let table = Mutex::new(ConnectionTable::new(endpoint, options));
        let transport = || transport_config(options);
        let stream_windows = StreamWindows::new(&client, &server, transport, version_max);
        let shared = Arc::new(EndpointShared { socket, queue, table, stream_windows });
        let handle = EndpointHandle::new(Arc::clone(&shared));
        tokio::spawn(QuicDriver::new(shared, ids, options).map_err(socket_error)?);
        Ok(Self { handle })
    }

    pub(super) fn local_address(&self) -> io::Result<SocketAddr> {
        self.handle.0.socket.local_address()
    }

    pub(super) async fn dial(
        &self,
        address: SocketAddr,
        server_name: &str,
    ) -> Result<crate::TunnelConnection, DialError> {
        let start_error = |reason| DialError::Start { address, reason };
        let local = self.local_address().map_err(|error| start_error(error.to_string()))?;
        let remote = to_socket_family(local, address)
            .ok_or_else(|| start_error("the tunnel listens on IPv4 only".into()))?;
        let shared = {
            let now = super::now();
            let config = self.handle.0.stream_windows.for_dial(address, now);
            let mut table = self.handle.0.table.lock();
            let (connection, state) = table
                .endpoint
                .connect(now, config.client.clone(), remote, server_name)
                .map_err(|error| start_error(error.to_string()))?;
            ConnectionGuard(table.insert(
                connection,
                state,
                config.bytes,
                &self.handle.0.queue,
                now,
            ))
        };
        shared.connected().await.map_err(|source| DialError::Handshake { address, source })?;
        if !shared.lock().windows.has_credit_stream() {
            self.handle.0.stream_windows.record_v1_peer(address, super::now());
        }
        Ok(QuicConnection::start(shared))
    }

    /// Waits for the next incoming connection. Returns `None` once the endpoint is closed.
    pub(super) async fn accept(&self) -> Option<QuicIncoming> {
        std::future::poll_fn(|context| {
            let mut table = self.handle.0.table.lock();
            match table.incoming.pop_front() {
                Some(incoming) => Poll::Ready(Some(incoming)),
                None if table.is_closed => Poll::Ready(None),
                None => table.accept_wakers.wait(context),
            }
        })
        .await
        .map(|incoming| QuicIncoming { incoming: Some(incoming), handle: self.handle.clone() })
    }

    /// Stops accepting connections. Existing ones are unaffected.
    pub(super) fn stop_accepting(&self) {
        self.handle.0.table.lock().endpoint.set_server_config(None);
    }

    /// Closes all connections and waits until the peers have been notified.
    pub(super) async fn close(&self, reason: &str) {
        let now = super::now();
        {
            let mut table = self.handle.0.table.lock();
            table.is_closed = true;
            table.accept_wakers.wake();
            for shared in table.connections() {
                shared.close(CLOSE_NORMAL, reason.as_bytes(), ConnectionLost::ClosedLocally, now);
            }
        }
        std::future::poll_fn(|context| {
            let mut table = self.handle.0.table.lock();
            if table.is_empty() { Poll::Ready(()) } else { table.empty_wakers.wait(context) }
        })
        .await;
    }
}

/// Converts `remote` to the socket's address family. An IPv6 socket reaches IPv4 peers at mapped
/// addresses.
fn to_socket_family(local: SocketAddr, remote: SocketAddr) -> Option<SocketAddr> {
    match (local, remote) {
        (SocketAddr::V4(_), SocketAddr::V6(_)) => None,
        (SocketAddr::V6(_), SocketAddr::V4(remote)) => {
            Some((remote.ip().to_ipv6_mapped(), remote.port()).into())
        }
        _ => Some(remote),
    }
}

/// Keeps the driver running. The driver exits when no handle and no connection is left.
#[derive(Debug)]
struct EndpointHandle(Arc<EndpointShared>);

impl EndpointHandle {
    fn new(shared: Arc<EndpointShared>) -> Self {
        shared.table.lock().handles += 1;
        Self(shared)
    }
}

impl Clone for EndpointHandle {
    fn clone(&self) -> Self {
        Self::new(Arc::clone(&self.0))
    }
}

impl Drop for EndpointHandle {
    fn drop(&mut self) {
        self.0.table.lock().handles -= 1;
        self.0.queue.wake();
    }
}

/// An incoming connection of which only the first packet has arrived. Dropping it refuses it.
#[derive(Debug)]
pub struct QuicIncoming {
    /// `None` once it is accepted, refused or asked to retry.
    incoming: Option<quinn_proto::Incoming>,
    handle: EndpointHandle,
}

impl QuicIncoming {
    fn incoming(&self) -> &quinn_proto::Incoming {
        self.incoming.as_ref().expect("it is there until it is decided on")
    }

    pub fn remote_address(&self) -> SocketAddr {
        self.incoming().remote_address()
    }

    /// Whether the peer has proved that it can receive at its source address.
    pub fn is_validated(&self) -> bool {
        self.incoming().remote_address_validated()
    }

    /// Sends a Retry packet, which makes the peer validate its address. Keeps no state.
    pub fn request_validation(mut self) {
        let Some(incoming) = self.incoming.take() else { return };
        let mut response = Vec::new();
        let retried = self.handle.0.table.lock().endpoint.retry(incoming, &mut response);
        match retried {
            Ok(transmit) => {
                self.handle.0.socket.send(&transmit, &response);
            }
            // Already validated. It is refused on drop, and the peer dials again.
            Err(error) => self.incoming = Some(error.into_incoming()),
        }
    }

    pub async fn handshake(mut self) -> Result<crate::TunnelConnection, ConnectionLost> {
        let shared = self.accept()?;
        shared.connected().await?;
        Ok(QuicConnection::start(shared))
    }

    fn accept(&mut self) -> Result<ConnectionGuard, ConnectionLost> {
        let incoming = self.incoming.take().expect("it is there until it is decided on");
        let EndpointShared { socket, queue, table, stream_windows } = &*self.handle.0;
        let now = super::now();
        let config = stream_windows.for_incoming(incoming.orig_dst_cid());
        let mut response = Vec::new();
        let mut table = table.lock();
        match table.endpoint.accept(incoming, now, &mut response, Some(Arc::clone(&config.server)))
        {
            Ok((connection, state)) => {
                Ok(ConnectionGuard(table.insert(connection, state, config.bytes, queue, now)))
            }
            Err(error) => {
                if let Some(transmit) = error.response {
                    socket.send(&transmit, &response);
                }
                Err(to_connection_lost(&error.cause, Duration::ZERO))
            }
        }
    }
}

impl Drop for QuicIncoming {
    fn drop(&mut self) {
        if let Some(incoming) = self.incoming.take() {
            let mut response = Vec::new();
            let transmit = self.handle.0.table.lock().endpoint.refuse(incoming, &mut response);
            self.handle.0.socket.send(&transmit, &response);
        }
    }
}

fn endpoint_config(options: &QuicOptions, ids: ConnectionIdKey) -> quinn_proto::EndpointConfig {
    let mut config = quinn_proto::EndpointConfig::new(options.secret.reset_key());
    config
        // Peers never send larger datagrams than this, whatever the path supports.
        .max_udp_payload_size(options.mtu_max.max(limits::TUNNEL_MTU_MAX))
        .expect("from 1,472 to 65,527")
        .cid_generator(move || Box::new(ids.generator()))
        .grease_quic_bit(false)
        .supported_versions(vec![stray::VERSION]);
    config
}

fn transport_config(options: &QuicOptions) -> TransportConfig {
    let mut discovery = quinn_proto::MtuDiscoveryConfig::default();
    discovery.upper_bound(options.mtu_max);
    let idle = (limits::OUTAGE_BACKSTOP_FACTOR * options.outage_max).try_into().ok();
    let mut transport = TransportConfig::default();
    transport
        .max_concurrent_bidi_streams(limits::QUIC_STREAMS_INITIAL.into())
        // One for credit and one for messages.
        .max_concurrent_uni_streams(2u32.into())
        // Raised once the handshake has negotiated the version. It cannot be lowered.
        .receive_window(limits::TUNNEL_V1_CONNECTION_WINDOW_BYTES.into())
        .send_window(options.send_window_bytes)
        .max_idle_timeout(idle)
        .initial_rtt(limits::TUNNEL_INITIAL_ROUND_TRIP)
        .mtu_discovery_config(Some(discovery))
        .datagram_receive_buffer_size(Some(limits::TUNNEL_DATAGRAMS_BYTES_MAX))
        .datagram_send_buffer_size(limits::TUNNEL_DATAGRAMS_BYTES_MAX)
        .congestion_controller_factory(Arc::new(congestion::CongestionFactory));
    transport
}

#[cfg(any(test, feature = "testing"))]
mod testing;
