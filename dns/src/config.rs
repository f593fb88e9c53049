//! The DNS proxy's configuration, with its defaults.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use crate::limits;
use ipnet::IpNet;
use rialto_types::duration;
use rialto_types::id::InstanceId;
use rialto_wire::enroll::{AgentService, BootstrapSource, NoAgent};
use serde::{Deserialize, Serialize};

pub use crate::tls::CertificateFiles;
pub use upstream::Upstream;

mod upstream;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Config {
    /// This proxy's name, unique among the DNS proxies of its cluster. Can also be set by `--id` or
    /// `RIALTO_ID`.
    pub id: Option<InstanceId>,
    /// The directory for the certificate, the last good snapshot and the last good local table.
    pub data_folder: PathBuf,
    /// The agent's Unix socket, from which the proxy gets its first certificate.
    pub agent_socket: Option<PathBuf>,
    /// The agent's network address, used instead of the socket in Kubernetes.
    pub agent: Option<AgentService>,
    /// UDP and TCP addresses to listen on. Loopback by default, so that exposing the proxy is an
    /// explicit choice.
    #[serde(default = "listen_default")]
    pub listen: Vec<SocketAddr>,
    /// Addresses for DNS over TLS, usually with port 853. None by default.
    #[serde(default)]
    pub listen_tls: Vec<SocketAddr>,
    /// Addresses for xDS, usually with port 9911. None by default.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub listen_xds: Vec<SocketAddr>,
    /// The memory of all xDS streams together. Defaults to 128 MiB.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub xds_memory_bytes: Option<usize>,
    /// The certificate for DNS over TLS. Defaults to the proxy's own certificate, which has no DNS
    /// name.
    pub tls: Option<CertificateFiles>,
    /// Resolvers for names outside the zone, in order. Defaults to the host's resolvers, without
    /// this proxy's own addresses (see `resolvers`).
    pub upstreams: Option<Vec<Upstream>>,
    /// The client ranges to serve; others get REFUSED. Defaults to loopback, the private ranges
    /// (RFC 1918, RFC 4193) and the shared range (RFC 6598), which EKS and overlay networks use.
    /// Workloads have such addresses; hosts on the internet do not.
    #[serde(default = "clients_default")]
    pub clients: Vec<IpNet>,
    /// The address for health and metrics endpoints. Loopback by default, because they are
    /// unauthenticated.
    #[serde(default = "admin_default")]
    pub admin: SocketAddr,
    /// How long expired certificates of known components are still trusted. Nothing renews them
    /// while the control plane is down.
    #[serde(default = "certificate_grace_default", with = "duration")]
    pub certificate_grace: Duration,
    /// After a request to stop, the proxy fails its readiness check and keeps answering for this
    /// long, counted from when no EndpointSlice lists it. Kubernetes moves a client's open UDP
    /// socket to another pod only when that check fails.
    #[serde(default, with = "duration")]
    pub shutdown_delay: Duration,
}

/// Why a configuration cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("`id` is not set; set it in the configuration or with `--id`")]
    NoId,
    #[error(transparent)]
    NoAgent(#[from] NoAgent),
    #[error("`listen` is empty; give an address, such as `127.0.0.1:53`")]
    NoListener,
    #[error(
        "`{0}` and `{1}` in `listen`, `listenTls` or `listenXds` overlap; remove one of them, or \
         change its port"
    )]
    OverlappingListeners(SocketAddr, SocketAddr),
    #[error(
        "`clients` is empty, so every query would be refused; give a range, such as `10.0.0.0/8`"
    )]
    NoClients,
    #[error(
        "`clients` has `{0}`, which makes this an open resolver that anyone can abuse; give the \
         ranges of your workloads"
    )]
    Open(IpNet),
    #[error(
        "`upstreams` has {0} addresses, at most {max} are used",
        max = limits::DNS_UPSTREAMS_MAX
    )]
    Upstreams(usize),
}

impl Config {
    pub fn check(&self) -> Result<(), Error> {
        if self.listen.is_empty() {
            return Err(Error::NoListener);
        }
        self.check_listeners_are_distinct()?;
        if self.clients.is_empty() {
            return Err(Error::NoClients);
        }
        if let Some(open) = self.clients.iter().find(|range| range.prefix_len() == 0) {
            return Err(Error::Open(*open));
        }
        self.bootstrap_source()?;
        self.id()?;
        match &self.upstreams {
            Some(upstreams) if upstreams.len() > limits::DNS_UPSTREAMS_MAX => {
                Err(Error::Upstreams(upstreams.len()))
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Whether `[::]` covers IPv4 depends on the host, so only binding can find that overlap.
    fn check_listeners_are_distinct(&self) -> Result<(), Error> {
        let all = self.listen.iter().chain(&self.listen_tls).chain(&self.listen_xds).copied();
        let mut addresses: Vec<SocketAddr> = all.filter(|it| it.port() != 0).collect();
        let group = |address: SocketAddr| (address.port(), address.is_ipv6());
        // A wildcard comes first in its group.
        addresses.sort_unstable_by_key(|address| (group(*address), *address));
        for &[first, second] in addresses.array_windows() {
            if first == second || (group(first) == group(second) && first.ip().is_unspecified()) {
                return Err(Error::OverlappingListeners(first, second));
            }
        }
        Ok(())
    }

    pub fn id(&self) -> Result<&InstanceId, Error> {
        self.id.as_ref().ok_or(Error::NoId)
    }

    pub(crate) fn bootstrap_source(&self) -> Result<BootstrapSource, NoAgent> {
        BootstrapSource::from_config(self.agent_socket.as_ref(), self.agent.as_ref())
    }
}

fn certificate_grace_default() -> Duration {
    limits::CERTIFICATE_GRACE
}

pub(crate) fn listen_default() -> Vec<SocketAddr> {
    vec![SocketAddr::from((Ipv4Addr::LOCALHOST, 53))]
}

pub(crate) fn clients_default() -> Vec<IpNet> {
    let v4 = ["127.0.0.0/8", "10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10"];
    let v6 = ["::1/128", "fc00::/7"];
    v4.iter().chain(&v6).map(|range| range.parse().expect("a range")).collect()
}

fn admin_default() -> SocketAddr {
    SocketAddr::from((Ipv4Addr::LOCALHOST, 9_904))
}

#[cfg(test)]
mod tests;
