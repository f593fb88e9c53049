//! How much the endpoints of a cluster take of a service's requests. What goes beyond is refused at
//! once, so that another cluster gets it, if one has room.
//!
//! Each gateway of the cluster has an equal part of the capacity, as the snapshot names them.
//! Callers of the own cluster come before others: they may take what those have to leave free.

use std::time::{Duration, Instant};

use rialto_types::error::Code;
use rialto_types::id::{ClusterName, ServiceName};
use rialto_types::policy::Capacity;
use rialto_types::snapshot::TrafficEntry;

use crate::choose::Refusal;
use crate::limits;
use crate::runtime::{GatewayView, ServiceState, Slot};

/// The capacity that a request takes until this is dropped.
#[derive(Debug, Default)]
pub(crate) struct Reserved {
    _of_backend: Option<Slot>,
    _of_service: Option<Slot>,
}

/// Counts a request of a caller in cluster `from` that the own cluster is to serve.
pub(crate) fn enter(
    view: GatewayView<'_>,
    (service, backend): (&ServiceName, &ServiceName),
    from: &ClusterName,
    now: Instant,
) -> Result<Reserved, Refusal> {
    let snapshot = view.snapshot;
    let own = &view.local.cluster;
    let enter = |name| {
        let Some((entry, state)) = view.policy(name) else { return Ok(None) };
        let stated = entry.capacity.as_ref().and_then(|stated| stated.says.get(own));
        let Some(capacity) = stated else { return Ok(None) };
        let gateways = snapshot.clusters.get(own).map_or(1, |entry| entry.gateways.len().max(1));
        let gateways = u32::try_from(gateways).unwrap_or(u32::MAX);
        let part = Part { capacity, gateways, is_guest: own != from };
        part.enter(state, now).ok_or_else(|| refusal(entry, own, capacity))
    };
    let of_backend = enter(backend)?;
    let of_service = if service == backend { None } else { enter(service)? };
    Ok(Reserved { _of_backend: of_backend, _of_service: of_service })
}

/// What one gateway has of a capacity, for one caller.
struct Part<'a> {
    capacity: &'a Capacity,
    gateways: u32,
    /// Whether the caller is of another cluster.
    is_guest: bool,
}

impl Part<'_> {
    /// `None` if there is no more room.
    fn enter(&self, state: &ServiceState, now: Instant) -> Option<Option<Slot>> {
        let room = match self.capacity.requests_in_flight {
            None => None,
            Some(all) => {
                let most = (all.get() / self.gateways).max(1);
                let kept = if self.is_guest { most / 10 } else { 0 };
                Some(state.capacity_in_flight.acquire(most - kept, None)?)
            }
        };
        if let Some(rate) = self.capacity.requests_per_second {
            let interval = Duration::from_secs(1) * self.gateways / rate.get();
            let ahead = interval * (self.burst(rate.get()) - 1);
            if !state.capacity_rate.pass(interval, ahead, now) {
                return None;
            }
        }
        Some(room)
    }

    /// How many requests may come at once: few, because what comes at once waits at the endpoints.
    fn burst(&self, rate: u32) -> u32 {
        let guests = (rate / 10).max(limits::CAPACITY_BURST_MIN.min(rate)).div_ceil(self.gateways);
        if self.is_guest { guests } else { 2 * guests }
    }
}

fn refusal(entry: &TrafficEntry, own: &ClusterName, capacity: &Capacity) -> Refusal {
    let service = &entry.service;
    let policy = entry.capacity.as_ref().map(|stated| &stated.policy);
    let policy = policy.map(|name| format!(" (TrafficPolicy `{}/{name}`)", service.namespace));
    let text = format!(
        "cluster `{own}` takes {capacity} of `{service}`{}, and no other has room; try again later",
        policy.unwrap_or_default()
    );
    Refusal::new(Code::Overloaded, text)
}

#[cfg(test)]
mod tests;
