//! Selects the services in the snapshot of a cluster that imports on demand.
//!
//! Services that routes, mirrors, fallbacks or subsets connect are selected together.
//! A source gateway needs
//! a service's backends, and a destination gateway needs the policies of a backend's parent. Only
//! the imported ones among them get addresses. Authorizers and the upstreams of filters are
//! selected everywhere.

use std::collections::BTreeSet;

use rialto_routing::imports::{call_targets, may_call};
use rialto_types::id::ServiceName;
use rialto_types::resource::cluster::ImportMode;
use rialto_types::snapshot::SnapshotEntry;

use super::Compilation;
use crate::state::ClusterView;

impl Compilation {
    /// Whether the cluster's workloads can resolve the service, if it is exported.
    pub(super) fn is_imported(&self, cluster: &ClusterView<'_>, service: &ServiceName) -> bool {
        let settings = &cluster.spec.imports;
        let is_wanted = || self.state.demand_for(service).is_wanted_by(cluster.name, settings);
        let admits = |name: &ServiceName| match self.access.get(name).map(|it| &*it.entry) {
            Some(SnapshotEntry::Access(entry)) => may_call(entry, cluster.name, cluster.namespaces),
            Some(_) | None => true,
        };
        let is_allowed = || admits(service) && self.subset_of(service).is_none_or(admits);
        cluster.has_namespace(&service.namespace)
            && match settings.mode {
                ImportMode::All => true,
                ImportMode::Allowed => is_allowed() || is_wanted(),
                ImportMode::Requested => is_wanted(),
            }
    }

    /// Whether the cluster's edges need the policies of a service that its snapshot does not have.
    /// An AccessPolicy is sent ahead, so that a new Service is never served without it.
    pub(super) fn edges_need(&self, cluster: &ClusterView<'_>, service: &ServiceName) -> bool {
        let has_policy = || match self.access.get(service).map(|it| &*it.entry) {
            Some(SnapshotEntry::Access(entry)) => {
                !entry.policies.is_empty() || !self.state.policy_boundaries(service).is_empty()
            }
            Some(_) | None => false,
        };
        self.state.covers_edges()
            && cluster.has_namespace(&service.namespace)
            && (self.state.is_held_by(service, cluster.name)
                || (!cluster.spec.imports.is_on_demand() && has_policy()))
    }

    /// The exported services in the cluster's snapshot.
    pub(super) fn selected(&self, cluster: &ClusterView<'_>) -> BTreeSet<ServiceName> {
        let mut selected = match cluster.spec.imports.mode {
            ImportMode::All | ImportMode::Allowed => self.services.keys().cloned().collect(),
            ImportMode::Requested => self.state.import_candidates(cluster.name),
        };
        selected.retain(|it| self.services.contains_key(it) && self.is_imported(cluster, it));
        if cluster.spec.imports.is_on_demand() {
            selected.extend(self.authorizers.keys().cloned());
            selected = self.with_connected(selected);
            selected.retain(|name| cluster.has_namespace(&name.namespace));
        }
        selected
    }

    /// For a cluster that imports on demand: the services whose entries or selection may differ
    /// from those in `before`, given those that have `changed`. Each comes with whether it is
    /// selected now.
    pub(super) fn selection_changes(
        &self,
        before: &Self,
        cluster: &ClusterView<'_>,
        mut changed: BTreeSet<ServiceName>,
    ) -> Vec<(ServiceName, bool)> {
        changed.extend(self.state.changed_demand(&before.state, cluster.name));
        changed.extend(
            self.authorizers.diff_since(&before.authorizers).into_iter().map(|it| it.key.clone()),
        );
        let mut open = self.with_connected(before.with_connected(changed));
        let mut decided = Vec::new();
        while let Some(first) = open.pop_first() {
            let group = self.with_connected(BTreeSet::from([first]));
            let is_imported = |it| self.services.contains_key(it) && self.is_imported(cluster, it);
            let is_selected =
                group.iter().any(|it| is_imported(it) || self.authorizers.contains_key(it));
            for service in group {
                open.remove(&service);
                if cluster.has_namespace(&service.namespace) {
                    decided.push((service, is_selected));
                }
            }
        }
        decided
    }

    /// Adds all services that pass calls to these or get calls from them, directly or not.
    fn with_connected(&self, mut services: BTreeSet<ServiceName>) -> BTreeSet<ServiceName> {
        let mut unvisited: Vec<ServiceName> = services.iter().cloned().collect();
        while let Some(service) = unvisited.pop() {
            let parents = self.parents.get(&service).into_iter().flatten();
            let whole = self.subset_of(&service);
            let mut subsets = self.state.subsets_of(&service);
            subsets.retain(|it| self.subset_of(it).is_some());
            for other in self.targets_of(&service).chain(parents).chain(whole).chain(&subsets) {
                if services.insert(other.clone()) {
                    unvisited.push(other.clone());
                }
            }
        }
        services
    }

    fn subset_of(&self, name: &ServiceName) -> Option<&ServiceName> {
        Some(&self.services.get(name)?.subset.as_ref()?.service)
    }

    fn targets_of(&self, service: &ServiceName) -> impl Iterator<Item = &ServiceName> + use<'_> {
        let route = match self.routes.get(service).map(|it| &*it.entry) {
            Some(SnapshotEntry::Route(route)) => Some(route),
            Some(_) | None => None,
        };
        let traffic = match self.traffic.get(service).map(|it| &*it.entry) {
            Some(SnapshotEntry::Traffic(traffic)) => Some(&**traffic),
            Some(_) | None => None,
        };
        call_targets(route, traffic)
    }

    fn authorizers_of(
        &self,
        service: &ServiceName,
    ) -> impl Iterator<Item = &ServiceName> + use<'_> {
        let named = match self.access.get(service).map(|it| &*it.entry) {
            Some(SnapshotEntry::Access(entry)) => Some(entry),
            Some(_) | None => None,
        };
        named.into_iter().flat_map(|it| it.requirements.called_services())
    }

    pub(super) fn index_authorizers(&mut self, before: &Self) {
        let mut counts = self.authorizers.clone();
        for service in self.access.diff_since(&before.access).into_iter().map(|it| it.key) {
            self.authorizers_of(service).for_each(|it| *counts.get_or_default(it) += 1);
            for authorizer in before.authorizers_of(service) {
                match counts.get_or_default(authorizer) {
                    count @ 2.. => *count -= 1,
                    _ => _ = counts.remove(authorizer),
                }
            }
        }
        self.authorizers = counts;
    }

    /// Updates `parents` for the routes and traffic entries that differ from those in `before`.
    pub(super) fn index_parents(&mut self, before: &Self) {
        let routes = self.routes.diff_since(&before.routes);
        let differences = routes.into_iter().chain(self.traffic.diff_since(&before.traffic));
        let mut parents = self.parents.clone();
        for parent in differences.map(|it| it.key) {
            for target in before.targets_of(parent) {
                let Some(of_target) = parents.get_mut(target) else { continue };
                of_target.remove(parent);
                if of_target.is_empty() {
                    parents.remove(target);
                }
            }
            for target in self.targets_of(parent).filter(|target| *target != parent) {
                parents.get_or_default(target).insert(parent.clone());
            }
        }
        self.parents = parents;
    }
}
