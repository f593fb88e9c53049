//! The TCP transport: multiplexes the frames of many streams over one TLS 1.3 connection. On a
//! short path without loss it costs half as much as QUIC, and it works where UDP is blocked.
//!
//! ```text
//!  SendStream / RecvStream ──> mux (queues, credit) <── driver ──> session (TLS) ──> socket
//!                                                          └── frame, record
//! ```

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};
use rialto_gateway_io::notify::{wait_for, wait_until};
use rialto_gateway_io::socket::TcpStats;
use rustls::pki_types::CertificateDer;
use tokio::sync::Notify;

use super::{
    ByTransport, ConnectionId, ConnectionLoad, ConnectionLost, ConnectionStats, RecvStream,
    SendStream,
};
use crate::limits;
use crate::liveness::Liveness;

mod driver;
mod endpoint;
mod frame;
mod mux;
mod record;
mod session;
mod socket;
mod stream;

pub(crate) use endpoint::TlsContext;
pub use endpoint::{SegmentSize, TlsEndpoint, TlsIncoming, is_port_free};
pub(crate) use frame::fuzz_decode;
pub(crate) use socket::{RelayedStream, TlsSocket};
pub(crate) use stream::{TlsRecvStream, TlsSendStream};

use driver::TlsDriver;
use mux::Mux;
use session::TlsSession;

/// A TLS tunnel connection. Dropping the last handle closes it.
#[derive(Debug)]
pub struct TlsConnection {
    pub id: ConnectionId,
    pub(crate) peer_certificates: Vec<CertificateDer<'static>>,
    remote_address: SocketAddr,
    pub load: Arc<ConnectionLoad>,
    pub(crate) liveness: Arc<Liveness>,
    shared: Arc<TlsShared>,
}

/// State shared by the connection's handles and its driver.
#[derive(Debug)]
struct TlsShared {
    mux: Mutex<Mux>,
    /// Notified when the connection is lost, and when the peer has received all queued data.
    changed: Notify,
    /// The reason sent to the peer in the `Close` frame.
    close_reason: Mutex<String>,
    tcp_stats: Mutex<TcpStats>,
    #[cfg(any(test, feature = "testing"))]
    frozen: Arc<std::sync::atomic::AtomicBool>,
}

impl TlsConnection {
    fn start(
        socket: TlsSocket,
        session: TlsSession,
        mut mux: Mux,
        remote_address: SocketAddr,
        context: &TlsContext,
    ) -> Arc<Self> {
        let stats = socket.stats().unwrap_or_default();
        mux.handle_tick(stats.path_rtt(), Instant::now());
        let certificates = session.tls().peer_certificates().unwrap_or_default().to_vec();
        let shared = Arc::new(TlsShared {
            mux: Mutex::new(mux),
            changed: Notify::new(),
            close_reason: Mutex::default(),
            tcp_stats: Mutex::new(stats),
            #[cfg(any(test, feature = "testing"))]
            frozen: Arc::clone(&context.frozen),
        });
        let load = Arc::<ConnectionLoad>::default();
        if let TlsSocket::Relayed(stream) = &socket {
            load.outer.get_or_init(|| Arc::clone(stream.send.load()));
        }
        let driver = TlsDriver::new(socket, session, Arc::clone(&shared), context.outage_max);
        let liveness = driver.liveness();
        context.drivers.spawn(driver.run());
        let id = ConnectionId::next();
        Arc::new(Self {
            id,
            peer_certificates: certificates,
            remote_address,
            load,
            liveness,
            shared,
        })
    }

    fn mux(&self) -> MutexGuard<'_, Mux> {
        self.shared.mux()
    }

    pub(crate) fn remote_address(&self) -> SocketAddr {
        self.remote_address
    }

    pub async fn open(self: &Arc<Self>) -> Result<(SendStream, RecvStream), ConnectionLost> {
        let id = std::future::poll_fn(|context| self.mux().poll_open(context)).await?;
        Ok(self.stream_pair(id))
    }

    pub async fn accept(self: &Arc<Self>) -> Result<(SendStream, RecvStream), ConnectionLost> {
        let id = std::future::poll_fn(|context| self.mux().poll_accept(context)).await?;
        Ok(self.stream_pair(id))
    }

    pub fn open_control(self: &Arc<Self>) -> SendStream {
        // The control stream is not a flow and never ends, so it must not count as load.
        let stream = ByTransport::Tls(TlsSendStream::new(frame::CONTROL, Arc::clone(self)));
        SendStream::new(stream, &Arc::default())
    }

    pub fn accept_control(self: &Arc<Self>) -> RecvStream {
        let stream = ByTransport::Tls(TlsRecvStream::new(frame::CONTROL, Arc::clone(self)));
        RecvStream::new(stream, &Arc::default())
    }

    fn stream_pair(self: &Arc<Self>, id: u32) -> (SendStream, RecvStream) {
        let send = ByTransport::Tls(TlsSendStream::new(id, Arc::clone(self)));
        let recv = ByTransport::Tls(TlsRecvStream::new(id, Arc::clone(self)));
        (SendStream::new(send, &self.load), RecvStream::new(recv, &self.load))
    }

    pub fn close(&self, reason: &str) {
        self.shared.close(reason);
    }

    pub async fn closed(&self) -> ConnectionLost {
        wait_for(&self.shared.changed, || self.mux().lost().cloned()).await
    }

    pub fn is_closed(&self) -> bool {
        self.mux().lost().is_some()
    }

    pub fn round_trip(&self) -> Duration {
        self.shared.tcp_stats.lock().round_trip
    }

    /// Sends a ping. The kernel acknowledges TCP segments even if the process hangs, so only a pong
    /// proves that the peer is alive.
    pub fn ping(&self) {
        self.mux().ping();
    }

    pub fn stats(&self) -> ConnectionStats {
        let stats = *self.shared.tcp_stats.lock();
        let mux = self.mux();
        ConnectionStats {
            round_trip: stats.round_trip,
            round_trip_min: stats.round_trip_min,
            probe_timeout: stats.rto,
            packets_sent: stats.segments_sent,
            packets_lost: stats.segments_retransmitted,
            bytes_sent: stats.bytes_acked + stats.segments_retransmitted * u64::from(stats.mtu),
            bytes_delivered: stats.bytes_acked + stats.bytes_received,
            replies: mux.replies(),
            acknowledgements: mux.pongs(),
            mtu: stats.mtu,
        }
    }

    pub async fn drained(&self) {
        loop {
            self.load.idle().await;
            let peer_opens = self.mux().peer_opens();
            // Two round trips: the peer sends the first pong before it has acted on earlier
            // messages, and ahead of the streams that it opened until then.
            self.delivered().await;
            self.delivered().await;
            let mux = self.mux();
            if mux.lost().is_some() || (mux.peer_opens() == peer_opens && self.load.halves() == 0) {
                return;
            }
        }
    }

    /// Resolves when the peer has received everything queued so far, or the connection is lost.
    async fn delivered(&self) {
        self.mux().send_drain_ping();
        let is_done = |mux: &Mux| mux.is_drained() || mux.lost().is_some();
        wait_until(&self.shared.changed, || is_done(&self.mux())).await;
    }
}

impl Drop for TlsConnection {
    fn drop(&mut self) {
        self.shared.close("no longer needed");
    }
}

impl TlsShared {
    fn mux(&self) -> MutexGuard<'_, Mux> {
        self.mux.lock()
    }

    fn close(&self, reason: &str) {
        if self.mux().lost().is_none() {
            reason.clone_into(&mut self.close_reason.lock());
            self.set_lost(ConnectionLost::ClosedLocally);
        }
    }

    fn set_lost(&self, lost: ConnectionLost) {
        self.mux().set_lost(lost);
        self.changed.notify_waiters();
    }

    /// Stores the path's latest statistics, and returns them.
    fn update_stats(&self, socket: &TlsSocket) -> TcpStats {
        let mut stats = self.tcp_stats.lock();
        if let Some(latest) = socket.stats() {
            *stats = latest;
        }
        let path = self.mux().handle_tick(stats.path_rtt(), Instant::now());
        if !socket.is_direct() {
            (stats.round_trip, stats.round_trip_min) = (path.round_trip, path.round_trip_min);
            stats.rto = stats.rto.max(limits::TLS_INDIRECT_RTO_ROUND_TRIPS * path.round_trip);
        }
        *stats
    }

    #[cfg(any(test, feature = "testing"))]
    fn is_frozen(&self) -> bool {
        self.frozen.load(std::sync::atomic::Ordering::Relaxed)
    }
}

#[cfg(test)]
mod tests;
