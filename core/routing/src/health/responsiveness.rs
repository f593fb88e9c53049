//! Distinguishes a frozen endpoint from an impatient caller.
//!
//! A request whose caller gave up counts against its endpoint only if the endpoint sent no response
//! to anyone meanwhile, and the caller waited much longer than the endpoint's recent responses
//! took.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use crate::limits;

#[derive(Debug, Clone, Default)]
pub(super) struct Responsiveness(BTreeMap<SocketAddr, RecentResponses>);

#[derive(Debug, Clone, Copy)]
struct RecentResponses {
    latest: Instant,
    /// The highest recent latency. It decays with each faster response.
    slowest: Duration,
}

impl Responsiveness {
    pub(super) fn record_response(&mut self, address: SocketAddr, took: Duration, at: Instant) {
        if let Some(responses) = self.0.get_mut(&address) {
            responses.latest = responses.latest.max(at);
            responses.slowest = took.max(responses.slowest - responses.slowest / 16);
            return;
        }
        if self.0.len() >= limits::RESPONSIVE_ENDPOINTS_MAX {
            // Drop stale entries by clearing; live endpoints are added again with their next
            // response.
            self.0.clear();
        }
        self.0.insert(address, RecentResponses { latest: at, slowest: took });
    }

    /// Whether a request without a response after `waited` shows that the endpoint is frozen.
    pub(super) fn is_frozen(&self, address: SocketAddr, waited: Duration, now: Instant) -> bool {
        let Some(responses) = self.0.get(&address) else {
            return waited >= limits::FROZEN_WAIT_UNKNOWN_MIN;
        };
        now.saturating_duration_since(responses.latest) >= waited
            && waited >= limits::ABANDONED_WAIT_MIN
            && waited >= responses.slowest.saturating_mul(limits::FROZEN_LATENCY_FACTOR)
    }
}

#[cfg(test)]
mod tests;
