//! Multiplexed, mutually authenticated streams between gateways, over QUIC or over TLS on TCP.
//!
//! ```text
//!  tcp, http ───────────────┐
//!  udp ──> datagrams ───────┴──> SendStream, RecvStream
//!                                         │ belong to            ┌──> quic (UDP)
//!  worker ──> pool ──> TunnelEndpoint ──> TunnelConnection ──────┤
//!                      dials, accepts                            └──> tls (TCP)
//! ```
//!
//! A flow gets its stream from `pool` and starts it with a `header`. Gateways exchange each
//! `message` on a separate control stream.
//!
//! Transports are an enum, not a trait. There are only two, the hot path avoids dynamic dispatch,
//! and the compiler lists every place that a new transport must handle. Replacing the QUIC driver
//! changes only `quic`.

/// Evaluates `$call` with the value of either variant of a [`ByTransport`].
macro_rules! dispatch {
    ($value:expr, $inner:ident => $call:expr) => {
        match $value {
            ByTransport::Quic($inner) => $call,
            ByTransport::Tls($inner) => $call,
        }
    };
}

mod bulk;
mod credit;
pub mod datagrams;
mod endpoint;
mod error;
pub mod fuzz;
pub mod header;
pub mod limits;
mod liveness;
mod load;
pub mod message;
mod migration;
pub mod paths;
pub mod pool;
pub mod quic;
mod stream;
pub mod tls;

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use rialto_wire::starvation;
use tokio::time::{Instant, sleep};

use liveness::Liveness;

pub use credit::TunnelVersion;
pub use endpoint::{
    TransportMode, TunnelEndpoint, TunnelIncoming, TunnelOptions, bind_worker_sockets,
};
pub use error::{ConnectionLost, ResetCode, StreamError};
pub use load::ConnectionLoad;
pub use stream::{CHUNKS_PER_READ, ChunksWritten, RecvStream, SendStream};

/// A connection to a peer gateway. Clones refer to the same connection.
#[derive(Debug, Clone)]
pub struct TunnelConnection(ByTransport<Arc<quic::QuicConnection>, Arc<tls::TlsConnection>>);

/// A connection or stream half of either transport.
#[derive(Debug, Clone)]
enum ByTransport<Q, T> {
    Quic(Q),
    Tls(T),
}

/// The transport of a tunnel connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum TransportKind {
    /// QUIC, over UDP.
    Quic,
    /// Frames in TLS, over TCP.
    Tcp,
}

impl TransportKind {
    fn other(self) -> Self {
        match self {
            Self::Quic => Self::Tcp,
            Self::Tcp => Self::Quic,
        }
    }
}

impl fmt::Display for TransportKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Quic => "quic",
            Self::Tcp => "tcp",
        })
    }
}

/// Identifies a connection in logs and to the peer. Unique within the process.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize,
)]
pub struct ConnectionId(u64);

impl ConnectionId {
    pub fn next() -> Self {
        static NEXT: AtomicU64 = AtomicU64::new(1);
        Self(NEXT.fetch_add(1, Ordering::Relaxed))
    }
}

impl fmt::Display for ConnectionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

/// Path statistics from the transport, used for load balancing, timeouts and metrics.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ConnectionStats {
    pub round_trip: Duration,
    /// The minimum RTT, which excludes queueing, processing time and delayed acknowledgements.
    pub round_trip_min: Duration,
    /// The probe timeout (RFC 9002 6.2.1), or the retransmission timeout on TCP.
    pub probe_timeout: Duration,
    pub packets_sent: u64,
    pub packets_lost: u64,
    /// Including those that were lost.
    pub bytes_sent: u64,
    /// In both directions.
    pub bytes_delivered: u64,
    /// Changes with each acknowledgement or pong, and with flow data, behind which those may wait.
    /// It ignores keep-alives and messages, which a peer also sends while nothing reaches it.
    pub replies: u64,
    /// Acknowledged packets or pongs. Only these show that what is sent reaches the peer.
    pub acknowledgements: u64,
    pub mtu: u16,
}

impl TunnelConnection {
    pub fn transport(&self) -> TransportKind {
        match &self.0 {
            ByTransport::Quic(_) => TransportKind::Quic,
            ByTransport::Tls(_) => TransportKind::Tcp,
        }
    }

    /// Whether the peer may send stalled readers more than a new connection would allow.
    fn has_oversized_window(&self) -> bool {
        matches!(&self.0, ByTransport::Quic(connection) if connection.has_oversized_window())
    }

    pub fn id(&self) -> ConnectionId {
        dispatch!(&self.0, connection => connection.id)
    }

    /// The certificate chain that the peer presented in the handshake, leaf first.
    pub fn peer_certificates(&self) -> &[rustls::pki_types::CertificateDer<'static>] {
        dispatch!(&self.0, connection => &connection.peer_certificates)
    }

    pub fn remote_address(&self) -> SocketAddr {
        dispatch!(&self.0, connection => connection.remote_address())
    }

    /// Opens a stream. The peer learns of it with the first bytes, so write the header immediately.
    /// A stream that is opened but not written would be accepted out of order.
    pub async fn open(&self) -> Result<(SendStream, RecvStream), ConnectionLost> {
        dispatch!(&self.0, connection => connection.open().await)
    }

    /// The next stream that the peer opened.
    pub async fn accept(&self) -> Result<(SendStream, RecvStream), ConnectionLost> {
        dispatch!(&self.0, connection => connection.accept().await)
    }

    /// Opens the control stream, which carries messages between the two gateways.
    pub async fn open_control(&self) -> Result<SendStream, ConnectionLost> {
        match &self.0 {
            ByTransport::Quic(connection) => connection.open_control().await,
            ByTransport::Tls(connection) => Ok(connection.open_control()),
        }
    }

    pub async fn accept_control(&self) -> Result<RecvStream, ConnectionLost> {
        match &self.0 {
            ByTransport::Quic(connection) => connection.accept_control().await,
            ByTransport::Tls(connection) => Ok(connection.accept_control()),
        }
    }

    /// Closes the connection and all its streams immediately.
    pub fn close(&self, reason: &str) {
        dispatch!(&self.0, connection => connection.close(reason))
    }

    /// Resolves when either side has closed the connection.
    pub async fn closed(&self) -> ConnectionLost {
        dispatch!(&self.0, connection => connection.closed().await)
    }

    #[inline]
    pub fn is_closed(&self) -> bool {
        dispatch!(&self.0, connection => connection.is_closed())
    }

    pub fn stats(&self) -> ConnectionStats {
        let own = dispatch!(&self.0, connection => connection.stats());
        let round_trip = self.liveness().probed_round_trip().unwrap_or(own.round_trip);
        ConnectionStats { round_trip, ..own }
    }

    fn round_trip(&self) -> Duration {
        let own = || dispatch!(&self.0, connection => connection.round_trip());
        self.liveness().probed_round_trip().unwrap_or_else(own)
    }

    #[inline]
    fn liveness(&self) -> &Arc<Liveness> {
        dispatch!(&self.0, connection => &connection.liveness)
    }

    /// Whether the peer has replied within the last second, or is known not to. That is false only
    /// for the first call to a peer that has had none for a while.
    #[inline]
    pub fn is_confirmed(&self) -> bool {
        self.liveness().is_confirmed()
    }

    /// Pings the peer, and returns whether it has replied within `response_timeout`.
    pub async fn confirm(&self) -> bool {
        self.ping();
        starvation::timeout(self.response_timeout(), self.liveness().confirmed()).await.is_ok()
    }

    /// How long to wait for the response to an open header before trying another gateway.
    pub fn response_timeout(&self) -> Duration {
        limits::OPEN_RESPONSE_TIME_MIN.max(limits::OPEN_RESPONSE_ROUND_TRIPS * self.round_trip())
    }

    /// Resolves when the caller should try another gateway: after `response_timeout`, if no reply
    /// arrived in its second half. A peer that still replies is only busy and gets more time, so a
    /// burst of flows is not retried everywhere at once.
    pub async fn response_overdue(&self) {
        let half = self.response_timeout() / 2;
        let deadline = Instant::now() + limits::SLOW_RESPONSE_TIME_MAX;
        loop {
            sleep(half).await;
            let received = self.stats().replies;
            self.ping();
            let pinged_at = Instant::now();
            sleep(half).await;
            // If this process was kept waiting, the ping or its reply may still be in a queue here.
            let was_paused = pinged_at.elapsed() >= 2 * half;
            if (self.stats().replies == received && !was_paused) || Instant::now() >= deadline {
                return;
            }
        }
    }

    /// Pings the peer, and resolves when it has replied or the connection is lost.
    async fn replied(&self) {
        let received = self.stats().replies;
        while self.stats().replies == received && !self.is_closed() {
            self.ping();
            sleep(limits::TUNNEL_TICK).await;
        }
    }

    /// Makes a peer that can be reached send a reply. An unresponsive one is being probed anyway.
    pub fn ping(&self) {
        if !self.is_unresponsive() {
            self.liveness().wake(Duration::ZERO);
            dispatch!(&self.0, connection => connection.ping());
        }
    }

    /// How long either direction has delivered nothing, in steps of `TUNNEL_TICK`. A resting
    /// connection has none: it wakes when any connection to its peer misses a reply.
    pub fn idle_time(&self) -> Duration {
        self.liveness().idle_time()
    }

    /// How long it takes at least until the connection is unresponsive; `None` if it is.
    pub fn time_until_unresponsive(&self) -> Option<Duration> {
        let left = limits::PEER_SILENCE_MIN.saturating_sub(self.idle_time());
        (!left.is_zero()).then(|| left.max(limits::TUNNEL_TICK))
    }

    /// Resolves when the connection is unresponsive for longer than its round trip explains.
    pub async fn stalled(&self) {
        while !self.is_stalled() {
            self.liveness().overdue().await;
            sleep(self.time_until_unresponsive().unwrap_or(limits::TUNNEL_TICK)).await;
        }
    }

    pub fn is_stalled(&self) -> bool {
        self.is_unresponsive()
            && self.idle_time() >= 2 * limits::PEER_SILENCE_PTOS * self.round_trip()
    }

    /// Whether new flows avoid the connection. Its open flows wait for the outage to end.
    pub fn is_unresponsive(&self) -> bool {
        self.idle_time() >= limits::PEER_SILENCE_MIN
    }

    pub fn load(&self) -> &ConnectionLoad {
        dispatch!(&self.0, connection => &connection.load)
    }

    /// Resolves when every stream has ended and the peer has acknowledged its last byte. Call it
    /// after `ConnectionLoad::retire`.
    pub async fn drained(&self) {
        dispatch!(&self.0, connection => connection.drained().await)
    }
}

#[cfg(test)]
pub(crate) mod tests;
