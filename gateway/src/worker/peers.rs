//! Keeps a worker's view of its peers' health in step with its tunnels.

use rialto_gateway_tunnel::pool::PeerId;
use rialto_routing::health::{GatewayState, HealthEvent, PathStats, PeerRef};

use super::Worker;
use crate::shared::DrainPhase;

impl Worker {
    /// Only the health of these peers counts. An edge only calls, and the gateways of an edge's own
    /// cluster only relay for it.
    pub(super) fn is_call_target(&self, peer: &PeerId) -> bool {
        peer.edge.is_none() && self.shared.tables.with(|it| peer.cluster != it.local.cluster)
    }

    /// A gateway that was removed from its cluster can still dial, but does not speak for it.
    fn is_unlisted(&self, peer: &PeerId) -> bool {
        let tables = self.shared.tables.current();
        let listed = tables.snapshot.clusters.get(&peer.cluster).map_or(&[][..], |it| &it.gateways);
        !listed.is_empty() && listed.iter().all(|it| it.id != peer.gateway)
    }

    pub(super) fn handle_connected(&self, peer: &PeerId) {
        let (_, stats) = self.shared.pool.stats(peer).unwrap_or_default();
        let path = PathStats { rtt: stats.round_trip, pto: stats.probe_timeout };
        self.shared.health.observe(HealthEvent::PeerConnected { peer: peer_ref(peer), path });
        self.apply_report(peer);
    }

    pub(super) fn handle_disconnected(&self, peer: &PeerId) {
        if self.shared.demand.is_on_demand() && !self.shared.pool.has_peer(peer) {
            self.shared.forget_idle_peers();
        } else if self.shared.pool.is_lost(peer) {
            self.shared.health.observe(HealthEvent::PeerLost { peer: peer_ref(peer) });
            // It may come back by dialling, which reaches only the new process.
            if self.shared.flows.is_replaced() {
                self.shared.flows.advance_to(DrainPhase::ClosingIdle);
            }
        }
    }

    pub(super) fn apply_report(&self, peer: &PeerId) {
        if let Some(report) = &self.shared.pool.report_of(peer).filter(|_| !self.is_unlisted(peer))
        {
            self.shared.health.observe(HealthEvent::PeerReport { peer: peer_ref(peer), report });
        }
    }

    /// Reads each peer's idle time, round trip and report.
    pub(super) fn review_peers(&self) {
        let (pool, health) = (&self.shared.pool, &self.shared.health);
        for id in pool.peers().iter().filter(|it| self.is_call_target(it)) {
            let peer = peer_ref(id);
            if let Some((idle_time, stats)) = pool.stats(id) {
                let path = PathStats { rtt: stats.round_trip, pto: stats.probe_timeout };
                health.observe(HealthEvent::PeerChecked { peer, path, idle_time });
                self.apply_report(id);
            } else if pool.is_lost(id)
                && health.state.borrow().gateway_state(peer) != GatewayState::Unknown
            {
                // The replacement of its last connection has not come.
                health.observe(HealthEvent::PeerLost { peer });
            }
        }
    }
}

pub(super) fn peer_ref(peer: &PeerId) -> PeerRef<'_> {
    PeerRef { cluster: &peer.cluster, gateway: &peer.gateway }
}
