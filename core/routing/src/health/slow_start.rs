//! Tracks when local endpoints became available and when services recovered, for slow start and
//! failback.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use rialto_types::id::ServiceName;
use rialto_types::local::{EndpointHealth, LocalEndpoint, LocalTable};
use rialto_types::snapshot::Snapshot;

use crate::limits;

#[derive(Debug, Clone, Default)]
pub(super) struct SlowStartTracker {
    /// Recorded only while some policy enables slow start.
    endpoints: BTreeMap<ServiceName, BTreeMap<SocketAddr, Instant>>,
    services: BTreeMap<ServiceName, Instant>,
}

impl SlowStartTracker {
    /// Compares two consecutive tables. Returns whether a service recovered.
    pub(super) fn update(
        &mut self,
        snapshot: &Snapshot,
        (before, after): (&LocalTable, &LocalTable),
        now: Instant,
    ) -> bool {
        self.remove_expired(now);
        // A service's slow start also applies to its routes' backends, so track all services.
        let mut balancing = snapshot.traffic.iter().filter_map(|(_, it)| it.balancing.as_ref());
        let has_slow_start = balancing.any(|stated| !stated.value.slow_start.is_zero());
        let mut recovered = false;
        let mut old = before.services.iter().peekable();
        for (service, endpoints) in &after.services {
            while old.next_if(|(other, _)| *other < service).is_some() {}
            let previous =
                old.next_if(|(other, _)| *other == service).map(|(_, previous)| previous);
            if previous.is_some_and(|previous| Arc::ptr_eq(previous, endpoints)) {
                continue;
            }
            let previous: BTreeSet<SocketAddr> =
                previous.into_iter().flat_map(|previous| usable_addresses(previous)).collect();
            if previous.is_empty() && usable_addresses(endpoints).next().is_some() {
                self.services.insert(service.clone(), now);
                recovered = true;
            }
            if has_slow_start {
                let new = usable_addresses(endpoints).filter(|address| !previous.contains(address));
                let known = self.endpoints.entry(service.clone()).or_default();
                known.extend(new.map(|address| (address, now)));
            }
        }
        recovered
    }

    /// The time since a service regained its first usable endpoint.
    pub(super) fn since_recovery(&self, service: &ServiceName, now: Instant) -> Option<Duration> {
        self.services.get(service).map(|since| now.saturating_duration_since(*since))
    }

    /// The time since an endpoint became available; `None` if it is not new.
    pub(super) fn endpoint_age(
        &self,
        service: &ServiceName,
        address: SocketAddr,
        now: Instant,
    ) -> Option<Duration> {
        let since = self.endpoints.get(service)?.get(&address)?;
        Some(now.saturating_duration_since(*since))
    }

    fn remove_expired(&mut self, now: Instant) {
        let is_new = |since: &Instant| now.saturating_duration_since(*since) < limits::RAMP_MAX;
        self.services.retain(|_, since| is_new(since));
        self.endpoints.retain(|_, endpoints| {
            endpoints.retain(|_, since| is_new(since));
            !endpoints.is_empty()
        });
    }
}

/// The addresses of the endpoints that are not unhealthy.
fn usable_addresses(endpoints: &[LocalEndpoint]) -> impl Iterator<Item = SocketAddr> {
    let usable = endpoints.iter().filter(|endpoint| endpoint.health != EndpointHealth::Unhealthy);
    usable.flat_map(|endpoint| {
        let ports = endpoint.ports.values().chain(endpoint.udp_ports.values());
        ports.map(|port| SocketAddr::new(endpoint.address, *port))
    })
}
