//! One service: where it lives, where its traffic goes, who may call it and who does.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::changes::ChangeLine;
use super::diagnosis::{
    BackendTraffic, DependencyLine, ProbableCause, StatusLine, SubsetLine, WasmFilterLine,
};
use super::services::ServiceRow;
use super::{Level, Ref};
use crate::duration;
use crate::error::Code;
use crate::id::{ClusterName, ResourceName, Revision, ServiceName, SpiffeId, Timestamp};
use crate::local_rules::LocalRules;
use crate::resource::direct_access::DirectAccessByCluster;
use crate::resource::owner::Owner;
use crate::resource::policy::AccessAction;
use crate::traffic::{Rates, ReportingGap, Series};

/// Selects the source cluster and time window.
#[derive(
    Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct ServicePageQuery {
    /// Only calls from this cluster, and its failover order; all by default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cluster: Option<ClusterName>,
    /// The window for rates and series, 2s to 5m. By default 30s for rates and 5m for series.
    #[serde(skip_serializing_if = "Option::is_none", with = "duration::option")]
    #[schemars(with = "Option<duration::ShortWindow>")]
    pub over: Option<Duration>,
}

#[derive(Debug, Clone, PartialEq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ServicePage {
    pub row: ServiceRow,
    /// Milliseconds at its current level, as observed by this control plane node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub since_ms: Option<u64>,
    /// The clusters where it is unhealthy, and why.
    #[serde(default)]
    pub reasons: Vec<HealthReason>,
    /// What makes its calls fail, or may, from the infrastructure up to the statuses.
    pub causes: Vec<ProbableCause>,
    /// The one of `changes` that was made just before it became unhealthy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub suspect_change: Option<Revision>,
    pub dns_name: String,
    /// Its other names, from ServiceAliases.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub aliases: Vec<crate::id::Hostname>,
    /// The server outside the federation that it leads to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub external_host: Option<crate::id::Hostname>,
    pub virtual_ips: Vec<ClusterVirtualIps>,
    pub endpoints: Vec<EndpointsLine>,
    /// Absent unless the service is headless. Endpoints of other services stay in their cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub headless: Option<HeadlessView>,
    /// Absent unless an export sets `endpointIps` or `disableFailover`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stateful: Option<crate::resource::stateful::StatefulStatus>,
    /// Whether calls can bypass the gateways, by cluster. Absent without an ALLOW policy or
    /// `directAccess: Deny`.
    #[serde(default, skip_serializing_if = "DirectAccessByCluster::is_empty")]
    pub direct_access: DirectAccessByCluster,
    /// Its BackendTLSPolicies and the edges' routes to it, as the connected agents report them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub local_rules: BTreeMap<ClusterName, LocalRules>,
    pub routes: Vec<RouteView>,
    pub subsets: Vec<SubsetLine>,
    /// In the order in which requests pass them.
    pub filters: Vec<WasmFilterLine>,
    /// Absent if `shift` cannot act on it: several rules without a match, or several routes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shift: Option<ShiftView>,
    pub failover: FailoverView,
    /// Each section of its merged TrafficPolicies, including those left at their default.
    #[serde(default)]
    pub policies: Vec<EffectivePolicy>,
    /// Active injected faults, in evaluation order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub faults: Vec<FaultLine>,
    /// Sorted by requests, descending.
    pub callers: Vec<CallerLine>,
    /// The services that are called under a service account with its name, or a backend's.
    pub dependencies: Vec<DependencyLine>,
    /// Rejected calls and their reasons, most frequent first.
    pub refusals: Vec<RefusalLine>,
    pub access: AccessView,
    pub traffic: ServiceTraffic,
    /// Its ports that other clusters cannot reach, and why.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub not_carried: Vec<String>,
    /// What is wrong with its definition, across clusters.
    pub conflicts: Vec<String>,
    /// The newest changes to it, its backends and its Guardrails, and drains of its clusters.
    pub changes: Vec<ChangeLine>,
    pub revision: Revision,
    pub gaps: Vec<ReportingGap>,
}

/// One section of the traffic policy that gateways apply to a service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct EffectivePolicy {
    /// The section's field in a TrafficPolicy, such as `breaker`.
    pub field: String,
    /// The section's name for display, such as `Circuit breaker`.
    pub title: String,
    /// The object that sets it; absent for the default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<Ref>,
    /// The settings in words; empty if the feature is off.
    pub settings: Vec<String>,
}

/// An injected fault.
#[derive(Debug, Clone, PartialEq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct FaultLine {
    /// The fault and the callers that it affects.
    pub text: String,
    pub policy: Ref,
    pub until: Timestamp,
    /// The time remaining, by the control plane's clock.
    pub left_ms: u64,
}

/// What is wrong with a service in one cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "Reason")]
pub struct HealthReason {
    pub cluster: ClusterName,
    pub level: Level,
    pub text: String,
    /// Milliseconds at this level in that cluster, as observed by this control plane node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub since_ms: Option<u64>,
    /// The health check results of its endpoints, with their addresses; absent if not reported.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub why: Option<String>,
}

/// The addresses by which one cluster reaches the service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "VirtualIps")]
pub struct ClusterVirtualIps {
    pub cluster: ClusterName,
    pub addresses: Vec<IpAddr>,
}

/// A port of the service in one cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct EndpointsLine {
    pub cluster: ClusterName,
    pub port: u16,
    pub level: Level,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub healthy: Option<u32>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub total: Option<u32>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub age_ms: Option<u64>,
    pub exported: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub exported_by: Option<Owner>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin: Option<crate::resource::service::ServiceOrigin>,
    /// Why the agent cannot read that source. The endpoints are then the last known ones.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source_problem: Option<String>,
}

/// The ready endpoints of a headless service, in the clusters that export it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HeadlessView {
    /// The number of endpoints, including those that are not listed.
    pub total: usize,
    /// The first endpoints, ordered by cluster and hostname.
    pub endpoints: Vec<HeadlessEndpointLine>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HeadlessEndpointLine {
    pub cluster: ClusterName,
    /// The name that resolves to this endpoint.
    pub dns_name: String,
    pub address: IpAddr,
}

/// One rule of a route, in the order in which they are tried.
#[derive(Debug, Clone, PartialEq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RouteView {
    /// The rule, as `HTTPRoute books/reviews rule 0`; absent for a service without a route.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<String>,
    /// The rule's matches; empty matches everything.
    pub matches: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub port: Option<u16>,
    /// The rule's timeouts, retries and filters, in words.
    pub settings: Vec<String>,
    pub backends: Vec<BackendView>,
}

#[derive(Debug, Clone, PartialEq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BackendView {
    pub service: ServiceName,
    /// Set if the name is that of a ServiceSubset.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subset: Option<Ref>,
    /// The cluster that serves this share, if the route names one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<ClusterName>,
    pub weight: u32,
    /// Its share of the rule's traffic, 0 to 1.
    pub share: f64,
    pub level: Level,
    /// The service's calls that went to this backend, by any rule: gateways do not count by rule.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rates: Option<Rates>,
}

/// The weights that `shift` changes.
#[derive(Debug, Clone, PartialEq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ShiftView {
    pub backends: Vec<ShiftBackend>,
    /// The clusters between which its traffic can be divided instead; empty if it cannot. Where
    /// nothing divides it yet, all have the same weight.
    #[serde(default)]
    pub clusters: Vec<ShiftBackend>,
    /// Whether the backends are these clusters.
    #[serde(default)]
    pub by_cluster: bool,
    /// The command that sets the current weights.
    pub command: String,
}

#[derive(Debug, Clone, PartialEq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ShiftBackend {
    pub name: ResourceName,
    pub weight: u32,
    pub share: f64,
}

/// Which clusters serve it, in which order.
#[derive(Debug, Clone, PartialEq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct FailoverView {
    /// The policy in effect; absent for the default order.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub policy: Option<Ref>,
    /// One per cluster whose workloads can call it.
    pub per_cluster: Vec<FailoverFrom>,
}

#[derive(Debug, Clone, PartialEq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct FailoverFrom {
    pub from: ClusterName,
    pub order: Vec<FailoverStep>,
}

/// A cluster that may serve, best first.
#[derive(Debug, Clone, PartialEq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct FailoverStep {
    pub cluster: ClusterName,
    pub level: Level,
    /// Why it has this rank.
    pub why: String,
    /// Its share of the calls, 0 to 1, as estimated by the control plane.
    pub share: f64,
}

/// A caller of the service.
#[derive(Debug, Clone, PartialEq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct CallerLine {
    /// Absent if the agent does not know the caller.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub identity: Option<SpiffeId>,
    /// The caller's cluster.
    pub cluster: ClusterName,
    /// The cluster that served the calls; absent if none did.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub destination: Option<ClusterName>,
    /// Absent when unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rates: Option<Rates>,
    pub text: String,
}

/// Calls that were refused for one reason.
#[derive(Debug, Clone, PartialEq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RefusalLine {
    /// Absent if the agent does not know the caller.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub identity: Option<SpiffeId>,
    /// The caller's cluster.
    pub cluster: ClusterName,
    pub code: Code,
    /// A description of the code.
    pub reason: String,
    /// The number of calls in the window.
    pub count: u64,
    pub per_second: f64,
    pub text: String,
}

/// Who may call it.
#[derive(Debug, Clone, PartialEq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AccessView {
    /// Whether no ALLOW policy restricts callers.
    pub open: bool,
    pub policies: Vec<PolicyView>,
    /// A one-line summary.
    pub text: String,
}

#[derive(Debug, Clone, PartialEq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PolicyView {
    #[serde(rename = "ref")]
    pub subject: Ref,
    pub action: AccessAction,
    /// Whether the policy is in audit mode: gateways only count and log what it would deny.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub audit: bool,
    /// One line per rule. The policy matches if any rule matches.
    pub rules: Vec<String>,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ServiceTraffic {
    /// Absent when unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub now: Option<Rates>,
    /// The window for rates.
    pub over_ms: u64,
    pub series: Series,
    /// Sorted by requests, descending.
    pub flows: Vec<ServiceFlow>,
    /// The most frequent statuses in the series, and the rest by class.
    pub statuses: Vec<StatusLine>,
    /// The busiest backends in the series, by name; empty unless there are several.
    pub backends: Vec<BackendTraffic>,
}

/// The service's traffic from one cluster to another.
#[derive(Debug, Clone, PartialEq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ServiceFlow {
    pub from: ClusterName,
    /// Absent if no cluster served it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<ClusterName>,
    /// Absent when unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rates: Option<Rates>,
}
