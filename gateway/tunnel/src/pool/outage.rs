//! Notices peers that stop responding, and ends their connections early on evidence.

use std::collections::BTreeSet;
use std::time::Duration;

use rialto_transport::keep_alive::Evidence;
use rialto_wire::ticks::tick;
use tokio::time::Instant;

use super::{PeerConnection, PeerId, PeerState, PoolEvent, TunnelPool};
use crate::limits;

impl TunnelPool {
    /// When a flow without a target should look again, if a peer has just gone silent.
    pub fn outage_deadline(&self) -> Option<Instant> {
        let now = Instant::now();
        let is_awaited = |peer: &PeerState| {
            peer.address.is_some() && peer.outage_deadline.is_some_and(|until| now < until)
        };
        self.inner.peers.borrow().values().any(is_awaited).then_some(now + limits::TUNNEL_TICK)
    }

    /// A connection that stops responding causes no event, but flows need another peer or a relay.
    pub(super) async fn run_idle_checks(self) {
        let mut alerts = self.inner.shared.alerts.subscribe();
        while alerts.wait_for(|count| *count > 0).await.is_ok() {
            let mut is_alert = true;
            while is_alert {
                tick(limits::TUNNEL_TICK).await;
                is_alert = *alerts.borrow() > 0;
                self.check_idle_times();
                self.inner.upkeep_due.notify_one();
                self.emit(PoolEvent::Overdue);
            }
        }
    }

    fn check_idle_times(&self) {
        let mut peers = self.inner.peers.borrow_mut();
        peers.values_mut().for_each(PeerState::update_silence);
        if !peers.values().flat_map(|peer| &peer.connections).any(is_quiet) {
            return;
        }
        self.inner.has_suspects.set(true);
        let responds =
            |peer: &PeerState| peer.connections.iter().any(|it| it.is_direct() && !is_quiet(it));
        let witnesses = peers.iter().filter(|(id, peer)| id.edge.is_none() && responds(peer));
        let reachable: BTreeSet<_> = witnesses.map(|(id, _)| id.cluster.clone()).collect();
        for (id, peer) in peers.iter_mut() {
            // An edge often has another path than its cluster's gateways.
            peer.close_on_evidence(id, id.edge.is_none() && reachable.contains(&id.cluster));
        }
    }
}

fn is_quiet(entry: &PeerConnection) -> bool {
    entry.connection.idle_time() >= limits::PEER_QUIET_TIME
}

impl PeerState {
    fn update_silence(&mut self) {
        let is_silent = !self.connections.is_empty() && self.connections.iter().all(is_quiet);
        if is_silent && !self.is_silent && !self.draining {
            let until_dial = limits::PEER_SILENCE_MIN - limits::PEER_QUIET_TIME;
            self.dial_deadline = Some(Instant::now() + until_dial + limits::DIAL_WAIT_MAX);
            self.was_connected = true;
            self.outage_deadline = Some(Instant::now() + limits::OUTAGE_WAIT_MAX);
            self.silent_alone = Duration::ZERO;
        } else if self.is_silent && !is_silent {
            self.outage_deadline = Some(Instant::now() + limits::RECOVERY_WAIT);
        }
        self.is_silent = is_silent;
    }

    fn close_on_evidence(&mut self, peer: &PeerId, is_cluster_reachable: bool) {
        let is_alone = self.is_silent && is_cluster_reachable;
        self.silent_alone =
            if is_alone { self.silent_alone + limits::TUNNEL_TICK } else { Duration::ZERO };
        let own = self.connections.iter().filter(|it| !it.is_borrowed());
        let Some(newest) = own.clone().next_back() else { return };
        for entry in own.filter(|it| it.connection.is_stalled() && !it.connection.is_closed()) {
            let has_restarted = entry.start_id != newest.start_id;
            if let Some(evidence) = Evidence::find(has_restarted, self.silent_alone) {
                let (connection, reason) = (entry.connection.id(), evidence.as_str());
                tracing::info!(%peer, %connection, reason, "gave up a tunnel connection");
                entry.connection.close(reason);
            }
        }
    }
}
