//! The pool of connections to peer gateways. It dials, accepts, monitors, renews and retires them.
//!
//! ```text
//!  set_peers ──> slots (one task each: dial, redial) ────────────┐
//!                  preference: QUIC or TCP ──────────────────────┼──> connections ──> open
//!  sockets ──> accept ──> handshake ──> identity ──> hello ──────┘         │
//!                                                 PoolEvent::{Up, Down, Stream, ...} ──> worker
//! ```
//!
//! A worker that cannot dial a peer uses the connections that the peer has opened to any worker
//! (`sharing`). If there is none, it connects through a third cluster (`relay`).
//!
//! Each worker has its own pool. The workers share what they know about a peer: whether it responds
//! (`crate::liveness`), and its cluster's health (`reports`).
//!
//! A new flow uses the connection with the fewest bulk transfers, then the fewest blocked streams,
//! then the fewest streams. It stays there unless it becomes bulk.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use rialto_gateway_io::clock;
use rialto_types::api::ExplainStep;
use rialto_types::format::Format;
use rialto_types::id::{ClusterName, InstanceId};
use rialto_types::resource::cluster::GatewayAddress;
use rialto_types::traffic::{TransportChoice, transport_text};
use rialto_wire::reload::{self, Phase};
use rialto_wire::ticks::tick;
use rustls::pki_types::CertificateDer;
use tokio::sync::futures::Notified;
use tokio::sync::{Notify, Semaphore, mpsc, watch};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, timeout};

use super::header::OpenHeader;
use super::message::PeerMessage;
use super::migration::MigrationRequest;
use super::{
    ConnectionId, ConnectionLost, ConnectionStats, RecvStream, SendStream, StreamError,
    TransportKind, TunnelConnection, TunnelEndpoint,
};
use crate::limits;

mod connection;
mod event;
mod outage;
mod peer;
mod preference;
mod rebalance;
mod relay;
mod reports;
mod shared_peer;
mod sharing;
mod shutdown;
mod slot;
mod transport_checks;

use peer::{ConnectionOrigin, PeerConnection, PeerState};
use relay::RelaySchedule;
use shared_peer::SharedPeers;
use slot::DialSlot;

pub use event::{Error, IdentityError, OpenError, PoolEvent};
pub use rialto_routing::choose::PeerId;
pub use sharing::SharedConnections;

/// Identifies the peer from its certificate chain, or returns why it is rejected.
pub type Authenticate = dyn Fn(&[CertificateDer<'static>]) -> Result<PeerId, IdentityError>;

/// A stream just opened to a peer, and the connection that carries it.
#[derive(Debug)]
pub struct OpenedStream {
    pub send: SendStream,
    pub recv: RecvStream,
    pub connection: TunnelConnection,
}

/// A connection's state, for metrics and the debug endpoint.
#[derive(Debug, Clone)]
pub struct ConnectionReport {
    pub peer: PeerId,
    pub connection: ConnectionId,
    pub transport: TransportKind,
    /// The transport that new flows to this peer use, and why.
    pub preferred: TransportChoice,
    /// The cluster that relays new flows to this peer.
    pub relay: Option<ClusterName>,
    pub address: SocketAddr,
    pub dialled: bool,
    /// Whether another worker owns the connection, and reports it too.
    pub borrowed: bool,
    pub retired: bool,
    pub streams: usize,
    pub idle_time: Duration,
    pub stats: ConnectionStats,
}

const TRANSPORTS: [TransportKind; 2] = [TransportKind::Quic, TransportKind::Tcp];

/// A handle to the pool. Clones refer to the same pool.
#[derive(Clone)]
pub struct TunnelPool {
    inner: Rc<TunnelPoolInner>,
}

struct TunnelPoolInner {
    endpoint: TunnelEndpoint,
    gateway: InstanceId,
    authenticate: Box<Authenticate>,
    on_event: Box<dyn Fn(PoolEvent)>,
    peers: RefCell<BTreeMap<PeerId, PeerState>>,
    shared: SharedPeers,
    /// Notified when one of this worker's connections is added or ends a rest.
    connection_woke: Arc<Notify>,
    draining: Cell<bool>,
    /// The last message about a stop or a reload, which each new connection is sent too.
    notice: RefCell<Option<PeerMessage>>,
    /// Set once this worker opens no more streams.
    is_closing: Cell<bool>,
    /// Set if any peer may be suspect. While it is clear, flows skip the check.
    has_suspects: Cell<bool>,
    /// Notified when a connection opens, closes or fails to dial, or a health report arrives.
    changed: Notify,
    handshakes: Semaphore,
    /// A random ID by which peers tell which connections end at this worker.
    worker_id: u64,
    worker_number: usize,
    migrations: mpsc::Sender<MigrationRequest>,
    /// `None` if this is the gateway's only worker.
    siblings: Option<SharedConnections>,
    /// The clusters that may relay.
    relays: RefCell<BTreeSet<ClusterName>>,
    /// Those of them that are used only while no other one reaches the peer.
    avoided_relays: RefCell<BTreeSet<ClusterName>>,
    is_relay: watch::Sender<bool>,
    /// Limits the connections that this worker relays.
    relayed: Semaphore,
    /// Notified when connections may have to be borrowed or relayed, or no longer.
    upkeep_due: Notify,
    tasks: RefCell<JoinSet<()>>,
}

impl fmt::Debug for TunnelPool {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TunnelPool")
            .field("connections", &self.connections())
            .finish_non_exhaustive()
    }
}

impl TunnelPool {
    /// Whether all connected peers support this format. Edges get no calls, so they do not count.
    pub fn all_support(&self, format: Format) -> bool {
        let peers = self.inner.peers.borrow();
        let gateways = peers.iter().filter(|(id, _)| id.edge.is_none());
        let mut entries = gateways.flat_map(|(_, peer)| &peer.connections);
        format == Format::FIRST || entries.all(|entry| entry.format >= format)
    }

    /// Whether this peer supports the format. True if it is not connected.
    #[inline]
    pub fn supports(&self, peer: &PeerId, format: Format) -> bool {
        let peers = self.inner.peers.borrow();
        let mut entries = peers.get(peer).into_iter().flat_map(|peer| &peer.connections);
        entries.all(|entry| entry.format >= format)
    }

    /// Starts accepting connections until `close`. Must be called inside the worker's `LocalSet`.
    pub fn start(
        endpoint: TunnelEndpoint,
        gateway: InstanceId,
        siblings: Option<SharedConnections>,
        authenticate: Box<Authenticate>,
        on_event: Box<dyn Fn(PoolEvent)>,
    ) -> Self {
        let (migrations, requests) = mpsc::channel(limits::MIGRATIONS_PENDING_MAX);
        let shared = siblings.as_ref().map(|it| it.peers.clone()).unwrap_or_default();
        let pool = Self {
            inner: Rc::new(TunnelPoolInner {
                endpoint,
                gateway,
                authenticate,
                on_event,
                peers: RefCell::default(),
                worker_number: shared.add_worker(),
                shared,
                connection_woke: Arc::default(),
                draining: Cell::new(false),
                notice: RefCell::new(
                    (reload::phase() == Phase::Starting).then_some(PeerMessage::Standby),
                ),
                is_closing: Cell::new(false),
                has_suspects: Cell::new(false),
                changed: Notify::new(),
                handshakes: Semaphore::new(limits::TUNNEL_HANDSHAKES_MAX),
                worker_id: rand::random(),
                migrations,
                siblings,
                relays: RefCell::default(),
                avoided_relays: RefCell::default(),
                is_relay: watch::Sender::default(),
                relayed: Semaphore::new(limits::RELAYED_CONNECTIONS_MAX),
                upkeep_due: Notify::new(),
                tasks: RefCell::default(),
            }),
        };
        pool.spawn(pool.clone().accept_loop());
        pool.spawn(pool.clone().run_upkeep());
        pool.spawn(pool.clone().run_idle_checks());
        pool.spawn(pool.clone().run_migrations(requests));
        pool.spawn(pool.clone().run_transport_checks());
        pool
    }

    /// Finds a way to the peers that this worker has not dialled.
    async fn run_upkeep(self) {
        let TunnelPoolInner { siblings, upkeep_due, peers, relays, .. } = &*self.inner;
        // Without siblings, nothing is ever offered.
        let offered = siblings.clone().unwrap_or_default();
        let mut offers = offered.subscribe();
        let mut changed_at = Instant::now();
        loop {
            siblings.iter().for_each(|siblings| self.update_borrowed(siblings));
            let has_relays = !relays.borrow().is_empty();
            if has_relays {
                self.update_relayed();
            }
            let is_incomplete = (has_relays || siblings.is_some())
                && peers.borrow().values().any(|it| it.address.is_some() && !it.has_dialled());
            let interval = match changed_at.elapsed() < limits::POOL_UPKEEP_TIME {
                true => limits::POOL_UPKEEP_INTERVAL,
                false => limits::HEARTBEAT_INTERVAL,
            };
            tokio::select! {
                () = upkeep_due.notified() => changed_at = Instant::now(),
                _ = offers.changed() => changed_at = Instant::now(),
                () = tick(interval), if is_incomplete => {}
            }
        }
    }

    /// Whether either side can dial the other.
    fn may_connect_directly(&self, peer: &PeerState) -> bool {
        !peer.slots.is_empty() || !self.endpoint().is_outbound_only()
    }

    pub fn endpoint(&self) -> &TunnelEndpoint {
        &self.inner.endpoint
    }

    fn new_peer(&self, id: &PeerId) -> PeerState {
        let has_quic = self.endpoint().supports(TransportKind::Quic);
        let transport = if has_quic { TransportKind::Quic } else { TransportKind::Tcp };
        let shared = self.inner.shared.get(id);
        let follower = self.clone().follow_reports(id.clone(), shared.reports.subscribe());
        PeerState::new(transport, shared, self.spawn(follower))
    }

    /// Dials new peers, and retires the dialled connections of peers that were removed or moved.
    pub fn set_peers(&self, wanted: &BTreeMap<PeerId, GatewayAddress>) {
        if self.inner.is_closing.get() {
            return;
        }
        let mut peers = self.inner.peers.borrow_mut();
        for (id, peer) in peers.iter_mut() {
            if peer.address.is_some() && peer.address.as_ref() != wanted.get(id) {
                peer.address = None;
                peer.slots.drain(..).for_each(|slot| slot.task.abort());
                peer.connections
                    .iter()
                    .filter(|it| it.is_dialled())
                    .for_each(PeerConnection::retire);
            }
        }
        for (id, address) in wanted {
            let peer = peers.entry(id.clone()).or_insert_with(|| self.new_peer(id));
            if peer.address.is_none() {
                peer.address = Some(address.clone());
                peer.dial_deadline = Some(Instant::now() + limits::DIAL_WAIT_MAX);
                let slots = if address.is_outbound_only() {
                    0
                } else {
                    self.endpoint().connections_per_peer()
                };
                let start = |number| self.start_slot(number, id.clone(), address.clone());
                peer.slots = (0..slots).map(start).collect();
                if self.may_connect_directly(peer) {
                    peer.relay.postpone();
                }
            }
        }
        peers.retain(|_, peer| peer.address.is_some() || !peer.connections.is_empty());
        self.inner.upkeep_due.notify_one();
    }

    /// Peers whose connections are all unresponsive or without a reply since a timeout, and
    /// those that are stopping, or were lost and are being redialled.
    pub fn suspects(&self) -> Vec<PeerId> {
        if !self.inner.has_suspects.get() {
            return Vec::new();
        }
        let now = Instant::now();
        let peers = self.inner.peers.borrow();
        let is_suspect = |peer: &PeerState| {
            let mut usable = peer.connections.iter().filter(|entry| entry.is_usable()).peekable();
            match usable.peek() {
                Some(_) => peer.is_stopping || usable.all(PeerConnection::is_suspect),
                None => peer.was_connected && peer.wait_deadline(now).is_some(),
            }
        };
        let suspects: Vec<_> =
            peers.iter().filter(|(_, peer)| is_suspect(peer)).map(|(id, _)| id.clone()).collect();
        self.inner.has_suspects.set(!suspects.is_empty());
        suspects
    }

    /// Until when a flow should wait for this peer while it is being dialled.
    pub fn wait_deadline(&self, peer: &PeerId) -> Option<Instant> {
        self.inner.peers.borrow().get(peer)?.wait_deadline(clock::for_timer(clock::coarse()))
    }

    /// The latest such deadline among lost peers.
    pub fn reconnect_deadline(&self) -> Option<Instant> {
        let now = Instant::now();
        let peers = self.inner.peers.borrow();
        peers
            .values()
            .filter(|peer| peer.was_connected)
            .filter_map(|peer| peer.wait_deadline(now))
            .max()
    }

    /// Resolves at the next peer event that may change a target selection.
    pub fn changed(&self) -> Notified<'_> {
        self.inner.changed.notified()
    }

    fn end_dial(&self, peer: &PeerId) {
        if let Some(peer) = self.inner.peers.borrow_mut().get_mut(peer) {
            peer.dial_deadline = None;
        }
        self.inner.changed.notify_waiters();
    }

    /// Whether the peer is dialled, or has a connection.
    pub fn has_peer(&self, peer: &PeerId) -> bool {
        self.inner.peers.borrow().contains_key(peer)
    }

    /// Whether the peer is among those of the last [`Self::set_peers`].
    pub fn is_wanted(&self, peer: &PeerId) -> bool {
        self.inner.peers.borrow().get(peer).is_some_and(|peer| peer.address.is_some())
    }

    /// Whether a connection of the peer can take a flow.
    pub fn is_connected(&self, peer: &PeerId) -> bool {
        self.inner.peers.borrow().get(peer).and_then(PeerState::best_connection).is_some()
    }

    /// Whether the peer responds on a connection that was made since `stalled` went silent. The
    /// older ones prove nothing: after an outage, they recover one by one.
    pub fn has_replacement(&self, peer: &PeerId, stalled: &TunnelConnection) -> bool {
        let peers = self.inner.peers.borrow();
        let mut entries = peers.get(peer).into_iter().flat_map(|peer| &peer.connections);
        entries.any(|it| it.is_current() && it.added_at.elapsed() < stalled.idle_time())
    }

    /// Whether flows would wait for a peer that is being dialled.
    pub fn is_dialling(&self) -> bool {
        let now = Instant::now();
        self.inner.peers.borrow().values().any(|peer| peer.wait_deadline(now).is_some())
    }

    /// Whether the peer has no connection, and is not just replacing its last one.
    pub fn is_lost(&self, peer: &PeerId) -> bool {
        let deadline = self.inner.peers.borrow().get(peer).and_then(|it| it.replacement_deadline);
        !self.is_connected(peer) && deadline.is_none_or(|until| until <= Instant::now())
    }

    /// The peers that a flow would neither reach nor wait for.
    pub fn unreachable_peers(&self) -> Vec<PeerId> {
        let now = Instant::now();
        let peers = self.inner.peers.borrow();
        let is_unreachable = |peer: &PeerState| {
            (peer.is_silent || peer.best_connection().is_none())
                && peer.wait_deadline(now).is_none()
        };
        let listed = peers.iter().filter(|(_, peer)| peer.address.is_some());
        listed.filter(|(_, peer)| is_unreachable(peer)).map(|(id, _)| id.clone()).collect()
    }

    /// Each peer that has a connection or is dialled.
    pub fn peers(&self) -> Vec<PeerId> {
        self.inner.peers.borrow().keys().cloned().collect()
    }

    /// The idle time and statistics of the peer's connection that has received something last.
    pub fn stats(&self, peer: &PeerId) -> Option<(Duration, ConnectionStats)> {
        let peers = self.inner.peers.borrow();
        let connections = peers.get(peer)?.connections.iter().map(|entry| &entry.connection);
        connections.min_by_key(|it| it.idle_time()).map(|it| (it.idle_time(), it.stats()))
    }

    /// Opens a stream to a gateway. Write its header immediately.
    pub async fn open(&self, peer: &PeerId) -> Result<OpenedStream, OpenError> {
        Self::open_on(self.best_connection(peer)?, peer).await
    }

    fn best_connection(&self, peer: &PeerId) -> Result<TunnelConnection, OpenError> {
        let peers = self.inner.peers.borrow();
        let best = peers.get(peer).and_then(PeerState::best_connection);
        best.map(|it| it.connection.clone()).ok_or_else(|| OpenError::NotConnected(peer.clone()))
    }

    async fn open_on(
        connection: TunnelConnection,
        peer: &PeerId,
    ) -> Result<OpenedStream, OpenError> {
        match connection.open().await {
            Ok((send, recv)) => Ok(OpenedStream { send, recv, connection }),
            Err(source) => Err(OpenError::Lost { peer: peer.clone(), source }),
        }
    }

    /// Opens a stream and writes its header. The caller reads the response within
    /// `connection.response_timeout()` and reports a timeout with `mark_suspect`.
    pub async fn open_flow(
        &self,
        peer: &PeerId,
        header: &OpenHeader,
    ) -> Result<OpenedStream, OpenError> {
        let connection = self.best_connection(peer)?;
        // In a burst, the peer takes a round trip to raise its stream limit.
        let opened = timeout(connection.response_timeout(), Self::open_on(connection, peer)).await;
        let mut opened = opened.map_err(|_| OpenError::NotConnected(peer.clone()))??;
        let source = match opened.send.write_chunk(header.encode()).await {
            Ok(()) => return Ok(opened),
            Err(StreamError::ConnectionLost(source)) => source,
            Err(_) => ConnectionLost::Transport("the stream was stopped before its header".into()),
        };
        Err(OpenError::Lost { peer: peer.clone(), source })
    }

    /// Marks a peer after a flow timed out. Other peers are preferred until it replies.
    pub fn mark_suspect(&self, peer: &PeerId) {
        if let Some(peer) = self.inner.peers.borrow_mut().get_mut(peer) {
            self.inner.has_suspects.set(true);
            for entry in &mut peer.connections {
                entry.replies_at_timeout = Some(entry.connection.stats().replies);
                entry.connection.ping();
            }
        }
    }

    /// Replaces all connections after a certificate renewal. Both sides redial, and the old
    /// connections close when their flows have ended.
    pub fn renew_connections(&self) {
        for peer in self.inner.peers.borrow_mut().values_mut() {
            peer.slots.iter().for_each(|slot| slot.signals.renew.notify_one());
            peer.retire_if(|entry| !entry.is_dialled() || entry.relay.is_some());
        }
        self.inner.upkeep_due.notify_one();
    }

    /// Closes the connections whose peer certificates match `is_revoked`.
    pub fn close_if(&self, reason: &str, is_revoked: impl Fn(&[CertificateDer<'static>]) -> bool) {
        for entry in self.inner.peers.borrow().values().flat_map(|peer| &peer.connections) {
            if is_revoked(entry.connection.peer_certificates()) {
                entry.connection.close(reason);
            }
        }
    }

    /// Closes all connections of each peer that has none with a valid certificate. Old connections
    /// of a peer that has renewed keep their flows.
    pub fn close_expired(&self, has_expired: impl Fn(&[CertificateDer<'static>]) -> bool) {
        for peer in self.inner.peers.borrow().values() {
            let connections = peer.connections.iter().map(|entry| &entry.connection);
            let open = connections.filter(|connection| !connection.is_closed());
            if open.clone().all(|connection| has_expired(connection.peer_certificates())) {
                open.for_each(|connection| connection.close("the peer's certificate expired"));
            }
        }
    }

    pub fn connections(&self) -> Vec<ConnectionReport> {
        let peers = self.inner.peers.borrow();
        let of_peers = peers.iter().flat_map(|(id, peer)| {
            let (preferred, relay) = peer.path();
            peer.connections.iter().map(move |entry| ConnectionReport {
                peer: id.clone(),
                connection: entry.connection.id(),
                transport: entry.connection.transport(),
                preferred,
                relay: relay.map(|relay| relay.cluster.clone()),
                address: entry.connection.remote_address(),
                dialled: entry.is_dialled(),
                borrowed: entry.is_borrowed(),
                retired: entry.connection.load().is_retired(),
                streams: entry.connection.load().halves().div_ceil(2),
                idle_time: entry.connection.idle_time(),
                stats: entry.connection.stats(),
            })
        });
        of_peers.collect()
    }

    /// Appends the transport, and the reason for it, to each explanation step that names a gateway.
    pub fn explain_transports(&self, steps: &mut [ExplainStep]) {
        for (id, peer) in self.inner.peers.borrow().iter() {
            let Some(address) = peer.address.as_ref().filter(|_| peer.best_connection().is_some())
            else {
                continue;
            };
            let prefix = format!("{}: ", address.label(&id.cluster));
            let (choice, relay) = peer.path();
            let transport = transport_text(choice, relay.map(|relay| &relay.cluster));
            let named = steps.iter_mut().filter(|step| step.text.starts_with(&prefix));
            named.for_each(|step| step.text.push_str(&format!(", by {transport}")));
        }
    }

    fn emit(&self, event: PoolEvent) {
        (self.inner.on_event)(event);
    }

    fn spawn(&self, task: impl Future<Output = ()> + 'static) -> AbortHandle {
        let mut tasks = self.inner.tasks.borrow_mut();
        while let Some(ended) = tasks.try_join_next() {
            if let Err(error) = ended
                && error.is_panic()
            {
                tracing::error!(%error, "a task of the connection pool panicked");
            }
        }
        tasks.spawn_local(task)
    }
}

#[cfg(test)]
mod tests;
