//! Whether a port of which nobody said what it speaks is worth looking into.

use rialto_types::id::ServiceName;
use rialto_types::snapshot::{LimitEntry, Snapshot, TrafficEntry};

use crate::{authorize, choose};

/// Whether anything looks at the requests to a port. If not, bytes do all that they did.
pub fn looks_at_requests(snapshot: &Snapshot, service: &ServiceName, port: u16) -> bool {
    choose::looks_at_requests(snapshot, service, port)
        || authorize::looks_at_requests(snapshot, service)
        || snapshot.traffic.get(service).is_some_and(treats_requests)
}

fn treats_requests(policies: &TrafficEntry) -> bool {
    let TrafficEntry { breaker, limits, faults, fallback, balancing, .. } = policies;
    let bounds_requests = breaker.as_ref().is_some_and(|stated| stated.says.max_requests.is_some());
    let balances = balancing.as_ref().is_some_and(|stated| stated.says.looks_at_requests());
    let limits = limits.iter().flat_map(|stated| &stated.says).any(LimitEntry::looks_at_requests);
    let times = policies.ejection.as_ref().is_some_and(|stated| stated.says.latency.is_some());
    let states_more = limits || times || faults.is_some() || fallback.is_some();
    let bounds_load = policies.capacity.is_some() || policies.adaptive.is_some();
    bounds_requests || bounds_load || states_more || balances
}

#[cfg(test)]
mod tests;
