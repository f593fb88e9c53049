//! The demo's address plan.
//!
//! `S` is the site's number: control 0, east 1, west 2, vms 3.
//!
//! | what | in namespaces | on loopback (without namespaces) |
//! |---|---|---|
//! | control plane nodes 1 to 3, on the link | `10.88.0.11` to `.13` | `127.88.0.11` to `.13` |
//! | a cluster's gateways, on the link | `10.88.S.11`, `.12` | `127.88.S.11`, `.12` |
//! | a cluster's node: agent, DNS proxy | `10.89.S.1`, DNS on port 53 | `127.89.S.1`, DNS on 5353 |
//! | a workload, by its host number | `10.89.S.H` | `127.89.S.H` |
//! | the further machines of `vms` | `10.89.3.2` with `10.88.3.12`, and `10.89.3.3` | none |
//! | node-local only: REST, admin ports, the agent | `127.88.S.H` | the same |
//! | virtual IPs | `246.0.0.0/16` in each cluster | `127.(240+S).0.0/16` |
//!
//! With namespaces, a cluster is a "node" namespace (gateways, agent, DNS proxy) and one namespace
//! per workload behind it, so a program always has its workload's source address. Only `10.88` is
//! routed between sites, so workloads of two clusters can reach each other only through the
//! gateways.

use std::fmt;
use std::net::{Ipv4Addr, SocketAddr};
use std::str::FromStr;

use anyhow::Context as _;
use ipnet::Ipv4Net;
use serde::{Deserialize, Serialize};

/// How the demo's clusters are isolated.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Network {
    Namespaces,
    Loopback,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum DemoSite {
    /// The site of the control plane.
    Control = 0,
    East = 1,
    West = 2,
    Vms = 3,
}

impl DemoSite {
    pub(crate) const ALL: [Self; 4] = [Self::Control, Self::East, Self::West, Self::Vms];
    pub(crate) const CLUSTERS: [Self; 3] = [Self::East, Self::West, Self::Vms];

    pub(crate) fn number(self) -> u8 {
        self as u8
    }

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Control => "control",
            Self::East => "east",
            Self::West => "west",
            Self::Vms => "vms",
        }
    }
}

impl fmt::Display for DemoSite {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(self.name())
    }
}

impl FromStr for DemoSite {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Self::ALL.into_iter().find(|site| site.name() == text).with_context(|| {
            format!("`{text}` is not a site of the demo; use `east`, `west`, `vms` or `control`")
        })
    }
}

/// Where a demo process runs: a site's node, or one of its workloads.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct NetworkLocation {
    pub(crate) site: DemoSite,
    pub(crate) workload: Option<String>,
}

impl NetworkLocation {
    pub(crate) fn node(site: DemoSite) -> Self {
        Self { site, workload: None }
    }

    pub(crate) fn workload(site: DemoSite, name: &str) -> Self {
        Self { site, workload: Some(name.to_owned()) }
    }
}

impl fmt::Display for NetworkLocation {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.workload {
            None => write!(out, "{}", self.site),
            Some(workload) => write!(out, "{}.{workload}", self.site),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum App {
    ProductPage,
    Details,
    Reviews(&'static str),
    Ratings,
    /// Has no server. `demo exec` uses it by default.
    Console,
    /// The load generator, also used for the scenario's measurements.
    Client,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Workload {
    pub(crate) site: DemoSite,
    pub(crate) name: &'static str,
    pub(crate) host: u8,
    pub(crate) app: App,
}

const fn workload(site: DemoSite, name: &'static str, host: u8, app: App) -> Workload {
    Workload { site, name, host, app }
}

pub(crate) const CONSOLE: &str = "console";

/// `reviews-v2` runs only in west and `ratings` only in vms. Every other service runs in two
/// clusters.
pub(crate) const WORKLOADS: &[Workload] = &[
    workload(DemoSite::East, CONSOLE, 9, App::Console),
    workload(DemoSite::East, "client", 10, App::Client),
    workload(DemoSite::East, "productpage-1", 21, App::ProductPage),
    workload(DemoSite::East, "details-1", 31, App::Details),
    workload(DemoSite::East, "reviews-v1-1", 41, App::Reviews("v1")),
    workload(DemoSite::West, CONSOLE, 9, App::Console),
    workload(DemoSite::West, "client", 10, App::Client),
    workload(DemoSite::West, "productpage-1", 21, App::ProductPage),
    workload(DemoSite::West, "details-1", 31, App::Details),
    workload(DemoSite::West, "details-2", 32, App::Details),
    workload(DemoSite::West, "reviews-v1-1", 41, App::Reviews("v1")),
    workload(DemoSite::West, "reviews-v2-1", 42, App::Reviews("v2")),
    workload(DemoSite::West, "reviews-v3-1", 43, App::Reviews("v3")),
    workload(DemoSite::Vms, CONSOLE, 9, App::Console),
    workload(DemoSite::Vms, "client", 10, App::Client),
    workload(DemoSite::Vms, "reviews-v3-1", 43, App::Reviews("v3")),
    workload(DemoSite::Vms, "ratings-1", 51, App::Ratings),
];

/// A network behind a site's node: a workload's, or a further machine's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Guest {
    pub(crate) site: DemoSite,
    pub(crate) name: &'static str,
    pub(crate) host: u8,
}

impl Guest {
    pub(crate) fn location(self) -> NetworkLocation {
        NetworkLocation::workload(self.site, self.name)
    }
}

/// The cluster that has several machines. Its node is the first gateway machine.
pub(crate) const FLEET: DemoSite = DemoSite::Vms;
pub(crate) const SECOND_MACHINE: Guest = Guest { site: FLEET, name: "machine-2", host: 2 };
pub(crate) const HOST: Guest = Guest { site: FLEET, name: "host-1", host: 3 };
/// Each has its own resolver and virtual IPs.
pub(crate) const MACHINES: [Guest; 2] = [SECOND_MACHINE, HOST];

/// The port of the bookstore's servers and services.
pub(crate) const BOOKSTORE_PORT: u16 = 9080;
/// Where `productpage` serves the second team's service, because workspaces must share no endpoint.
pub(crate) const BILLING_PORT: u16 = 9081;
/// Not the default port, which Debian's package binds on every address.
const PROMETHEUS_PORT: u16 = 7690;
/// The UDP port on which gateways accept tunnels from other clusters.
const TUNNEL_PORT: u16 = 7443;
const BRIDGE_PORT: u16 = 7600;
pub(crate) const REST_PORT: u16 = 7601;
const MEMBER_ADMIN_PORT: u16 = 7602;
const AGENT_ADMIN_PORT: u16 = 9902;
pub(crate) const GATEWAY_ADMIN_PORT: u16 = 9903;
const DNS_ADMIN_PORT: u16 = 9904;
const AGENT_PORT: u16 = 9905;
const EDGE_ADMIN_PORT: u16 = 9906;
/// The port of the Gateway's listener.
pub(crate) const EDGE_PORT: u16 = 7480;
/// The node's own host number.
const NODE_HOST: u8 = 1;

pub(crate) const GATEWAY_HOSTS: [u8; 2] = [11, 12];
pub(crate) const BRIDGE_HOSTS: [u8; 3] = [11, 12, 13];

/// Computes every address of the demo from the kind of network.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AddressPlan {
    pub(crate) network: Network,
}

impl AddressPlan {
    fn first_octet(self) -> u8 {
        match self.network {
            Network::Namespaces => 10,
            Network::Loopback => 127,
        }
    }

    /// An address on the link between the sites.
    pub(crate) fn link_ip(self, site: DemoSite, host: u8) -> Ipv4Addr {
        Ipv4Addr::new(self.first_octet(), 88, site.number(), host)
    }

    pub(crate) fn node_ip(self, site: DemoSite) -> Ipv4Addr {
        self.workload_ip(site, NODE_HOST)
    }

    pub(crate) fn workload_ip(self, site: DemoSite, host: u8) -> Ipv4Addr {
        Ipv4Addr::new(self.first_octet(), 89, site.number(), host)
    }

    pub(crate) fn bridge(self, host: u8) -> SocketAddr {
        SocketAddr::from((self.link_ip(DemoSite::Control, host), BRIDGE_PORT))
    }

    /// Plain HTTP, so only on loopback.
    pub(crate) fn rest(self, host: u8) -> SocketAddr {
        SocketAddr::from((node_local(DemoSite::Control, host), REST_PORT))
    }

    pub(crate) fn bridge_admin(self, host: u8) -> SocketAddr {
        SocketAddr::from((node_local(DemoSite::Control, host), MEMBER_ADMIN_PORT))
    }

    pub(crate) fn prometheus(self) -> SocketAddr {
        SocketAddr::from((node_local(DemoSite::Control, NODE_HOST), PROMETHEUS_PORT))
    }

    pub(crate) fn tunnel(self, site: DemoSite, host: u8) -> SocketAddr {
        SocketAddr::from((self.link_ip(site, host), TUNNEL_PORT))
    }

    pub(crate) fn gateway_admin(self, site: DemoSite, host: u8) -> SocketAddr {
        SocketAddr::from((node_local(site, host), GATEWAY_ADMIN_PORT))
    }

    /// An edge shares the address of its cluster's first gateway.
    pub(crate) fn edge(self, site: DemoSite) -> SocketAddr {
        SocketAddr::from((self.link_ip(site, GATEWAY_HOSTS[0]), EDGE_PORT))
    }

    pub(crate) fn edge_admin(self, site: DemoSite) -> SocketAddr {
        SocketAddr::from((node_local(site, NODE_HOST), EDGE_ADMIN_PORT))
    }

    pub(crate) fn agent(self, site: DemoSite) -> SocketAddr {
        SocketAddr::from((node_local(site, NODE_HOST), AGENT_PORT))
    }

    pub(crate) fn agent_admin(self, site: DemoSite) -> SocketAddr {
        SocketAddr::from((node_local(site, NODE_HOST), AGENT_ADMIN_PORT))
    }

    pub(crate) fn dns_admin(self, site: DemoSite) -> SocketAddr {
        SocketAddr::from((node_local(site, NODE_HOST), DNS_ADMIN_PORT))
    }

    pub(crate) fn resolver(self, site: DemoSite) -> SocketAddr {
        let port = match self.network {
            Network::Namespaces => 53,
            Network::Loopback => 5353,
        };
        SocketAddr::from((self.node_ip(site), port))
    }

    pub(crate) fn vip_range(self, site: DemoSite) -> Ipv4Net {
        let network = match self.network {
            Network::Namespaces => Ipv4Addr::new(246, 0, 0, 0),
            Network::Loopback => Ipv4Addr::new(127, 240 + site.number(), 0, 0),
        };
        Ipv4Net::new_assert(network, 16)
    }
}

/// Returns a node-local loopback address that is unique in the demo.
fn node_local(site: DemoSite, host: u8) -> Ipv4Addr {
    Ipv4Addr::new(127, 88, site.number(), host)
}

pub(crate) fn link_hosts(site: DemoSite) -> &'static [u8] {
    match site {
        DemoSite::Control => &BRIDGE_HOSTS,
        DemoSite::East | DemoSite::West => &GATEWAY_HOSTS,
        DemoSite::Vms => &GATEWAY_HOSTS[..1],
    }
}

pub(crate) fn workloads(site: DemoSite) -> impl Iterator<Item = &'static Workload> {
    WORKLOADS.iter().filter(move |workload| workload.site == site)
}

pub(crate) fn guests(site: DemoSite) -> impl Iterator<Item = Guest> {
    let machines = MACHINES.into_iter().filter(move |it| it.site == site);
    workloads(site).map(move |it| Guest { site, name: it.name, host: it.host }).chain(machines)
}

#[cfg(test)]
mod tests;
