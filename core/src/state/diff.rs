//! Diffs two states to find the snapshot entries that must be recompiled.
//!
//! Clones of a state share unchanged data, so the cost is proportional to the change. Commands do
//! not record the diff; comparing guarantees the same result as a full compilation.

use std::collections::BTreeSet;

use rialto_types::id::{ClusterName, ServiceName};
use rialto_types::map::{Difference, Map};
use rialto_types::object::{Kind, Resource, Spec};
use rialto_types::policy::LimitBy;

use super::cluster::ClusterRecord;
use super::objects::Reference;
use super::policy::service_refs;
use super::{State, cluster_name};

/// The names of what may have changed, including what was deleted.
#[derive(Debug, Default)]
pub(crate) struct StateDiff {
    pub(crate) clusters: BTreeSet<ClusterName>,
    /// Services whose definitions may have changed.
    pub(crate) services: BTreeSet<ServiceName>,
    /// Services whose routes may have changed; the next three fields do the same for policies.
    pub(crate) routes: BTreeSet<ServiceName>,
    pub(crate) failover: BTreeSet<ServiceName>,
    pub(crate) access: BTreeSet<ServiceName>,
    pub(crate) traffic: BTreeSet<ServiceName>,
    /// Whether the namespaces of any workspace may have changed.
    pub(crate) owners: bool,
}

impl State {
    pub(crate) fn diff(&self, before: &Self) -> StateDiff {
        let mut diff = StateDiff::default();
        for Difference { key, before, after } in self.clusters.since(&before.clusters) {
            diff.clusters.insert(key.clone());
            let none = Map::default();
            let services = |record: Option<&ClusterRecord>| {
                record.map_or(none.clone(), |it| it.services.clone())
            };
            let before = services(before);
            let after = services(after);
            diff.services.extend(after.since(&before).into_iter().map(|it| it.key.clone()));
        }
        for resource in self.changed(before, Kind::Cluster) {
            diff.clusters.insert(cluster_name(&resource.metadata.name));
        }
        for resource in self.changed(before, Kind::ServiceExport) {
            let Some(namespace) = resource.metadata.namespace.clone() else { continue };
            diff.services.insert(ServiceName::new(namespace, resource.metadata.name.clone()));
        }
        let routes = Kind::ROUTES.into_iter().flat_map(|kind| self.changed(before, kind));
        diff.routes.extend(routes.flat_map(targets));
        let policies = self.changed(before, Kind::FailoverPolicy);
        diff.failover.extend(policies.flat_map(targets));
        let policies = self.changed(before, Kind::AccessPolicy);
        diff.access.extend(policies.flat_map(targets));
        let policies = self.changed(before, Kind::TrafficPolicy);
        diff.traffic.extend(policies.flat_map(targets));
        for workspace in self.changed(before, Kind::Workspace) {
            diff.owners = true;
            let referrers =
                self.objects.referrers(&Reference::Workspace(workspace.metadata.name.clone()));
            let named: Vec<ServiceName> = referrers.flat_map(targets).collect();
            diff.traffic.extend(named.iter().cloned());
            diff.access.extend(named);
        }
        if diff.owners {
            let by_owner =
                self.resources(Kind::TrafficPolicy).filter(|it| limits_per_workspace(it));
            diff.traffic.extend(by_owner.flat_map(targets));
        }
        diff
    }

    /// The services whose addresses in a cluster may have changed; `None` if all may have.
    pub(crate) fn addresses_since(
        &self,
        before: &Self,
        cluster: &ClusterName,
    ) -> Option<BTreeSet<ServiceName>> {
        let ranges = |state: &Self| {
            state.cluster_spec(cluster).map(|spec| (spec.vip_range, spec.vip_range6))
        };
        let now = self.reported_vips(cluster);
        let then = before.reported_vips(cluster);
        if ranges(self) != ranges(before) || now.is_some() != then.is_some() {
            return None;
        }
        let mut changed = BTreeSet::new();
        if let (Some(now), Some(then)) = (now, then) {
            changed.extend(now.since(then).into_iter().map(|it| it.key.clone()));
        }
        let now = self.vips.get(cluster)?;
        let then = before.vips.get(cluster)?;
        changed.extend(now.since(then).cloned());
        match (self.gateway_ports.get(cluster), before.gateway_ports.get(cluster)) {
            (Some(now), Some(then)) => {
                changed.extend(now.since(then).map(|port| port.service.clone()))
            }
            (None, None) => {}
            (Some(_), None) | (None, Some(_)) => return None,
        }
        Some(changed)
    }

    /// The old and new versions of the changed objects of a kind.
    fn changed<'a>(&'a self, before: &'a Self, kind: Kind) -> impl Iterator<Item = &'a Resource> {
        let changes = self.objects.since(&before.objects, kind);
        changes.flat_map(|(before, after)| before.into_iter().chain(after))
    }
}

/// Whether the policy has a per-workspace rate limit, which depends on all workspaces' namespaces.
fn limits_per_workspace(resource: &Resource) -> bool {
    let Spec::TrafficPolicy(spec) = &resource.spec else { return false };
    spec.limits.iter().any(|limit| limit.each == Some(LimitBy::Workspace))
}

/// The services that an object refers to as parents, targets or backends.
fn targets(resource: &Resource) -> Vec<ServiceName> {
    let Some(namespace) = &resource.metadata.namespace else { return Vec::new() };
    service_refs(&resource.spec, namespace).into_iter().map(|(_, service)| service).collect()
}
