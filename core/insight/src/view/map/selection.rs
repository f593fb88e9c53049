//! The services that a map is about, and the detail at which they fit.

use std::collections::{BTreeMap, BTreeSet};

use rialto_types::id::{ClusterName, Namespace, ServiceName};
use rialto_types::view::Level;
use rialto_types::view::map::{MapDetail, MapQuery};
use rialto_types::view::services::{ServiceInClusterCell, ServiceRow};

use crate::limits;
use crate::view::level::needs_attention;
use crate::view::services::matches_search;
use crate::view::{FederationView, text};

pub(super) struct Selection<'a> {
    pub(super) query: &'a MapQuery,
    /// The selected services, and the clusters in which they are selected.
    services: BTreeMap<&'a ServiceName, (&'a ServiceRow, BTreeSet<&'a ClusterName>)>,
}

impl<'a> Selection<'a> {
    pub(super) fn new(view: &'a FederationView, query: &'a MapQuery) -> Self {
        // The calls to a routed service arrive at its backends.
        let backends = query.service.as_ref().map(|it| view.catalog.compiled.delegates(it));
        let backends = backends.unwrap_or_default();
        let mut services = BTreeMap::new();
        for (name, row) in &view.rows {
            let is_wanted =
                query.service.as_ref().is_none_or(|it| it == name) || backends.contains(name);
            if !is_wanted || !matches_row(row, query) {
                continue;
            }
            let cells = row.clusters.iter().filter(|cell| {
                query.cluster.as_ref().is_none_or(|it| *it == cell.name)
                    && query.level.is_none_or(|it| it == health_in_cluster(row, cell).0)
            });
            let clusters: BTreeSet<&ClusterName> = cells.map(|cell| &cell.name).collect();
            if !clusters.is_empty() {
                services.insert(name, (row, clusters));
            }
        }
        Self { query, services }
    }

    pub(super) fn rows(&self) -> impl Iterator<Item = &'a ServiceRow> {
        self.services.values().map(|(row, _)| *row)
    }

    pub(super) fn has_row(&self, service: &ServiceName) -> bool {
        self.services.contains_key(service)
    }

    pub(super) fn has_service(&self, service: &ServiceName, cluster: &ClusterName) -> bool {
        self.services.get(service).is_some_and(|(_, clusters)| clusters.contains(cluster))
    }

    /// Whether a caller that is not a service is selected. Only its location can tell.
    pub(super) fn has_caller(&self, cluster: &ClusterName, namespace: Option<&Namespace>) -> bool {
        let query = self.query;
        query.service.is_none()
            && query.search.is_empty()
            && query.workspace.is_none()
            && query.level.is_none()
            && query.cluster.as_ref().is_none_or(|it| it == cluster)
            && query.namespace.as_ref().is_none_or(|it| Some(it) == namespace)
    }

    pub(super) fn is_everything(&self) -> bool {
        let MapQuery { detail, over, .. } = *self.query;
        *self.query == MapQuery { detail, over, ..MapQuery::default() }
    }

    /// The finest detail that fits. A step that would show a single box is skipped.
    pub(super) fn detail(&self) -> MapDetail {
        if let Some(detail) = self.query.detail {
            return detail;
        }
        if self.services.is_empty() && self.is_everything() {
            return MapDetail::Clusters;
        }
        let namespaces: BTreeSet<&Namespace> = self.instances().map(|it| it.1).collect();
        let groups: BTreeSet<_> = self.instances().collect();
        if self.instances().count() <= limits::MAP_UNGROUPED_MAX
            || self.query.service.is_some()
            || namespaces.len() == 1
        {
            MapDetail::Services
        } else if groups.len() <= limits::MAP_UNGROUPED_MAX || self.cluster_count() == 1 {
            MapDetail::Namespaces
        } else {
            MapDetail::Clusters
        }
    }

    /// `2,000 services in 50 clusters`
    pub(super) fn sentence(&self) -> String {
        if self.services.is_empty() {
            return "no services".into();
        }
        let services = text::pluralize(self.services.len(), "service", "services");
        format!("{services} in {}", text::pluralize(self.cluster_count(), "cluster", "clusters"))
    }

    /// The location of each selected service in each of its clusters.
    fn instances(&self) -> impl Iterator<Item = (&ClusterName, &Namespace)> {
        self.services.values().flat_map(|(row, clusters)| {
            clusters.iter().map(move |cluster| (*cluster, &row.namespace))
        })
    }

    fn cluster_count(&self) -> usize {
        self.instances().map(|it| it.0).collect::<BTreeSet<_>>().len()
    }
}

fn matches_row(row: &ServiceRow, query: &MapQuery) -> bool {
    query.namespace.as_ref().is_none_or(|it| *it == row.namespace)
        && query.workspace.as_ref().is_none_or(|it| it.matches(row.workspace.as_ref()))
        && matches_search(row, &query.search)
}

/// A service's level in one cluster, and what is wrong there. A problem that no cluster has, such
/// as refused callers, shows in all of them.
pub(super) fn health_in_cluster<'a>(
    row: &'a ServiceRow,
    cell: &'a ServiceInClusterCell,
) -> (Level, Option<&'a str>) {
    let is_of_service =
        needs_attention(row.level) && !row.clusters.iter().any(|it| needs_attention(it.level));
    if is_of_service {
        (row.level, Some(row.text.as_str()))
    } else {
        (cell.level, cell.text.as_deref())
    }
}
