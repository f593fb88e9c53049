//! The service addresses that a cluster's callers may have cached, as its gateways and DNS proxies
//! know them.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};

use serde::{Deserialize, Serialize};

use super::Snapshot;
use crate::id::ServiceName;

pub type AssignedAddresses = BTreeMap<ServiceName, AssignedAddress>;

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

impl Snapshot {
    pub fn assigned_addresses(&self) -> AssignedAddresses {
        let assigned = self.services.values().map(|entry| {
            let ip = entry.virtual_ips.iter().find_map(|address| match address {
                IpAddr::V4(address) => Some(*address),
                IpAddr::V6(_) => None,
            });
            (entry.name.clone(), AssignedAddress { ip, ports: entry.gateway_ports.clone() })
        });
        assigned.collect()
    }
}
