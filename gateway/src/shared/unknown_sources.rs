//! Source addresses that the agent's table did not name although a flow waited for it: clients on
//! a node's own network, above all. They are not waited for at every connection.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Instant;

use crate::limits;

#[derive(Debug, Default)]
pub(super) struct UnknownSources {
    /// Until when they are not waited for.
    expiry: BTreeMap<IpAddr, Instant>,
}

impl UnknownSources {
    /// A flow waited for this address in vain.
    pub(super) fn insert(&mut self, address: IpAddr, now: Instant) {
        self.expiry.retain(|_, until| now < *until);
        if self.expiry.len() < limits::UNKNOWN_SOURCES_MAX {
            self.expiry.insert(address, now + limits::UNKNOWN_SOURCE_TTL);
        }
    }

    pub(super) fn contains(&self, address: IpAddr, now: Instant) -> bool {
        self.expiry.get(&address).is_some_and(|until| now < *until)
    }
}

#[cfg(test)]
mod tests;
