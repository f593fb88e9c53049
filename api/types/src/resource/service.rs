//! Services, their ports and their export.

use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::format::Format;
use crate::id::{ClusterName, Hostname, PortName, ResourceName, ServiceName};
use crate::ordered::CollectTree as _;
use crate::resource::api_source::ApiSource;
use crate::resource::direct_access::{
    DirectAccess, DirectAccessByCluster, DirectAccessDenial, DirectAccessException,
    DirectAccessState, DirectAccessStatus, check_exceptions,
};
use crate::resource::owner::Owner;
use crate::resource::spec::{Reference, References, ResourceSpec};
use crate::resource::stateful::{ExportOptions, StatefulStatus};
use crate::resource::validate::FieldError;

/// How a port's traffic is treated.
#[derive(
    Debug,
    Clone,
    Copy,
    Default,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    Serialize,
    Deserialize,
    JsonSchema,
)]
#[serde(rename_all = "lowercase")]
pub enum AppProtocol {
    /// Opaque TCP, balanced per connection.
    #[default]
    Tcp,
    /// HTTP, balanced and routed per request; endpoints speak HTTP/1.1.
    Http,
    /// Like `http`, but endpoints speak cleartext HTTP/2, as gRPC servers do.
    #[serde(alias = "grpc", alias = "h2c")]
    Http2,
    /// HTTP if the client sends an HTTP request, otherwise opaque TCP.
    Auto,
    /// Like `auto`, for ports with no declared protocol. A client that waits for the server to
    /// speak first is proxied as opaque TCP.
    Detect,
    /// UDP, balanced per flow: all datagrams between one client address and the port.
    Udp,
    /// Dubbo's classic protocol, balanced and routed per call.
    Dubbo,
    /// Thrift's framed transport, binary or compact, balanced and routed per call.
    Thrift,
}

/// The transport protocol of a port. A service may use one number, such as 53, with both.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Transport {
    #[default]
    Tcp,
    Udp,
}

/// A port's protocol, as Kubernetes names it.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[schemars(rename = "Protocol")]
pub enum PortProtocol {
    #[serde(rename = "TCP")]
    Tcp,
    #[serde(rename = "UDP")]
    Udp,
    #[serde(rename = "SCTP")]
    Sctp,
}

impl From<Transport> for PortProtocol {
    fn from(transport: Transport) -> Self {
        match transport {
            Transport::Tcp => PortProtocol::Tcp,
            Transport::Udp => PortProtocol::Udp,
        }
    }
}

impl PortProtocol {
    pub fn as_str(self) -> &'static str {
        match self {
            PortProtocol::Tcp => "TCP",
            PortProtocol::Udp => "UDP",
            PortProtocol::Sctp => "SCTP",
        }
    }
}

impl AppProtocol {
    pub fn as_str(self) -> &'static str {
        match self {
            AppProtocol::Tcp => "tcp",
            AppProtocol::Http => "http",
            AppProtocol::Http2 => "http2",
            AppProtocol::Auto => "auto",
            AppProtocol::Detect => "detect",
            AppProtocol::Udp => "udp",
            AppProtocol::Dubbo => "dubbo",
            AppProtocol::Thrift => "thrift",
        }
    }

    /// Parses a Kubernetes `appProtocol`. Unknown values are opaque TCP. So are a plain `dubbo` and
    /// `thrift`, which earlier releases carry as TCP, and which do not promise a framed transport.
    pub fn from_kubernetes(app_protocol: &str) -> Self {
        match app_protocol {
            "http" | "kubernetes.io/ws" => AppProtocol::Http,
            "kubernetes.io/h2c" | "grpc" | "h2c" | "http2" => AppProtocol::Http2,
            "rialto.dev/dubbo" => AppProtocol::Dubbo,
            "rialto.dev/thrift" => AppProtocol::Thrift,
            _ => AppProtocol::Tcp,
        }
    }

    /// Infers the protocol from a port name such as `http`, `http-api`, `grpc` or `tcp-redis`. A
    /// name is only a hint, so clients may still send something else.
    pub fn from_port_name(port: &str) -> Self {
        match port.split('-').next() {
            Some("grpc") if port.starts_with("grpc-web") => AppProtocol::Auto,
            Some("http") => AppProtocol::Auto,
            Some("grpc" | "http2" | "h2c") => AppProtocol::Http2,
            Some("tcp" | "tls" | "https" | "mongo" | "mysql" | "redis") => AppProtocol::Tcp,
            _ => AppProtocol::Detect,
        }
    }

    /// Whether gateways parse requests for routing and policy.
    pub fn is_http(self) -> bool {
        !matches!(self, AppProtocol::Tcp | AppProtocol::Udp)
    }

    /// Whether the port is declared as HTTP, rather than detected.
    pub fn is_declared_http(self) -> bool {
        self.is_http() && self != AppProtocol::Detect
    }

    /// Whether gateways wrap each of the port's calls as the request `POST /SERVICE/METHOD`.
    pub fn is_rpc(self) -> bool {
        matches!(self, AppProtocol::Dubbo | AppProtocol::Thrift)
    }

    pub fn transport(self) -> Transport {
        if self == AppProtocol::Udp { Transport::Udp } else { Transport::Tcp }
    }

    /// The oldest format that has this protocol.
    pub fn format(self) -> Format {
        match self {
            AppProtocol::Tcp | AppProtocol::Http => Format::FIRST,
            AppProtocol::Http2 | AppProtocol::Auto => Format::FOURTH,
            AppProtocol::Detect | AppProtocol::Udp => Format::FIFTH,
            AppProtocol::Dubbo | AppProtocol::Thrift => Format::NINTH,
        }
    }
}

/// One port of a service, as clients dial it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ServicePort {
    /// Required where a service has more than one port.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<PortName>,
    /// The number that clients dial, 1 to 65535.
    #[schemars(with = "u16")]
    pub port: std::num::NonZeroU16,
    #[serde(default)]
    pub app_protocol: AppProtocol,
}

impl ServicePort {
    /// Converts the port for an older reader: unknown protocols become opaque TCP, and UDP ports
    /// are omitted.
    pub fn for_reader(mut self, reader: Format) -> Option<Self> {
        if self.app_protocol.format() > reader {
            if self.app_protocol == AppProtocol::Udp {
                return None;
            }
            self.app_protocol = AppProtocol::Tcp;
        }
        Some(self)
    }
}

/// The oldest format that can represent all of `ports`.
pub(crate) fn format_of(ports: &[ServicePort]) -> Format {
    ports.iter().map(|port| port.app_protocol.format()).max().unwrap_or_default()
}

/// Exports a service to the other clusters.
///
/// This is the MCS ServiceExport, which exports the service with the same name and namespace.
/// Rialto adds `clusters`, because its API is not inside any one cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct ServiceExportSpec {
    /// The clusters that export the service; without the field, every cluster that has it.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub clusters: Vec<ClusterName>,
    /// Gives each named endpoint of a headless service its own virtual IP in the other clusters,
    /// whose calls then pass through the gateways.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub endpoint_ips: bool,
    /// The clusters hold different data, so each caller uses one cluster and never another.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub disable_failover: bool,
    /// `Deny` makes a Kubernetes cluster's agent write a NetworkPolicy that leaves the gateways as
    /// the only way to the service's pods. The default is `Allow`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub direct_access: Option<DirectAccess>,
    /// The callers that may connect directly despite `directAccess: Deny`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub direct_access_exceptions: Vec<DirectAccessException>,
    /// Where the service describes its API, for the API catalog.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub api: Option<Box<ApiSource>>,
}

impl ServiceExportSpec {
    pub fn options(&self) -> ExportOptions {
        ExportOptions {
            endpoint_ips: self.endpoint_ips,
            disable_failover: self.disable_failover,
            api: self.api.clone(),
            deny_direct: (self.direct_access == Some(DirectAccess::Deny))
                .then(|| DirectAccessDenial { exceptions: self.direct_access_exceptions.clone() }),
        }
    }
}

impl ResourceSpec for ServiceExportSpec {
    fn check(&self) -> Result<(), FieldError> {
        self.api.iter().try_for_each(|api| api.check("spec.api"))?;
        let field = "spec.directAccessExceptions";
        check_exceptions(field, self.direct_access, &self.direct_access_exceptions)
    }

    fn format(&self) -> Format {
        if self.direct_access.is_some() { Format::NINTH } else { self.options().format() }
    }

    fn references(&self, found: &mut References<'_>) {
        found.add_all("spec.clusters", &self.clusters, Reference::Cluster);
    }
}

// A Service is derived from the clusters' reports, so its spec is empty. A doc comment would
// become part of the OpenAPI document.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(inline)]
pub struct ServiceSpec {}

impl ResourceSpec for ServiceSpec {
    fn check(&self) -> Result<(), FieldError> {
        Ok(())
    }

    fn format(&self) -> Format {
        Format::FIRST
    }

    fn references(&self, _: &mut References<'_>) {}
}

/// A service aggregated across all clusters; the `status` of kind Service.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ServiceStatus {
    /// `NAME.NAMESPACE.svc.clusterset.local`.
    pub dns_name: String,
    /// Its other names, from ServiceAliases.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub aliases: Vec<Hostname>,
    /// The server outside the federation that it leads to, if an ExternalService creates it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub external_host: Option<Hostname>,
    pub ports: Vec<ServicePort>,
    /// Exported ports that other clusters cannot reach.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub not_carried: Vec<UnsupportedPort>,
    pub headless: bool,
    /// Whether one caller's address stays with one endpoint (`sessionAffinity: ClientIP`).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub client_affinity: bool,
    /// By cluster that has the service.
    pub clusters: BTreeMap<ClusterName, ServiceInCluster>,
    /// The virtual IPs by which each cluster reaches it.
    pub virtual_ips: BTreeMap<ClusterName, Vec<IpAddr>>,
    /// What is wrong with the definition, across clusters (for example a port conflict).
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conflicts: Vec<String>,
    /// The clusters whose export is ignored, because no grant of their agent covers the namespace.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub refused_exports: Vec<ClusterName>,
    /// The Guardrails that apply to the service, from the widest scope to the narrowest.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub guardrails: Vec<ResourceName>,
    /// Each `only` and `sameRegion` that applies, as a sentence.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub boundaries: Vec<String>,
    #[serde(default, skip_serializing_if = "StatefulStatus::is_empty")]
    pub stateful: StatefulStatus,
}

impl ServiceStatus {
    /// The clusters whose export denies direct calls. A closed one names who still gets through.
    pub fn direct_access(&self) -> DirectAccessByCluster {
        let denying = self.clusters.iter().filter_map(|(cluster, inside)| {
            let mut status = inside.direct_access.clone()?;
            if status.state == DirectAccessState::Closed {
                status.reason += "; still admitted: each pod's own node";
                status
                    .reason
                    .extend(inside.direct_access_exceptions.iter().map(|it| format!(", {it}")));
            }
            Some((cluster.clone(), status))
        });
        denying.collect_tree()
    }

    /// One sentence for each refused export.
    pub fn refusals(&self) -> impl Iterator<Item = String> {
        self.refused_exports.iter().map(|cluster| {
            format!(
                "the export of cluster {cluster} is refused: no grant of `agent:{cluster}` covers \
                 this namespace"
            )
        })
    }
}

/// A port that gateways cannot proxy between clusters.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "PortNotCarried")]
pub struct UnsupportedPort {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<PortName>,
    /// The number that clients dial, 1 to 65535.
    #[schemars(with = "u16")]
    pub port: std::num::NonZeroU16,
    pub protocol: PortProtocol,
    /// A human-readable reason.
    pub reason: String,
}

impl fmt::Display for UnsupportedPort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { name, port, protocol, reason } = self;
        let name = name.as_ref().map(|name| format!("{name} ")).unwrap_or_default();
        let protocol = protocol.as_str();
        write!(f, "port {name}{port}/{protocol} is unreachable from other clusters: {reason}")
    }
}

/// A service as one cluster has it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ServiceInCluster {
    pub exported: bool,
    /// Who exports it: `bridge` (a ServiceExport) or the cluster's own registry.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub exported_by: Option<Owner>,
    /// Whether an `only` keeps all calls away from this cluster.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub excluded: bool,
    /// The endpoint counts that the agent last reported, per port; absent when Unknown.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub endpoints: Vec<EndpointCount>,
    /// Absent for a service of Kubernetes or of a registry file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin: Option<ServiceOrigin>,
    /// Absent unless its export sets `directAccess: Deny`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub direct_access: Option<DirectAccessStatus>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub direct_access_exceptions: Vec<DirectAccessException>,
}

/// Where a fleet's agent found a service that is not in its registry file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ServiceOrigin {
    /// The name of the source in the agent's configuration, or `registration`.
    pub source: ResourceName,
    /// The service's name in that source.
    pub name: String,
    /// What clients of a registry need besides an address, such as Dubbo's interfaces.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub metadata: BTreeMap<String, String>,
}

impl ServiceOrigin {
    /// The subject of the agent's finding about this source.
    pub fn finding_subject(source: &ResourceName) -> String {
        format!("source {source}")
    }

    /// Whether an agent needs it to publish `service` into a registry.
    pub fn affects_publishing(&self, service: &ServiceName) -> bool {
        !self.metadata.is_empty() || self.name != service.name.as_str()
    }
}

impl fmt::Display for ServiceOrigin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "`{}` in source {}", self.name.escape_debug(), self.source)
    }
}

/// How many endpoints of a service port are healthy in one cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct EndpointCount {
    pub port: u16,
    pub healthy: u32,
    pub total: u32,
    /// Milliseconds since the cluster reported the count.
    pub age_ms: u64,
}

/// The clusterset domain (MCS DNS specification).
pub const CLUSTERSET_DOMAIN: &str = "clusterset.local";

/// The name by which workloads of every cluster know the service.
pub fn dns_name(service: &ServiceName) -> String {
    format!("{}.{}.svc.{CLUSTERSET_DOMAIN}", service.name, service.namespace)
}

#[cfg(test)]
mod tests;
