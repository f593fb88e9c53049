//! Stateless client affinity (`sessionAffinity: ClientIP`) by rendezvous hashing: a caller goes to
//! the eligible cluster and endpoint that its key ranks highest. All gateways rank alike, also
//! after a restart. Removing a target moves only its own callers; a new target takes an even share
//! from each of the others.
//!
//! The source gateway derives the key from the caller's address, which only it sees, and sends the
//! key to the destination gateway. The hash is part of the protocol between gateways, so it must
//! not change between releases.

use std::net::{IpAddr, SocketAddr};
use std::num::NonZeroU16;

use rialto_types::id::ServiceName;

use super::mix;

/// An opaque hash of a caller and a service.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AffinityKey(u64);

/// A 56-bit hash of an endpoint's address. Gateways exchange it; clients get it only encrypted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EndpointId(u64);

impl EndpointId {
    pub fn of(endpoint: SocketAddr) -> Self {
        Self(AffinityKey(0).rank_endpoint(endpoint) >> 8)
    }

    pub fn from_number(number: u64) -> Self {
        Self(number & (u64::MAX >> 8))
    }

    pub fn number(self) -> u64 {
        self.0
    }
}

impl AffinityKey {
    pub fn of(caller: IpAddr, service: &ServiceName) -> Self {
        let mut hash = Fnv::default();
        hash.write_address(caller);
        Self::with_service(service, hash)
    }

    /// The key for a header or cookie value sent to the service.
    pub fn from_value(value: &[u8], service: &ServiceName) -> Self {
        let mut hash = Fnv::default();
        hash.write(value);
        Self::with_service(service, hash)
    }

    fn with_service(service: &ServiceName, mut hash: Fnv) -> Self {
        hash.write(service.namespace.as_str().as_bytes());
        hash.write(b"/");
        hash.write(service.name.as_str().as_bytes());
        Self(mix(hash.0, 0))
    }

    /// Restores a key that a peer gateway sent.
    pub fn from_number(number: u64) -> Self {
        Self(number)
    }

    pub fn number(self) -> u64 {
        self.0
    }

    /// A key that selects this endpoint while it is available. The last byte is kept, so that the
    /// sessions of a lost endpoint spread over the others.
    pub fn pinned_to(self, endpoint: EndpointId) -> Self {
        Self(endpoint.0 << 8 | self.0 & 0xff)
    }

    pub(super) fn is_pinned_to(self, endpoint: SocketAddr) -> bool {
        EndpointId(self.0 >> 8) == EndpointId::of(endpoint)
    }

    /// Replaces a random number: stable for one caller, uniform across callers.
    pub fn draw(self, step: u64) -> u64 {
        mix(self.0, step)
    }

    pub(super) fn rank_endpoint(self, endpoint: SocketAddr) -> u64 {
        let mut hash = Fnv::default();
        hash.write_address(endpoint.ip());
        hash.write(&endpoint.port().to_be_bytes());
        self.rank(hash)
    }

    /// The highest of `weight` ranks, in effect. Equal weights do not change the order.
    pub(super) fn rank_weighted_endpoint(
        self,
        endpoint: SocketAddr,
        weight: Option<NonZeroU16>,
    ) -> u64 {
        let (rank, max) = (self.rank_endpoint(endpoint), u64::MAX as f64);
        weight.map_or(rank, |it| ((rank as f64 / max).powf(1.0 / f64::from(it.get())) * max) as u64)
    }

    pub(super) fn rank_name(self, name: &str) -> u64 {
        let mut hash = Fnv::default();
        hash.write(name.as_bytes());
        self.rank(hash)
    }

    /// The rank of a target that gets callers in proportion to `weight`. It depends on no other
    /// target's weight, so a weight change moves no callers between the others.
    pub(super) fn rank_weighted(self, name: &str, weight: u64) -> f64 {
        // The logarithm of the maximum of `weight` uniform samples. Weight 0 ranks lowest.
        let uniform = (self.rank_name(name) as f64 + 1.0) / (u64::MAX as f64 + 2.0);
        uniform.ln() / weight as f64
    }

    fn rank(self, target: Fnv) -> u64 {
        mix(self.0 ^ target.0, 1)
    }
}

/// FNV-1a: short inputs, no seed, the same on every machine.
struct Fnv(u64);

impl Default for Fnv {
    fn default() -> Self {
        Self(0xcbf2_9ce4_8422_2325)
    }
}

impl Fnv {
    fn write(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.0 = (self.0 ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3);
        }
    }

    /// Hashes an IPv4 address and its IPv4-mapped form alike.
    fn write_address(&mut self, address: IpAddr) {
        match address.to_canonical() {
            IpAddr::V4(address) => self.write(&address.octets()),
            IpAddr::V6(address) => self.write(&address.octets()),
        }
    }
}
