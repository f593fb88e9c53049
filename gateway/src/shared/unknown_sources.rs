//! A negative cache of source addresses that did not appear in the local table in time, mostly
//! host-network clients. New flows from them skip the wait.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Instant;

use rialto_types::local::LocalTable;

use crate::limits;

#[derive(Debug, Default)]
pub(super) struct UnknownSources {
    /// When each entry expires.
    expiry: BTreeMap<IpAddr, Instant>,
}

impl UnknownSources {
    /// Records that the wait for this address timed out.
    pub(super) fn insert(&mut self, address: IpAddr, now: Instant) {
        self.expiry.insert(address, now + limits::UNKNOWN_SOURCE_TTL);
        if self.expiry.len() > limits::UNKNOWN_SOURCES_MAX
            && let Some((&oldest, _)) = self.expiry.iter().min_by_key(|(_, until)| **until)
        {
            self.expiry.remove(&oldest);
        }
    }

    /// Whether the address is cached. It stays so for as long as it keeps calling.
    pub(super) fn renew(&mut self, address: IpAddr, now: Instant) -> bool {
        let until = self.expiry.get_mut(&address).filter(|until| now < **until);
        until.map(|until| *until = now + limits::UNKNOWN_SOURCE_TTL).is_some()
    }

    /// An address that turned out to be a pod's is worth the wait for its next owner.
    pub(super) fn forget_callers(&mut self, table: &LocalTable) {
        self.expiry.retain(|address, _| !table.callers.contains_key(&address.to_canonical()));
    }
}

#[cfg(test)]
mod tests;
