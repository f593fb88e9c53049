//! Lets a worker use the connections that another worker has accepted.
//!
//! The kernel decides which worker accepts a connection. A worker that cannot dial the peer itself
//! would have no way to it, so it borrows the others' connections until it has dialled one. The
//! owner still drives such a connection, accepts its streams and reads its messages.

use std::collections::{BTreeMap, BTreeSet};

use rialto_types::format::Format;
use tokio::sync::watch;

use super::shared_peer::SharedPeers;
use super::{ConnectionOrigin, PeerConnection, PeerId, PeerState, PoolEvent, TunnelPool};
use crate::limits;
use crate::{ConnectionId, TunnelConnection};

/// The accepted connections of all workers of a gateway, and their peers. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct SharedConnections {
    offers: watch::Sender<BTreeMap<PeerId, Vec<SharedConnection>>>,
    pub(super) peers: SharedPeers,
}

#[derive(Debug)]
struct SharedConnection {
    connection: TunnelConnection,
    format: Format,
    relay: Option<PeerId>,
    status: watch::Sender<PeerStatus>,
}

/// What the peer has last announced on a connection.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct PeerStatus {
    pub(super) is_stopping: bool,
    pub(super) is_draining: bool,
}

impl SharedConnections {
    pub fn subscribe(&self) -> watch::Receiver<impl Sized + use<>> {
        self.offers.subscribe()
    }

    /// Returns the channel on which the owner passes on the peer's announcements.
    pub(super) fn offer(&self, peer: &PeerId, entry: &PeerConnection) -> watch::Sender<PeerStatus> {
        let status = watch::Sender::default();
        let shared = SharedConnection {
            connection: entry.connection.clone(),
            format: entry.format,
            relay: entry.relay.clone(),
            status: status.clone(),
        };
        self.offers.send_modify(|all| all.entry(peer.clone()).or_default().push(shared));
        status
    }

    pub(super) fn withdraw(&self, peer: &PeerId, id: ConnectionId) {
        // Borrowers see the connection close, so they need no notification.
        self.offers.send_if_modified(|all| {
            if let Some(offered) = all.get_mut(peer) {
                offered.retain(|it| it.connection.id() != id);
                if offered.is_empty() {
                    all.remove(peer);
                }
            }
            false
        });
    }
}

impl TunnelPool {
    /// Borrows for the peers that this worker has not dialled, and gives back for the others.
    pub(super) fn update_borrowed(&self, siblings: &SharedConnections) {
        let mut reachable = BTreeSet::new();
        {
            let offers = siblings.offers.borrow();
            let mut peers = self.inner.peers.borrow_mut();
            for (id, peer) in peers.iter_mut() {
                if peer.address.is_none() || peer.has_dialled() || self.inner.is_closing.get() {
                    peer.give_back();
                    continue;
                }
                for offer in offers.get(id).into_iter().flatten() {
                    if !peer.has(offer.connection.id()) && offer.is_responsive() {
                        peer.add(self.borrow(id, offer));
                        reachable.insert(id.clone());
                    }
                }
            }
        }
        for peer in reachable {
            self.end_dial(&peer);
            self.emit(PoolEvent::Borrowed { peer });
        }
    }

    /// Gives back what this worker has borrowed, and waits until the others have done the same with
    /// its connections. They do so when their own outbound flows have ended.
    pub(super) async fn end_sharing(&self) {
        self.inner.is_closing.set(true);
        let Some(siblings) = &self.inner.siblings else { return };
        self.update_borrowed(siblings);
        let mut lent = Vec::new();
        for (id, offers) in siblings.offers.borrow().iter() {
            let peers = self.inner.peers.borrow();
            let is_own = |it: &&SharedConnection| {
                peers.get(id).is_some_and(|peer| peer.has(it.connection.id()))
            };
            lent.extend(offers.iter().filter(is_own).map(|offer| offer.status.clone()));
        }
        futures::future::join_all(lent.iter().map(watch::Sender::closed)).await;
    }

    fn borrow(&self, peer: &PeerId, offer: &SharedConnection) -> PeerConnection {
        let SharedConnection { connection, format, relay, status } = offer;
        let watching = self.clone().watch(peer.clone(), connection.clone(), status.subscribe());
        let origin = ConnectionOrigin::Borrowed(self.spawn(watching));
        PeerConnection::new(connection.clone(), origin, *format, relay.clone())
    }

    /// Passes on the peer's announcements until the connection closes or is retired.
    async fn watch(
        self,
        peer: PeerId,
        connection: TunnelConnection,
        mut reports: watch::Receiver<PeerStatus>,
    ) {
        reports.mark_changed();
        let reason = loop {
            tokio::select! {
                biased;
                reason = connection.closed() => break Some(reason),
                () = connection.load().retired() => break None,
                Ok(()) = reports.changed() => {}
            }
            // Every connection gets the same announcements, so one of them is enough.
            if self.inner.peers.borrow().get(&peer).is_some_and(|it| it.reports_on(&connection)) {
                let PeerStatus { is_stopping, is_draining } = *reports.borrow();
                if is_stopping {
                    self.handle_stopping(&peer);
                }
                if is_draining {
                    self.handle_draining(&peer);
                }
            }
        };
        self.remove_connection(&peer, &connection, reason.as_ref());
        self.emit(PoolEvent::BorrowedLost { peer });
    }
}

impl SharedConnection {
    /// The connections of a vanished peer must not revive it.
    fn is_responsive(&self) -> bool {
        let Self { connection, status, .. } = self;
        !status.borrow().is_draining
            && !connection.is_closed()
            && !connection.load().is_retired()
            && !connection.load().is_last_resort()
            && connection.idle_time() <= limits::BORROW_IDLE_MAX
    }
}

impl PeerState {
    /// Whether this worker has dialled a connection that can take flows, and without a relay.
    pub(super) fn has_dialled(&self) -> bool {
        self.connections.iter().any(|it| it.is_dialled() && it.relay.is_none() && it.is_current())
    }

    fn has(&self, id: ConnectionId) -> bool {
        self.connections.iter().any(|entry| entry.connection.id() == id)
    }

    /// Whether this is the connection whose announcements count: the newest one.
    fn reports_on(&self, connection: &TunnelConnection) -> bool {
        let current = self.connections.iter().rfind(|entry| entry.is_current());
        current
            .or(self.connections.last())
            .is_some_and(|entry| entry.connection.id() == connection.id())
    }

    /// Open flows stay on the connections.
    fn give_back(&mut self) {
        self.connections.retain(|entry| match &entry.origin {
            ConnectionOrigin::Borrowed(task) => {
                task.abort();
                false
            }
            ConnectionOrigin::Dialled(_) | ConnectionOrigin::Accepted(_) => true,
        });
    }
}
