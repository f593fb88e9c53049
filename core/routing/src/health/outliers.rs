//! Outlier detection for each service and transport. One service's calls and policy never eject
//! another's endpoint at the same address, and TCP may fail on a port where UDP works.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use rialto_types::id::ServiceName;
use rialto_types::resource::policy::OutlierDetection;
use rialto_types::resource::service::Transport;

use super::EndpointOutcome;
use super::outlier::Outlier;
use crate::limits;

/// A local endpoint of a service.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EndpointRef<'a> {
    pub service: &'a ServiceName,
    pub transport: Transport,
    pub address: SocketAddr,
}

/// Has only the services with a recent failure.
#[derive(Debug, Clone, Default)]
pub(super) struct OutliersByService(BTreeMap<ServiceName, BTreeMap<Transport, Outliers>>);

impl OutliersByService {
    pub(super) fn of(&self, service: &ServiceName, transport: Transport) -> &Outliers {
        static NONE: Outliers = Outliers { by_address: BTreeMap::new(), ejections: 0 };
        self.0.get(service).and_then(|it| it.get(&transport)).unwrap_or(&NONE)
    }

    pub(super) fn of_mut(&mut self, endpoint: EndpointRef<'_>) -> &mut Outliers {
        self.0.entry(endpoint.service.clone()).or_default().entry(endpoint.transport).or_default()
    }

    pub(super) fn observe(
        &mut self,
        endpoint: EndpointRef<'_>,
        outcome: EndpointOutcome,
        rules: &OutlierDetection,
        now: Instant,
    ) -> Option<FailureEffect> {
        let outliers = if outcome == EndpointOutcome::Success {
            self.0.get_mut(endpoint.service)?.get_mut(&endpoint.transport)?
        } else {
            self.of_mut(endpoint)
        };
        outliers.observe(endpoint.address, outcome, rules, now)
    }

    pub(super) fn handle_timeout(
        &mut self,
        now: Instant,
        mut returned: impl FnMut(Transport, SocketAddr),
    ) {
        for (transport, outliers) in self.0.values_mut().flatten() {
            outliers.handle_timeout(now, |address| returned(*transport, address));
        }
        self.0.retain(|_, transports| !transports.values().all(Outliers::is_empty));
    }

    pub(super) fn deadlines(&self) -> impl Iterator<Item = Instant> {
        self.0.values().flat_map(BTreeMap::values).filter_map(Outliers::next_deadline)
    }
}

/// The endpoints of one service and transport that failed recently.
#[derive(Debug, Clone, Default)]
pub struct Outliers {
    by_address: BTreeMap<SocketAddr, Outlier>,
    ejections: u64,
}

pub struct FailureEffect {
    /// The endpoint's next timer deadline.
    pub deadline: Instant,
    pub(super) ejected_for: Option<Duration>,
}

impl Outliers {
    pub fn ejected_until(&self, address: SocketAddr, now: Instant) -> Option<Instant> {
        self.by_address.get(&address)?.ejected_until(now)
    }

    /// Whether no endpoint failed recently. This common case skips all lookups.
    pub fn is_empty(&self) -> bool {
        self.by_address.is_empty()
    }

    /// The sequence number of an endpoint's ejection; `None` if it is not ejected.
    pub(crate) fn ejection_sequence(&self, address: SocketAddr, now: Instant) -> Option<u64> {
        self.by_address.get(&address)?.ejection_sequence(now)
    }

    /// The share of its traffic that an endpoint gets after its return, in percent.
    pub(crate) fn share_percent(&self, address: SocketAddr, now: Instant) -> u32 {
        self.by_address.get(&address).map_or(100, |outlier| outlier.share_percent(now))
    }

    /// Records an outcome. Returns `None` for a success, or if the endpoint cannot be tracked.
    pub fn observe(
        &mut self,
        address: SocketAddr,
        outcome: EndpointOutcome,
        rules: &OutlierDetection,
        now: Instant,
    ) -> Option<FailureEffect> {
        if outcome == EndpointOutcome::Success {
            if let Some(outlier) = self.by_address.get_mut(&address)
                && outlier.record_success()
            {
                self.by_address.remove(&address);
            }
            return None;
        }
        self.update(address, now, |outlier, sequence| {
            outlier.record_failure(outcome, sequence, rules, now)
        })
    }

    /// Ejects an endpoint whose success rate or latency is out of bounds.
    pub(super) fn eject(
        &mut self,
        address: SocketAddr,
        rules: &OutlierDetection,
        now: Instant,
    ) -> Option<FailureEffect> {
        self.update(address, now, |outlier, sequence| {
            outlier.eject_with_backoff(rules, sequence, now)
        })
    }

    fn update(
        &mut self,
        address: SocketAddr,
        now: Instant,
        apply: impl FnOnce(&mut Outlier, u64) -> Option<Duration>,
    ) -> Option<FailureEffect> {
        let sequence = self.ejections;
        let outlier = self.outlier_mut(address, now)?;
        let ejected_for = apply(outlier, sequence);
        let next = outlier.next_deadline();
        self.ejections += u64::from(ejected_for.is_some());
        Some(FailureEffect { deadline: next, ejected_for })
    }

    /// Applies another worker's ejection. Returns the endpoint's next timer deadline.
    pub(super) fn apply_ejection(
        &mut self,
        address: SocketAddr,
        duration: Duration,
        now: Instant,
    ) -> Option<Instant> {
        let sequence = self.ejections;
        let outlier = self.outlier_mut(address, now)?;
        if outlier.ejected_until(now).is_some() {
            return None;
        }
        outlier.eject(duration, sequence, now);
        let next = outlier.next_deadline();
        self.ejections += 1;
        Some(next)
    }

    /// Calls `returned` for each ejection that has ended, and drops expired state.
    pub fn handle_timeout(&mut self, now: Instant, mut returned: impl FnMut(SocketAddr)) {
        self.by_address.retain(|address, outlier| {
            if outlier.end_ejection(now) {
                returned(*address);
            }
            !outlier.is_expired(now)
        });
    }

    pub fn next_deadline(&self) -> Option<Instant> {
        self.by_address.values().map(Outlier::next_deadline).min()
    }

    /// Returns `None` if too many endpoints are tracked already.
    fn outlier_mut(&mut self, address: SocketAddr, now: Instant) -> Option<&mut Outlier> {
        let is_known = self.by_address.contains_key(&address);
        if !is_known && self.by_address.len() >= limits::OUTLIERS_MAX {
            return None;
        }
        Some(self.by_address.entry(address).or_insert_with(|| Outlier::new(now)))
    }
}
