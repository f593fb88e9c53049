//! Which calls a fault on demand meets, and how they end. The gateway near the caller asks once for
//! each call.

use std::time::Duration;

use rialto_types::id::{ServiceName, Timestamp};
use rialto_types::limits::FAULT_DELAY_MAX;
use rialto_types::snapshot::{FaultEntry, Snapshot, TrafficEntry};

use crate::authorize::{CallerInfo, caller_matches};
use crate::choose::mix;

/// What is wrong with one call.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InjectedFault {
    pub delay: Duration,
    pub action: Option<FaultAction>,
}

/// How the call ends without having reached the service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FaultAction {
    /// An answer, with what the caller is told.
    Abort {
        status: u16,
        text: String,
    },
    Reset,
    /// The same, unless the caller has given up during the delay.
    Lost,
}

/// The first fault that meets a call of `service` that `backend` is to serve. Each draws for
/// itself, and none does after its end.
pub fn sample(
    snapshot: &Snapshot,
    service: &ServiceName,
    backend: &ServiceName,
    caller: &CallerInfo,
    now: Timestamp,
    draw: u64,
) -> Option<InjectedFault> {
    if snapshot.traffic.is_empty() {
        return None;
    }
    let (_, entry, fault) = matching(snapshot, service, backend, caller, now)
        .find(|(number, _, fault)| hits(fault, mix(draw, *number)))?;
    let delay = if fault.loss { FAULT_DELAY_MAX } else { fault.delay.unwrap_or_default() };
    Some(InjectedFault { delay, action: action(entry, fault) })
}

/// The faults that such calls of the caller may meet, each with the number by which it draws.
pub fn matching<'a>(
    snapshot: &'a Snapshot,
    service: &'a ServiceName,
    backend: &'a ServiceName,
    caller: &'a CallerInfo,
    now: Timestamp,
) -> impl Iterator<Item = (u64, &'a TrafficEntry, &'a FaultEntry)> {
    let is_routed = service != backend;
    let names = [Some(service), is_routed.then_some(backend)].into_iter().flatten();
    let entries = names.filter_map(|name| snapshot.traffic.get(name));
    let faults = entries.flat_map(|entry| {
        let faults = entry.faults.iter().flat_map(|faults| &faults.says);
        faults.map(move |fault| (entry, fault))
    });
    let numbered = (1..).zip(faults).map(|(number, (entry, fault))| (number, entry, fault));
    numbered.filter(move |(_, _, fault)| now < fault.until && caller_matches(&fault.from, caller))
}

/// Whether a caller's datagram is lost on demand. It meets no other fault.
pub fn drops_datagram(
    snapshot: &Snapshot,
    (service, backend): (&ServiceName, &ServiceName),
    caller: &CallerInfo,
    now: Timestamp,
    draw: u64,
) -> bool {
    matching(snapshot, service, backend, caller, now)
        .any(|(number, _, fault)| fault.loss && hits(fault, mix(draw, number)))
}

fn hits(fault: &FaultEntry, draw: u64) -> bool {
    draw % 100 < u64::from(fault.percent)
}

fn action(entry: &TrafficEntry, fault: &FaultEntry) -> Option<FaultAction> {
    if fault.loss {
        return Some(FaultAction::Lost);
    }
    if fault.reset {
        return Some(FaultAction::Reset);
    }
    let (service, until) = (&entry.service, fault.until);
    let text = || {
        format!(
            "this call fails on demand, as others of `{service}` do until {until}; `rialto fault \
             {service} --stop` ends it"
        )
    };
    fault.abort.map(|status| FaultAction::Abort { status, text: text() })
}

#[cfg(test)]
mod tests;
