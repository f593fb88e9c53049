//! Cluster capacity: limits the requests to a service that one cluster accepts. Excess requests are
//! rejected at once, so that they can be retried in another cluster.
//!
//! The capacity is split equally between the cluster's gateways in the snapshot. Local callers have
//! priority: they may use headroom that remote callers may not.

use std::time::{Duration, Instant};

use rialto_types::error::Code;
use rialto_types::id::{ClusterName, ServiceName};
use rialto_types::resource::policy::Capacity;
use rialto_types::snapshot::{Snapshot, TrafficEntry};

use crate::choose::CallError;
use crate::limits;
use crate::runtime::{ConcurrencySlot, GatewayView, ServiceState};

/// Capacity that a request holds until this is dropped.
#[derive(Debug, Default)]
pub(crate) struct CapacityPermit {
    _backend: Option<ConcurrencySlot>,
    _service: Option<ConcurrencySlot>,
}

/// Reserves local capacity for a request from a caller in cluster `from`.
pub(crate) fn acquire(
    view: GatewayView<'_>,
    (service, backend): (&ServiceName, &ServiceName),
    from: &ClusterName,
    now: Instant,
) -> Result<CapacityPermit, CallError> {
    let snapshot = view.snapshot;
    let own = &view.local.cluster;
    let acquire_for = |name| {
        let Some((entry, state)) = view.policy(name) else { return Ok(None) };
        let configured = entry.capacity.as_ref().and_then(|configured| configured.value.get(own));
        let Some(capacity) = configured else { return Ok(None) };
        let gateways = snapshot.clusters.get(own).map_or(1, |entry| entry.gateways.len().max(1));
        let gateways = u32::try_from(gateways).unwrap_or(u32::MAX);
        let share = CapacityShare { capacity, gateways, is_remote: own != from };
        share.acquire(state, now).ok_or_else(|| capacity_error(entry, own, capacity))
    };
    let backend_slot = acquire_for(backend)?;
    let service_slot = if service == backend { None } else { acquire_for(service)? };
    Ok(CapacityPermit { _backend: backend_slot, _service: service_slot })
}

/// The requests per second that a cluster accepts for a service; `None` if they are not limited.
pub fn rate_of(snapshot: &Snapshot, service: &ServiceName, cluster: &ClusterName) -> Option<u32> {
    let configured = snapshot.traffic.get(service)?.capacity.as_ref()?;
    Some(configured.value.get(cluster)?.requests_per_second?.get())
}

/// The fractions of local and of remote requests that [`acquire`] admits under a sustained load.
/// Local callers have the larger burst, so remote callers get only the rate that they leave.
pub fn sustained_fractions(rate: u32, (local, remote): (f64, f64)) -> (f64, f64) {
    let fraction = |room: f64, offered: f64| if offered > room { room / offered } else { 1.0 };
    let rate = f64::from(rate);
    (fraction(rate, local), fraction((rate - local).max(0.0), remote))
}

/// One gateway's share of a capacity, as it applies to one caller.
struct CapacityShare<'a> {
    capacity: &'a Capacity,
    gateways: u32,
    /// Whether the caller is in another cluster.
    is_remote: bool,
}

impl CapacityShare<'_> {
    /// Returns `None` if the capacity is exhausted.
    fn acquire(&self, state: &ServiceState, now: Instant) -> Option<Option<ConcurrencySlot>> {
        let slot = match self.capacity.requests_in_flight {
            None => None,
            Some(all) => {
                let max = (all.get() / self.gateways).max(1);
                let headroom = if self.is_remote { max / 10 } else { 0 };
                Some(state.capacity_in_flight.acquire(max - headroom, None)?)
            }
        };
        if let Some(rate) = self.capacity.requests_per_second {
            let interval = Duration::from_secs(1) * self.gateways / rate.get();
            let ahead = interval * (self.burst(rate.get()) - 1);
            if !state.capacity_rate.try_acquire(interval, ahead, now) {
                return None;
            }
        }
        Some(slot)
    }

    /// The burst size. It is small, because a burst queues at the endpoints.
    fn burst(&self, rate: u32) -> u32 {
        let remote = (rate / 10).max(limits::CAPACITY_BURST_MIN.min(rate)).div_ceil(self.gateways);
        if self.is_remote { remote } else { 2 * remote }
    }
}

fn capacity_error(entry: &TrafficEntry, own: &ClusterName, capacity: &Capacity) -> CallError {
    let service = &entry.service;
    let policy = entry.capacity.as_ref().map(|configured| &configured.policy);
    let policy = policy.map(|name| format!(" (TrafficPolicy `{}/{name}`)", service.namespace));
    let text = format!(
        "cluster `{own}` accepts {capacity} for `{service}`{}, and no other cluster has spare \
         capacity; try again later",
        policy.unwrap_or_default()
    );
    CallError::new(Code::Overloaded, text)
}

#[cfg(test)]
mod tests;
