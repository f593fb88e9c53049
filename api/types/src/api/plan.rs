//! Predictions: what a change, or the loss of clusters, would do to the observed traffic.
//!
//! `POST /api/v1/plan` takes a [`PlanRequest`] and returns a [`Plan`]. `POST /api/v1/rehearsal`
//! takes a [`RehearsalRequest`] and returns a [`Rehearsal`]. Neither changes anything.

use std::collections::BTreeSet;
use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::api::WriteOutcome;
use crate::api::access_review::AccessGain;
use crate::duration;
use crate::error::Code;
use crate::id::{ClusterName, Revision, ServiceName, SpiffeId, Timestamp};
use crate::object::{Document, Key};
use crate::ordered::CollectTree as _;
use crate::traffic::ReportingGap;

/// A change to predict. The documents are applied in order, then the keys are deleted in order.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct PlanRequest {
    /// Objects to create or replace.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub apply: Vec<Document>,
    /// Objects to delete.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub delete: Vec<Key>,
    /// The window of observed traffic, 2s to 5m; 30s by default.
    #[serde(skip_serializing_if = "Option::is_none", with = "duration::option")]
    #[schemars(with = "Option<duration::ShortWindow>")]
    pub over: Option<Duration>,
}

/// An outage to predict.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RehearsalRequest {
    /// The clusters that fail, with their gateways, endpoints and callers.
    pub lose: Vec<ClusterName>,
    /// The window of observed traffic, 2s to 5m; 30s by default.
    #[serde(default, skip_serializing_if = "Option::is_none", with = "duration::option")]
    #[schemars(with = "Option<duration::ShortWindow>")]
    pub over: Option<Duration>,
}

/// What a change would do.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Plan {
    /// The revision that was read.
    pub revision: Revision,
    /// One for each document and key of the request, in order.
    pub objects: Vec<PlannedObject>,
    pub impact: Impact,
}

/// What a change would do to one object.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PlannedObject {
    pub key: Key,
    pub outcome: WriteOutcome,
    /// What changes, as a unified diff of YAML; empty if nothing does.
    pub diff: String,
    /// Valid but suspicious configuration, once the whole change is applied.
    pub warnings: Vec<String>,
}

/// What the loss of clusters would do.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Rehearsal {
    /// The revision that was read.
    pub revision: Revision,
    pub lost: Vec<ClusterName>,
    pub impact: Impact,
}

/// The predicted effect on traffic, limited to the services that the user may read.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Impact {
    /// The window of the observed traffic.
    pub over_ms: u64,
    /// Whether calls that succeed today would fail, a capacity would be newly exceeded, or a
    /// service would be left without a cluster.
    pub disruptive: bool,
    /// How many services the change or outage can affect.
    pub services: u32,
    /// Traffic whose destination changes, by service and source cluster; largest first.
    pub moves: Vec<TrafficMove>,
    /// The load of each backend and cluster where the load or the capacity changes.
    pub loads: Vec<PredictedLoad>,
    /// Payload between regions, or with a price, where its rate or its cost changes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub transfers: Vec<PredictedTransfer>,
    /// Today's callers that access policies would newly deny.
    pub denials: Vec<DeniedCaller>,
    /// Callers that would be newly allowed, whether or not they call today.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub gains: Vec<AccessGain>,
    /// Calls that would newly fail for another reason, such as no healthy endpoint.
    pub failures: Vec<PredictedFailure>,
    /// Services that no cluster would serve any longer, whether or not they have traffic.
    pub stranded: Vec<StrandedService>,
    /// What the prediction could not take into account.
    pub caveats: Vec<Caveat>,
    /// Components that did not report; their traffic is missing from the prediction.
    pub gaps: Vec<ReportingGap>,
}

/// Requests per second, now and as predicted. A finished TCP connection counts as one request.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RateChange {
    pub before: f64,
    pub after: f64,
}

/// Where the calls from one cluster to one service go.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TrafficMove {
    /// The service that is dialled.
    pub service: ServiceName,
    /// The callers' cluster.
    pub from: ClusterName,
    /// Every destination that serves some of the calls, before or after.
    pub destinations: Vec<PredictedDestination>,
    /// The calls that no destination serves, because they are denied or fail.
    pub unserved: RateChange,
}

/// A backend in one cluster, and its part of a [`TrafficMove`].
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PredictedDestination {
    pub backend: ServiceName,
    pub cluster: ClusterName,
    pub requests_per_second: RateChange,
}

/// The load of a service in one cluster, from all callers.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PredictedLoad {
    pub service: ServiceName,
    pub cluster: ClusterName,
    /// What the cluster serves.
    pub requests_per_second: RateChange,
    /// `spec.capacity` of the service's TrafficPolicy afterwards, in requests per second.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub capacity: Option<u32>,
    /// What the cluster rejects because it is at capacity. Other clusters serve it if they can.
    pub overflow: RateChange,
}

/// The requests and responses of the affected services that one cluster sends to another.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PredictedTransfer {
    pub from: ClusterName,
    pub to: ClusterName,
    /// Payload bytes per second.
    pub bytes_per_second: RateChange,
    /// What 730 hours cost by the sender's `egressPrices`; absent if it has no such price.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cost_per_month: Option<RateChange>,
}

/// A caller, as the source gateways observed it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ObservedCaller {
    pub cluster: ClusterName,
    /// Absent if the agent does not know the caller.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub identity: Option<SpiffeId>,
    /// All of its calls to the service.
    pub requests_per_second: f64,
    /// For a caller that made no call in the window, when it was last served.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_served: Option<Timestamp>,
}

/// A caller that would lose access to a service.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct DeniedCaller {
    pub service: ServiceName,
    pub caller: ObservedCaller,
    pub extent: DenialExtent,
    /// The reason that the gateway would give.
    pub reason: String,
}

/// How many of a caller's requests would be denied.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum DenialExtent {
    All,
    /// It depends on the method, path, headers, port or backend, which is not recorded or is
    /// chosen by weight.
    Some,
}

/// Calls from one cluster to one service that would fail.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PredictedFailure {
    pub service: ServiceName,
    pub from: ClusterName,
    pub requests_per_second: RateChange,
    /// The error that the gateway would return.
    pub code: Code,
    pub reason: String,
}

/// A service that would be left without a cluster.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct StrandedService {
    pub service: ServiceName,
    /// The clusters that export it today.
    pub clusters: Vec<ClusterName>,
    /// Its callers in the remaining clusters, directly or through a route; busiest first.
    pub callers: Vec<ObservedCaller>,
}

/// A limit of the prediction.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Caveat {
    pub kind: CaveatKind,
    /// The first few services that it applies to; empty if it applies to the whole prediction.
    pub services: Vec<ServiceName>,
    /// A complete sentence, which names those services.
    pub text: String,
}

/// Why a prediction may differ from what happens.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "camelCase")]
pub enum CaveatKind {
    /// No traffic was observed in the window.
    NoTraffic,
    /// Some traffic was not reported, or was reported without its service.
    ReportingGap,
    /// The destination depends on the method, path, headers or port, which are not recorded.
    RequestDependent,
    /// No agent has reported the health of some endpoints.
    UnknownHealth,
    /// A setting applies whose effect the prediction does not include.
    NotModelled,
    /// A list was cut at its limit; `disruptive` still covers every entry.
    Truncated,
    /// Some services, requests or changes were not evaluated, so a disruption may have been missed.
    Incomplete,
}

impl Impact {
    /// The services of which some calls would newly fail or be denied.
    pub fn failing_services(&self) -> BTreeSet<&ServiceName> {
        let failed = self.failures.iter().map(|it| &it.service);
        let denied = self.denials.iter().map(|it| &it.service);
        failed.chain(denied).chain(self.stranded.iter().map(|it| &it.service)).collect_tree()
    }
}
