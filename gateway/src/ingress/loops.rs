//! Finds the endpoints that are a gateway's own listeners. Each call to one would arrive as a new
//! call, until no file descriptor is left. Pure.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use rialto_types::id::ServiceName;
use rialto_types::local::LocalEndpoint;

use super::ListenAddress;
use crate::shared::LoopTargets;

pub(super) struct OwnAddresses {
    pub(super) listeners: BTreeSet<ListenAddress>,
    /// The host's addresses, at which a listener on the wildcard address is reached.
    pub(super) interfaces: BTreeSet<IpAddr>,
    /// The virtual IPs that the platform forwards to the listeners.
    pub(super) forwarded: BTreeSet<IpAddr>,
}

impl OwnAddresses {
    pub(super) fn find_loops<'a>(
        &self,
        services: impl Iterator<Item = (&'a ServiceName, &'a [LocalEndpoint])>,
    ) -> LoopTargets {
        let bound: BTreeSet<IpAddr> = self.listeners.iter().map(|it| it.address.ip()).collect();
        let is_host = |ip: IpAddr| ip.is_loopback() || self.interfaces.contains(&ip);
        let is_own = |ip| is_host(ip) || bound.contains(&ip) || self.forwarded.contains(&ip);
        let mut loops = LoopTargets::new();
        for (name, endpoints) in services {
            let mut found = BTreeSet::new();
            let own = endpoints.iter().filter(|endpoint| is_own(endpoint.address));
            for (transport, target) in own.flat_map(LocalEndpoint::targets) {
                let (ip, port) = (target.ip(), target.port());
                let listens = |ip| {
                    let address = SocketAddr::new(ip, port);
                    self.listeners.contains(&ListenAddress { transport, address })
                };
                if is_host(ip) && listens(wildcard(ip)) {
                    // The service selects this gateway's replicas, which would call each other.
                    let all = endpoints.iter().flat_map(LocalEndpoint::targets);
                    found.extend(all.filter(|it| (it.0, it.1.port()) == (transport, port)));
                } else if listens(ip) || self.forwarded.contains(&ip) {
                    found.insert((transport, target));
                }
            }
            if !found.is_empty() {
                loops.insert(name.clone(), found);
            }
        }
        loops
    }
}

fn wildcard(like: IpAddr) -> IpAddr {
    if like.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() }
}
