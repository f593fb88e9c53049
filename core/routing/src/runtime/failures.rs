//! Remembers the endpoints at which requests recently failed, so that their retries go elsewhere.
//!
//! The source gateway decides on a retry, but the destination gateway picks the endpoint. It
//! recognizes a retry by its flow id. This is a cache: a newer failure may replace an older one,
//! and a retry then picks among all endpoints.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use rialto_types::local::LocalEndpoint;
use rialto_types::resource::service::Transport;

use crate::limits;

/// Each cell holds 16 bits of a flow id, and 16 bits for each of its last three failed endpoints.
#[derive(Debug)]
pub struct RecentFailures(Box<[AtomicU64]>);

const FLOW_SHIFT: u32 = 48;
const ENDPOINTS_MASK: u64 = (1 << FLOW_SHIFT) - 1;

impl Default for RecentFailures {
    fn default() -> Self {
        Self((0..limits::RECENT_FAILURES_MAX).map(|_| AtomicU64::new(0)).collect())
    }
}

impl RecentFailures {
    pub fn record(&self, flow: u128, endpoint: SocketAddr) {
        let (cell, tag) = self.cell(flow);
        let bits = cell.load(Relaxed);
        let earlier = if bits >> FLOW_SHIFT == tag { (bits << 16) & ENDPOINTS_MASK } else { 0 };
        cell.store(tag << FLOW_SHIFT | earlier | fingerprint(endpoint), Relaxed);
    }

    /// The memory that a lookup of this flow reads. It is seldom in the cache, so a caller can
    /// prefetch it.
    pub fn address_of(&self, flow: u128) -> *const AtomicU64 {
        self.cell(flow).0
    }

    /// Those of `endpoints` at which this flow has failed.
    pub fn failed_endpoints<'a>(
        &self,
        flow: u128,
        endpoints: impl FnOnce() -> &'a [LocalEndpoint],
        port: u16,
    ) -> Vec<SocketAddr> {
        let (cell, tag) = self.cell(flow);
        let bits = cell.load(Relaxed);
        if bits >> FLOW_SHIFT != tag {
            return Vec::new();
        }
        let failed = [bits & 0xffff, (bits >> 16) & 0xffff, (bits >> 32) & 0xffff];
        let addresses = endpoints().iter().filter_map(|it| it.target(Transport::Tcp, port));
        addresses.filter(|address| failed.contains(&fingerprint(*address))).collect()
    }

    /// Flow ids are random, so their bits need no mixing.
    fn cell(&self, flow: u128) -> (&AtomicU64, u64) {
        let index =
            usize::try_from(flow % limits::RECENT_FAILURES_MAX as u128).expect("below a length");
        let tag = u64::try_from(flow >> 112).expect("16 bits");
        (&self.0[index], tag.max(1))
    }
}

/// Never zero, which stands for no endpoint.
fn fingerprint(endpoint: SocketAddr) -> u64 {
    let mut hasher = DefaultHasher::new();
    endpoint.hash(&mut hasher);
    (hasher.finish() & 0xffff).max(1)
}
