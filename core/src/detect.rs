//! Whether a port of which nobody said what it speaks is worth looking into, and in which
//! version its endpoints are asked.

use rialto_types::format::Format;
use rialto_types::id::ServiceName;
use rialto_types::service::AppProtocol;
use rialto_types::snapshot::{LimitEntry, Snapshot, TrafficEntry};

use crate::{authorize, choose};

/// Whether anything looks at the requests to a port. If not, bytes do all that they did.
pub fn looks_at_requests(snapshot: &Snapshot, service: &ServiceName, port: u16) -> bool {
    choose::looks_at_requests(snapshot, service, port)
        || authorize::looks_at_requests(snapshot, service)
        || snapshot.traffic.get(service).is_some_and(treats_requests)
}

/// How a client sent a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Sent {
    Http1,
    Http2,
    /// It asks for a WebSocket or another protocol, in either version.
    Upgrade,
}

/// The version of HTTP in which an endpoint gets a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Spoken {
    pub protocol: AppProtocol,
    /// Nobody said that the endpoint speaks it: if it does not, that is the client's mistake.
    pub is_guess: bool,
}

impl Spoken {
    /// What a gateway must read to ask the endpoint so; an earlier one would ask in HTTP/1.1.
    pub fn format(self) -> Format {
        match (self.protocol, self.is_guess) {
            (AppProtocol::Http2, true) => Format::SEVENTH,
            (protocol, _) => protocol.format(),
        }
    }
}

/// As the port says; where it does not, as the client would have without gateways.
pub fn spoken(snapshot: &Snapshot, backend: &ServiceName, port: u16, sent: Sent) -> Spoken {
    use AppProtocol::{Auto, Detect, Http, Http2};
    let (protocol, is_guess) = match (choose::protocol(snapshot, backend, port), sent) {
        (Some(Http2), Sent::Upgrade) => (Http, true),
        (Some(Http2), _) => (Http2, false),
        (Some(Auto | Detect), Sent::Http2) => (Http2, true),
        _ => (Http, false),
    };
    Spoken { protocol, is_guess }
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
