//! An address and port in the registry file belongs to the namespaces that list it there. Pure.
//!
//! Only the file confers ownership. If the first registration did, a team could take another's port
//! while that server restarts.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use rialto_types::id::Namespace;
use rialto_types::resource::service::Transport;

use crate::provider::Registry;

#[derive(Debug, Default)]
pub(crate) struct AddressOwners(BTreeMap<(Transport, SocketAddr), BTreeSet<Namespace>>);

impl AddressOwners {
    pub(crate) fn of(file: &Registry) -> Self {
        let mut owners = Self::default();
        for (name, service) in &file.services {
            for endpoint in &service.endpoints {
                let tcp = endpoint.ports.values().map(|port| (Transport::Tcp, *port));
                let udp = endpoint.udp_ports.values().map(|port| (Transport::Udp, *port));
                for (transport, port) in tcp.chain(udp) {
                    let target = (transport, SocketAddr::new(endpoint.address, port));
                    owners.0.entry(target).or_default().insert(name.namespace.clone());
                }
            }
        }
        owners
    }

    /// Whether the address has owners, and `is_own` accepts none of them.
    pub(crate) fn is_foreign(
        &self,
        transport: Transport,
        address: SocketAddr,
        is_own: impl Fn(&Namespace) -> bool,
    ) -> bool {
        let address = SocketAddr::new(address.ip().to_canonical(), address.port());
        self.0.get(&(transport, address)).is_some_and(|owners| !owners.iter().any(is_own))
    }
}
