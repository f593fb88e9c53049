//! The parts of a service's page that say how its calls end, and why.

use schemars::JsonSchema;
use serde::Serialize;

use super::{Level, Ref};
use crate::id::{ClusterName, ServiceName};
use crate::traffic::{Rates, Series};

/// Something that makes a service's calls fail, or may.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ProbableCause {
    pub level: Level,
    pub text: String,
    /// The evidence, such as a health check's result or the setting that applies.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub detail: Option<String>,
    /// The service, cluster or object to look at next.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subject: Option<Ref>,
    /// The part of this service's page that has more.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub topic: Option<ServiceTopic>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum ServiceTopic {
    Endpoints,
    Callers,
    Routing,
    Policies,
}

/// The calls that ended with one status.
#[derive(Debug, Clone, PartialEq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct StatusLine {
    /// `OK`, `404`, `gRPC 14`, or with a gateway's error code `503 RIA2003`.
    pub label: String,
    /// What the label means.
    pub text: String,
    pub class: StatusClass,
    /// The number of calls in the window for rates, and their share of all calls, 0 to 1.
    pub count: u64,
    pub share: f64,
    /// In the steps of the service's series.
    pub per_second: Vec<Option<f64>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum StatusClass {
    Success,
    Redirect,
    /// The service rejected the request.
    ClientError,
    /// A gateway rejected the request, or its caller cancelled it.
    Refused,
    Error,
}

/// The calls that one backend of a service got.
#[derive(Debug, Clone, PartialEq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BackendTraffic {
    /// Its name in a shift or rollout: that of a service, a subset or a cluster.
    pub name: String,
    /// Absent when unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rates: Option<Rates>,
    pub series: Series,
}

/// A service that this one calls.
#[derive(Debug, Clone, PartialEq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct DependencyLine {
    pub service: ServiceName,
    /// The called service's own health.
    pub level: Level,
    pub text: String,
    /// Only the calls from this service; absent when unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rates: Option<Rates>,
}

/// A ServiceSubset of a service.
#[derive(Debug, Clone, PartialEq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SubsetLine {
    #[serde(rename = "ref")]
    pub subject: Ref,
    /// `KEY=VALUE`, several with commas.
    pub labels: String,
    pub level: Level,
    /// The clusters whose connected agents report endpoints with these labels.
    pub clusters: Vec<SubsetEndpoints>,
    /// Absent when unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rates: Option<Rates>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SubsetEndpoints {
    pub cluster: ClusterName,
    pub healthy: u32,
    pub total: u32,
}

/// A WebAssembly filter that a service's requests pass.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct WasmFilterLine {
    pub name: String,
    pub policy: Ref,
    pub url: String,
    pub sha256: String,
    /// What it may see and call, in words.
    pub settings: Vec<String>,
}
