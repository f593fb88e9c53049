//! Which namespaces a cluster may export.
//!
//! A cluster may export anything until a RoleBinding gives its agent `write ServiceExport`. From
//! then on, what it reports outside its grants is stored but ignored. A changed grant therefore
//! needs no new report.

use std::collections::{BTreeMap, BTreeSet};

use rialto_types::id::{ClusterName, Namespace, ServiceName};
use rialto_types::object::{Key, Kind, Permission, Spec};
use rialto_types::ordered::CollectTree as _;
use rialto_types::rbac::{Location, Scope, Subject, Verb};
use rialto_types::resource::spec::Reference;

use crate::state::error::abbreviate;
use crate::state::{Effect, State, covers, role_permissions, service_key};

/// The reported services that no grant covers, each with the cluster that has it.
pub(crate) type Ungranted = BTreeSet<(ClusterName, ServiceName)>;

/// For each cluster that has grants, the namespaces of its services that they do not cover.
pub(crate) type BarredNamespaces = BTreeMap<ClusterName, BTreeSet<Namespace>>;

impl State {
    /// The scopes in which a cluster's agent is granted exports; empty if it is not restricted.
    fn export_scopes(&self, cluster: &ClusterName) -> Vec<&Scope> {
        self.agent_scopes(cluster, Kind::ServiceExport)
    }

    /// The scopes in which RoleBindings let a cluster's agent write this kind.
    pub(crate) fn agent_scopes(&self, cluster: &ClusterName, kind: Kind) -> Vec<&Scope> {
        let write = Permission::new(Verb::Write, kind);
        let bindings = self.referrers(&Reference::Subject(Subject::Agent(cluster.clone())));
        let scopes = bindings.filter_map(|resource| {
            let Spec::RoleBinding(binding) = &resource.spec else { return None };
            role_permissions(self, &binding.role)?.contains(&write).then_some(&binding.scope)
        });
        scopes.collect()
    }

    /// Whether bindings of its agent limit where the cluster may export.
    pub fn has_export_grants(&self, cluster: &ClusterName) -> bool {
        match &self.barred {
            Some(barred) => barred.contains_key(cluster),
            None => !self.export_scopes(cluster).is_empty(),
        }
    }

    /// Whether a cluster may export the services that it has in a namespace.
    pub(crate) fn may_export(&self, cluster: &ClusterName, namespace: &Namespace) -> bool {
        if let Some(barred) = &self.barred {
            return barred.get(cluster).is_none_or(|barred| !barred.contains(namespace));
        }
        let scopes = self.export_scopes(cluster);
        let covers_it =
            |scope: &&Scope| covers(self, scope, &Location::Namespace(namespace.clone()));
        scopes.is_empty() || scopes.iter().any(covers_it)
    }

    /// The namespaces in which a cluster would export a service if a grant covered them.
    pub fn refused_namespaces(&self, cluster: &ClusterName) -> BTreeSet<&Namespace> {
        let record = self.clusters.get(cluster).filter(|_| self.has_export_grants(cluster));
        let services = || record.into_iter().flat_map(|record| record.services.keys());
        let mut barred: BTreeSet<&Namespace> = services().map(|it| &it.namespace).collect_tree();
        barred.retain(|namespace| !self.may_export(cluster, namespace));
        let outside = services().filter(|service| barred.contains(&service.namespace));
        let refused = outside.filter(|service| self.refused_exports(service).contains(cluster));
        refused.map(|service| &service.namespace).collect_tree()
    }

    /// What this state's grants say about the clusters and services of `copy`.
    pub(crate) fn barred_in(&self, copy: &Self) -> BarredNamespaces {
        let restricted = copy.clusters.iter().filter(|(name, _)| self.has_export_grants(name));
        let barred = restricted.map(|(cluster, record)| {
            let used: BTreeSet<&Namespace> =
                record.services.keys().map(|it| &it.namespace).collect_tree();
            let barred = used.into_iter().filter(|it| !self.may_export(cluster, it));
            (cluster.clone(), barred.cloned().collect_tree())
        });
        barred.collect_tree()
    }

    pub(crate) fn ungranted(&self) -> Ungranted {
        let mut ungranted = Ungranted::new();
        for (cluster, barred) in self.barred_in(self) {
            let services =
                self.clusters.get(&cluster).into_iter().flat_map(|it| it.services.keys());
            let outside = services.filter(|service| barred.contains(&service.namespace));
            ungranted.extend(outside.map(|service| (cluster.clone(), service.clone())));
        }
        ungranted
    }

    /// Call before an object is written or deleted, and pass the result to `mark_grants_changed`.
    /// `None` if the object has no bearing on grants.
    pub(crate) fn ungranted_before(&self, key: &Key) -> Option<Ungranted> {
        matches!(key.kind, Kind::RoleBinding | Kind::Role | Kind::Workspace)
            .then(|| self.ungranted())
    }

    /// Marks the services that gained or lost a cluster, and warns of the exports that end.
    pub(in crate::state) fn mark_grants_changed(
        &self,
        before: Option<Ungranted>,
        effect: &mut Effect,
    ) {
        let Some(before) = before else { return };
        let mut ended: BTreeMap<&ClusterName, Vec<&ServiceName>> = BTreeMap::new();
        let after = self.ungranted();
        for (cluster, service) in after.symmetric_difference(&before) {
            effect.touched.insert(service_key(service.clone()));
            effect.services.insert(service.clone());
            if self.refused_exports(service).contains(cluster) {
                ended.entry(cluster).or_default().push(service);
            }
        }
        effect.warnings.extend(ended.into_iter().map(|(cluster, services)| {
            let services = abbreviate(&services);
            format!("cluster {cluster} stops exporting {services}, which no grant of it covers")
        }));
    }
}
