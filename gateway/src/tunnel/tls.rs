//! The TCP carrier: frames of many flows in one TLS 1.3 connection. On a short clean path it costs
//! half of what QUIC does, and it passes where UDP does not.
//!
//! ```text
//!  SendStream / RecvStream ──> flows (queues, credit) <── driver ──> session (TLS) ──> socket
//!                                                            └── frame, record
//! ```

use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use rialto_core::memory::Path;
use rustls::pki_types::CertificateDer;
use tokio::net::TcpStream;
use tokio::sync::Notify;
use tokio_util::task::TaskTracker;

use super::{ConnectionId, ConnectionLost, ConnectionStats, Load};
use crate::socket::Facts;

mod driver;
mod endpoint;
mod flows;
mod frame;
mod record;
mod session;
mod stream;

pub use endpoint::{Endpoint, Incoming, is_free};
pub(super) use frame::read_any;
pub(super) use stream::{RecvStream, SendStream};

use driver::Driver;
use flows::Flows;
use session::Session;

/// One TLS connection. The last handle dropped closes it.
#[derive(Debug)]
pub struct Connection {
    id: ConnectionId,
    peer_certificates: Vec<CertificateDer<'static>>,
    remote_address: SocketAddr,
    load: Arc<Load>,
    shared: Arc<Shared>,
}

/// What handles and driver have in common.
#[derive(Debug)]
struct Shared {
    flows: Mutex<Flows>,
    /// Notified when the connection is lost, and when the peer has everything.
    changed: Notify,
    /// What the peer is told at the end.
    farewell: Mutex<String>,
    received: AtomicU64,
    sent: AtomicU64,
    silence_us: AtomicU64,
    facts: Mutex<Facts>,
    #[cfg(test)]
    frozen: Arc<std::sync::atomic::AtomicBool>,
}

impl Connection {
    fn start(
        socket: TcpStream,
        session: Session,
        mut flows: Flows,
        remote_address: SocketAddr,
        drivers: &TaskTracker,
        #[cfg(test)] frozen: &Arc<std::sync::atomic::AtomicBool>,
    ) -> Arc<Self> {
        let facts = Facts::of(&socket).unwrap_or_default();
        flows.handle_tick(path(&facts), Instant::now());
        let certificates = session.tls().peer_certificates().unwrap_or_default().to_vec();
        let shared = Arc::new(Shared {
            flows: Mutex::new(flows),
            changed: Notify::new(),
            farewell: Mutex::default(),
            received: AtomicU64::new(0),
            sent: AtomicU64::new(0),
            silence_us: AtomicU64::new(0),
            facts: Mutex::new(facts),
            #[cfg(test)]
            frozen: Arc::clone(frozen),
        });
        drivers.spawn(Driver::new(socket, session, Arc::clone(&shared)).run());
        let (id, load) = (ConnectionId::next(), Arc::default());
        Arc::new(Self { id, peer_certificates: certificates, remote_address, load, shared })
    }

    fn flows(&self) -> MutexGuard<'_, Flows> {
        self.shared.flows()
    }

    pub(super) fn id(&self) -> ConnectionId {
        self.id
    }

    pub(super) fn peer_certificates(&self) -> &[CertificateDer<'static>] {
        &self.peer_certificates
    }

    pub(super) fn remote_address(&self) -> SocketAddr {
        self.remote_address
    }

    pub(super) fn load(&self) -> &Load {
        &self.load
    }

    pub(super) async fn open(
        self: &Arc<Self>,
    ) -> Result<(super::SendStream, super::RecvStream), ConnectionLost> {
        let id = std::future::poll_fn(|context| self.flows().poll_open(context)).await?;
        Ok(self.wrap(id, &self.load))
    }

    pub(super) async fn accept(
        self: &Arc<Self>,
    ) -> Result<(super::SendStream, super::RecvStream), ConnectionLost> {
        let id = std::future::poll_fn(|context| self.flows().poll_accept(context)).await?;
        Ok(self.wrap(id, &self.load))
    }

    pub(super) fn open_control(self: &Arc<Self>) -> super::SendStream {
        // Counted on a load of its own: it lives as long as the connection and is no flow.
        let stream = SendStream::new(frame::CONTROL, Arc::clone(self));
        super::SendStream::tls(stream, &Arc::default())
    }

    pub(super) fn accept_control(self: &Arc<Self>) -> super::RecvStream {
        let stream = RecvStream::new(frame::CONTROL, Arc::clone(self));
        super::RecvStream::tls(stream, &Arc::default())
    }

    fn wrap(self: &Arc<Self>, id: u32, load: &Arc<Load>) -> (super::SendStream, super::RecvStream) {
        let send = SendStream::new(id, Arc::clone(self));
        let recv = RecvStream::new(id, Arc::clone(self));
        (super::SendStream::tls(send, load), super::RecvStream::tls(recv, load))
    }

    pub(super) fn close(&self, reason: &str) {
        self.shared.close(reason);
    }

    pub(super) async fn closed(&self) -> ConnectionLost {
        loop {
            let changed = self.shared.changed.notified();
            if let Some(lost) = self.flows().lost() {
                return lost.clone();
            }
            changed.await;
        }
    }

    pub(super) fn is_closed(&self) -> bool {
        self.flows().lost().is_some()
    }

    pub(super) fn silence(&self) -> Duration {
        Duration::from_micros(self.shared.silence_us.load(Ordering::Relaxed))
    }

    pub(super) fn round_trip(&self) -> Duration {
        self.shared.facts().round_trip
    }

    /// The kernel acknowledges for a process that may hang; only an answer shows that it lives.
    pub(super) fn ask_for_answer(&self) {
        self.flows().ping();
    }

    pub(super) fn stats(&self) -> ConnectionStats {
        let facts = *self.shared.facts();
        ConnectionStats {
            round_trip: facts.round_trip,
            round_trip_min: facts.round_trip_min,
            probe_timeout: facts.timeout,
            packets_sent: facts.segments_sent,
            packets_lost: facts.segments_repeated,
            bytes_sent: self.shared.sent.load(Ordering::Relaxed),
            bytes_received: self.shared.received.load(Ordering::Relaxed),
            mtu: facts.mtu,
        }
    }

    pub(super) async fn drained(&self) {
        loop {
            self.load.idle().await;
            let peer_opens = self.flows().peer_opens();
            // The peer answers the first ping before it has acted on the messages in front of it,
            // and ahead of the streams that it opened until then.
            self.delivered().await;
            self.delivered().await;
            let flows = self.flows();
            if flows.lost().is_some()
                || (flows.peer_opens() == peer_opens && self.load.halves() == 0)
            {
                return;
            }
        }
    }

    /// Resolves when the peer has received everything that is queued now, or is gone.
    async fn delivered(&self) {
        self.flows().drain();
        loop {
            let changed = self.shared.changed.notified();
            {
                let flows = self.flows();
                if flows.is_drained() || flows.lost().is_some() {
                    return;
                }
            }
            changed.await;
        }
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.shared.close("no longer needed");
    }
}

impl Shared {
    fn flows(&self) -> MutexGuard<'_, Flows> {
        self.flows.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn facts(&self) -> MutexGuard<'_, Facts> {
        self.facts.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn close(&self, reason: &str) {
        if self.flows().lost().is_none() {
            reason.clone_into(&mut self.farewell.lock().unwrap_or_else(PoisonError::into_inner));
            self.lose(ConnectionLost::ClosedHere);
        }
    }

    fn farewell(&self) -> String {
        std::mem::take(&mut self.farewell.lock().unwrap_or_else(PoisonError::into_inner))
    }

    fn lose(&self, lost: ConnectionLost) {
        self.flows().lose(lost);
        self.changed.notify_waiters();
    }

    /// Keeps what the kernel told, and returns after what time a peer should have answered.
    fn handle_facts(&self, told: Option<Facts>, silence: Duration) -> Duration {
        let silence_us = u64::try_from(silence.as_micros()).unwrap_or(u64::MAX);
        self.silence_us.store(silence_us, Ordering::Relaxed);
        let mut facts = self.facts();
        if let Some(told) = told {
            *facts = told;
        }
        self.flows().handle_tick(path(&facts), Instant::now());
        facts.timeout
    }

    #[cfg(test)]
    fn is_frozen(&self) -> bool {
        self.frozen.load(Ordering::Relaxed)
    }
}

fn path(facts: &Facts) -> Path {
    Path { round_trip: facts.round_trip, round_trip_min: facts.round_trip_min }
}

#[cfg(test)]
mod tests;
