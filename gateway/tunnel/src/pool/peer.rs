//! A worker's connections to one peer gateway, and the choice between them.

use std::sync::Arc;
use std::time::Duration;

use rialto_types::format::Format;
use rialto_types::resource::cluster::GatewayAddress;
use rialto_types::traffic::{TransportChoice, TransportReason, TunnelTransport};
use tokio::sync::mpsc;
use tokio::task::AbortHandle;
use tokio::time::Instant;

use super::preference::TransportPreference;
use super::shared_peer::SharedPeer;
use super::{DialSlot, PeerId, RelaySchedule};
use crate::limits;
use crate::message::{ConnectionOwner, PeerMessage};
use crate::{ConnectionStats, TransportKind, TunnelConnection};

pub(super) struct PeerState {
    /// `None` for a peer that is not in the snapshot, such as an edge.
    pub(super) address: Option<GatewayAddress>,
    /// Empty for a peer that is outbound only.
    pub(super) slots: Vec<DialSlot>,
    pub(super) connections: Vec<PeerConnection>,
    pub(super) draining: bool,
    pub(super) is_stopping: bool,
    /// Whether it has connections, and none of them responds.
    pub(super) is_silent: bool,
    /// How long that has lasted while another gateway of its cluster has responded.
    pub(super) silent_alone: Duration,
    /// Until when flows that would otherwise fail wait for the silence to end.
    pub(super) outage_deadline: Option<Instant>,
    /// Until when flows wait for a connection. `None` once a dial has finished.
    pub(super) dial_deadline: Option<Instant>,
    /// Until when a replacement of the last, retired connection is expected.
    pub(super) replacement_deadline: Option<Instant>,
    /// Whether the peer was connected before, as opposed to newly added.
    pub(super) was_connected: bool,
    pub(super) preference: TransportPreference,
    pub(super) relay: RelaySchedule,
    pub(super) shared: Arc<SharedPeer>,
    /// The task that tells this worker of the peer's reports.
    follower: AbortHandle,
}

impl Drop for PeerState {
    fn drop(&mut self) {
        self.follower.abort();
    }
}

impl PeerState {
    pub(super) fn new(
        transport: TransportKind,
        shared: Arc<SharedPeer>,
        follower: AbortHandle,
    ) -> Self {
        Self {
            address: None,
            slots: Vec::new(),
            connections: Vec::new(),
            draining: false,
            is_stopping: false,
            is_silent: false,
            outage_deadline: None,
            silent_alone: Duration::ZERO,
            dial_deadline: None,
            replacement_deadline: None,
            was_connected: false,
            preference: TransportPreference::new(transport),
            relay: RelaySchedule::new(),
            shared,
            follower,
        }
    }

    /// Until when a flow should wait for a connection to this peer.
    pub(super) fn wait_deadline(&self, now: Instant) -> Option<Instant> {
        self.address.as_ref()?;
        if self.connections.iter().any(PeerConnection::is_usable) {
            let is_waiting = || self.is_silent || self.has_only_suspects();
            let until = self.dial_deadline.filter(|until| now < *until && is_waiting())?;
            // A reply clears the suspicion without an event.
            return Some(until.min(now + limits::TUNNEL_TICK));
        }
        if self.connections.iter().any(|entry| entry.connection.is_closed() || entry.is_borrowed())
        {
            // The connection's task has not yet handled its end.
            return Some(now + limits::DIAL_WAIT_MAX);
        }
        self.dial_deadline.filter(|until| now < *until)
    }

    /// Also true if no connection is usable.
    pub(super) fn has_only_suspects(&self) -> bool {
        self.connections.iter().filter(|it| it.is_usable()).all(PeerConnection::is_suspect)
    }

    pub(super) fn add(&mut self, connection: PeerConnection) {
        self.connections.push(connection);
        self.draining = false;
        self.is_stopping = false;
        self.is_silent = false;
        self.outage_deadline = None;
        self.replacement_deadline = None;
    }

    /// The number of this worker's own connections, if the peer may open no more.
    pub(super) fn excessive_connections(&self) -> Option<usize> {
        let own = self.connections.iter().filter(|it| !it.is_borrowed());
        let (count, current) = (own.clone().count(), own.filter(|it| it.is_current()).count());
        (current >= limits::PEER_CONNECTIONS_MAX || count >= limits::PEER_CONNECTIONS_WITH_OLD_MAX)
            .then_some(count)
    }

    /// Call after a connection was retired. If it was the last, flows wait for its replacement.
    pub(super) fn expect_replacement(&mut self) {
        if !self.draining && !self.connections.iter().any(PeerConnection::is_usable) {
            self.dial_deadline = Some(Instant::now() + limits::DIAL_WAIT_MAX);
            self.replacement_deadline = self.dial_deadline;
        }
    }

    /// Retires this worker's own usable connections that `is_selected` selects.
    pub(super) fn retire_if(&mut self, is_selected: impl Fn(&PeerConnection) -> bool) {
        let selected = self.connections.iter().filter(|it| it.is_usable() && is_selected(it));
        if selected.inspect(|entry| entry.retire()).count() > 0 {
            self.expect_replacement();
        }
    }

    /// The best connection for a new flow.
    pub(super) fn best_connection(&self) -> Option<&PeerConnection> {
        let usable = self.connections.iter().filter(|entry| entry.is_usable());
        usable.min_by_key(|entry| (entry.rank(self.preference.transport()), self.load_of(entry)))
    }

    /// On a short path without loss, connections to the same worker count as equally loaded. Small
    /// flows then share the first, and with it their TLS records and system calls.
    fn load_of(&self, entry: &PeerConnection) -> usize {
        let halves = |entry: &PeerConnection| entry.connection.load().halves();
        let is_short = self.preference.report().because == TransportReason::ShortPath;
        let Some(remote) = entry.remote.filter(|_| is_short) else { return halves(entry) };
        let has_same_worker =
            |other: &&PeerConnection| other.remote.is_some_and(|it| it.worker == remote.worker);
        let open = self.connections.iter().filter(|other| !other.connection.is_closed());
        open.filter(has_same_worker).map(halves).sum()
    }

    /// The transport of new flows, and the gateway that relays them.
    pub(super) fn path(&self) -> (TransportChoice, Option<&PeerId>) {
        let Some(best) = self.best_connection() else { return (self.preference.report(), None) };
        let by = match best.connection.transport() {
            TransportKind::Quic => TunnelTransport::Quic,
            TransportKind::Tcp => TunnelTransport::Tcp,
        };
        let choice = match best.relay {
            Some(_) => TransportChoice { by, because: TransportReason::Relayed },
            // The peer has chosen, and does not say why.
            None if self.slots.is_empty() => {
                TransportChoice { by, because: TransportReason::Usual }
            }
            None => self.preference.report(),
        };
        (choice, best.relay.as_ref())
    }
}

/// How a worker got a connection. The owner of one has the queue of its control stream.
pub(super) enum ConnectionOrigin {
    Dialled(mpsc::Sender<PeerMessage>),
    Accepted(mpsc::Sender<PeerMessage>),
    /// Another worker has accepted it. The task follows what the peer reports there.
    Borrowed(AbortHandle),
}

pub(super) struct PeerConnection {
    pub(super) connection: TunnelConnection,
    pub(super) origin: ConnectionOrigin,
    pub(super) added_at: Instant,
    /// The newest format that the peer can read.
    pub(super) format: Format,
    /// The gateway that relays it.
    pub(super) relay: Option<PeerId>,
    /// The peer's IDs for this connection, if flows can migrate.
    pub(super) remote: Option<ConnectionOwner>,
    /// The count of replies when a flow on this connection, or a sibling connection, timed out.
    /// Another reply clears the suspicion.
    pub(super) replies_at_timeout: Option<u64>,
    /// The statistics as of the last path sample.
    pub(super) sampled: ConnectionStats,
    pub(super) was_stalled: bool,
    /// From its `Hello`.
    pub(super) start_id: Option<u64>,
}

impl PeerConnection {
    pub(super) fn new(
        connection: TunnelConnection,
        origin: ConnectionOrigin,
        format: Format,
        relay: Option<PeerId>,
    ) -> Self {
        Self {
            connection,
            origin,
            format,
            relay,
            added_at: Instant::now(),
            remote: None,
            replies_at_timeout: None,
            sampled: ConnectionStats::default(),
            was_stalled: false,
            start_id: None,
        }
    }

    pub(super) fn is_dialled(&self) -> bool {
        matches!(self.origin, ConnectionOrigin::Dialled(_))
    }

    pub(super) fn is_borrowed(&self) -> bool {
        matches!(self.origin, ConnectionOrigin::Borrowed(_))
    }

    pub(super) fn is_usable(&self) -> bool {
        !self.connection.is_closed() && !self.connection.load().is_retired()
    }

    /// Whether it is usable and needs no replacement.
    pub(super) fn is_current(&self) -> bool {
        self.is_usable()
            && !self.connection.is_unresponsive()
            && !self.connection.load().is_last_resort()
    }

    /// Whether it is usable and needs no relay.
    pub(super) fn is_direct(&self) -> bool {
        self.relay.is_none() && self.is_usable()
    }

    pub(super) fn is_suspect(&self) -> bool {
        self.connection.is_unresponsive()
            || self
                .replies_at_timeout
                .is_some_and(|replies| self.connection.stats().replies == replies)
    }

    /// Does nothing to a borrowed connection, which its owner retires.
    pub(super) fn retire(&self) {
        if !self.is_borrowed() {
            self.connection.load().retire();
            self.send(PeerMessage::Retiring);
        }
    }

    pub(super) fn send(&self, message: PeerMessage) {
        let (ConnectionOrigin::Dialled(outbox) | ConnectionOrigin::Accepted(outbox)) = &self.origin
        else {
            return;
        };
        if outbox.try_send(message).is_err() {
            // The peer is not reading its messages. The liveness check will detect whether it is
            // dead.
            tracing::debug!(connection = %self.connection.id(), "peer message dropped");
        }
    }

    /// Lower is better. Most new flows are small, so they avoid bulk transfers.
    fn rank(&self, preferred: TransportKind) -> ([bool; 6], [usize; 2]) {
        let load = self.connection.load();
        let is_other = self.connection.transport() != preferred;
        // At the stream limit, a new flow would have to wait for another to end.
        let is_full = load.halves() >= limits::TUNNEL_STREAMS_MAX as usize;
        let drawbacks = [
            self.is_suspect(),
            is_full,
            load.is_last_resort(),
            self.relay.is_some(),
            self.is_borrowed(),
            is_other,
        ];
        (drawbacks, [load.bulk(), load.blocked()])
    }
}
