//! Follows peer gateways as they come, go and report.

use std::time::Instant;

use rialto_types::id::{ClusterName, InstanceId};
use rialto_types::snapshot::Snapshot;

use super::peer::{PeerCluster, PeerGatewayHealth};
use super::{Health, HealthNotice, PathStats, PeerRef};

impl Health {
    /// Forgets peers that are not in the snapshot.
    pub fn handle_snapshot(&mut self, snapshot: &Snapshot, now: Instant) {
        self.peers.retain(|cluster, _| snapshot.clusters.contains_key(cluster));
        let is_listed = |peer: PeerRef<'_>| {
            let cluster = snapshot.clusters.get(peer.cluster);
            cluster.is_some_and(|entry| entry.gateways.iter().any(|it| it.id == *peer.gateway))
        };
        self.remove_gateways(|peer| !is_listed(peer), now);
    }

    /// Forgets the gateways whose tunnels were closed on purpose, so that the next call tries them.
    pub fn retain_gateways(&mut self, keep: impl Fn(PeerRef<'_>) -> bool, now: Instant) {
        self.remove_gateways(|peer| !keep(peer), now);
        self.peers.retain(|_, peer| !peer.gateways.is_empty());
    }

    fn remove_gateways(&mut self, is_gone: impl Fn(PeerRef<'_>) -> bool, now: Instant) {
        let mut changed = Vec::new();
        for (cluster, peer) in &mut self.peers {
            let gone =
                peer.gateways.extract_if(.., |gateway, _| is_gone(PeerRef { cluster, gateway }));
            if gone.count() > 0 {
                changed.push(cluster.clone());
            }
        }
        for cluster in &changed {
            self.merge_reports(cluster, None, now);
        }
    }

    pub(super) fn observe_seen(&mut self, peer: PeerRef<'_>, path: PathStats, now: Instant) {
        if self.gateway_mut(peer).mark_seen(path) {
            self.merge_reports(peer.cluster, None, now);
            if self.peer_mut(peer.cluster).mark_recovered(now) {
                self.recovered_at = Some(now);
            }
            let cluster = peer.cluster.clone();
            let gateway = peer.gateway.clone();
            self.notify(HealthNotice::PeerUp { cluster, gateway });
        }
    }

    pub(super) fn observe_lost(&mut self, peer: PeerRef<'_>, now: Instant) {
        let has_changed = self.gateway_mut(peer).mark_lost();
        self.peer_mut(peer.cluster).mark_lost_if_all_down();
        if has_changed {
            self.merge_reports(peer.cluster, None, now);
            let cluster = peer.cluster.clone();
            let gateway = peer.gateway.clone();
            self.notify(HealthNotice::PeerDown { cluster, gateway });
        }
    }

    pub(super) fn merge_reports(
        &mut self,
        cluster: &ClusterName,
        newest: Option<&InstanceId>,
        now: Instant,
    ) {
        if self.peer_mut(cluster).merge_reports(newest, now) {
            self.recovered_at = Some(now);
        }
        if let Some(expiry) = self.peer_mut(cluster).next_deadline() {
            self.wake_at(expiry);
        }
    }

    pub(super) fn peer_mut(&mut self, cluster: &ClusterName) -> &mut PeerCluster {
        if !self.peers.contains_key(cluster) {
            self.peers.insert(cluster.clone(), PeerCluster::default());
        }
        self.peers.get_mut(cluster).expect("inserted above")
    }

    pub(super) fn gateway_mut(&mut self, peer: PeerRef<'_>) -> &mut PeerGatewayHealth {
        let gateways = &mut self.peer_mut(peer.cluster).gateways;
        if !gateways.contains_key(peer.gateway) {
            gateways.insert(peer.gateway.clone(), PeerGatewayHealth::default());
        }
        gateways.get_mut(peer.gateway).expect("inserted above")
    }
}
