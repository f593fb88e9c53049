//! The part of the local table about the fleet's other machines.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

use crate::id::{InstanceId, ServiceName};
use crate::resource::host::NamePattern;

/// Empty in Kubernetes, and in a fleet of one machine.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct FleetAccess {
    /// Where this machine's gateways accept the other machines.
    pub listen: Option<SocketAddr>,
    /// The hosts that may connect, each with the identities that it may assert.
    pub hosts: BTreeMap<InstanceId, Vec<NamePattern>>,
    /// The endpoints that only their own machine can dial.
    pub proxied: BTreeMap<ServiceName, BTreeMap<SocketAddr, EndpointProxy>>,
}

/// The host proxy or gateway that leads to an endpoint on its machine.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct EndpointProxy {
    /// `None` for a gateway.
    pub host: Option<InstanceId>,
    pub address: SocketAddr,
    /// The endpoint as that machine dials it.
    pub target: SocketAddr,
}

impl FleetAccess {
    #[inline]
    pub fn proxy_of(&self, service: &ServiceName, endpoint: SocketAddr) -> Option<&EndpointProxy> {
        self.proxied.get(service)?.get(&endpoint)
    }
}
