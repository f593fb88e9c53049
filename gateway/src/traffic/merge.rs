//! Merges the workers' traffic reports for one interval.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use crate::limits;
use rialto_types::id::ServiceName;
use rialto_types::traffic::{LinkReport, TrafficCounts, TrafficKey, TrafficRecord, TrafficReport};

/// The result keeps the first report's interval, so consecutive results have no gap between them.
/// `idle_links` are from the last reports of the workers that were not asked.
pub(crate) fn merge(
    reports: Vec<TrafficReport>,
    idle_links: impl Iterator<Item = LinkReport>,
) -> TrafficReport {
    let mut reports = reports.into_iter();
    let mut merged = reports.next().unwrap_or_default();
    let of_link = |link: LinkReport| ((link.cluster.clone(), link.gateway.clone()), link);
    let mut entries: BTreeMap<TrafficKey, TrafficCounts> = BTreeMap::new();
    // Calls to an edge's local Service count for the service of that name.
    let mut add = |TrafficRecord { mut key, counts }| {
        key.service.strip_local();
        key.backend.iter_mut().for_each(ServiceName::strip_local);
        entries.entry(key).or_default().merge(&counts);
    };
    merged.entries.drain(..).for_each(&mut add);
    let mut links: BTreeMap<_, LinkReport> = merged.links.drain(..).map(of_link).collect();
    for report in reports {
        merged.other.merge(&report.other);
        report.entries.into_iter().for_each(&mut add);
        for (key, link) in report.links.into_iter().map(of_link) {
            match links.entry(key) {
                Entry::Occupied(mut known) => merge_link(known.get_mut(), &link),
                Entry::Vacant(slot) => drop(slot.insert(link)),
            }
        }
    }
    for (key, idle) in idle_links.map(of_link) {
        let idle = LinkReport { packets_sent: 0, packets_lost: 0, ..idle };
        match links.entry(key) {
            Entry::Occupied(mut known) => {
                // Its round trip is old, so it counts only if there is no other.
                let round_trip_us =
                    if known.get().connections > 0 { u64::MAX } else { idle.round_trip_us };
                merge_link(known.get_mut(), &LinkReport { round_trip_us, ..idle });
            }
            Entry::Vacant(slot) => drop(slot.insert(idle)),
        }
    }
    merged.entries =
        entries.into_iter().map(|(key, counts)| TrafficRecord { key, counts }).collect();
    if merged.entries.len() > limits::TRAFFIC_ENTRIES_MAX {
        // Keep the entries with the most requests and sum the rest as "other".
        merged.entries.sort_by_key(|entry| std::cmp::Reverse(entry.counts.requests));
        for entry in merged.entries.drain(limits::TRAFFIC_ENTRIES_MAX..) {
            merged.other.merge(&entry.counts);
        }
    }
    merged.links = links.into_values().take(limits::TRAFFIC_LINKS_MAX).collect();
    merged
}

fn merge_link(known: &mut LinkReport, more: &LinkReport) {
    known.connections = known.connections.saturating_add(more.connections);
    known.round_trip_us = known.round_trip_us.min(more.round_trip_us);
    known.packets_sent = known.packets_sent.saturating_add(more.packets_sent);
    known.packets_lost = known.packets_lost.saturating_add(more.packets_lost);
    if known.carried.is_none() || (known.relay.is_some() && more.relay.is_none()) {
        (known.carried, known.relay) = (more.carried, more.relay.clone());
    }
}

#[cfg(test)]
mod tests;
