//! The views of the web UI. The server evaluates, aggregates and sorts them.
//!
//! - [`ViewQuery`]: selects a view by its path and parameters
//! - [`overview`], [`services`], [`service`], [`clusters`], [`map`], [`changes`]: responses
//!
//! Ages are in milliseconds at the time of the response. Unknown values are `unknown` or absent,
//! never zero.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::id::{ClusterName, Namespace, ResourceName, ServiceName};
use crate::object::{Key, Kind};

pub mod changes;
pub mod clusters;
pub mod diagnosis;
pub mod map;
pub mod overview;
pub mod service;
pub mod services;
pub mod topology;

/// A health level.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "lowercase")]
pub enum Level {
    Healthy,
    /// Serving, but with unhealthy parts or with errors.
    Degraded,
    /// Not serving.
    Failing,
    /// A service that no cluster exports, and whose calls do not fail.
    Idle,
    /// No component that could report on it is connected.
    Unknown,
    /// Being drained of its traffic.
    Draining,
}

impl Level {
    pub fn as_str(self) -> &'static str {
        match self {
            Level::Healthy => "healthy",
            Level::Degraded => "degraded",
            Level::Failing => "failing",
            Level::Idle => "idle",
            Level::Unknown => "unknown",
            Level::Draining => "draining",
        }
    }
}

/// Counts by health level.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "Proportions")]
pub struct LevelCounts {
    pub healthy: u32,
    pub degraded: u32,
    pub failing: u32,
    pub idle: u32,
    pub unknown: u32,
    pub draining: u32,
}

impl LevelCounts {
    pub fn from_levels(levels: impl IntoIterator<Item = Level>) -> Self {
        let mut proportions = Self::default();
        for level in levels {
            proportions.add(level);
        }
        proportions
    }

    pub fn add(&mut self, level: Level) {
        *match level {
            Level::Healthy => &mut self.healthy,
            Level::Degraded => &mut self.degraded,
            Level::Failing => &mut self.failing,
            Level::Idle => &mut self.idle,
            Level::Unknown => &mut self.unknown,
            Level::Draining => &mut self.draining,
        } += 1;
    }

    pub fn total(&self) -> u32 {
        let Self { healthy, degraded, failing, idle, unknown, draining } = self;
        healthy + degraded + failing + idle + unknown + draining
    }
}

/// A reference to a resource, component or link.
#[derive(
    Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "camelCase")]
pub struct Ref {
    /// A kind of resource, or `Agent`, `Gateway`, `DnsProxy`, `Member`, `Link`, `Check`.
    pub kind: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub namespace: Option<Namespace>,
    pub name: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<ClusterName>,
}

impl Ref {
    pub fn service(service: &ServiceName) -> Self {
        let namespace = Some(service.namespace.clone());
        let kind = Kind::Service.to_string();
        let name = service.name.to_string();
        Self { kind, namespace, name, cluster: None }
    }

    pub fn cluster(cluster: &ClusterName) -> Self {
        let kind = Kind::Cluster.to_string();
        let name = cluster.to_string();
        Self { kind, namespace: None, name, cluster: None }
    }

    pub fn component(kind: &str, name: &str, cluster: Option<&ClusterName>) -> Self {
        let cluster = cluster.cloned();
        Self { kind: kind.into(), namespace: None, name: name.into(), cluster }
    }
}

impl From<&Key> for Ref {
    fn from(key: &Key) -> Self {
        let kind = key.kind.to_string();
        let name = key.name.to_string();
        Self { kind, namespace: key.namespace.clone(), name, cluster: None }
    }
}

/// Selects a view.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum ViewQuery {
    Overview(overview::OverviewQuery),
    Services(services::ServicesQuery),
    Service(ServiceName, service::ServicePageQuery),
    Clusters(clusters::ClustersQuery),
    Cluster(ClusterName, clusters::ClustersQuery),
    Topology(topology::TopologyQuery),
    Map(map::MapQuery),
    Changes(changes::ChangesQuery),
}

/// The response to a [`ViewQuery`].
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(untagged)]
pub enum ViewResponse {
    Overview(Box<overview::Overview>),
    Services(Box<services::ServicesView>),
    Service(Box<service::ServicePage>),
    Clusters(Box<clusters::Clusters>),
    Cluster(Box<clusters::ClusterPage>),
    Topology(Box<topology::Topology>),
    Map(Box<map::MapView>),
    Changes(Box<changes::ChangesView>),
}

/// The workspace that a filter names: `-` stands for services of no workspace.
#[derive(
    Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(try_from = "String", into = "String")]
#[schemars(with = "String", extend("pattern" = "^(-|[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?)$"))]
pub enum WorkspaceFilter {
    None,
    Named(ResourceName),
}

impl WorkspaceFilter {
    pub fn matches(&self, workspace: Option<&ResourceName>) -> bool {
        match self {
            WorkspaceFilter::None => workspace.is_none(),
            WorkspaceFilter::Named(name) => workspace == Some(name),
        }
    }
}

impl TryFrom<String> for WorkspaceFilter {
    type Error = crate::id::Error;
    fn try_from(text: String) -> Result<Self, Self::Error> {
        match text.as_str() {
            "-" => Ok(WorkspaceFilter::None),
            name => Ok(WorkspaceFilter::Named(name.parse()?)),
        }
    }
}

impl From<WorkspaceFilter> for String {
    fn from(filter: WorkspaceFilter) -> String {
        match filter {
            WorkspaceFilter::None => "-".into(),
            WorkspaceFilter::Named(name) => name.to_string(),
        }
    }
}
