//! Withdraws what gateways report about a path while one of its ends is starved of CPU. A gateway
//! cannot tell a slow peer from a slow network, but the control plane knows both ends.

use std::collections::BTreeSet;

use rialto_types::finding::{Finding, PathEnds};
use rialto_types::id::Role;

use super::report::{AgentReport, HeartbeatStatus, SubscriberKey};

pub(super) fn clear_paths(agents: &mut [AgentReport], heartbeats: &[HeartbeatStatus]) {
    let starved = heartbeats.iter().filter(|it| it.starved_for().is_some()).map(|it| &it.part);
    let starved: Vec<&SubscriberKey> =
        starved.filter(|it| matches!(it.role, Role::Gateway | Role::Edge)).collect();
    if starved.is_empty() {
        return;
    }
    // A finding names only the peers' clusters.
    let clusters: BTreeSet<&str> = starved.iter().map(|it| it.cluster.as_str()).collect();
    for AgentReport { cluster, examined, .. } in agents {
        let keep = |finding: &mut Finding| {
            let Some(mut ends) = PathEnds::of_slow_path(finding) else { return true };
            let before = ends.to_string();
            ends.clusters.retain(|it| !clusters.contains(it));
            let is_own =
                |it: &&SubscriberKey| it.cluster == *cluster && it.id.as_str() == ends.gateway;
            let stays = !ends.clusters.is_empty() && !starved.iter().any(is_own);
            finding.text = finding.text.replacen(&before, &ends.to_string(), 1);
            stays
        };
        if let Some(examined) = examined {
            examined.findings.retain_mut(keep);
        }
    }
}
