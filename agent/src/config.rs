//! The agent's configuration and its defaults.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use rialto_types::duration;
use rialto_types::id::InstanceId;
use rialto_wire::identity::host_cert::CertificateFiles;
use serde::{Deserialize, Serialize};

use crate::discovery::config::DiscoveryConfig;
pub use crate::kubernetes::AgentMode;
use crate::kubernetes::api::ApiServerConfig;
pub use crate::kubernetes::edge::EdgePodsConfig;
use crate::kubernetes::review::ServiceAccounts;
use crate::limits;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Config {
    /// This agent's name, unique among the agents of a fleet.
    #[serde(default = "id_default")]
    pub id: InstanceId,
    /// Holds the certificate, the trust anchors and the last known gateways.
    pub data_folder: PathBuf,
    pub registry: RegistrySource,
    /// A fleet's sources of services besides the registry file.
    #[serde(default)]
    pub discovery: DiscoveryConfig,
    /// The Unix socket on which this machine's gateways and DNS proxies request their first
    /// certificate. Only the agent's user and root are allowed.
    pub socket: PathBuf,
    /// Where gateways and DNS proxies get the local table, over mutual TLS. Defaults to loopback,
    /// for all components on one machine.
    #[serde(default = "listen_default")]
    pub listen: SocketAddr,
    /// The `HOST:PORT` at which they reach `listen`. Defaults to `listen`.
    pub advertise: Option<String>,
    /// A file with the join token, needed until the agent has joined.
    pub token_file: Option<PathBuf>,
    /// The health and metrics address. Defaults to loopback because it is unauthenticated.
    #[serde(default = "admin_default")]
    pub admin: SocketAddr,
    /// How long known components' certificates stay trusted after expiry. Nothing renews them while
    /// the control plane is down.
    #[serde(default = "certificate_grace_default", with = "duration")]
    pub certificate_grace: Duration,
    /// Enables edge gateways outside Kubernetes.
    pub edge: Option<EdgeFilesConfig>,
    #[serde(default)]
    pub backend_tls: BackendTlsConfig,
    #[serde(default)]
    pub fleet: FleetConfig,
}

/// Where the fleet's other machines reach this one. The ports open with the first token for one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct FleetConfig {
    /// Defaults to the address from which this machine reaches the control plane.
    pub address: Option<IpAddr>,
    pub agent_port: u16,
    pub gateway_port: u16,
}

impl Default for FleetConfig {
    fn default() -> Self {
        Self { address: None, agent_port: 9_908, gateway_port: 9_909 }
    }
}

/// TLS from gateways and health checks to endpoints.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct BackendTlsConfig {
    /// A directory of YAML files with BackendTLSPolicies and their ConfigMaps, in a fleet.
    pub objects: Option<PathBuf>,
    /// The agent and each gateway read these files themselves.
    pub client_certificate: Option<CertificateFiles>,
}

/// Where the Gateways of a VM fleet are.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct EdgeFilesConfig {
    /// A directory of YAML files with Gateways, routes and ReferenceGrants.
    pub objects: PathBuf,
    /// The directory, on the edges' machines, with `NAMESPACE/NAME/tls.crt` and `tls.key` for each
    /// of a listener's `certificateRefs`.
    #[serde(default = "certificates_default")]
    pub certificates: PathBuf,
}

fn certificates_default() -> PathBuf {
    "/etc/rialto/tls".into()
}

/// Where the agent discovers the cluster's services and workloads.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum RegistrySource {
    /// A YAML file (`provider::static_file::document`).
    Static(PathBuf),
    /// The Kubernetes cluster that this agent runs in.
    Kubernetes(Box<KubernetesConfig>),
}

/// Configuration for running in Kubernetes. The chart `deploy/helm/rialto` creates every object
/// named here.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct KubernetesConfig {
    /// The namespace of Rialto's components.
    pub namespace: String,
    #[serde(default)]
    pub mode: AgentMode,
    /// The labels of the gateway pods, which imported Services select. Required in mode `Control`.
    #[serde(default)]
    pub gateway_selector: BTreeMap<String, String>,
    /// The pod name, used as the Lease holder. Defaults to `HOSTNAME`.
    pub pod: Option<String>,
    #[serde(default = "agent_object")]
    pub identity_secret: String,
    /// The Lease for leader election among agents.
    #[serde(default = "agent_object")]
    pub lease: String,
    /// The ClusterRole that owns objects written outside `namespace`, so that they are deleted with
    /// the release.
    pub cluster_role: Option<String>,
    /// The service accounts whose pods may become a gateway or a DNS proxy.
    #[serde(default)]
    pub accounts: ServiceAccounts,
    /// `HOST:PORT` of a Service in front of the gateways' admin listeners. The agent uses it to
    /// test whether pod source addresses are preserved, and skips the test if it is unset.
    pub gateway_probe: Option<String>,
    #[serde(default)]
    pub server: ApiServerConfig,
    /// Enables edge gateways. Requires mode `Control`.
    pub edge: Option<EdgePodsConfig>,
}

impl KubernetesConfig {
    /// This process's Lease holder identity.
    pub(crate) fn lease_holder(&self) -> Result<String, Error> {
        let pod = self.pod.clone().or_else(|| std::env::var("HOSTNAME").ok());
        pod.filter(|pod| !pod.is_empty()).ok_or(Error::NoPod)
    }
}

fn agent_object() -> String {
    "rialto-agent".into()
}

/// Why a configuration cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(
        "`listen` is `{0}`, which gateways cannot dial; set `advertise` to the host and port by \
         which they reach this agent"
    )]
    Advertise(SocketAddr),
    #[error(
        "`registry.kubernetes.pod` is not set and neither is HOSTNAME; set it to this pod's name, \
         which identifies the agent in the Lease"
    )]
    NoPod,
    #[error(
        "`registry.kubernetes.gatewaySelector` is empty, so imported Services would have no \
         endpoints; set it to the labels of the gateway pods"
    )]
    NoSelector,
    #[error("`edge` reads Gateways from files; in Kubernetes set `registry.kubernetes.edge`")]
    EdgeFiles,
    #[error(
        "`registry.kubernetes.edge` needs `mode: Control`, `advertise` and `container.image`; set \
         all three"
    )]
    EdgePods,
    #[error("`backendTls.objects` is for fleets; in Kubernetes, apply the policies to the cluster")]
    TlsFiles,
    #[error("`fleet` needs one of this machine's addresses, and two different ports other than 0")]
    Fleet,
    #[error(transparent)]
    Discovery(crate::discovery::config::Error),
}

impl Config {
    pub fn check(&self) -> Result<(), Error> {
        let is_fleet = matches!(self.registry, RegistrySource::Static(_));
        self.discovery.check(is_fleet).map_err(Error::Discovery)?;
        let FleetConfig { address, agent_port, gateway_port } = self.fleet;
        if address.is_some_and(|it| it.is_unspecified())
            || agent_port == gateway_port
            || agent_port.min(gateway_port) == 0
        {
            return Err(Error::Fleet);
        }
        if self.advertise.is_none() && self.listen.ip().is_unspecified() {
            return Err(Error::Advertise(self.listen));
        }
        if let RegistrySource::Kubernetes(kubernetes) = &self.registry
            && kubernetes.mode == AgentMode::Control
            && kubernetes.gateway_selector.is_empty()
        {
            return Err(Error::NoSelector);
        }
        let RegistrySource::Kubernetes(kubernetes) = &self.registry else { return Ok(()) };
        if self.backend_tls.objects.is_some() {
            return Err(Error::TlsFiles);
        }
        if self.edge.is_some() {
            return Err(Error::EdgeFiles);
        }
        let can_run_pods = kubernetes.mode == AgentMode::Control && self.advertise.is_some();
        let is_usable =
            |edge: &EdgePodsConfig| can_run_pods && edge.container.contains_key("image");
        if !kubernetes.edge.as_ref().is_none_or(is_usable) {
            return Err(Error::EdgePods);
        }
        Ok(())
    }
}

fn certificate_grace_default() -> Duration {
    limits::CERTIFICATE_GRACE
}

fn id_default() -> InstanceId {
    "agent".parse().expect("a label")
}

fn listen_default() -> SocketAddr {
    SocketAddr::from((Ipv4Addr::LOCALHOST, 9_905))
}

fn admin_default() -> SocketAddr {
    SocketAddr::from((Ipv4Addr::LOCALHOST, 9_902))
}

#[cfg(test)]
mod tests;
