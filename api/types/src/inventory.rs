//! What `rialto get` lists although the control plane does not store it: Gateways with their
//! routes and certificates, which agents report, and endpoints, for which it asks a gateway.

use std::collections::BTreeSet;
use std::net::IpAddr;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::id::{
    ClusterName, GatewayName, Namespace, ResourceName, ServiceName, Timestamp, ZoneName,
};
use crate::labels::Labels;
use crate::limits;
use crate::validity::Validity;

/// What one agent reports.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ClusterInventory {
    pub gateways: Vec<GatewaySummary>,
    /// Those with a problem come first.
    pub routes: Vec<GatewayRouteSummary>,
    pub certificates: Vec<CertificateSummary>,
    /// The agent has not read all of its Gateways yet.
    pub is_pending: bool,
    pub is_truncated: bool,
}

impl ClusterInventory {
    /// Keeps what fits into the share of one of so many `clusters`. The certificates of components
    /// go first, because they renew themselves.
    #[must_use]
    pub fn truncated(mut self, clusters: usize) -> Self {
        fn fits(item: &impl Serialize, room: &mut Option<usize>) -> bool {
            let size = || serde_json::to_vec(item).expect("a summary is JSON").len();
            *room = room.and_then(|room| room.checked_sub(size()));
            room.is_some()
        }
        let share = limits::INVENTORY_TOTAL_BYTES_MAX / clusters.max(1);
        let room = &mut Some(share.min(limits::INVENTORY_BYTES_MAX));
        self.gateways.retain(|it| fits(it, room));
        self.certificates.retain(|it| it.kind == CertificateKind::Component || fits(it, room));
        self.routes.retain(|it| fits(it, room));
        self.certificates.retain(|it| it.kind != CertificateKind::Component || fits(it, room));
        self.is_truncated |= room.is_none();
        self
    }
}

/// A Gateway, as its cluster's agent compiled it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct GatewaySummary {
    pub name: GatewayName,
    /// The protocols and ports of the accepted listeners, such as `HTTPS:443`.
    pub listeners: Vec<String>,
    pub status: EdgeStatus,
    /// The reason and message of the first condition that reports a problem.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
}

/// A route's status for one of its `parentRefs`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct GatewayRouteSummary {
    /// Such as `HTTPRoute`.
    pub kind: String,
    pub namespace: Namespace,
    pub name: String,
    pub gateway: GatewayName,
    /// The `sectionName` of the reference.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub listener: Option<String>,
    pub status: EdgeStatus,
    /// The reason and message of the first condition that reports a problem.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
}

/// `Degraded`: accepted, but a listener, rule or reference is not. `Unknown`: the cluster's agent
/// is not connected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum EdgeStatus {
    Accepted,
    Degraded,
    Rejected,
    Unknown,
}

/// The Gateways of all clusters.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct GatewayList {
    pub items: Vec<GatewayListItem>,
    /// Why the list may be incomplete or out of date.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// One cluster's Gateway, with the routes that name it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct GatewayListItem {
    pub cluster: ClusterName,
    #[serde(flatten)]
    pub gateway: GatewaySummary,
    /// The edge gateways that serve it and are connected to the control plane.
    pub edges: u32,
    pub routes: Vec<GatewayRouteSummary>,
}

/// A certificate in use.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct CertificateSummary {
    pub kind: CertificateKind,
    /// A CA's trust domain, a listener's Secret as `NAMESPACE/NAME`, or a component's role and id.
    pub name: String,
    /// The Gateway whose edge uses it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gateway: Option<GatewayName>,
    /// Absent if the certificate cannot be loaded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub not_before: Option<Timestamp>,
    /// Absent if the certificate cannot be loaded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub not_after: Option<Timestamp>,
}

impl CertificateSummary {
    pub fn new(kind: CertificateKind, name: String, validity: Option<Validity>) -> Self {
        let (not_before, not_after) = validity.map(|it| (it.not_before, it.not_after)).unzip();
        Self { kind, name, gateway: None, not_before, not_after }
    }
}

/// `CA`: signs for a cluster or the control plane. `Listener`: an edge presents it to clients.
/// `Component`: the identity of an agent, gateway, edge or DNS proxy, which renews itself.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
pub enum CertificateKind {
    #[serde(rename = "CA")]
    Ca,
    Listener,
    Component,
}

/// The certificates of the federation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct CertificateList {
    /// By kind, and then the earliest expiry first.
    pub items: Vec<CertificateListItem>,
    /// Why the list may be incomplete or out of date.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// A certificate, and where it is used.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct CertificateListItem {
    /// Absent for the control plane's CA.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<ClusterName>,
    #[serde(flatten)]
    pub certificate: CertificateSummary,
    pub status: CertificateStatus,
}

/// `Expiring`: it is due for replacement. `Unknown`: the cluster's agent is not connected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum CertificateStatus {
    Valid,
    Expiring,
    Expired,
    NotYetValid,
    Unusable,
    Unknown,
}

/// Which endpoints to list.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct EndpointsQuery {
    /// Only those of services in this namespace.
    pub namespace: Option<Namespace>,
    /// Only those of services or subsets with this name.
    pub name: Option<ResourceName>,
}

/// What the control plane asks one gateway of each cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct EndpointsRequest {
    /// `None` means all.
    pub namespaces: Option<BTreeSet<Namespace>>,
    pub name: Option<ResourceName>,
}

/// Endpoints, as one gateway of each cluster sees them now.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct EndpointList {
    pub items: Vec<EndpointSummary>,
    /// Why the list may be incomplete or out of date.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// One instance of a service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct EndpointSummary {
    pub cluster: ClusterName,
    pub service: ServiceName,
    pub address: IpAddr,
    /// The ports at which it listens, such as `8080` or `53/UDP`.
    pub ports: Vec<String>,
    pub status: EndpointStatus,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zone: Option<ZoneName>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hostname: Option<ResourceName>,
    #[serde(default, skip_serializing_if = "Labels::is_empty")]
    pub labels: Labels,
}

/// `Unhealthy`: it fails its health check or is not ready. `Ejected`: by outlier detection.
/// `Unchecked`: no health check has a result. `Unknown`: the cluster's agent is not connected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum EndpointStatus {
    Healthy,
    Unhealthy,
    Ejected,
    Unchecked,
    Unknown,
}
