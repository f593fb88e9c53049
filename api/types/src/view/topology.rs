//! The topology map: clusters, their services or workspaces, calls, and links between clusters.

use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Level, LevelCounts, WorkspaceFilter};
use crate::duration;
use crate::id::{ClusterName, GatewayName, InstanceId, Namespace, ResourceName, Revision};
use crate::traffic::{Rates, ReportingGap};

/// What to draw.
#[derive(
    Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct TopologyQuery {
    /// Words that must all occur in the namespace, name, workspace or a cluster.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub search: String,
    /// Only services of this workspace; `-` for those of none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub workspace: Option<WorkspaceFilter>,
    /// Only services that this cluster has.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cluster: Option<ClusterName>,
    /// Only services of this level.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub level: Option<Level>,
    pub group: Grouping,
    /// The window for rates, 2s to 5m; 30s by default.
    #[serde(skip_serializing_if = "Option::is_none", with = "duration::option")]
    #[schemars(with = "Option<duration::ShortWindow>")]
    pub over: Option<Duration>,
}

#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "lowercase")]
pub enum Grouping {
    /// Groups by workspace if too many services match to show individually.
    #[default]
    Auto,
    Workspace,
    /// Individual services, up to a limit.
    None,
}

#[derive(Debug, Clone, PartialEq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Topology {
    pub grouped: bool,
    /// What is drawn, in one line, with what was left out.
    pub sentence: String,
    pub clusters: Vec<TopologyCluster>,
    pub edges: Vec<TopologyEdge>,
    /// How many edges were left out of the list.
    pub edges_omitted: u32,
    pub links: Vec<ClusterLink>,
    /// The window for rates.
    pub over_ms: u64,
    pub revision: Revision,
    pub gaps: Vec<ReportingGap>,
}

#[derive(Debug, Clone, PartialEq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TopologyCluster {
    pub name: ClusterName,
    pub level: Level,
    pub text: String,
    pub services: LevelCounts,
    pub nodes: Vec<TopologyNode>,
}

#[derive(Debug, Clone, PartialEq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TopologyNode {
    /// `east/books/reviews`, `east/@WORKSPACE`, `east/@-` for services of no workspace.
    pub id: String,
    pub label: String,
    pub kind: NodeKind,
    /// Set for an edge gateway, whose `kind` is `service` and whose `rates` are those of its calls.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gateway: Option<GatewayName>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub namespace: Option<Namespace>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<ResourceName>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub workspace: Option<ResourceName>,
    /// For a group, the most common level of its services.
    pub level: Level,
    /// Its services, counted by their health in this cluster.
    pub services: LevelCounts,
    /// The traffic that it serves; absent when unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rates: Option<Rates>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum NodeKind {
    Service,
    Workspace,
}

#[derive(Debug, Clone, PartialEq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TopologyEdge {
    /// The node of the caller's own service, or its cluster where that is not known.
    pub from: String,
    pub to: String,
    pub from_cluster: ClusterName,
    pub to_cluster: ClusterName,
    pub level: Level,
    /// Absent when unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rates: Option<Rates>,
    pub text: String,
}

/// The link from one cluster to another, as measured by its gateways.
#[derive(Debug, Clone, PartialEq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "Link")]
pub struct ClusterLink {
    pub from: ClusterName,
    pub to: ClusterName,
    pub level: Level,
    pub text: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub round_trip_ms: Option<f64>,
    /// Packets lost of packets sent, 0 to 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub loss_share: Option<f64>,
    /// Traffic from workloads in `from` to services in `to`; absent when unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rates: Option<Rates>,
    /// The clusters that relay it, if none of its gateways are connected directly.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub relays: Vec<ClusterName>,
    pub gateways: Vec<GatewayLink>,
}

#[derive(Debug, Clone, PartialEq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct GatewayLink {
    pub from: InstanceId,
    pub to: InstanceId,
    pub connections: u32,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub round_trip_ms: Option<f64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub loss_share: Option<f64>,
    pub age_ms: u64,
}
