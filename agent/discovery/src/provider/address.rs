//! Validates endpoint addresses, because gateways dial them on behalf of remote callers.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use rialto_types::resource::cluster::ClusterSpec;

/// Whether gateway and workload may share a machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Loopback {
    Allowed,
    Refused,
}

/// The clouds' metadata services outside the link-local range: AWS over IPv6, Alibaba Cloud.
const METADATA: [IpAddr; 2] = [
    IpAddr::V6(Ipv6Addr::new(0xfd00, 0xec2, 0, 0, 0, 0, 0, 0x254)),
    IpAddr::V4(Ipv4Addr::new(100, 100, 100, 200)),
];

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("`{0}` is {1}; use the workload's own address")]
    Forbidden(IpAddr, &'static str),
    #[error(
        "`{0}` is a loopback address; use the machine's own address, or set `allowLoopback: true` \
         if gateway and workload share this machine"
    )]
    Loopback(IpAddr),
}

pub(crate) fn is_in_default_virtual_range(address: IpAddr) -> bool {
    let ClusterSpec { vip_range, vip_range6, .. } = ClusterSpec::default();
    match address {
        IpAddr::V4(v4) => vip_range.contains(&v4),
        IpAddr::V6(v6) => vip_range6.contains(&v6),
    }
}

/// Rejects addresses that remote callers must not reach through a gateway.
pub fn check(address: IpAddr, loopback: Loopback) -> Result<(), Error> {
    let (link_local, reserved) = match address {
        IpAddr::V4(v4) => (v4.is_link_local(), v4.octets()[0] >= 240 || v4.octets()[0] == 0),
        IpAddr::V6(v6) => (v6.is_unicast_link_local(), false),
    };
    let what = if address.is_unspecified() || reserved || is_in_default_virtual_range(address) {
        "a reserved address (virtual IPs come from there)"
    } else if address.is_multicast() {
        "a multicast address"
    } else if link_local || METADATA.contains(&address) {
        "a link-local or metadata address, which no other cluster may reach"
    } else if address.is_loopback() && loopback == Loopback::Refused {
        return Err(Error::Loopback(address));
    } else {
        return Ok(());
    };
    Err(Error::Forbidden(address, what))
}
