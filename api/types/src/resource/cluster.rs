//! Clusters, their status, and join tokens.

use std::collections::BTreeMap;
use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use ipnet::{IpNet, Ipv4Net, Ipv6Net};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::duration;
use crate::finding::AgentDiagnostics;
use crate::format::Format;
use crate::id::{
    ClusterName, GatewayName, Hostname, InstanceId, Revision, Role, Timestamp, TrustDomain,
    ZoneName,
};
use crate::limits;
use crate::resource::host::HostGrant;
use crate::resource::spec::{Reference, References, ResourceSpec};
use crate::resource::validate::{FieldError, check_count, invalid};

mod imports;
mod prices;
mod role_fields;

pub use imports::{ImportMode, ImportSettings};
pub use prices::{EgressPrices, InvalidPrice, Price};

/// A cluster or VM fleet of the federation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct ClusterSpec {
    /// Where the cluster is. Failover prefers the same region; `sameRegion` and prices refer to it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub region: Option<String>,
    /// The range that this cluster's virtual IPs are taken from. Default `246.0.0.0/16`: no known
    /// mesh uses it.
    #[schemars(with = "String")]
    pub vip_range: Ipv4Net,
    /// The IPv6 range of virtual IPs, a ULA /64 by default.
    #[schemars(with = "String")]
    pub vip_range6: Ipv6Net,
    /// The cluster's own ranges (pods, services, hosts): virtual IPs must not lie in them.
    #[schemars(with = "Vec<String>")]
    pub reserved_ranges: Vec<IpNet>,
    /// A drained cluster gets traffic only for services that exist nowhere else. A write that omits
    /// this field does not change it.
    pub drained: bool,
    /// Whether its gateways relay between clusters that cannot connect to each other. The relayed
    /// connections are encrypted from end to end.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub relay: bool,
    #[serde(skip_serializing_if = "ImportSettings::is_default")]
    pub imports: ImportSettings,
    /// What the cluster pays for each GiB that it sends, by destination region or `*`.
    #[serde(skip_serializing_if = "EgressPrices::is_empty")]
    pub egress_prices: EgressPrices,
}

impl Default for ClusterSpec {
    fn default() -> Self {
        let v4 = Ipv4Net::new(Ipv4Addr::new(246, 0, 0, 0), 16).expect("16 is a prefix length");
        let base = Ipv6Addr::new(0xfd52, 0x6961, 0x6c74, 0x6f00, 0, 0, 0, 0);
        let v6 = Ipv6Net::new(base, 64).expect("64 is a prefix length");
        Self {
            region: None,
            vip_range: v4,
            vip_range6: v6,
            reserved_ranges: Vec::new(),
            drained: false,
            relay: false,
            imports: ImportSettings::default(),
            egress_prices: EgressPrices::default(),
        }
    }
}

impl ResourceSpec for ClusterSpec {
    fn check(&self) -> Result<(), FieldError> {
        if !(8..=28).contains(&self.vip_range.prefix_len()) {
            let reason = format!("`{}` must be between /8 and /28", self.vip_range);
            return invalid("spec.vipRange", reason);
        }
        if !(48..=112).contains(&self.vip_range6.prefix_len()) {
            let reason = format!("`{}` must be between /48 and /112", self.vip_range6);
            return invalid("spec.vipRange6", reason);
        }
        let v4 = IpNet::V4(self.vip_range);
        let v6 = IpNet::V6(self.vip_range6);
        for (at, range) in self.reserved_ranges.iter().enumerate() {
            let overlaps = |vip: &IpNet| vip.contains(range) || range.contains(vip);
            if overlaps(&v4) || overlaps(&v6) {
                let reason = format!("`{range}` overlaps the range of virtual IPs; choose another");
                return invalid(format!("spec.reservedRanges[{at}]"), reason);
            }
        }
        let prices = &self.egress_prices.0;
        check_count("spec.egressPrices", prices.len(), 0, limits::PRICED_REGIONS_MAX)?;
        let max = limits::REGION_BYTES_MAX;
        if prices.keys().any(|region| !(1..=max).contains(&region.len())) {
            let reason = format!("each key must be `*` or a region of 1 to {max} characters");
            return invalid("spec.egressPrices", reason);
        }
        self.imports.check()
    }

    fn format(&self) -> Format {
        if !self.egress_prices.is_empty() {
            return Format::NINTH;
        }
        if self.relay || !self.imports.is_default() { Format::EIGHTH } else { Format::FIRST }
    }

    fn references(&self, _: &mut References<'_>) {}
}

/// The trust domain of a cluster.
pub fn trust_domain(cluster: &ClusterName) -> TrustDomain {
    format!("{cluster}.rialto").parse().expect("a cluster name is valid in a trust domain")
}

/// The control plane's trust domain. It cannot collide with a cluster's.
pub fn bridge_trust_domain() -> TrustDomain {
    "rialto".parse().expect("a valid trust domain")
}

/// A gateway, and where other clusters dial it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct GatewayAddress {
    pub id: InstanceId,
    /// UDP address of the gateway's QUIC endpoint, as other clusters see it. `0.0.0.0:0` if the
    /// gateway is outbound only.
    #[schemars(with = "String")]
    pub address: SocketAddr,
    /// TCP address of the gateway's tunnel; absent if it has the same IP and port as `address`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<String>")]
    pub tcp: Option<SocketAddr>,
    /// Never set in the REST API, whose released clients would reject it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(skip)]
    pub zone: Option<ZoneName>,
    /// The host name of the TCP address, for proxies with rules by domain. Not in the REST API.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(skip)]
    pub tcp_host: Option<Hostname>,
}

impl GatewayAddress {
    /// The address of a gateway that accepts no connections. It is not an absent field, because
    /// clients of the REST API require one.
    pub const OUTBOUND_ONLY: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::UNSPECIFIED), 0);

    /// Whether the gateway only dials. Its own connections then carry the calls to it too.
    pub fn is_outbound_only(&self) -> bool {
        self.address == Self::OUTBOUND_ONLY
    }

    #[must_use]
    pub fn without_zone(&self) -> Self {
        Self { zone: None, ..self.clone() }
    }

    #[must_use]
    pub fn for_rest_api(&self) -> Self {
        Self { tcp_host: None, ..self.without_zone() }
    }

    /// The address as people read it.
    pub fn address_text(&self) -> String {
        if self.is_outbound_only() { "outbound only".into() } else { self.address.to_string() }
    }

    /// Names a gateway of `cluster` in an explanation.
    pub fn label(&self, cluster: &ClusterName) -> String {
        match self.is_outbound_only() {
            true => format!("{} of {cluster} (outbound only)", self.id),
            false => format!("{} at {}", self.id, self.address),
        }
    }

    /// The address of the gateway's tunnel over TCP.
    pub fn tcp_address(&self) -> SocketAddr {
        self.tcp.unwrap_or(self.address)
    }

    /// The oldest format that can represent this address.
    pub fn format(&self) -> Format {
        match self.tcp {
            _ if self.zone.is_some() || self.tcp_host.is_some() => Format::NINTH,
            _ if self.is_outbound_only() => Format::EIGHTH,
            Some(_) => Format::GATEWAY_TCP,
            None => Format::FIRST,
        }
    }

    /// Drops the TCP address for readers that have no TCP transport. `None` for an outbound-only
    /// gateway, if the reader would dial it.
    pub fn for_reader(self, reader: Format) -> Option<Self> {
        let tcp = self.tcp.filter(|_| reader >= Format::GATEWAY_TCP);
        let zone = self.zone.filter(|_| reader >= Format::NINTH);
        let tcp_host = self.tcp_host.filter(|_| reader >= Format::NINTH);
        Some(Self { tcp, zone, tcp_host, ..self }).filter(|gateway| gateway.format() <= reader)
    }
}

/// The observed state of a cluster.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ClusterStatus {
    pub trust_domain: TrustDomain,
    /// SHA-256 of the cluster's CA certificate (its trust anchor), in hex.
    pub anchor_fingerprint: Option<String>,
    /// Whether the agent holds a live lease, and when it was last seen.
    pub agent: ComponentContact,
    pub gateways: Vec<GatewayAddress>,
    /// The zones of the running gateways that have one.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub gateway_zones: BTreeMap<InstanceId, ZoneName>,
    /// Gateways and DNS proxies that subscribe to the snapshot.
    pub subscribers: Vec<SubscriberStatus>,
    pub services: u32,
    pub exports: u32,
    /// Whether RoleBindings of its agent limit the namespaces in which it may export.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub exports_restricted: bool,
    /// The agent's diagnostics of itself and its cluster; absent if it never sent any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub examined: Option<AgentDiagnostics>,
}

/// The liveness of a component. Never defaults to connected.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "Contact")]
pub struct ComponentContact {
    pub state: ContactState,
    /// Milliseconds since the component was last seen; absent if it never was.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub age_ms: Option<u64>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum ContactState {
    Connected,
    /// No reachable control plane node knows.
    Unknown,
    /// Unreachable: its lease expired.
    Silent,
}

/// One gateway, edge or DNS proxy that receives the cluster's snapshot.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SubscriberStatus {
    pub cluster: ClusterName,
    #[serde(flatten, with = "role_fields")]
    #[schemars(with = "role_fields::RoleFields")]
    pub role: Role,
    pub id: InstanceId,
    /// The Gateway that an edge serves; absent if the user may not read its namespace.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gateway: Option<GatewayName>,
    pub contact: ComponentContact,
    /// The newest revision that it acknowledged.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub acked: Option<Revision>,
    /// Why it rejected a newer revision.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub refused: Option<String>,
    /// Its release.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// The newest document format that it reads.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub format: Option<u32>,
}

/// The role that a join token grants. Gateways and DNS proxies get certificates from their agent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(rename = "Joiner")]
pub enum JoinRole {
    Agent,
    /// A control plane node.
    Member,
    /// A further gateway machine of a fleet, whose agent stands by.
    Standby,
    /// Host proxies of a fleet. Such a token can be used until it expires.
    Host,
}

impl JoinRole {
    /// Whether it adds a machine to an existing fleet.
    pub fn grows_fleet(self) -> bool {
        matches!(self, Self::Standby | Self::Host)
    }

    pub fn role(self) -> Role {
        match self {
            Self::Agent | Self::Standby => Role::Agent,
            Self::Host => Role::Host,
            Self::Member => Role::Member,
        }
    }
}

impl fmt::Display for JoinRole {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if *self == Self::Standby { f.write_str("standby agent") } else { self.role().fmt(f) }
    }
}

/// A token with which a component joins. It works once, unless it is for hosts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct JoinTokenSpec {
    /// What joins: a component of `cluster`, or a control plane node.
    pub role: JoinRole,
    /// Required unless `role` is `member`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<ClusterName>,
    /// SHA-256 of the token's secret, in hex; the secret itself is shown once and never stored.
    pub secret_hash: String,
    pub expires_at: Timestamp,
    /// When the token was redeemed. A used token is rejected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub used_at: Option<Timestamp>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hosts: Option<HostGrant>,
    /// The deleted hosts, which must not join again by themselves.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub revoked: Vec<InstanceId>,
}

impl ResourceSpec for JoinTokenSpec {
    fn check(&self) -> Result<(), FieldError> {
        Ok(())
    }

    fn format(&self) -> Format {
        if self.role.grows_fleet() { Format::NINTH } else { Format::FIRST }
    }

    fn references(&self, found: &mut References<'_>) {
        found.add("spec.expiresAt", Reference::Expiry(self.expires_at));
        if let Some(cluster) = &self.cluster {
            found.add("spec.cluster", Reference::Cluster(cluster.clone()));
        }
    }
}

/// A request for a join token.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct JoinTokenRequest {
    pub role: JoinRole,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<ClusterName>,
    /// How long the token can be redeemed; 15 minutes by default, at most 90 days.
    #[serde(default = "token_ttl_default", with = "duration")]
    #[schemars(with = "duration::Text")]
    pub ttl: Duration,
    /// Where the agent will run. Determines the `command` in the response.
    #[serde(default)]
    pub platform: Platform,
    /// Only with the role `host`. Without it, hosts have no identities and no services.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hosts: Option<HostGrant>,
}

/// Where a component runs.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Platform {
    /// A machine, with the binary and a configuration file.
    #[default]
    Machine,
    /// A Kubernetes cluster, with the Helm chart.
    Kubernetes,
}

fn token_ttl_default() -> Duration {
    limits::JOIN_TOKEN_TTL_DEFAULT
}

/// A newly issued join token.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct JoinTokenIssued {
    /// The token, shown only once: `rialto1.` followed by its fields in base64url.
    pub token: String,
    pub expires_at: Timestamp,
    /// The command that redeems it, to paste on the machine that joins.
    pub command: String,
}
