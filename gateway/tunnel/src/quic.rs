//! The QUIC transport. Only this module uses `quinn-proto`, a sans-I/O implementation of the
//! protocol.
//!
//! Each worker has an endpoint that dials and accepts. One `driver` task per socket does all
//! datagram I/O. Flows read and write the connection state directly (`state`, `stream`).

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use quinn_proto::{ConnectionError, Dir, StreamId, VarInt};
use rustls::pki_types::CertificateDer;

use super::credit::{AlpnProtocols, TunnelVersion};
use super::{
    ByTransport, ConnectionId, ConnectionLoad, ConnectionLost, ConnectionStats, RecvStream,
    SendStream,
};
use crate::limits;
use crate::liveness::Liveness;

mod batching;
mod congestion;
mod credit;
mod deadlines;
mod driver;
mod duplicate;
mod endpoint;
mod options;
mod ports;
mod readiness;
mod reorder;
mod secret;
mod socket;
mod socket_group;
mod state;
mod steer;
mod stray;
mod stream;
mod stream_window;
mod timer;
mod windows;

use state::ConnectionGuard;

pub use endpoint::{BindError, DialError, QuicIncoming, TunnelTls};
pub use options::QuicOptions;
pub use ports::QuicEndpoint;
pub use secret::ResetSecret;
pub use socket_group::{SocketGroup, WorkerSocket, bind_worker_sockets};
pub use stray::StrayDatagrams;
pub(crate) use stream::{QuicRecvStream, QuicSendStream};

/// A change to flow control or to the stream header's meaning needs a new version.
const PROTOCOLS: AlpnProtocols =
    AlpnProtocols([(TunnelVersion::V2, b"rialto/2"), (TunnelVersion::V1, b"rialto/1")]);

/// Application close codes of a connection.
const CLOSE_NORMAL: VarInt = VarInt::from_u32(0);
const CLOSE_IDLE: VarInt = VarInt::from_u32(1);
const CLOSE_PROTOCOL: VarInt = VarInt::from_u32(2);

/// RFC 9000 18.2: the default of `max_ack_delay`, part of the probe timeout.
const ACK_DELAY_MAX: Duration = Duration::from_millis(25);

/// One QUIC connection and its load.
#[derive(Debug)]
pub struct QuicConnection {
    pub id: ConnectionId,
    shared: ConnectionGuard,
    pub(crate) peer_certificates: Vec<CertificateDer<'static>>,
    pub load: Arc<ConnectionLoad>,
    pub(crate) liveness: Arc<Liveness>,
}

impl QuicConnection {
    fn start(shared: ConnectionGuard) -> super::TunnelConnection {
        let identity = shared.lock().connection.crypto_session().peer_identity();
        let peer_certificates = identity
            .and_then(|identity| identity.downcast::<Vec<CertificateDer<'static>>>().ok())
            .map(|certificates| *certificates)
            .unwrap_or_default();
        let id = ConnectionId::next();
        let load = Arc::default();
        let liveness = Arc::clone(&shared.lock().monitor.liveness);
        let connection = Arc::new(Self { id, shared, peer_certificates, load, liveness });
        super::TunnelConnection(ByTransport::Quic(connection))
    }

    /// QUIC's own receive window of each stream.
    pub(crate) fn stream_window(&self) -> u32 {
        self.shared.lock().windows.stream_window
    }

    /// Whether a version 1 peer got the stream window that is meant for version 2.
    pub(crate) fn has_oversized_window(&self) -> bool {
        self.stream_window() > limits::TUNNEL_V1_STREAM_WINDOW_BYTES
            && !self.shared.lock().windows.has_credit_stream()
    }

    pub(crate) fn remote_address(&self) -> SocketAddr {
        self.shared.lock().connection.remote_address()
    }

    pub async fn open(self: &Arc<Self>) -> Result<(SendStream, RecvStream), ConnectionLost> {
        Ok(self.stream_pair(self.shared.open(Dir::Bi).await?))
    }

    pub async fn accept(self: &Arc<Self>) -> Result<(SendStream, RecvStream), ConnectionLost> {
        Ok(self.stream_pair(self.shared.accept(Dir::Bi).await?))
    }

    pub async fn open_control(self: &Arc<Self>) -> Result<SendStream, ConnectionLost> {
        let id = self.shared.open(Dir::Uni).await?;
        let stream = QuicSendStream::new(id, Arc::clone(self));
        // The control stream is not a flow and never ends, so it must not count as load.
        Ok(SendStream::new(ByTransport::Quic(stream), &Arc::default()))
    }

    pub async fn accept_control(self: &Arc<Self>) -> Result<RecvStream, ConnectionLost> {
        let id = self.shared.accept(Dir::Uni).await?;
        let stream = QuicRecvStream::new(id, Arc::clone(self));
        Ok(RecvStream::new(ByTransport::Quic(stream), &Arc::default()))
    }

    fn stream_pair(self: &Arc<Self>, id: StreamId) -> (SendStream, RecvStream) {
        let send = ByTransport::Quic(QuicSendStream::new(id, Arc::clone(self)));
        let recv = ByTransport::Quic(QuicRecvStream::new(id, Arc::clone(self)));
        (SendStream::new(send, &self.load), RecvStream::new(recv, &self.load))
    }

    pub fn close(&self, reason: &str) {
        self.shared.close(CLOSE_NORMAL, reason.as_bytes(), ConnectionLost::ClosedLocally, now());
    }

    pub async fn closed(&self) -> ConnectionLost {
        self.shared.closed().await
    }

    pub fn is_closed(&self) -> bool {
        self.shared.lock().lost().is_some()
    }

    /// The RTT alone, which is cheaper than `stats`. Every flow needs it.
    pub fn round_trip(&self) -> Duration {
        self.shared.lock().connection.rtt()
    }

    pub fn ping(&self) {
        self.shared.ping();
    }

    pub fn stats(&self) -> ConnectionStats {
        let state = self.shared.lock();
        let stats = state.connection.stats();
        ConnectionStats {
            round_trip: stats.path.rtt,
            round_trip_min: stats.path.min_rtt,
            probe_timeout: probe_timeout(stats.path.rtt),
            packets_sent: stats.path.sent_packets,
            packets_lost: stats.path.lost_packets,
            bytes_sent: stats.udp_tx.bytes,
            bytes_delivered: (stats.udp_tx.bytes + stats.udp_rx.bytes)
                .saturating_sub(stats.path.lost_bytes),
            replies: state.replies(),
            acknowledgements: congestion::acked_packets(&state.connection),
            mtu: stats.path.current_mtu,
        }
    }

    pub async fn drained(&self) {
        loop {
            self.load.idle().await;
            self.shared.delivered().await;
            // A stream that the peer opened before it was notified may still be in flight.
            let grace = probe_timeout(self.round_trip());
            if tokio::time::timeout(grace, self.shared.closed()).await.is_ok()
                || (self.load.halves() == 0 && self.shared.lock().is_delivered())
            {
                return;
            }
        }
    }
}

/// The runtime's clock, which tests can pause.
fn now() -> std::time::Instant {
    tokio::time::Instant::now().into_std()
}

/// RFC 9002 6.2.1, assuming an RTT variance of a quarter of the RTT, because `quinn-proto` does not
/// expose it.
fn probe_timeout(round_trip: Duration) -> Duration {
    2 * round_trip + ACK_DELAY_MAX
}

fn to_connection_lost(error: &ConnectionError, idle_time: Duration) -> ConnectionLost {
    match error {
        ConnectionError::LocallyClosed => ConnectionLost::ClosedLocally,
        ConnectionError::ApplicationClosed(close) => {
            ConnectionLost::ClosedByPeer(String::from_utf8_lossy(&close.reason).into_owned())
        }
        ConnectionError::TimedOut => ConnectionLost::IdleTimeout(idle_time),
        ConnectionError::VersionMismatch
        | ConnectionError::TransportError(_)
        | ConnectionError::ConnectionClosed(_)
        | ConnectionError::Reset
        | ConnectionError::CidsExhausted => ConnectionLost::Transport(error.to_string()),
    }
}
