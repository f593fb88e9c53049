//! Clusters, with their gateways and DNS proxies.

use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::changes::ChangeLine;
use super::services::ServiceRow;
use super::topology::ClusterLink;
use super::{Level, LevelCounts};
use crate::duration;
use crate::finding::AgentDiagnostics;
use crate::id::{ClusterName, GatewayName, InstanceId, Revision, Role, TrustDomain};
use crate::resource::cluster::{ComponentContact, SubscriberStatus};
use crate::traffic::{Rates, ReportingGap};

/// The query of the cluster list and of a cluster's page.
#[derive(
    Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct ClustersQuery {
    /// The window for rates, 2s to 5m; 30s by default.
    #[serde(skip_serializing_if = "Option::is_none", with = "duration::option")]
    #[schemars(with = "Option<duration::ShortWindow>")]
    pub over: Option<Duration>,
}

#[derive(Debug, Clone, PartialEq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Clusters {
    pub items: Vec<ClusterCard>,
    /// The window for rates.
    pub over_ms: u64,
    pub revision: Revision,
    pub gaps: Vec<ReportingGap>,
}

/// A cluster at a glance.
#[derive(Debug, Clone, PartialEq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ClusterCard {
    pub name: ClusterName,
    pub level: Level,
    /// A one-line summary of its problems or contents.
    pub text: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub region: Option<String>,
    pub drained: bool,
    pub agent: ComponentContact,
    pub gateways: Vec<ComponentSummary>,
    pub dns: Vec<ComponentSummary>,
    /// The processes of its edge gateways.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub edges: Vec<ComponentSummary>,
    /// Its exported services, counted by their health in this cluster.
    pub services: LevelCounts,
    /// The traffic that it serves; absent when unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rates: Option<Rates>,
}

/// A gateway, edge or DNS proxy.
#[derive(Debug, Clone, PartialEq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "PartLine")]
pub struct ComponentSummary {
    pub id: InstanceId,
    pub role: Role,
    /// The Gateway that an edge serves.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gateway: Option<GatewayName>,
    pub level: Level,
    /// What is wrong, or "serves revision 1.42".
    pub text: String,
    pub contact: ComponentContact,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub acked: Option<Revision>,
    /// Whether it serves an outdated revision.
    pub behind: bool,
    /// Why it rejected a newer revision.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refused: Option<String>,
    /// Where other clusters reach it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<String>,
}

/// The details of one cluster.
#[derive(Debug, Clone, PartialEq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ClusterPage {
    pub card: ClusterCard,
    pub trust_domain: TrustDomain,
    /// SHA-256 of the cluster's CA certificate (its trust anchor), in hex.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub anchor_fingerprint: Option<String>,
    /// The diagnostics of its components, worst first; absent until the agent reports.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub examined: Option<AgentDiagnostics>,
    pub subscribers: Vec<SubscriberStatus>,
    pub exports: u32,
    /// Its first few services, aggregated across all clusters.
    pub services: Vec<ServiceRow>,
    pub services_omitted: u32,
    /// The window for rates.
    pub over_ms: u64,
    pub links: Vec<ClusterLink>,
    pub changes: Vec<ChangeLine>,
    pub revision: Revision,
    pub gaps: Vec<ReportingGap>,
    /// The command that drains or undrains it.
    pub drain_command: String,
}
