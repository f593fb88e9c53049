//! A negative cache of source addresses that did not appear in the local table in time, mostly
//! host-network clients. New flows from them skip the wait.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Instant;

use crate::limits;

#[derive(Debug, Default)]
pub(super) struct UnknownSources {
    /// When each entry expires.
    expiry: BTreeMap<IpAddr, Instant>,
}

impl UnknownSources {
    /// Records that the wait for this address timed out.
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
