//! The service map: clusters, namespaces or services, and the calls between them.

use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::topology::ClusterLink;
use super::{Level, LevelCounts, Ref, WorkspaceFilter};
use crate::duration;
use crate::id::{ClusterName, Namespace, Revision, ServiceName};
use crate::traffic::{Rates, ReportingGap};

/// Selects services. The map also has their callers and the services that they call.
#[derive(
    Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct MapQuery {
    /// Only services in this cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cluster: Option<ClusterName>,
    /// Only services in this namespace.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub namespace: Option<Namespace>,
    /// Only this service, `NAMESPACE/NAME`, and the backends of its routes and its fallback.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub service: Option<ServiceName>,
    /// Words that must all occur in the namespace, name, workspace or a cluster.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub search: String,
    /// Only services of this workspace; `-` for those of none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub workspace: Option<WorkspaceFilter>,
    /// Only services that have this level in their cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub level: Option<Level>,
    /// By default, the finest detail that fits.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub detail: Option<MapDetail>,
    /// The window for rates, 2s to 5m; 30s by default.
    #[serde(skip_serializing_if = "Option::is_none", with = "duration::option")]
    #[schemars(with = "Option<duration::ShortWindow>")]
    pub over: Option<Duration>,
}

/// What the nodes of the selected services stand for.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "lowercase")]
pub enum MapDetail {
    Clusters,
    Namespaces,
    Services,
}

/// Each list is limited, and has what is failing first.
#[derive(Debug, Clone, PartialEq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MapView {
    pub detail: MapDetail,
    /// What is selected, in one line.
    pub sentence: String,
    /// The clusters of the nodes, by name; without a filter, every cluster.
    pub clusters: Vec<MapCluster>,
    pub nodes: Vec<MapNode>,
    /// Nodes of selected services that were left out.
    pub nodes_omitted: u32,
    /// Calls; with the detail `clusters`, the links between clusters.
    pub edges: Vec<MapEdge>,
    pub edges_omitted: u32,
    /// The links between `clusters`.
    pub links: Vec<ClusterLink>,
    pub links_omitted: u32,
    /// The clusters, links and selected services that need attention.
    pub problems: Vec<MapProblem>,
    pub problems_omitted: u32,
    /// The window for rates.
    pub over_ms: u64,
    pub revision: Revision,
    pub gaps: Vec<ReportingGap>,
}

#[derive(Debug, Clone, PartialEq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MapCluster {
    pub name: ClusterName,
    pub level: Level,
    pub text: String,
}

/// A cluster, or something in one cluster.
#[derive(Debug, Clone, PartialEq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MapNode {
    /// Unique in the map, such as `service:east/books/reviews`.
    pub id: String,
    pub kind: MapNodeKind,
    pub cluster: ClusterName,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub namespace: Option<Namespace>,
    /// The name of a service, a Gateway, or a workload's service account.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// It is not selected, but calls what is selected or is called by it.
    pub is_neighbour: bool,
    /// Absent for callers whose health Rialto does not track.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub level: Option<Level>,
    /// What is wrong, if something is.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub text: Option<String>,
    /// Its services, counted by their health in this cluster.
    pub services: LevelCounts,
    /// The calls that it serves or, without services, that it makes; absent when unknown.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rates: Option<Rates>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum MapNodeKind {
    Cluster,
    Namespace,
    Service,
    /// An edge gateway.
    Gateway,
    /// A caller whose service account is not named after a service of its cluster.
    Workload,
    /// The other callers of a cluster, such as those without an identity.
    Callers,
}

#[derive(Debug, Clone, PartialEq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MapEdge {
    /// The `id` of a node.
    pub from: String,
    pub to: String,
    /// `idle` if all calls are refused, and the service does not need attention for that.
    pub level: Level,
    pub text: String,
    /// Absent when unknown.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rates: Option<Rates>,
}

#[derive(Debug, Clone, PartialEq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MapProblem {
    /// A `Cluster`, a `Service`, or a `Link`, whose `cluster` is its source.
    pub subject: Ref,
    pub level: Level,
    pub text: String,
}
