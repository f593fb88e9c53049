//! When the services that a cluster imported on demand may expire.

use std::collections::BTreeMap;
use std::time::Instant;

use rialto_control::liveness::LivenessReport;
use rialto_types::id::ClusterName;
use rialto_types::ordered::CollectTree as _;
use rialto_types::resource::cluster::ContactState;

use crate::limits;

/// Tells the leader whose imports may expire. A cluster that could not report its use of them keeps
/// them, until all its components have been back for one lease.
#[derive(Debug, Default)]
pub struct ExpiryGuard {
    connected_since: BTreeMap<ClusterName, Instant>,
}

impl ExpiryGuard {
    /// Returns those of the `overdue` clusters whose imports may expire now.
    pub fn observe(
        &mut self,
        overdue: &[ClusterName],
        liveness: &LivenessReport,
        now: Instant,
    ) -> Vec<ClusterName> {
        let is_connected = |cluster: &&ClusterName| {
            let mut contacts = liveness.subscribers_of(cluster).map(|it| it.contact.state);
            liveness.agent_contact(cluster).state == ContactState::Connected
                && contacts.all(|state| state == ContactState::Connected)
        };
        let since = |cluster| self.connected_since.get(cluster).copied().unwrap_or(now);
        let connected = overdue.iter().filter(is_connected).map(|it| (it.clone(), since(it)));
        self.connected_since = connected.collect_tree();
        let settled = self.connected_since.iter().filter(|(_, it)| **it + limits::LEASE <= now);
        settled.map(|(cluster, _)| cluster.clone()).collect()
    }
}

#[cfg(test)]
mod tests;
