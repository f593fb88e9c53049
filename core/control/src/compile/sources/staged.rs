//! Compiles the previous versions of objects for the clusters that a staged change has not reached.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use rialto_types::id::ClusterName;

use super::Compilation;
use crate::state::State;

impl Compilation {
    /// What a cluster gets: this compilation, unless a staged change has not reached the cluster.
    pub(super) fn in_force_in(&self, cluster: &ClusterName) -> &Self {
        let Some(own) = self.unreached.get(cluster) else { return self };
        own.get_or_init(|| Self::new(&self.state.in_force_in(cluster), self))
    }
}

pub(super) fn unreached(state: &State) -> BTreeMap<ClusterName, Arc<OnceLock<Compilation>>> {
    let mut by_cluster = BTreeMap::new();
    if state.active_staged_changes().next().is_none() {
        return by_cluster;
    }
    let mut by_changes: BTreeMap<Vec<u64>, Arc<OnceLock<Compilation>>> = BTreeMap::new();
    for cluster in state.clusters() {
        let withheld = state.withheld_from(cluster.name);
        if !withheld.is_empty() {
            by_cluster
                .insert(cluster.name.clone(), by_changes.entry(withheld).or_default().clone());
        }
    }
    by_cluster
}
