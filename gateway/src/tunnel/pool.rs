//! The connections to peer gateways: dialled, accepted, watched, renewed, retired.
//!
//! ```text
//!  set_peers ──> slots (one task each: dial, keep, dial again) ──┐
//!                  preference: by QUIC or by TCP ────────────────┼──> members ──> pick ──> open
//!  sockets ──> accept ──> handshake ──> identity ──> hello ──────┘      │
//!                                                       Event::{Up, Down, Stream, ...} ──> owner
//! ```
//!
//! Lives on one worker's thread. A flow goes to the connection with the least bulk, then the fewest
//! waiting streams, then the fewest streams, and stays there unless it turns out to be bulk.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::fmt;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use crate::limits;
use rialto_types::api::ExplainStep;
use rialto_types::cluster::trust_domain;
use rialto_types::format::Format;
use rialto_types::id::InstanceId;
use rialto_types::report::{DeadPort, HealthSummary};
use rialto_types::traffic::Carried;
use rustls::pki_types::CertificateDer;
use tokio::sync::futures::Notified;
use tokio::sync::{Notify, Semaphore, mpsc};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, sleep, timeout};

use super::message::{self, PeerMessage, Place};
use super::moves::Wish;
use super::quic::DialError;
use super::{
    CarrierKind, Connection, ConnectionId, ConnectionLost, ConnectionStats, Endpoint, Incoming,
    RecvStream, SendStream,
};

mod connection;
mod moving;
mod preference;
mod slot;

use preference::{Path, Preference};
use slot::Slot;

pub use rialto_core::choose::PeerId;

/// Names the peer that proved these certificates, or says why it may not connect.
pub type Authenticate = dyn Fn(&[CertificateDer<'static>]) -> Result<PeerId, String>;

/// What happens on the connections. Handed to the owner at once, so the owner must not block.
#[derive(Debug)]
#[expect(clippy::large_enum_variant, reason = "handed on at once, for which a box costs more")]
pub enum Event {
    Up {
        peer: PeerId,
        connection: ConnectionId,
        dialled: bool,
        /// What the peer reads.
        format: Format,
    },
    Down {
        peer: PeerId,
        connection: ConnectionId,
        reason: ConnectionLost,
    },
    DialFailed {
        peer: PeerId,
        reason: Error,
    },
    /// Somebody connected and was sent away.
    Refused {
        address: SocketAddr,
        reason: Error,
    },
    /// The peer opened a flow.
    Stream {
        peer: PeerId,
        send: SendStream,
        recv: RecvStream,
    },
    Summary {
        peer: PeerId,
        services: Vec<HealthSummary>,
    },
    Dead {
        peer: PeerId,
        ports: Vec<DeadPort>,
    },
    Draining {
        peer: PeerId,
    },
}

/// Why a connection did not come to be, or was cut by us.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("cannot dial")]
    Dial(#[source] DialError),
    #[error("no handshake within {} ms", .0.as_millis())]
    TimedOut(Duration),
    #[error("handshake failed")]
    Handshake(#[source] ConnectionLost),
    #[error("peer's certificate is refused: {0}")]
    Identity(String),
    #[error("peer is `{found}`, but `{expected}` was dialled; is its address right?")]
    OtherPeer { expected: PeerId, found: PeerId },
    #[error("peer did not greet")]
    Greeting(#[source] message::Error),
    #[error("peer's first message is not a greeting")]
    NoGreeting,
    #[error("peer already has {0} connections")]
    TooMany(usize),
    #[error("too many handshakes are under way")]
    TooManyHandshakes,
}

impl Error {
    /// The value of the `reason` label in metrics.
    pub fn label(&self) -> &'static str {
        match self {
            Self::Dial(_) => "dial",
            Self::TimedOut(_) => "timed_out",
            Self::Handshake(_) => "handshake",
            Self::Identity(_) => "identity",
            Self::OtherPeer { .. } => "other_peer",
            Self::Greeting(_) | Self::NoGreeting => "greeting",
            Self::TooMany(_) => "too_many_connections",
            Self::TooManyHandshakes => "too_many_handshakes",
        }
    }
}

#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    #[error("no connection to gateway `{0}` can take a flow")]
    NotConnected(PeerId),
    #[error("the connection to gateway `{peer}` was lost")]
    Lost {
        peer: PeerId,
        #[source]
        source: ConnectionLost,
    },
}

/// A stream just opened to a peer, and the connection that carries it.
#[derive(Debug)]
pub struct Opened {
    pub send: SendStream,
    pub recv: RecvStream,
    pub connection: Connection,
}

/// A connection as metrics and the debug page show it.
#[derive(Debug, Clone)]
pub struct MemberReport {
    pub peer: PeerId,
    pub connection: ConnectionId,
    pub carrier: CarrierKind,
    /// By what new flows to this peer are carried, and why.
    pub preferred: Carried,
    pub address: SocketAddr,
    pub dialled: bool,
    pub retired: bool,
    pub streams: usize,
    pub silence: Duration,
    pub stats: ConnectionStats,
}

const CARRIERS: [CarrierKind; 2] = [CarrierKind::Quic, CarrierKind::Tcp];

/// Handle on the pool; clones are handles on the same one.
#[derive(Clone)]
pub struct Pool {
    shared: Rc<Shared>,
}

struct Shared {
    endpoint: Endpoint,
    gateway: InstanceId,
    authenticate: Box<Authenticate>,
    owner: Box<dyn Fn(Event)>,
    peers: RefCell<BTreeMap<PeerId, Peer>>,
    /// The newest summary, for connections that come up later.
    summary: RefCell<Vec<HealthSummary>>,
    dead: RefCell<Vec<DeadPort>>,
    draining: Cell<bool>,
    /// Whether any member may be a suspect, so that flows need not look.
    suspicion: Cell<bool>,
    /// A connection came up or could not be dialled, or a peer told of its endpoints.
    news: Notify,
    handshakes: Semaphore,
    /// A number of its own, by which peers know which connections come together here.
    worker: u64,
    wishes: mpsc::Sender<Wish>,
    tasks: RefCell<JoinSet<()>>,
}

struct Peer {
    /// Where it is dialled; absent for a peer that only dials us.
    address: Option<SocketAddr>,
    slots: Vec<Slot>,
    members: Vec<Member>,
    draining: bool,
    /// Until when flows wait for it to be dialled; absent once that has ended.
    awaited: Option<Instant>,
    /// Whether it was lost, and is not only new.
    is_lost: bool,
    preference: Preference,
}

impl Peer {
    fn new(carrier: CarrierKind) -> Self {
        Self {
            address: None,
            slots: Vec::new(),
            members: Vec::new(),
            draining: false,
            awaited: None,
            is_lost: false,
            preference: Preference::new(carrier),
        }
    }
}

impl Peer {
    /// Until when it is worth to wait for it.
    fn awaited(&self, now: Instant) -> Option<Instant> {
        if self.address.is_none() || self.members.iter().any(Member::is_usable) {
            return None;
        }
        if self.members.iter().any(|member| member.connection.is_closed()) {
            // Its task has not yet come to say so.
            return Some(now + limits::DIAL_WAIT_MAX);
        }
        self.awaited.filter(|until| now < *until)
    }
}

struct Member {
    connection: Connection,
    dialled: bool,
    /// What the peer reads.
    format: Format,
    /// What the peer calls it, if flows may move.
    place: Option<Place>,
    outbox: mpsc::Sender<PeerMessage>,
    /// Bytes received when a flow met silence here; more than that clears the suspicion.
    suspected_at: Option<u64>,
    /// Packets sent and lost until the last look at its path.
    packets: (u64, u64),
}

impl Member {
    fn is_usable(&self) -> bool {
        !self.connection.is_closed() && !self.connection.load().is_retired()
    }

    fn is_suspect(&self) -> bool {
        self.suspected_at.is_some_and(|received| self.connection.stats().bytes_received <= received)
    }

    fn retire(&self) {
        self.connection.load().retire();
        self.send(PeerMessage::Retiring);
    }

    fn send(&self, message: PeerMessage) {
        if self.outbox.try_send(message).is_err() {
            // The peer does not read its messages; the watch will find out whether it lives.
            tracing::debug!(connection = %self.connection.id(), "peer message dropped");
        }
    }
}

impl fmt::Debug for Pool {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Pool").field("members", &self.members()).finish_non_exhaustive()
    }
}

impl Pool {
    /// Whether all peers that are connected read that.
    pub fn all_read(&self, format: Format) -> bool {
        let peers = self.shared.peers.borrow();
        let mut members = peers.values().flat_map(|peer| &peer.members);
        format == Format::FIRST || members.all(|member| member.format >= format)
    }

    /// Whether a peer that is connected reads that.
    pub fn reads(&self, peer: &PeerId, format: Format) -> bool {
        let peers = self.shared.peers.borrow();
        let mut members = peers.get(peer).into_iter().flat_map(|peer| &peer.members);
        members.all(|member| member.format >= format)
    }

    /// Starts to accept. Must be called inside the worker's `LocalSet`; ends with `close`.
    pub fn start(
        endpoint: Endpoint,
        gateway: InstanceId,
        authenticate: Box<Authenticate>,
        owner: Box<dyn Fn(Event)>,
    ) -> Self {
        let (wishes, wished) = mpsc::channel(limits::MOVES_WAITING_MAX);
        let pool = Self {
            shared: Rc::new(Shared {
                endpoint,
                gateway,
                authenticate,
                owner,
                peers: RefCell::default(),
                summary: RefCell::default(),
                dead: RefCell::default(),
                draining: Cell::new(false),
                suspicion: Cell::new(false),
                news: Notify::new(),
                handshakes: Semaphore::new(limits::TUNNEL_HANDSHAKES_MAX),
                worker: rand::random(),
                wishes,
                tasks: RefCell::default(),
            }),
        };
        pool.spawn(pool.clone().accept());
        pool.spawn(pool.clone().keep_moving(wished));
        if CARRIERS.into_iter().all(|carrier| pool.endpoint().has(carrier)) {
            pool.spawn(pool.clone().keep_looking());
        }
        pool
    }

    pub fn endpoint(&self) -> &Endpoint {
        &self.shared.endpoint
    }

    fn new_peer(&self) -> Peer {
        let has_quic = self.endpoint().has(CarrierKind::Quic);
        Peer::new(if has_quic { CarrierKind::Quic } else { CarrierKind::Tcp })
    }

    /// Dials those that are new, leaves alone those that are as before, retires the others.
    pub fn set_peers(&self, wanted: &BTreeMap<PeerId, SocketAddr>) {
        let mut peers = self.shared.peers.borrow_mut();
        for (id, peer) in peers.iter_mut() {
            if peer.address.is_some() && peer.address.as_ref() != wanted.get(id) {
                peer.address = None;
                peer.slots.drain(..).for_each(|slot| slot.task.abort());
                peer.members.iter().filter(|m| m.dialled).for_each(Member::retire);
            }
        }
        for (id, &address) in wanted {
            let peer = peers.entry(id.clone()).or_insert_with(|| self.new_peer());
            if peer.address.is_none() {
                peer.address = Some(address);
                peer.awaited = Some(Instant::now() + limits::DIAL_WAIT_MAX);
                peer.slots = (0..self.shared.endpoint.peer_connections())
                    .map(|number| self.start_slot(number, id.clone(), address))
                    .collect();
            }
        }
        peers.retain(|_, peer| peer.address.is_some() || !peer.members.is_empty());
    }

    /// Peers of which every connection met silence and was not heard since, or that were lost and
    /// are dialled anew.
    pub fn suspects(&self) -> Vec<PeerId> {
        if !self.shared.suspicion.get() {
            return Vec::new();
        }
        let now = Instant::now();
        let peers = self.shared.peers.borrow();
        let is_suspect = |peer: &Peer| {
            let mut usable = peer.members.iter().filter(|member| member.is_usable()).peekable();
            match usable.peek() {
                Some(_) => usable.all(Member::is_suspect),
                None => peer.is_lost && peer.awaited(now).is_some(),
            }
        };
        let suspects: Vec<_> =
            peers.iter().filter(|(_, peer)| is_suspect(peer)).map(|(id, _)| id.clone()).collect();
        self.shared.suspicion.set(!suspects.is_empty());
        suspects
    }

    /// Until when a flow for this peer should wait because it is dialled.
    pub fn awaited(&self, peer: &PeerId) -> Option<Instant> {
        self.shared.peers.borrow().get(peer)?.awaited(Instant::now())
    }

    /// The same for any peer that was lost.
    pub fn awaits_lost(&self) -> Option<Instant> {
        let (now, peers) = (Instant::now(), self.shared.peers.borrow());
        peers.values().filter(|peer| peer.is_lost).filter_map(|peer| peer.awaited(now)).max()
    }

    /// Resolves when something is heard of any peer that may change a choice, from the call on.
    pub fn news(&self) -> Notified<'_> {
        self.shared.news.notified()
    }

    fn end_dial(&self, peer: &PeerId) {
        if let Some(peer) = self.shared.peers.borrow_mut().get_mut(peer) {
            peer.awaited = None;
        }
        self.shared.news.notify_waiters();
    }

    /// Whether a connection of the peer can take a flow.
    pub fn is_connected(&self, peer: &PeerId) -> bool {
        self.shared.peers.borrow().get(peer).and_then(best).is_some()
    }

    /// Opens a stream to one gateway. Write its header at once.
    pub async fn open(&self, peer: &PeerId) -> Result<Opened, OpenError> {
        let connection = {
            let peers = self.shared.peers.borrow();
            let best = peers.get(peer).and_then(best);
            best.map(|member| member.connection.clone())
        };
        let connection = connection.ok_or_else(|| OpenError::NotConnected(peer.clone()))?;
        match connection.open().await {
            Ok((send, recv)) => Ok(Opened { send, recv, connection }),
            Err(source) => Err(OpenError::Lost { peer: peer.clone(), source }),
        }
    }

    /// A flow met silence: prefer others until something is received from the peer.
    pub fn suspect(&self, peer: &PeerId) {
        if let Some(peer) = self.shared.peers.borrow_mut().get_mut(peer) {
            self.shared.suspicion.set(true);
            for member in &mut peer.members {
                member.suspected_at = Some(member.connection.stats().bytes_received);
                member.connection.ask_for_answer();
            }
        }
    }

    /// Tells every peer how this cluster's services are, now and as connections come up.
    pub fn publish_summary(&self, services: Vec<HealthSummary>, dead: Vec<DeadPort>) {
        self.shared.summary.replace(services);
        let is_told = dead.is_empty() && self.shared.dead.borrow().is_empty();
        self.shared.dead.replace(dead);
        let peers = self.shared.peers.borrow();
        for member in peers.values().flat_map(|peer| &peer.members) {
            member.send(self.summary_message());
            if !is_told {
                member.send(self.dead_message());
            }
        }
    }

    /// New certificates: dial anew, and have the peers dial anew, before the old connections end.
    pub fn renew(&self) {
        let peers = self.shared.peers.borrow();
        for peer in peers.values() {
            peer.slots.iter().for_each(|slot| slot.wishes.renew.notify_one());
            peer.members.iter().filter(|m| !m.dialled).for_each(Member::retire);
        }
    }

    /// Cuts the connections for whose peer certificates `is_over` holds.
    pub fn cut(&self, reason: &str, is_over: impl Fn(&[CertificateDer<'static>]) -> bool) {
        for member in self.shared.peers.borrow().values().flat_map(|peer| &peer.members) {
            if is_over(member.connection.peer_certificates()) {
                member.connection.close(reason);
            }
        }
    }

    /// Cuts all connections of each peer that has none with a valid certificate. Old connections of
    /// a peer that has renewed keep their flows.
    pub fn cut_expired(&self, has_expired: impl Fn(&[CertificateDer<'static>]) -> bool) {
        for peer in self.shared.peers.borrow().values() {
            let connections = peer.members.iter().map(|member| &member.connection);
            let open = connections.filter(|connection| !connection.is_closed());
            if open.clone().all(|connection| has_expired(connection.peer_certificates())) {
                open.for_each(|connection| connection.close("the peer's certificate expired"));
            }
        }
    }

    pub fn members(&self) -> Vec<MemberReport> {
        let peers = self.shared.peers.borrow();
        let report = |id: &PeerId, peer: &Peer, member: &Member| MemberReport {
            peer: id.clone(),
            connection: member.connection.id(),
            carrier: member.connection.carrier(),
            preferred: peer.preference.told(),
            address: member.connection.remote_address(),
            dialled: member.dialled,
            retired: member.connection.load().is_retired(),
            streams: member.connection.load().halves().div_ceil(2),
            silence: member.connection.silence(),
            stats: member.connection.stats(),
        };
        peers
            .iter()
            .flat_map(|(id, peer)| peer.members.iter().map(move |member| report(id, peer, member)))
            .collect()
    }

    /// Adds to an explanation by what the gateways that it names are reached, and why.
    pub fn explain_carriers(&self, steps: &mut [ExplainStep]) {
        let told: BTreeMap<String, Carried> = self
            .members()
            .into_iter()
            .map(|member| {
                (format!("{} at {}: ", member.peer.gateway, member.address), member.preferred)
            })
            .collect();
        for (start, carried) in told {
            let named = steps.iter_mut().filter(|step| step.text.starts_with(&start));
            named.for_each(|step| step.text.push_str(&format!(", by {carried}")));
        }
    }

    /// Tells every peer, now and as connections come up, to open no more streams to this gateway.
    pub fn announce_draining(&self) {
        self.shared.draining.set(true);
        for member in self.shared.peers.borrow().values().flat_map(|peer| &peer.members) {
            member.send(PeerMessage::Draining);
        }
    }

    /// Takes no new connection, opens no new stream, and waits until every flow has ended.
    pub async fn drain(&self) {
        self.announce_draining();
        self.shared.endpoint.stop_accepting();
        let connections: Vec<Connection> = {
            let mut peers = self.shared.peers.borrow_mut();
            for peer in peers.values_mut() {
                peer.slots.drain(..).for_each(|slot| slot.task.abort());
            }
            let members = peers.values().flat_map(|peer| &peer.members);
            members.map(|member| member.connection.clone()).collect()
        };
        connections.iter().for_each(|connection| connection.load().retire());
        futures::future::join_all(connections.iter().map(Connection::drained)).await;
    }

    /// Ends everything at once. Call `drain` first, with a bound on its time.
    pub async fn close(&self, reason: &str) {
        let mut tasks = self.shared.tasks.take();
        tasks.shutdown().await;
        self.shared.peers.borrow_mut().clear();
        self.shared.endpoint.close(reason).await;
    }

    fn summary_message(&self) -> PeerMessage {
        PeerMessage::Summary { services: self.shared.summary.borrow().clone() }
    }

    fn dead_message(&self) -> PeerMessage {
        PeerMessage::Dead { ports: self.shared.dead.borrow().clone() }
    }

    fn tell(&self, event: Event) {
        (self.shared.owner)(event);
    }

    fn spawn(&self, task: impl Future<Output = ()> + 'static) -> AbortHandle {
        let mut tasks = self.shared.tasks.borrow_mut();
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

/// The connection of a peer that a new flow should take.
fn best(peer: &Peer) -> Option<&Member> {
    let usable = peer.members.iter().filter(|member| member.is_usable());
    usable.min_by_key(|member| rank(member, peer.preference.carrier()))
}

/// Most new flows are small, so they stay away from bulk.
fn rank(member: &Member, preferred: CarrierKind) -> (bool, bool, bool, usize, usize, usize) {
    let load = member.connection.load();
    let is_other = member.connection.carrier() != preferred;
    // It may be at its limit of streams, where a new flow waits for the end of another.
    let is_full = load.halves() >= limits::TUNNEL_STREAMS_MAX as usize;
    (member.is_suspect(), is_full, is_other, load.bulk(), load.blocked(), load.halves())
}

#[cfg(test)]
mod tests;
