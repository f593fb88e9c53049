//! The settings of a member, checked once at the start.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use crate::limits;
use rialto_types::duration;
use rialto_types::id::InstanceId;
use rialto_wire::control_plane::local_address_for;
use rialto_wire::identity::CertificateFiles;
use rialto_wire::otlp::OtlpCollector;
use rialto_wire::web::{BaseUrl, ExternalServer};
use serde::{Deserialize, Serialize};

/// A member of the control plane.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Config {
    /// The member's name, unique in the federation.
    #[serde(default = "id_default")]
    pub id: InstanceId,
    /// Where agents, gateways, DNS proxies and other members connect (gRPC, mutual TLS).
    #[serde(default = "listen_default")]
    pub listen: SocketAddr,
    /// `HOST:PORT` by which others reach `listen`; `listen` itself by default.
    #[serde(default)]
    pub advertise: Option<String>,
    /// `HOST:PORT` by which the other nodes reach `listen`. If set, clusters are told only
    /// `advertise`, which must then lead to any node, as a load balancer does.
    #[serde(default)]
    pub peer_advertise: Option<String>,
    /// The REST API: plain HTTP on loopback, TLS elsewhere.
    #[serde(default = "rest_default")]
    pub rest: SocketAddr,
    /// A second listener for the REST API, always with TLS.
    #[serde(default)]
    pub rest_remote: Option<SocketAddr>,
    /// What browsers and others that name a host are shown there over TLS; the member's own
    /// certificate by default, which names none.
    #[serde(default)]
    pub rest_tls: Option<CertificateFiles>,
    /// `/livez`, `/readyz`, `/metrics`; loopback by default, because it asks for no token.
    #[serde(default = "admin_default")]
    pub admin: SocketAddr,
    /// Everything that must survive a restart.
    #[serde(default = "data_default")]
    pub data: PathBuf,
    /// A file with the join token of a further member; the first one has none. Read once.
    #[serde(default)]
    pub join_token_file: Option<PathBuf>,
    /// Where the first start also writes the administrator's token (mode 0600), which is else only
    /// printed.
    #[serde(default)]
    pub admin_token_file: Option<PathBuf>,
    /// A file with the administrator's token. A new federation takes it instead of making one.
    #[serde(default)]
    pub given_token_file: Option<PathBuf>,
    /// The other nodes, which this one joins by itself when its data directory is empty.
    #[serde(default)]
    pub group: Option<PeerGroup>,
    /// A backup to begin from, instead of a new federation, when the data directory is empty.
    #[serde(default)]
    pub restore_from: Option<PathBuf>,
    /// How long the certificates live that this member issues; they are renewed at half of it. Set
    /// it alike on every member.
    #[serde(default = "certificate_lifetime_default", with = "duration")]
    pub certificate_lifetime: Duration,
    /// For how long after their end certificates are believed, of parts that are known: while the
    /// control plane is away nothing renews them.
    #[serde(default = "certificate_grace_default", with = "duration")]
    pub certificate_grace: Duration,
    /// Where this member tells who changed what.
    #[serde(default)]
    pub audit_log: AuditLogTarget,
    /// The collector for it, where that says so.
    #[serde(default)]
    pub otlp: Option<OtlpCollector>,
    /// What knows of the gateways' traffic for longer than members do.
    #[serde(default)]
    pub prometheus: Option<ExternalServer>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct PeerGroup {
    pub peers: Vec<GroupPeer>,
    /// Whether this node founds the federation if no peer has one. At most one node may.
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
    /// Only the history has it.
    #[default]
    Off,
    File(PathBuf),
    /// To the collector that `otlp` names.
    Otlp,
}

/// Why a configuration cannot be used.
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
    #[error("`peerAdvertise` needs `advertise`, the address that leads clusters to any node")]
    PeerWithoutAdvertise,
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
        Ok(())
    }

    /// Where the other nodes reach this one.
    pub(crate) fn member_address(&self) -> String {
        self.peer_advertise.clone().unwrap_or_else(|| self.advertised())
    }

    /// The one address that clusters are told instead of those of the nodes.
    pub(crate) fn shared_address(&self) -> Option<String> {
        self.peer_advertise.as_ref().and(self.advertise.clone())
    }

    /// Where others reach this member. Nobody can connect to a wildcard, but usually to the address
    /// by which the machine speaks to its network.
    pub(crate) fn advertised(&self) -> String {
        let listen = || match self.listen.ip() {
            any if any.is_unspecified() => SocketAddr::new(outbound_ip(any), self.listen.port()),
            _ => self.listen,
        };
        self.advertise.clone().unwrap_or_else(|| listen().to_string())
    }
}

/// By which of its addresses this machine would send to strangers; loopback if it has no way to
/// them.
fn outbound_ip(any: IpAddr) -> IpAddr {
    // For documentation (RFC 5737, RFC 3849): nobody has them, and they are routed as others are.
    let probes: [IpAddr; 2] =
        [Ipv4Addr::new(192, 0, 2, 1).into(), Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1).into()];
    // A wildcard of IPv6 takes IPv4, too.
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
