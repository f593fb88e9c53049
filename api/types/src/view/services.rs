//! The service list: search, filters, sorting and pagination.

use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Level, LevelCounts, WorkspaceFilter};
use crate::duration;
use crate::id::{ClusterName, Namespace, ResourceName, Revision};
use crate::traffic::{Rates, ReportingGap};

/// Which services, in which order.
#[derive(
    Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct ServicesQuery {
    /// Words that must all occur in the namespace, name, workspace or a cluster.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub search: String,
    /// Only services that this cluster has.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cluster: Option<ClusterName>,
    /// Only services of this workspace; `-` for those of none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub workspace: Option<WorkspaceFilter>,
    /// Only services of this level.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub health: Option<Level>,
    pub sort: Sort,
    /// Items of one page, 1 to 500; 100 by default.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 500))]
    pub limit: Option<usize>,
    /// The window for rates, 2s to 5m; 30s by default.
    #[serde(skip_serializing_if = "Option::is_none", with = "duration::option")]
    #[schemars(with = "Option<duration::ShortWindow>")]
    pub over: Option<Duration>,
    /// The `continue` value of the previous page.
    #[serde(rename = "continue", skip_serializing_if = "Option::is_none")]
    pub continue_token: Option<String>,
}

#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "lowercase")]
pub enum Sort {
    #[default]
    Name,
    /// The most errors first.
    Errors,
    /// The most requests first.
    Requests,
    /// The worst first.
    Health,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "Services")]
pub struct ServicesView {
    pub items: Vec<ServiceRow>,
    /// The number of services in the federation.
    pub total: u32,
    /// The number of services that match the query.
    pub matched: u32,
    /// Pass this as `continue` to get the next page.
    #[serde(rename = "continue", default, skip_serializing_if = "Option::is_none")]
    pub continue_token: Option<String>,
    pub facets: Facets,
    /// The window for rates.
    pub over_ms: u64,
    pub revision: Revision,
    pub gaps: Vec<ReportingGap>,
}

/// How many services each filter would leave, with the search and the other filters as they are.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Facets {
    pub clusters: Vec<Facet>,
    /// `-` stands for services of no workspace.
    pub workspaces: Vec<Facet>,
    pub levels: LevelCounts,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Facet {
    pub name: String,
    pub count: u32,
}

/// A service in one line.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ServiceRow {
    pub namespace: Namespace,
    pub name: ResourceName,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub workspace: Option<ResourceName>,
    pub level: Level,
    /// Why, in a few words.
    pub text: String,
    /// Present if too many of its requests failed in the last 30 seconds: how many, and where.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failing_requests: Option<String>,
    /// Present if callers that it has served are now refused: who, and why.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refused_callers: Option<String>,
    /// The clusters that have it.
    pub clusters: Vec<ServiceInClusterCell>,
    /// `9080/http`, several with commas.
    pub ports: String,
    /// Its traffic as the dialled service or as a route backend, whichever is larger; absent when
    /// unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rates: Option<Rates>,
    /// The share of its requests that leave their cluster, 0 to 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub remote_share: Option<f64>,
}

/// A service as one cluster has it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ServiceInClusterCell {
    pub name: ClusterName,
    pub level: Level,
    /// What is wrong there, if something is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub text: Option<String>,
    pub exported: bool,
    /// Healthy endpoints, as last reported by the cluster's agent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub healthy: Option<u32>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub total: Option<u32>,
    /// The age of that report.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub age_ms: Option<u64>,
}
