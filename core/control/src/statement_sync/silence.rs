//! Decides when a cluster's statements stop and start to block the changes of other clusters.

use std::collections::BTreeMap;
use std::time::Instant;

use rialto_types::id::ClusterName;

use crate::limits;

/// What the leader knows about the agent of a cluster that has statements.
#[derive(Debug, Clone)]
pub struct AgentObservation {
    pub cluster: ClusterName,
    pub is_connected: bool,
    /// What the replicated state says.
    pub is_silent: bool,
}

/// Counts only what this leader has observed itself without a break, so an election or a restart
/// of the control plane makes no cluster silent.
#[derive(Debug, Default)]
pub struct SilenceTracker {
    term: u64,
    /// Since when liveness has contradicted the state, and what the state said.
    contradicted: BTreeMap<ClusterName, (Instant, bool)>,
}

impl SilenceTracker {
    /// Returns the clusters whose silence is due to change, with the new value. Pass no
    /// observations while liveness is incomplete.
    pub fn observe(
        &mut self,
        term: u64,
        agents: Vec<AgentObservation>,
        now: Instant,
    ) -> Vec<(ClusterName, bool)> {
        let mut previous = std::mem::take(&mut self.contradicted);
        if std::mem::replace(&mut self.term, term) != term {
            previous.clear();
        }
        let mut due = Vec::new();
        for AgentObservation { cluster, is_connected, is_silent } in agents {
            if is_connected != is_silent {
                continue;
            }
            let earlier = previous.get(&cluster).filter(|(_, was_silent)| *was_silent == is_silent);
            let since = earlier.map_or(now, |(since, _)| *since);
            let delay = if is_silent { limits::SILENCE_END_DELAY } else { limits::SILENCE_DELAY };
            if now.saturating_duration_since(since) >= delay {
                due.push((cluster.clone(), !is_silent));
            }
            self.contradicted.insert(cluster, (since, is_silent));
        }
        due
    }
}
