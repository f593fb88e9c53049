//! Generates a working initial configuration for a machine, as a starting point for users.

use std::fs;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs as _, UdpSocket};
use std::path::Path;

use anyhow::Context as _;
use rialto_types::id::{InstanceId, ZoneName};
use rialto_types::resource::cluster::JoinRole;
use rialto_types::token::JoinToken;
use rialto_wire::control_plane::local_address_for;
use rialto_wire::identity::token;

use super::workloads::WorkloadOptions;

pub const EMPTY_REGISTRY: &str = "\
# What this machine, or those beside it, have for other clusters; looked at each second. Such as:
#
# services:
# - namespace: books
#   name: details
#   export: true
#   ports:
#   - {port: 9080, targetPort: 8080, protocol: http}
#   endpoints:
#   - {address: 10.0.0.5}
#
# A process on this very machine is {address: 127.0.0.1}, with `allowLoopback: true` at the top.
services: []
";

/// The routes that make the kernel treat virtual IPs as local. `leave` deletes the same routes.
pub const ROUTE_COMMANDS: [&str; 2] = [
    "ip route replace local 246.0.0.0/16 dev lo",
    "ip -6 route replace local fd52:6961:6c74:6f00::/64 dev lo",
];

/// Where the gateways of other clusters reach this machine, by UDP and TCP.
pub const TUNNEL_PORT: u16 = 9443;
/// Where its fleet's gateways reach a host.
pub const HOST_PORT: u16 = 9910;
/// A host's callers and services, in the place of a registry file.
pub const WORKLOADS: &str = "host.yaml";

/// The file paths of a machine's components.
#[derive(Debug, Clone, Copy)]
pub struct NodePaths {
    pub registry: &'static str,
    pub data: &'static str,
    pub run: &'static str,
    /// `None` if the token file is passed on the command line.
    pub token: Option<&'static str>,
}

/// A machine's name, and how other clusters and its own programs reach it.
#[derive(Debug, Clone)]
pub struct NodeAddresses {
    pub name: InstanceId,
    pub address: IpAddr,
    pub dns_port: u16,
    /// Whether the gateway advertises no address. `address` then only selects the IP family.
    pub outbound_only: bool,
    pub membership: Membership,
}

/// What a machine is in its fleet.
#[derive(Debug, Clone, Default)]
pub struct Membership {
    /// Set for a host: the text of its first workloads file.
    pub workloads: Option<String>,
    /// Whether the files go into an image, whose machines each have their own name.
    pub is_image: bool,
    pub zone: Option<ZoneName>,
    /// Where the fleet's other machines reach a gateway machine.
    pub address: Option<IpAddr>,
}

impl NodeAddresses {
    /// `takes_port` is whether the DNS proxy will be able to bind port 53.
    pub fn detect(token: &JoinToken, takes_port: bool) -> anyhow::Result<Self> {
        if let Some(fleet) = &token.fleet {
            // A host needs only the IP family, and no route yet.
            let agent = fleet.agents.first().map_or(Ipv4Addr::UNSPECIFIED.into(), SocketAddr::ip);
            return Ok(Self::new(token, agent, takes_port));
        }
        let address = token.bridges.iter().find_map(|bridge| address_towards(bridge));
        let address = address.with_context(|| {
            let bridges = token.bridges.join(", ");
            format!("this machine has no route to the control plane ({bridges})")
        })?;
        Ok(Self::new(token, address, takes_port))
    }

    /// Needs no route to the control plane, which a machine behind a proxy does not have.
    pub fn outbound_only(token: &JoinToken, takes_port: bool) -> Self {
        let without_route = |_| Self::new(token, Ipv4Addr::UNSPECIFIED.into(), takes_port);
        Self {
            outbound_only: true,
            ..Self::detect(token, takes_port).unwrap_or_else(without_route)
        }
    }

    fn new(token: &JoinToken, address: IpAddr, takes_port: bool) -> Self {
        let dns_port = if takes_port { 53 } else { 5353 };
        let membership = Membership {
            workloads: (token.role == JoinRole::Host).then(|| WorkloadOptions::default().render()),
            ..Membership::default()
        };
        Self { name: host_instance_id(), address, dns_port, outbound_only: false, membership }
    }
}

pub fn read_token(file: &Path) -> anyhow::Result<JoinToken> {
    let text = rialto_wire::text_file::read(file)
        .with_context(|| format!("cannot read the join token in `{}`", file.display()))?;
    Ok(token::decode(&text)?)
}

pub fn render(addresses: &NodeAddresses, paths: &NodePaths) -> String {
    let NodeAddresses { name, address, dns_port, outbound_only, membership } = addresses;
    let NodePaths { registry, data, run, token } = paths;
    let token = token.map(|file| format!("  tokenFile: {file}\n")).unwrap_or_default();
    let any: SocketAddr = if address.is_ipv4() {
        (Ipv4Addr::UNSPECIFIED, TUNNEL_PORT).into()
    } else {
        (Ipv6Addr::UNSPECIFIED, TUNNEL_PORT).into()
    };
    let id = format!("  id: \"{name}\"\n");
    let zone = membership.zone.as_ref().map(|it| format!("  zone: \"{it}\"\n")).unwrap_or_default();
    if membership.workloads.is_some() {
        let id = if membership.is_image { "" } else { &id };
        let (workloads, listen) =
            (Path::new(registry).with_file_name(WORKLOADS), SocketAddr::new(any.ip(), HOST_PORT));
        return format!(
            "# This machine's host proxy; see docs/reference/configuration.md.
host:
{id}{zone}{token}  dataFolder: {data}/host
  workloads: {}
  listen: \"{listen}\"
  dns:
    listen: [\"127.0.0.1:{dns_port}\"]
",
            workloads.display()
        );
    }

    let fleet = membership
        .address
        .map(|it| format!("  fleet:\n    address: \"{it}\"\n"))
        .unwrap_or_default();
    let reached = match outbound_only {
        true => "outboundOnly: true".to_owned(),
        false => format!(
            "# Where the gateways of other clusters reach this one.\n    advertise: \"{}\"",
            SocketAddr::new(*address, TUNNEL_PORT)
        ),
    };
    format!(
        "# This machine's agent, gateway and DNS proxy; see docs/reference/configuration.md.
agent:
  dataFolder: {data}/agent
  registry:
    static: {registry}
  socket: {run}/agent.sock
{token}{id}{fleet}gateway:
{zone}  id: {name}
  dataFolder: {data}/gateway
  agentSocket: {run}/agent.sock
  tunnel:
    listen: \"{any}\"
    {reached}
dns:
  id: {name}
  dataFolder: {data}/dns
  agentSocket: {run}/agent.sock
  listen: [\"127.0.0.1:{dns_port}\"]
"
    )
}

/// The local address that this machine uses to reach `bridge`.
fn address_towards(bridge: &str) -> Option<IpAddr> {
    bridge.to_socket_addrs().ok()?.find_map(local_address_for)
}

/// Whether port 53 is free and this process may bind it.
pub fn can_bind_dns_port() -> bool {
    UdpSocket::bind((Ipv4Addr::LOCALHOST, 53)).is_ok()
}

/// This machine's host name as an instance id, or `node` if nothing of it is usable.
pub fn host_instance_id() -> InstanceId {
    instance_id_of(&fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default())
}

fn instance_id_of(host: &str) -> InstanceId {
    let first = host.trim().split('.').next().unwrap_or_default().to_lowercase();
    let label = first.replace(|it: char| !it.is_ascii_alphanumeric(), "-");
    label.trim_matches('-').parse().unwrap_or_else(|_| "node".parse().expect("a name"))
}

#[cfg(test)]
mod tests;
