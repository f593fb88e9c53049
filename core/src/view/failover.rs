//! A service's failover order, computed by the gateways' own ranking from the agents' health
//! reports.

use rialto_types::id::{ClusterName, ServiceName};
use rialto_types::service::Transport;
use rialto_types::snapshot::{ServiceEntry, Snapshot};
use rialto_types::view::Level;
use rialto_types::view::service::{FailoverFrom, FailoverStep};

use super::FederationView;
use crate::choose::{RankedCluster, failover_order};
use crate::health::HealthCounts;

impl FederationView {
    /// The failover order for callers in `from`, based on the service's first port.
    pub(super) fn failover_order(
        &self,
        snapshot: &Snapshot,
        entry: &ServiceEntry,
        from: &ClusterName,
    ) -> FailoverFrom {
        let tcp = entry.ports.first().map(|port| (Transport::Tcp, port.port.get()));
        let udp = entry.udp_ports.first().map(|port| (Transport::Udp, port.port.get()));
        let Some((transport, port)) = tcp.or(udp) else {
            return FailoverFrom { from: from.clone(), order: Vec::new() };
        };
        let known = |cluster: &ClusterName| {
            if !self.is_agent_connected(cluster) {
                return None;
            }
            let (healthy, total, _) = self.endpoint_counts(&entry.name, cluster, port)?;
            Some(HealthCounts { usable: healthy.min(total), total })
        };
        let ranked = failover_order(snapshot, entry, from, (transport, port), known);
        let step = |ranked: RankedCluster<'_>| FailoverStep {
            cluster: ranked.cluster.clone(),
            level: self.level_in(&entry.name, &ranked),
            why: rank_reason(&ranked, from, entry),
            share: ranked.share,
        };
        FailoverFrom { from: from.clone(), order: ranked.into_iter().map(step).collect() }
    }

    fn level_in(&self, service: &ServiceName, ranked: &RankedCluster<'_>) -> Level {
        let row = self.rows.get(service);
        let cell =
            row.and_then(|row| row.clusters.iter().find(|cell| cell.name == *ranked.cluster));
        match (ranked.is_drained, cell) {
            (true, _) => Level::Draining,
            (false, None) => Level::Unknown,
            (false, Some(cell)) => cell.level,
        }
    }
}

fn rank_reason(ranked: &RankedCluster<'_>, from: &ClusterName, entry: &ServiceEntry) -> String {
    let named = entry.failover.order.iter().position(|named| named == ranked.cluster);
    let place = match (&entry.failover.policy, named) {
        (Some(policy), Some(at)) => format!("number {} of FailoverPolicy {policy}", at + 1),
        _ if ranked.cluster == from => "the caller's own cluster".into(),
        _ if ranked.is_same_region => "in the caller's region".into(),
        _ => "another cluster".into(),
    };
    let state = match (ranked.is_drained, ranked.counts) {
        (true, _) => "drained: used only if no other cluster can serve".into(),
        (false, None) => "endpoint health unknown".into(),
        (false, Some(HealthCounts { usable, total })) => format!("{usable} of {total} endpoints"),
    };
    format!("{place}, {state}")
}
