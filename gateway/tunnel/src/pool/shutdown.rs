//! Tells peers that this gateway stops or was replaced, and ends its connections.

use rialto_types::format::Format;

use super::{PeerConnection, PeerId, PeerState, TunnelPool};
use crate::TunnelConnection;
use crate::message::PeerMessage;

impl TunnelPool {
    /// The peers that a new process should be able to dial too.
    pub fn dialled_peers(&self) -> Vec<PeerId> {
        // Either side can dial through a relay.
        let can_be_dialled = |it: &PeerConnection| it.is_dialled() || it.relay.is_some();
        self.wanted_peers(|peer| {
            !peer.draining
                && !peer.is_stopping
                && peer.connections.iter().any(|it| can_be_dialled(it) && it.is_current())
        })
    }

    pub fn unconnected_peers(&self) -> Vec<PeerId> {
        self.wanted_peers(|peer| peer.best_connection().is_none())
    }

    /// Whether a peer that cannot be dialled has retired its last connection.
    pub fn awaits_undialled_peer(&self) -> bool {
        !self
            .wanted_peers(|peer| peer.slots.is_empty() && peer.replacement_deadline.is_some())
            .is_empty()
    }

    fn wanted_peers(&self, is_selected: impl Fn(&PeerState) -> bool) -> Vec<PeerId> {
        let peers = self.inner.peers.borrow();
        let selected = peers.iter().filter(|(_, peer)| peer.address.is_some() && is_selected(peer));
        selected.map(|(id, _)| id.clone()).collect()
    }

    /// Ends the standby in which the new process of a reload begins.
    pub fn announce_serving(&self) {
        self.announce(PeerMessage::Serving);
    }

    /// Peers of earlier releases do not know `Replaced`, and would keep calling this process.
    pub fn leave_older_peers(&self) {
        for peer in self.inner.peers.borrow_mut().values_mut() {
            if peer.connections.iter().any(|entry| entry.format < Format::NINTH) {
                peer.slots.drain(..).for_each(|slot| slot.task.abort());
                peer.retire_if(|_| true);
            }
        }
    }

    /// Makes peers call this gateway only if nothing else can serve.
    pub fn announce_stopping(&self) {
        self.announce(PeerMessage::Stopping);
    }

    /// Makes peers send new flows to the other process on this gateway's address.
    pub fn announce_replaced(&self) {
        self.inner.endpoint.stop_listening();
        self.announce(PeerMessage::Replaced);
    }

    pub(super) fn is_replaced(&self) -> bool {
        *self.inner.notice.borrow() == Some(PeerMessage::Replaced)
    }

    /// A replaced peer may have no other way to call this gateway, so its connections stay open.
    pub(super) fn may_retire(&self, connection: &TunnelConnection) -> bool {
        !connection.load().is_peer_replaced() || self.is_replaced()
    }

    fn announce(&self, notice: PeerMessage) {
        self.inner.notice.replace(Some(notice));
        self.send_notices();
    }

    fn send_notices(&self) {
        for entry in self.inner.peers.borrow().values().flat_map(|peer| &peer.connections) {
            self.send_notice(entry);
        }
    }

    pub(super) fn send_notice(&self, entry: &PeerConnection) {
        let is_older = entry.format < Format::NINTH;
        match self.inner.notice.borrow().clone() {
            // That peer dials again, and this process keeps its own connections for a moment.
            Some(PeerMessage::Replaced) if is_older && !entry.is_dialled() => entry.retire(),
            // `Draining` would keep calls from the new process too.
            Some(PeerMessage::Replaced) if self.inner.draining.get() => entry.retire(),
            _ if self.inner.draining.get() => entry.send(PeerMessage::Draining),
            Some(PeerMessage::Stopping) if is_older => entry.send(PeerMessage::Draining),
            Some(notice) => entry.send(notice),
            None => {}
        }
    }

    /// Tells every peer, now and on each new connection, to open no more streams to this gateway.
    pub fn announce_draining(&self) {
        self.inner.draining.set(true);
        self.send_notices();
    }

    /// Stops accepting connections and opening streams, and waits until every flow has ended.
    pub async fn drain(&self) {
        self.announce_draining();
        self.inner.endpoint.stop_accepting();
        self.end_sharing().await;
        let connections: Vec<TunnelConnection> = {
            let mut peers = self.inner.peers.borrow_mut();
            for peer in peers.values_mut() {
                peer.slots.drain(..).for_each(|slot| slot.task.abort());
            }
            let entries = peers.values().flat_map(|peer| &peer.connections);
            entries.map(|entry| entry.connection.clone()).collect()
        };
        connections.iter().for_each(|connection| connection.load().retire());
        futures::future::join_all(connections.iter().map(TunnelConnection::drained)).await;
    }

    /// Closes all connections immediately. Call `drain` with a timeout first.
    pub async fn close(&self, reason: &str) {
        let mut tasks = self.inner.tasks.take();
        tasks.shutdown().await;
        self.inner.peers.borrow_mut().clear();
        self.inner.endpoint.close(reason).await;
    }
}
