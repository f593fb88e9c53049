//! The links between clusters: connectivity, round-trip time, packet loss and traffic.

use std::collections::{BTreeMap, BTreeSet};

use rialto_types::id::{ClusterName, Role, ServiceName};
use rialto_types::resource::cluster::SubscriberStatus;
use rialto_types::text::abbreviate;
use rialto_types::traffic::{LinkRates, Rates};
use rialto_types::view::Level;
use rialto_types::view::topology::{ClusterLink, GatewayLink};

use super::level::{CallCounts, is_connected};
use super::stats::add_rates;
use super::{FederationView, text};
use crate::{connectivity, limits};

/// A source and a destination cluster.
type ClusterPair<'a> = (&'a ClusterName, &'a ClusterName);

/// The calls from one cluster to another.
#[derive(Debug, Default)]
struct LinkTraffic<'a> {
    rates: Option<Rates>,
    services: BTreeMap<&'a ServiceName, CallCounts>,
}

impl FederationView {
    /// One link for each ordered pair of clusters, as the source's gateways measure it. A link that
    /// reporting gateways do not mention is down, unless both ends open tunnels on first use.
    pub fn links(&self) -> Vec<ClusterLink> {
        let reporting = self.reporting_clusters();
        let with_gateways = self.catalog.clusters.iter().filter(|(_, of)| !of.gateways.is_empty());
        let names: Vec<&ClusterName> = with_gateways.map(|(name, _)| name).collect();
        let mut pairs: BTreeMap<ClusterPair<'_>, Vec<&LinkRates>> = BTreeMap::new();
        for from in &names {
            let others = names.iter().filter(|to| *to != from && !self.is_optional((from, to)));
            pairs.extend(others.map(|to| ((*from, *to), Vec::new())));
        }
        for link in &self.stats.links {
            pairs.entry((&link.from, &link.to)).or_default().push(link);
        }
        let mut traffic: BTreeMap<ClusterPair<'_>, LinkTraffic<'_>> = BTreeMap::new();
        for flow in &self.stats.flows {
            if let (Some(to), Some(rates)) = (&flow.to, &flow.rates) {
                let traffic = traffic.entry((&flow.from, to)).or_default();
                add_rates(traffic.rates.get_or_insert_default(), rates);
                let counts = traffic.services.entry(&flow.service).or_default();
                counts.add(CallCounts::from_rates(Some(rates)));
            }
        }
        let links = pairs.into_iter().map(|(pair, gateways)| {
            let traffic = traffic.remove(&pair).unwrap_or_default();
            cluster_link(pair, &gateways, traffic, reporting.contains(pair.0))
        });
        links.collect()
    }

    /// Pairs of clusters whose gateways report to the control plane but are not connected to each
    /// other.
    pub(super) fn disconnected_pairs(&self) -> Vec<ClusterPair<'_>> {
        let mut is_connected: BTreeMap<ClusterPair<'_>, bool> = BTreeMap::new();
        let edges = connectivity::EdgeProcesses::new(self.liveness.subscribers.iter());
        let links = self.stats.links.iter().filter(|link| !edges.owns(link));
        for LinkRates { from, to, connections, .. } in links {
            *is_connected.entry((from.min(to), from.max(to))).or_default() |= *connections > 0;
        }
        let reporting = self.reporting_clusters();
        let pairs = reporting.iter().flat_map(|left| {
            let others = reporting.iter().filter(move |right| left < right);
            others.map(move |right| (*left, *right))
        });
        let is_fine =
            |pair| is_connected.get(&pair).map_or_else(|| self.is_optional(pair), |it| *it);
        pairs.filter(|pair| !is_fine(*pair)).collect()
    }

    fn is_optional(&self, (left, right): ClusterPair<'_>) -> bool {
        let is_on_demand = |name| self.catalog.clusters.get(name).is_some_and(|it| it.is_on_demand);
        is_on_demand(left) && is_on_demand(right)
    }

    /// Clusters that have a connected gateway which reports metrics.
    fn reporting_clusters(&self) -> BTreeSet<&ClusterName> {
        let is_reporting = |part: &&SubscriberStatus| {
            let cluster = self.catalog.clusters.get(&part.cluster);
            let is_missed = self.stats.gaps.iter().any(|gap| {
                gap.cluster.as_ref() == Some(&part.cluster)
                    && gap.gateway.as_ref() == Some(&part.id)
            });
            part.role == Role::Gateway
                && is_connected(&part.contact)
                && cluster.is_some_and(|cluster| cluster.gateways.iter().any(|g| g.id == part.id))
                && !is_missed
        };
        self.liveness.subscribers.iter().filter(is_reporting).map(|part| &part.cluster).collect()
    }
}

fn cluster_link(
    pair: ClusterPair<'_>,
    gateways: &[&LinkRates],
    traffic: LinkTraffic<'_>,
    is_reported: bool,
) -> ClusterLink {
    let is_fresh =
        |link: &LinkRates| u128::from(link.age_ms) < limits::VIEW_LINK_AGE_MAX.as_millis();
    let fresh = || gateways.iter().filter(|link| link.connections > 0 && is_fresh(link));
    let round_trip_ms = fresh().filter_map(|link| link.round_trip_ms).min_by(f64::total_cmp);
    let packets: f64 = fresh().map(|link| link.packets_per_second).sum();
    let lost = fresh().filter_map(|link| Some(link.loss_share? * link.packets_per_second));
    let lost: f64 = lost.sum();
    let loss_share = (packets > 0.0).then(|| lost / packets);
    let relays = connectivity::relays(fresh().copied());
    let is_known =
        gateways.iter().any(|link| is_fresh(link)) || (gateways.is_empty() && is_reported);
    let (level, text) = if !is_known {
        (Level::Unknown, "its gateways are not reporting".to_string())
    } else if fresh().count() == 0 {
        (Level::Failing, "no connection".into())
    } else {
        let trip = round_trip_ms.map(|trip| format!("{trip:.1} ms"));
        let path: Vec<String> =
            trip.into_iter().chain(connectivity::relays_text(&relays)).collect();
        let trip = path.join(", ");
        let loss = loss_share.filter(|loss| *loss >= limits::VIEW_DEGRADED_LOSS_SHARE);
        match (loss, traffic.problem()) {
            (Some(loss), _) => {
                (Level::Degraded, format!("{trip}, {} of packets lost", text::percent(loss)))
            }
            (None, Some((level, errors))) => (level, format!("{trip}, {errors}")),
            (None, None) => (Level::Healthy, trip),
        }
    };
    let gateways = gateways.iter().map(|link| GatewayLink {
        from: link.from_gateway.clone(),
        to: link.to_gateway.clone(),
        connections: link.connections,
        round_trip_ms: link.round_trip_ms,
        loss_share: link.loss_share,
        age_ms: link.age_ms,
    });
    ClusterLink {
        from: pair.0.clone(),
        to: pair.1.clone(),
        level,
        text,
        round_trip_ms,
        loss_share,
        rates: traffic.rates,
        relays,
        gateways: gateways.collect(),
    }
}

impl LinkTraffic<'_> {
    /// Reports failing calls, which can occur even if the link loses no packets.
    fn problem(&self) -> Option<(Level, String)> {
        let failing = self.services.iter().filter_map(|(service, calls)| {
            let (level, _) = calls.error_level()?;
            Some((level, service.to_string()))
        });
        let (levels, names): (Vec<Level>, Vec<String>) = failing.unzip();
        let is_all = names.len() == self.services.len();
        let level = match is_all && levels.iter().all(|level| *level == Level::Failing) {
            true => Level::Failing,
            false => Level::Degraded,
        };
        (!names.is_empty()).then(|| (level, format!("calls to {} fail", abbreviate(&names, 2))))
    }
}
