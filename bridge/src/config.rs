//! The configuration of a control plane node, validated once at startup.

mod oidc;

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use crate::limits;
use rialto_types::duration;
use rialto_types::id::{FederationName, InstanceId};
use rialto_wire::control_plane::local_address_for;
use rialto_wire::identity::CertificateFiles;
use rialto_wire::otlp::OtlpCollector;
use rialto_wire::web::{BaseUrl, ExternalServer};
use serde::{Deserialize, Serialize};

pub(crate) use oidc::{OidcConfig, is_confidential};

/// Configuration of a control plane node.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Config {
    /// The node's name, unique in the federation.
    #[serde(default = "id_default")]
    pub id: InstanceId,
    /// The name that the web UI and `rialto status` show. Use the same value on every node.
    pub federation_name: Option<FederationName>,
    /// The gRPC (mutual TLS) listener for agents, gateways, DNS proxies and other nodes.
    #[serde(default = "listen_default")]
    pub listen: SocketAddr,
    /// The `HOST:PORT` at which others reach `listen`. Defaults to `listen`.
    pub advertise: Option<String>,
    /// The `HOST:PORT` at which the other nodes reach `listen`. If set, clusters are given only
    /// `advertise`, which must then reach any node, for example through a load balancer.
    pub peer_advertise: Option<String>,
    /// The REST API: plain HTTP on loopback, TLS elsewhere.
    #[serde(default = "rest_default")]
    pub rest: SocketAddr,
    /// A second listener for the REST API, always with TLS.
    pub rest_remote: Option<SocketAddr>,
    /// The certificate that the REST API presents to browsers and other clients that send a host
    /// name. Defaults to the node's own certificate, which has no host name.
    pub rest_tls: Option<CertificateFiles>,
    /// Serves `/livez`, `/readyz` and `/metrics`. Defaults to loopback, because it needs no token.
    #[serde(default = "admin_default")]
    pub admin: SocketAddr,
    /// The data directory, for everything that must survive a restart.
    #[serde(default = "data_default")]
    pub data: PathBuf,
    /// A file with the join token, read once. The first node needs none.
    pub join_token_file: Option<PathBuf>,
    /// A file (mode 0600) to which the first start writes the admin token, besides printing it.
    pub admin_token_file: Option<PathBuf>,
    /// A file with the admin token. A new federation uses it instead of generating one.
    pub given_token_file: Option<PathBuf>,
    /// The other nodes, which this node joins automatically when its data directory is empty.
    pub group: Option<PeerGroup>,
    /// A backup to restore, instead of creating a federation, when the data directory is empty.
    pub restore_from: Option<PathBuf>,
    /// The lifetime of the certificates that this node issues. They are renewed at half of it. Use
    /// the same value on every node.
    #[serde(default = "certificate_lifetime_default", with = "duration")]
    pub certificate_lifetime: Duration,
    /// How long the certificates of known components stay trusted after they expire. Nothing renews
    /// them while the control plane is down.
    #[serde(default = "certificate_grace_default", with = "duration")]
    pub certificate_grace: Duration,
    /// Single sign-on by OpenID Connect.
    pub oidc: Option<OidcConfig>,
    /// Where this node writes its audit log.
    #[serde(default)]
    pub audit_log: AuditLogTarget,
    /// The OTLP collector for `auditLog: otlp`.
    pub otlp: Option<OtlpCollector>,
    /// A Prometheus server that is queried for traffic metrics older than the nodes keep.
    pub prometheus: Option<ExternalServer>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct PeerGroup {
    pub peers: Vec<GroupPeer>,
    /// Whether this node bootstraps the federation if no peer has one. Set it on at most one node.
    #[serde(default)]
    pub bootstrap: bool,
}

/// Another node of the group.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct GroupPeer {
    /// `http://HOST:PORT` of its admin port.
    pub admin: BaseUrl,
    /// `https://HOST:PORT` of its REST API.
    pub rest: String,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum AuditLogTarget {
    /// No audit log; changes are only in the history.
    #[default]
    Off,
    File(PathBuf),
    /// Send records to the collector configured in `otlp`.
    Otlp,
}

/// An invalid configuration.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(
        "`certificateLifetime` is {}; it must be from {} to {}",
        duration::format(*.0),
        duration::format(limits::CERTIFICATE_TTL_MIN),
        duration::format(limits::CERTIFICATE_TTL_MAX)
    )]
    CertificateLifetime(Duration),
    #[error("`auditLog: otlp` needs a collector; set `otlp.endpoint` to its address")]
    NoCollector,
    #[error("`group` needs `givenTokenFile`: nodes join with the administrator's token")]
    GroupWithoutToken,
    #[error("`peerAdvertise` needs `advertise`, the address at which clusters reach any node")]
    PeerWithoutAdvertise,
    #[error(transparent)]
    Oidc(#[from] oidc::OidcConfigError),
}

impl Config {
    pub fn validate(&self) -> Result<(), Error> {
        let lifetime = self.certificate_lifetime;
        if !(limits::CERTIFICATE_TTL_MIN..=limits::CERTIFICATE_TTL_MAX).contains(&lifetime) {
            return Err(Error::CertificateLifetime(lifetime));
        }
        if self.audit_log == AuditLogTarget::Otlp && self.otlp.is_none() {
            return Err(Error::NoCollector);
        }
        if self.group.is_some() && self.given_token_file.is_none() {
            return Err(Error::GroupWithoutToken);
        }
        if self.peer_advertise.is_some() && self.advertise.is_none() {
            return Err(Error::PeerWithoutAdvertise);
        }
        if let Some(oidc) = &self.oidc {
            oidc.validate()?;
        }
        Ok(())
    }

    /// Where the other nodes reach this one.
    pub(crate) fn member_address(&self) -> String {
        self.peer_advertise.clone().unwrap_or_else(|| self.advertised_address())
    }

    /// The single address that clusters are given instead of the node addresses, if there is one.
    pub(crate) fn shared_address(&self) -> Option<String> {
        self.peer_advertise.as_ref().and(self.advertise.clone())
    }

    /// The address at which others reach this node. A wildcard `listen` address is replaced by the
    /// machine's outbound address.
    pub(crate) fn advertised_address(&self) -> String {
        let listen = || match self.listen.ip() {
            any if any.is_unspecified() => SocketAddr::new(outbound_ip(any), self.listen.port()),
            _ => self.listen,
        };
        self.advertise.clone().unwrap_or_else(|| listen().to_string())
    }
}

/// Returns the source address of this machine's default route, or loopback if it has none.
fn outbound_ip(any: IpAddr) -> IpAddr {
    // Documentation addresses (RFC 5737, RFC 3849) are unassigned, so they take the default route.
    let probes: [IpAddr; 2] =
        [Ipv4Addr::new(192, 0, 2, 1).into(), Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1).into()];
    // An IPv6 wildcard also accepts IPv4.
    let usable = probes.into_iter().filter(|probe| any.is_ipv6() || probe.is_ipv4());
    let own = usable.filter_map(|probe| local_address_for((probe, 9).into())).next();
    own.unwrap_or(IpAddr::V4(Ipv4Addr::LOCALHOST))
}

fn id_default() -> InstanceId {
    "bridge-1".parse().expect("a label")
}

fn listen_default() -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], 7600))
}

fn rest_default() -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], 7601))
}

fn admin_default() -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], 7602))
}

fn data_default() -> PathBuf {
    PathBuf::from("/var/lib/rialto/bridge")
}

fn certificate_lifetime_default() -> Duration {
    limits::CERTIFICATE_TTL
}

fn certificate_grace_default() -> Duration {
    limits::CERTIFICATE_GRACE
}

#[cfg(test)]
mod tests;
