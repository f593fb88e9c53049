//! The health of subsets, which have no row among the services.

use std::collections::BTreeMap;

use rialto_control::liveness::AgentReport;
use rialto_control::state::State;
use rialto_types::id::{ClusterName, ServiceName};
use rialto_types::object::Kind;
use rialto_types::ordered::CollectTree as _;
use rialto_types::view::Level;

/// For each subset, whether each cluster that reports it has a healthy endpoint.
#[derive(Debug, Clone, Default)]
pub(crate) struct SubsetHealth(BTreeMap<ServiceName, BTreeMap<ClusterName, bool>>);

impl SubsetHealth {
    pub(crate) fn new(state: &State, agents: &[AgentReport]) -> Self {
        let names = state.resources(Kind::ServiceSubset).filter_map(|it| {
            Some(ServiceName::new(it.metadata.namespace.clone()?, it.metadata.name.clone()))
        });
        let served = names.filter(|it| state.subset(it).is_some() && state.is_exported(it));
        let mut all: BTreeMap<_, BTreeMap<_, _>> =
            served.map(|it| (it, BTreeMap::new())).collect_tree();
        for agent in agents.iter().take(if all.is_empty() { 0 } else { usize::MAX }) {
            for summary in &agent.health {
                if let Some(clusters) = all.get_mut(&summary.service) {
                    *clusters.entry(agent.cluster.clone()).or_default() |= summary.healthy > 0;
                }
            }
        }
        Self(all)
    }

    /// The subsets whose only healthy endpoints outside drained clusters are in this one.
    fn confined_to(&self, state: &State, cluster: &ClusterName) -> Vec<ServiceName> {
        let takes_over = |(other, is_healthy): (&ClusterName, &bool)| {
            *is_healthy
                && other != cluster
                && state.cluster_spec(other).is_some_and(|it| !it.drained)
        };
        let confined = self.0.iter().filter(|(_, clusters)| {
            clusters.get(cluster) == Some(&true) && !clusters.iter().any(takes_over)
        });
        confined.map(|(name, _)| name.clone()).collect()
    }

    /// In one cluster, or in any. `None` if no gateway serves a subset of this name.
    pub(crate) fn level(&self, name: &ServiceName, cluster: Option<&ClusterName>) -> Option<Level> {
        let reports = self.0.get(name)?.iter().filter(|it| cluster.is_none_or(|own| own == it.0));
        Some(match reports.map(|(_, is_healthy)| *is_healthy).max() {
            Some(true) => Level::Healthy,
            Some(false) => Level::Failing,
            None => Level::Unknown,
        })
    }
}

/// The subsets that a cluster goes on serving while it is drained.
pub fn subsets_confined_to(
    state: &State,
    agents: &[AgentReport],
    cluster: &ClusterName,
) -> Vec<ServiceName> {
    SubsetHealth::new(state, agents).confined_to(state, cluster)
}
