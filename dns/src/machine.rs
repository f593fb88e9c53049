//! Polls the host's resolver configuration and routes every second.
//!
//! ```text
//! resolv.conf and others ──▶ resolvers ──▶ forwarder
//! routes of virtual IPs  ──▶ routed ─────▶ zone
//!                        └─ findings ──▶ agent ──▶ `rialto check`
//! ```

use std::io::ErrorKind;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::path::Path;
use std::sync::Arc;

use ipnet::{Ipv4Net, Ipv6Net};
use rialto_routing::answer::RoutedFamilies;
use rialto_types::finding::{Finding, FindingLevel};
use rialto_types::id::InstanceId;
use rialto_types::snapshot::Snapshot;
use rialto_wire::reload;
use rialto_wire::ticks::tick;
use tokio::sync::watch;

use crate::config::Upstream;
use crate::limits;
use crate::resolvers::{self, ResolverDiscovery};
use crate::server::DnsServer;
use crate::zone::DnsZone;

/// The kernel's IPv6 routing table as text, including local routes.
const IPV6_ROUTES_FILE: &str = "/proc/net/ipv6_route";
/// The flag of a route to this host's own addresses (RTF_LOCAL).
const RTF_LOCAL: u32 = 0x8000_0000;
/// The default prefix lengths of the virtual IP ranges, for suggested commands.
const RANGE_BITS: u8 = 64;
const RANGE_BITS_V4: u8 = 16;

#[derive(Debug)]
pub(crate) struct HostMonitor {
    pub(crate) id: InstanceId,
    pub(crate) zone: Arc<DnsZone>,
    pub(crate) server: Arc<DnsServer>,
    /// `None` if the upstream resolvers are configured explicitly.
    pub(crate) discovery: Option<ResolverDiscovery>,
    /// Whether the proxy uses the agent's Unix socket, in which case the gateways run on this host
    /// too.
    pub(crate) is_colocated: bool,
    /// Whether its only clients are on this host, as those of a host proxy are.
    pub(crate) is_local_only: bool,
    pub(crate) findings: watch::Sender<Vec<Finding>>,
}

/// The result of one poll.
#[derive(Debug)]
struct HostStatus {
    /// `None` if they are configured explicitly, or cannot be read now.
    resolvers: Option<Vec<SocketAddr>>,
    /// Whether the host's resolver configuration should name this proxy, and does not.
    is_bypassed: bool,
    unrouted_v6: Option<UnroutedV6>,
    /// An IPv4 virtual IP that should be routed to this host but is not.
    unrouted_v4: Option<Ipv4Addr>,
    /// The upstream resolvers, if none of them responds.
    unreachable: Vec<Upstream>,
}

/// An IPv6 virtual IP that is not routed to this host.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct UnroutedV6 {
    address: Ipv6Addr,
    /// Whether the host has an IPv6 network address, so that the missing route matters.
    host_has_ipv6: bool,
}

impl HostMonitor {
    /// Polls until dropped.
    pub(crate) async fn watch(self) {
        let mut is_ready = false;
        loop {
            let has_zone =
                self.zone.current().snapshot.is_some() && self.zone.current().table.is_some();
            let discovery = self.discovery.clone();
            let snapshot = self.zone.current().snapshot.clone();
            let Self { is_colocated, is_local_only, .. } = self;
            let forwarder = &self.server.forwarder;
            let unreachable = forwarder.is_unreachable().then(|| forwarder.upstreams().to_vec());
            let unreachable = unreachable.unwrap_or_default();
            let routes_file = Path::new(IPV6_ROUTES_FILE);
            let poll = move || HostStatus {
                is_bypassed: is_local_only && discovery.as_ref().is_some_and(|it| it.is_bypassed()),
                resolvers: discovery.and_then(|discovery| discovery.discover_and_persist().ok()),
                unrouted_v6: snapshot.as_ref().and_then(|it| unrouted_v6(it, routes_file)),
                unrouted_v4: snapshot.filter(|_| is_colocated).and_then(|it| unrouted_v4(&it)),
                unreachable,
            };
            if let Ok(status) = tokio::task::spawn_blocking(poll).await {
                self.apply(status);
            }
            // Only now is it known which address families the answers may have.
            if has_zone && !std::mem::replace(&mut is_ready, true) {
                reload::report_ready();
            }
            tick(limits::HOST_POLL_INTERVAL).await;
        }
    }

    fn apply(&self, status: HostStatus) {
        let found = findings(&self.id, &status);
        if let Some(resolvers) = status.resolvers {
            let upstreams: Vec<Upstream> = resolvers.into_iter().map(Upstream::from).collect();
            if *self.server.forwarder.upstreams() != upstreams {
                tracing::info!(?upstreams, "the machine's resolvers changed");
                self.server.forwarder.set_upstreams(upstreams);
            }
        }
        self.zone.set_routed(match status.unrouted_v6 {
            Some(_) => RoutedFamilies::Ipv4Only,
            None => RoutedFamilies::Both,
        });
        self.findings.send_if_modified(|current| {
            let is_new = *current != found;
            if is_new {
                for finding in &found {
                    let fix = finding.fix.as_deref().unwrap_or_default();
                    tracing::warn!(about = finding.about, fix, "{}", finding.text);
                }
                *current = found;
            }
            is_new
        });
    }
}

fn findings(id: &InstanceId, status: &HostStatus) -> Vec<Finding> {
    let mut findings = Vec::new();
    if status.resolvers.as_ref().is_some_and(Vec::is_empty) {
        let text = format!(
            "DNS proxy {id} has no resolver for names that are not federated: `{}` names only \
             the proxy itself",
            resolvers::SYSTEM_FILE
        );
        let fix = "list the network's resolvers under `upstreams` in the proxy's configuration";
        findings.push(Finding::new("other names", FindingLevel::Failed, text).with_fix(fix));
    }
    if !status.unreachable.is_empty() {
        let unreachable: Vec<String> = status.unreachable.iter().map(Upstream::to_string).collect();
        let text = format!(
            "DNS proxy {id} gets no answer from {}: names that are not federated do not resolve",
            unreachable.join(", ")
        );
        let fix = "let the proxy reach them by UDP and TCP, or list others under `upstreams` in \
             its configuration";
        findings.push(Finding::new("other names", FindingLevel::Failed, text).with_fix(fix));
    }
    if status.is_bypassed {
        let file = resolvers::SYSTEM_FILE;
        let text = format!("`{file}` does not name the proxy first, so no federated name resolves");
        let fix = "put `nameserver 127.0.0.1` first, also in the program that writes that file";
        findings.push(Finding::new("resolver", FindingLevel::Failed, text).with_fix(fix));
    }
    if let Some(address) = status.unrouted_v4 {
        let range = Ipv4Net::new(address, RANGE_BITS_V4).expect("fewer than 32 bits").trunc();
        let text = format!(
            "virtual IPs are not routed to this machine (DNS proxy {id}): calls from here to \
             other clusters fail"
        );
        let fix = format!("`ip route replace local {range} dev lo`, with the `vipRange`");
        findings.push(Finding::new("IPv4 route", FindingLevel::Warning, text).with_fix(fix));
    }
    if let Some(UnroutedV6 { address, host_has_ipv6: true }) = status.unrouted_v6 {
        let range = Ipv6Net::new(address, RANGE_BITS).expect("fewer than 128 bits").trunc();
        let text = format!(
            "IPv6 virtual IPs are not routed to the gateway of DNS proxy {id}, which therefore \
             answers with IPv4 addresses only"
        );
        let fix = format!("`ip -6 route replace local {range} dev lo`, with the `vipRange6`");
        findings.push(Finding::new("IPv6 route", FindingLevel::Warning, text).with_fix(fix));
    }
    findings
}

/// The virtual IPs of each service and named endpoint.
fn virtual_ips(snapshot: &Snapshot) -> impl Iterator<Item = &[IpAddr]> {
    snapshot.services.values().flat_map(|service| service.addresses().map(|(_, ips, _)| ips))
}

/// Returns the first IPv4 virtual IP if it is not local to this host.
fn unrouted_v4(snapshot: &Snapshot) -> Option<Ipv4Addr> {
    let address = virtual_ips(snapshot).flatten().copied().find_map(|ip| match ip {
        IpAddr::V4(ip) => Some(ip),
        IpAddr::V6(_) => None,
    })?;
    let refused = UdpSocket::bind((address, 0)).err()?;
    (refused.kind() == ErrorKind::AddrNotAvailable).then_some(address)
}

/// Detects a host that has the IPv4 virtual IPs, and so runs the gateway, but lacks the IPv6 ones.
/// On other hosts the routing cannot be checked.
fn unrouted_v6(snapshot: &Snapshot, routes: &Path) -> Option<UnroutedV6> {
    let mut both = virtual_ips(snapshot).filter_map(|addresses| {
        let v4 = addresses.iter().find(|ip| ip.is_ipv4())?;
        let v6 = addresses.iter().find_map(|ip| match ip {
            IpAddr::V6(ip) => Some(*ip),
            IpAddr::V4(_) => None,
        })?;
        Some((*v4, v6))
    });
    let (v4, v6) = both.next()?;
    UdpSocket::bind((v4, 0)).ok()?;
    // A kernel without IPv6 has no such file.
    let own = local_ranges(&std::fs::read_to_string(routes).unwrap_or_default());
    check_route(v6, &own)
}

fn check_route(address: Ipv6Addr, own: &[Ipv6Net]) -> Option<UnroutedV6> {
    let is_of_network = |range: &Ipv6Net| {
        let address = range.addr();
        range.prefix_len() == 128 && !address.is_loopback() && !address.is_unicast_link_local()
    };
    let is_routed = own.iter().any(|range| range.contains(&address));
    (!is_routed).then(|| UnroutedV6 { address, host_has_ipv6: own.iter().any(is_of_network) })
}

/// The host's local IPv6 ranges. Binding a socket cannot test this: for IPv6, it fails for an
/// address that is local only through a route.
fn local_ranges(routes: &str) -> Vec<Ipv6Net> {
    let range = |line: &str| {
        let fields: Vec<&str> = line.split_ascii_whitespace().collect();
        let [destination, bits, _, _, _, _, _, _, flags, _] = fields[..] else { return None };
        let is_own = u32::from_str_radix(flags, 16).ok()? & RTF_LOCAL != 0;
        let destination = u128::from_str_radix(destination, 16).ok()?;
        let range = Ipv6Net::new(destination.into(), u8::from_str_radix(bits, 16).ok()?).ok()?;
        is_own.then_some(range)
    };
    routes.lines().filter_map(range).collect()
}

#[cfg(test)]
mod tests;
