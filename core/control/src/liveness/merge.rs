//! Merges the liveness reports of all control plane nodes.

use std::collections::BTreeMap;

use rialto_types::resource::cluster::{ComponentContact, ContactState, SubscriberStatus};

use super::report::{LivenessReport, SubscriberKey};
use super::starvation;

/// Merges the reports of all nodes. For each component, the node that saw it last wins. Components
/// that have since shut down gracefully are left out.
pub fn merge(reports: &[LivenessReport]) -> LivenessReport {
    let subscribers = reports.iter().flat_map(|report| &report.subscribers);
    let mut subscribers = best_by_key(subscribers, key_of, |status| rank(&status.contact));
    let agents = reports.iter().flat_map(|report| &report.agents);
    let agents = best_by_key(agents, |agent| &agent.cluster, |agent| rank(&agent.contact));
    let heartbeats = reports.iter().flat_map(|report| &report.standings);
    let heartbeats = best_by_key(heartbeats, |beat| &beat.part, |beat| beat.age_ms);
    let left = reports.iter().flat_map(|report| &report.left);
    let mut left = best_by_key(left, |gone| &gone.part, |gone| gone.age_ms);
    // A component that was seen after its shutdown has restarted.
    left.retain(|part, gone| {
        let seen = subscribers.get(part).map(|status| rank(&status.contact));
        seen.is_none_or(|seen| seen >= (true, gone.age_ms))
    });
    subscribers.retain(|part, _| !left.contains_key(part));
    let mut agents: Vec<_> = agents.into_values().cloned().collect();
    for agent in &mut agents {
        agent.health.sort_by(|a, b| a.service.cmp(&b.service));
    }
    let standings: Vec<_> = heartbeats.into_values().cloned().collect();
    starvation::clear_paths(&mut agents, &standings);
    let fleets = reports.iter().flat_map(|report| &report.fleets);
    let fleets = best_by_key(fleets, |it| (&it.cluster, &it.agent), |it| it.age_ms);
    LivenessReport {
        member: None,
        fleets: fleets.into_values().cloned().collect(),
        subscribers: subscribers.into_values().cloned().collect(),
        agents,
        left: left.into_values().cloned().collect(),
        standings,
    }
}

/// Keeps the first item of the smallest rank for each key.
fn best_by_key<'a, T, K: Ord, R: Ord>(
    items: impl Iterator<Item = &'a T>,
    key: impl Fn(&'a T) -> K,
    rank: impl Fn(&T) -> R,
) -> BTreeMap<K, &'a T> {
    let mut all = BTreeMap::new();
    for item in items {
        let best = all.entry(key(item)).or_insert(item);
        if rank(item) < rank(best) {
            *best = item;
        }
    }
    all
}

fn key_of(status: &SubscriberStatus) -> SubscriberKey {
    let SubscriberStatus { cluster, role, id, .. } = status;
    SubscriberKey { cluster: cluster.clone(), role: *role, id: id.clone() }
}

/// Smaller is better: connected components first, then the most recently seen.
fn rank(contact: &ComponentContact) -> (bool, u64) {
    (contact.state != ContactState::Connected, contact.age_ms.unwrap_or(u64::MAX))
}
