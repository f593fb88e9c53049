//! Where a service's calls go: its route's backends, each in the failover order that the gateways'
//! own ranking computes from the agents' health reports.

use std::collections::BTreeMap;

use rialto_routing::choose::{RankedCluster, failover_order};
use rialto_routing::health::HealthCounts;
use rialto_types::id::{ClusterName, ServiceName};
use rialto_types::ordered::SharedSort as _;
use rialto_types::resource::route::HttpMatch;
use rialto_types::resource::service::{AppProtocol, Transport};
use rialto_types::snapshot::{RouteRule, ServiceEntry, Snapshot};
use rialto_types::view::Level;
use rialto_types::view::service::{FailoverFrom, FailoverStep};

use super::FederationView;
use super::level::worse;

/// A service that gets some of the calls to the first port of a service, which may be itself.
pub(super) struct RoutedBackend {
    pub(super) service: ServiceName,
    /// `None` if no cluster exports it.
    pub(super) entry: Option<ServiceEntry>,
    port: (Transport, u16),
    share: f64,
    /// The parts of `share` that weights send to a named cluster.
    weights: BTreeMap<ClusterName, f64>,
}

/// The backends of the calls that meet no rule's conditions, the largest first.
pub(super) fn routed_backends(
    snapshot: &Snapshot,
    parent: &ServiceEntry,
    entry_of: impl Fn(&ServiceName) -> Option<ServiceEntry>,
) -> Vec<RoutedBackend> {
    let tcp = parent.ports.first().map(|port| (port.app_protocol, port.port.get()));
    let udp = parent.udp_ports.first().map(|port| (AppProtocol::Udp, port.port.get()));
    let Some((protocol, port)) = tcp.or(udp) else { return Vec::new() };
    let new = |service: &ServiceName, port, share| RoutedBackend {
        service: service.clone(),
        entry: entry_of(service).map(|mut entry| {
            entry.failover.boundaries.extend_from_slice(&parent.failover.boundaries);
            entry
        }),
        port: (protocol.transport(), port),
        share,
        weights: BTreeMap::new(),
    };
    let Some(rule) = default_rule(snapshot, &parent.name, protocol, port) else {
        return vec![new(&parent.name, port, 1.0)];
    };
    let total: f64 = rule.backends.iter().map(|backend| f64::from(backend.weight)).sum();
    let mut backends = BTreeMap::new();
    for backend in rule.backends.iter().filter(|backend| backend.weight > 0) {
        let (service, port) = (&backend.service, backend.port.unwrap_or(port));
        let routed = backends.entry((service, port)).or_insert_with(|| new(service, port, 0.0));
        let share = f64::from(backend.weight) / total;
        routed.share += share;
        let is_pinned = routed.entry.as_ref().is_some_and(|it| it.stateful.pinning.is_some());
        if let Some(cluster) = backend.cluster.as_ref().filter(|_| !is_pinned) {
            *routed.weights.entry(cluster.clone()).or_default() += share;
        }
    }
    let mut backends: Vec<RoutedBackend> = backends.into_values().collect();
    backends.shared_sort_by(|a, b| b.share.total_cmp(&a.share));
    backends
}

/// The port's first rule without conditions, or else its least specific one.
fn default_rule<'a>(
    snapshot: &'a Snapshot,
    service: &ServiceName,
    protocol: AppProtocol,
    port: u16,
) -> Option<&'a RouteRule> {
    let rules = snapshot.routes.get(service)?.rules.iter().filter(|rule| {
        rule.port.is_none_or(|it| it == port)
            && rule.udp == (protocol == AppProtocol::Udp)
            && rule.server_names.is_empty()
    });
    let is_http =
        protocol == AppProtocol::Http || (protocol.is_http() && rules.clone().any(|it| it.http));
    let mut rules = rules.filter(|rule| rule.http == is_http);
    let is_empty = |condition: &HttpMatch| condition.normalized() == HttpMatch::default();
    rules
        .clone()
        .find(|it| it.condition.as_ref().is_none_or(is_empty))
        .or_else(|| rules.next_back())
}

impl FederationView {
    /// The clusters that serve callers in `from`, with the sum of all backends' shares.
    pub(super) fn failover_order(
        &self,
        snapshot: &Snapshot,
        service: &ServiceName,
        backends: &[RoutedBackend],
        from: &ClusterName,
    ) -> FailoverFrom {
        let mut order: Vec<FailoverStep> = Vec::new();
        for backend in backends {
            for mut step in self.backend_order(snapshot, backend, from) {
                if backends.len() > 1 || backend.service != *service {
                    step.why = format!("{}: {}", backend.service.name, step.why);
                }
                match order.iter_mut().find(|known| known.cluster == step.cluster) {
                    Some(known) => {
                        known.share += step.share;
                        known.level = worse(known.level, step.level);
                        known.why += &format!("; {}", step.why);
                    }
                    None => order.push(step),
                }
            }
        }
        FailoverFrom { from: from.clone(), order }
    }

    fn backend_order(
        &self,
        snapshot: &Snapshot,
        backend: &RoutedBackend,
        from: &ClusterName,
    ) -> Vec<FailoverStep> {
        let RoutedBackend { service, entry, port, share, weights } = backend;
        let known = |cluster: &ClusterName| {
            if !self.is_agent_connected(cluster) {
                return None;
            }
            let (healthy, total, _) = self.endpoint_counts(service, cluster, port.1)?;
            Some(HealthCounts { usable: healthy.min(total), total })
        };
        let ranked =
            entry.as_ref().map(|it| (it, failover_order(snapshot, it, from, *port, known)));
        let Some((entry, ranked)) = ranked.filter(|(_, ranked)| !ranked.is_empty()) else {
            let boundary = entry.as_ref().and_then(|it| it.failover.boundaries.first());
            let cause =
                boundary.map_or("not exported to these callers".into(), |it| it.to_string());
            let why = format!("{cause}: {:.0} % of calls fail", share * 100.0);
            let cluster = from.clone();
            return vec![FailoverStep { cluster, level: Level::Failing, why, share: 0.0 }];
        };
        let weight = |it: &RankedCluster<'_>| weights.get(it.cluster).copied().unwrap_or(0.0);
        let served = |it: &RankedCluster<'_>| if can_serve(it) { weight(it) } else { 0.0 };
        let failing_over = (share - ranked.iter().map(served).sum::<f64>()).max(0.0);
        let step = |ranked: &RankedCluster<'_>| {
            let mut why = rank_reason(ranked, from, entry);
            if !weights.is_empty() {
                why = format!("{:.0} % by weight; {why}", weight(ranked) * 100.0);
            }
            FailoverStep {
                cluster: ranked.cluster.clone(),
                level: self.level_in(service, ranked),
                why,
                share: served(ranked) + failing_over * ranked.share,
            }
        };
        ranked.iter().map(step).collect()
    }

    fn level_in(&self, service: &ServiceName, ranked: &RankedCluster<'_>) -> Level {
        let row = self.rows.get(service);
        let cell =
            row.and_then(|row| row.clusters.iter().find(|cell| cell.name == *ranked.cluster));
        match (ranked.is_drained, cell) {
            (true, _) => Level::Draining,
            (false, None) => {
                self.subsets.level(service, Some(ranked.cluster)).unwrap_or(Level::Unknown)
            }
            (false, Some(cell)) => cell.level,
        }
    }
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
        _ if entry.failover.cheapest => "by price".into(),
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
