//! Service discovery: the provider trait and the registry model that all providers share.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::num::NonZeroU16;
use std::sync::Arc;
use std::time::Duration;

use rialto_types::backend_tls::{EndpointTls, TlsTable};
use rialto_types::edge::CertificateFiles;
use rialto_types::id::{InstanceId, Namespace, ResourceName, ServiceName, ZoneName};
use rialto_types::labels::Labels;
use rialto_types::local::{FleetAccess, LocalCaller, UnidentifiedCallers, ZoneTable};
use rialto_types::report::{ReportedExport, VirtualIps};
use rialto_types::resource::cluster::GatewayAddress;
use rialto_types::resource::service::{AppProtocol, ServiceOrigin, ServicePort};
use rialto_types::resource::stateful::ExportOptions;
use rialto_wire::grpc::Routing;

use crate::limits;

pub mod address;
pub mod static_file;

/// A source of registry events that never ends.
pub trait Provider: Send + 'static {
    /// Waits for the next event. Cancel-safe.
    fn next(&mut self) -> impl Future<Output = RegistryEvent> + Send;
}

#[derive(Debug, Clone, PartialEq, Eq)]
#[expect(clippy::large_enum_variant, reason = "one exists at a time, usually the large one")]
pub enum RegistryEvent {
    /// The full registry, which replaces the previous one.
    Replaced(Registry),
    /// The registry cannot be read; the previous one stays in use.
    Failed(Vec<RegistryError>),
}

/// A cluster's services, callers and gateways.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Registry {
    /// The namespaces that exist in the cluster; `None` means all.
    pub namespaces: Option<BTreeSet<Namespace>>,
    /// Shared with the provider's cache, because a change affects few services.
    pub services: BTreeMap<ServiceName, Arc<RegistryService>>,
    pub callers: Arc<BTreeMap<IpAddr, LocalCaller>>,
    pub unidentified: UnidentifiedCallers,
    /// Platform-assigned addresses of gateways that advertise none.
    pub gateways: BTreeMap<InstanceId, SocketAddr>,
    /// What the platform knows of zones. `gateways` may include Rialto's other pods.
    pub zones: ZoneTable,
    /// The virtual IPs that the platform assigned; `None` if it assigns none.
    pub virtual_ips: Option<VirtualIps>,
    /// Objects that cannot be read and are left out, each with the reason.
    pub skipped: Vec<String>,
    /// The sources whose listing may be out of date, by `ServiceOrigin::finding_subject`.
    pub stale_sources: BTreeSet<String>,
    /// The main loop adds what the fleet's other machines have.
    pub fleet: Arc<FleetAccess>,
    pub other_gateways: Vec<GatewayAddress>,
    pub routing: TerminatingPods,
    /// Whether a fleet's endpoints may have loopback addresses.
    pub allows_loopback: bool,
    /// The registry file's endpoints that are given by name; `discovery` resolves them.
    pub named_endpoints: BTreeMap<ServiceName, Vec<NamedEndpoint>>,
    /// Why the registry file is invalid. Its part of this registry is then the last valid one.
    pub errors: Vec<RegistryError>,
    /// The main loop adds it to a provider's registry.
    pub tls: Arc<TlsTable>,
}

/// Whether the platform still routes to each terminating gateway, DNS proxy and edge. Only an
/// edge's key has a namespace: it may have the id of any other pod.
pub type TerminatingPods = BTreeMap<(Option<Namespace>, InstanceId), Routing>;

impl Registry {
    pub fn ports_of(&self, service: &ServiceName) -> Vec<ServicePort> {
        let ports = self.services.get(service).into_iter().flat_map(|it| &it.ports);
        ports.map(RegistryPort::as_service_port).collect()
    }
}

#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RegistryService {
    pub origin: Option<Box<ServiceOrigin>>,
    pub ports: Vec<RegistryPort>,
    pub labels: BTreeMap<String, String>,
    pub exported: bool,
    /// The contents of its export object, if the registry has such objects.
    pub export: Option<ReportedExport>,
    pub options: ExportOptions,
    pub headless: bool,
    /// The session affinity timeout in seconds; `None` without affinity.
    pub client_affinity_s: Option<u32>,
    pub endpoints: Vec<RegistryEndpoint>,
    /// The health check; `None` leaves the endpoints' health `Unknown`.
    pub check: Option<HealthCheckSpec>,
}

#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RegistryPort {
    pub name: Option<rialto_types::id::PortName>,
    /// What clients dial.
    pub number: u16,
    /// The default port on which endpoints listen.
    pub target: u16,
    pub protocol: AppProtocol,
}

impl RegistryPort {
    /// The port as other clusters know it.
    pub fn as_service_port(&self) -> ServicePort {
        let port = self.number.try_into().expect("a port that was read is not 0");
        ServicePort { name: self.name.clone(), port, app_protocol: self.protocol }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RegistryEndpoint {
    pub address: IpAddr,
    pub hostname: Option<ResourceName>,
    /// TCP target ports by service port.
    pub ports: BTreeMap<u16, u16>,
    /// UDP target ports by service port.
    pub udp_ports: BTreeMap<u16, u16>,
    /// Whether its source says that it must get no calls, whatever its health check finds.
    pub is_down: bool,
    pub zone: Option<ZoneName>,
    /// Its share of the calls, relative to the service's other endpoints; 1 by default.
    pub weight: Option<NonZeroU16>,
    #[serde(default)]
    pub labels: Labels,
}

/// Stands for one endpoint at each address that a name resolves to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NamedEndpoint {
    pub lookup: Lookup,
    /// Its address is replaced. An SRV record also replaces the target of the service's first port.
    pub template: RegistryEndpoint,
}

/// A DNS name to resolve.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Lookup {
    Host(String),
    Srv(String),
}

impl fmt::Display for Lookup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Host(name) => write!(f, "host `{name}`"),
            Self::Srv(name) => write!(f, "SRV name `{name}`"),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct HealthCheckSpec {
    pub probe: ProbeKind,
    /// The service port that is checked.
    pub port: u16,
    pub interval: Duration,
    pub timeout: Duration,
    pub unhealthy_after: u32,
    pub healthy_after: u32,
    #[serde(skip)]
    pub tls: Option<CheckTls>,
}

/// The BackendTLSPolicy of a checked port, and the client certificate.
pub type CheckTls = (Arc<EndpointTls>, Option<CertificateFiles>);

impl HealthCheckSpec {
    /// A TCP health check of `port` with default settings.
    pub fn tcp(port: u16) -> Self {
        Self {
            probe: ProbeKind::Tcp,
            tls: None,
            port,
            interval: limits::CHECK_INTERVAL_DEFAULT,
            timeout: limits::CHECK_TIMEOUT_DEFAULT,
            unhealthy_after: limits::CHECK_UNHEALTHY_AFTER_DEFAULT,
            healthy_after: limits::CHECK_HEALTHY_AFTER_DEFAULT,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum ProbeKind {
    /// Healthy if it accepts a connection.
    Tcp,
    /// Healthy if `GET` of this path returns 200 to 399.
    Http { path: String },
    /// Healthy if `grpc.health.v1.Health/Check` says that this service is `SERVING`. The empty
    /// name stands for the whole server.
    Grpc { service: String },
}

/// One registry error, for an operator to fix.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RegistryError {
    /// The file or object with the error.
    pub location: String,
    /// The 1-based line and column in the file, if known.
    pub position: Option<(u64, u64)>,
    /// The path of the field, such as `services[2].ports[0].port`.
    pub field: String,
    /// What is wrong, what was expected, and what to do.
    pub message: String,
}

impl RegistryError {
    /// An error about a whole file or kind.
    pub fn new(place: String, message: String) -> Self {
        Self { location: place, position: None, field: String::new(), message }
    }
}

impl fmt::Display for RegistryError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.location)?;
        if let Some((line, column)) = self.position {
            write!(f, ":{line}:{column}")?;
        }
        f.write_str(": ")?;
        if !self.field.is_empty() {
            write!(f, "`{}`: ", self.field)?;
        }
        f.write_str(&self.message)
    }
}
