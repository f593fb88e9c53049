//! The service addresses that a cluster's callers may have cached, as its gateways and DNS proxies
//! know them.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};

use serde::{Deserialize, Serialize};

use super::{ServiceEntry, Snapshot};
use crate::id::VipKey;

pub type AssignedAddresses = BTreeMap<VipKey, AssignedAddress>;

/// How callers in one cluster reach a service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AssignedAddress {
    /// The IPv6 address has the same offset in its range.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ip: Option<Ipv4Addr>,
    /// Gateway ports, by the service's port.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub ports: BTreeMap<u16, u16>,
}

impl AssignedAddress {
    fn new(virtual_ips: &[IpAddr], ports: &BTreeMap<u16, u16>) -> Self {
        let ip = virtual_ips.iter().find_map(|address| match address {
            IpAddr::V4(address) => Some(*address),
            IpAddr::V6(_) => None,
        });
        Self { ip, ports: ports.clone() }
    }
}

impl Snapshot {
    pub fn assigned_addresses(&self) -> AssignedAddresses {
        let all = self.services.values().flat_map(ServiceEntry::addresses);
        all.map(|(key, ips, ports)| (key, AssignedAddress::new(ips, ports))).collect()
    }
}

impl ServiceEntry {
    /// The virtual IPs and gateway ports of the service itself, and then of each named endpoint.
    pub fn addresses(&self) -> impl Iterator<Item = (VipKey, &[IpAddr], &BTreeMap<u16, u16>)> {
        let own = (VipKey::service(&self.name), &self.virtual_ips[..], &self.gateway_ports);
        let endpoints = self.stateful.endpoints.iter().map(|(name, it)| {
            (VipKey::endpoint(&self.name, name), &it.virtual_ips[..], &it.gateway_ports)
        });
        std::iter::once(own).chain(endpoints)
    }
}
