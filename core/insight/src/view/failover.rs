//! A service's failover order, computed by the gateways' own ranking from the agents' health
//! reports.

use std::collections::BTreeMap;

use rialto_control::compile::weights::has_policy_weights;
use rialto_routing::choose::{RankedCluster, failover_order};
use rialto_routing::health::HealthCounts;
use rialto_types::id::{ClusterName, ServiceName};
use rialto_types::resource::service::Transport;
use rialto_types::snapshot::{RouteRule, ServiceEntry, Snapshot};
use rialto_types::view::Level;
use rialto_types::view::service::{FailoverFrom, FailoverStep};

use super::FederationView;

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
        let mut weights = policy_weights(snapshot, &entry.name, (transport, port));
        weights.retain(|_, _| entry.stateful.pinning.is_none());
        let weight = |it: &RankedCluster<'_>| weights.get(it.cluster).copied().unwrap_or(0.0);
        let served = |it: &RankedCluster<'_>| if can_serve(it) { weight(it) } else { 0.0 };
        let failing_over = (1.0 - ranked.iter().map(served).sum::<f64>()).max(0.0);
        let step = |ranked: &RankedCluster<'_>| {
            let mut why = rank_reason(ranked, from, entry);
            if !weights.is_empty() {
                why = format!("{:.0} % by weight; {why}", weight(ranked) * 100.0);
            }
            FailoverStep {
                cluster: ranked.cluster.clone(),
                level: self.level_in(&entry.name, ranked),
                why,
                share: served(ranked) + failing_over * ranked.share,
            }
        };
        FailoverFrom { from: from.clone(), order: ranked.iter().map(step).collect() }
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

/// The fraction of the service's own calls that a FailoverPolicy's weights send to each cluster,
/// from the port's last rule that has them. Empty if no weights are in effect.
fn policy_weights(
    snapshot: &Snapshot,
    service: &ServiceName,
    (transport, port): (Transport, u16),
) -> BTreeMap<ClusterName, f64> {
    let is_weighted = |rule: &&RouteRule| {
        has_policy_weights(rule)
            && rule.udp == (transport == Transport::Udp)
            && rule.port.is_none_or(|it| it == port)
    };
    let rule = snapshot.routes.get(service).and_then(|it| it.rules.iter().rfind(is_weighted));
    let own = rule.into_iter().flat_map(|it| &it.backends).filter(|it| it.service == *service);
    let total: f64 = own.clone().map(|backend| f64::from(backend.weight)).sum();
    let mut weights = BTreeMap::new();
    for backend in own.filter(|backend| backend.weight > 0) {
        if let Some(cluster) = &backend.cluster {
            *weights.entry(cluster.clone()).or_insert(0.0) += f64::from(backend.weight) / total;
        }
    }
    weights
}

fn can_serve(ranked: &RankedCluster<'_>) -> bool {
    !ranked.is_drained && ranked.counts.is_none_or(|counts| counts.usable > 0)
}

fn rank_reason(ranked: &RankedCluster<'_>, from: &ClusterName, entry: &ServiceEntry) -> String {
    let named = entry.failover.order.iter().position(|named| named == ranked.cluster);
    let place = match (&entry.failover.policy, named) {
        _ if entry.stateful.pinning.is_some() => "the only choice, as failover is disabled".into(),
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
