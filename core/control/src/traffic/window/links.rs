//! The rates of one gateway's links to its peers.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use rialto_types::id::{ClusterName, InstanceId};
use rialto_types::ordered::CollectTree as _;
use rialto_types::traffic::LinkRates;

use super::GatewayWindow;
use crate::saturate::millis;
use crate::traffic::packed::PackedLink;
use crate::traffic::tally::{round_ratio, to_thousandths};

/// Packets sent and lost.
type PacketCounts = (u64, u64);

impl GatewayWindow {
    /// The links of the last report, with their packets during `over`.
    pub(super) fn links(&self, over: Duration) -> Vec<LinkRates> {
        let Some(last) = self.intervals.last() else { return Vec::new() };
        let packets = self.sum_packets(&last.interval.links, over);
        let covered: Duration = self.intervals_within(over).map(|aged| aged.interval.span).sum();
        let rates = |(link, summed): (&PackedLink, Option<PacketCounts>)| {
            let path = &*link.path;
            let (sent, lost) = summed.unwrap_or((link.packets_sent, link.packets_lost));
            let is_up = path.connections > 0;
            LinkRates {
                from: self.gateway.cluster.clone(),
                from_gateway: self.gateway.id.clone(),
                to: path.cluster.clone(),
                to_gateway: path.gateway.clone(),
                connections: path.connections,
                round_trip_ms: is_up.then_some(link.round_trip_us as f64 / 1_000.0),
                loss_share: (sent > 0).then(|| round_ratio((lost as f64 / sent as f64).min(1.0))),
                packets_per_second: to_thousandths(sent as f64 / covered.as_secs_f64().max(0.001)),
                carried: path.carried,
                relay: path.relay.clone(),
                age_ms: millis(last.age),
            }
        };
        last.interval.links.iter().zip(packets).map(rates).collect()
    }

    /// One sum for each of `links`; `None` if no report is that recent.
    fn sum_packets(&self, links: &[PackedLink], over: Duration) -> Vec<Option<PacketCounts>> {
        let places: BTreeMap<_, usize> = links.iter().map(peer).zip(0..).collect_tree();
        let mut sums: Vec<Option<PacketCounts>> = vec![None; links.len()];
        for aged in self.intervals_within(over) {
            for (at, link) in aged.interval.links.iter().enumerate() {
                // A link usually keeps its place from one report to the next.
                let is_same = links.get(at).is_some_and(|it| Arc::ptr_eq(&it.path, &link.path));
                let place = if is_same { Some(&at) } else { places.get(&peer(link)) };
                let Some(place) = place else { continue };
                let (sent, lost) = sums[*place].get_or_insert_default();
                *sent = sent.saturating_add(link.packets_sent);
                *lost = lost.saturating_add(link.packets_lost);
            }
        }
        sums
    }
}

fn peer(link: &PackedLink) -> (&ClusterName, &InstanceId) {
    (&link.path.cluster, &link.path.gateway)
}
