//! Which calls a fault on demand meets, and how they end. The gateway near the caller asks once for
//! each call.

use std::time::Duration;

use rialto_types::id::{ServiceName, Timestamp};
use rialto_types::limits::FAULT_DELAY_MAX;
use rialto_types::snapshot::{FaultEntry, Snapshot, TrafficEntry};

use crate::authorize::{Caller, comes_from};
use crate::choose::mix;

/// What is wrong with one call.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Drawn {
    pub delay: Duration,
    pub end: Option<End>,
}

/// How the call ends without having reached the service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum End {
    /// An answer, with what the caller is told.
    Answer {
        status: u16,
        text: String,
    },
    Reset,
    /// The same, unless the caller has given up during the delay.
    Lost,
}

/// The first fault that meets a call of `service` that `backend` is to serve. Each draws for
/// itself, and none does after its end.
pub fn drawn(
    snapshot: &Snapshot,
    service: &ServiceName,
    backend: &ServiceName,
    caller: &Caller,
    now: Timestamp,
    draw: u64,
) -> Option<Drawn> {
    if snapshot.traffic.is_empty() {
        return None;
    }
    let (_, entry, fault) = that_meet(snapshot, service, backend, caller, now)
        .find(|(number, _, fault)| hits(fault, mix(draw, *number)))?;
    let delay = if fault.loss { FAULT_DELAY_MAX } else { fault.delay.unwrap_or_default() };
    Some(Drawn { delay, end: end(entry, fault) })
}

/// The faults that such calls of the caller may meet, each with the number by which it draws.
pub fn that_meet<'a>(
    snapshot: &'a Snapshot,
    service: &'a ServiceName,
    backend: &'a ServiceName,
    caller: &'a Caller,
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
    numbered.filter(move |(_, _, fault)| now < fault.until && comes_from(&fault.from, caller))
}

/// Whether a caller's datagram is lost on demand. It meets no other fault.
pub fn loses(
    snapshot: &Snapshot,
    (service, backend): (&ServiceName, &ServiceName),
    caller: &Caller,
    now: Timestamp,
    draw: u64,
) -> bool {
    that_meet(snapshot, service, backend, caller, now)
        .any(|(number, _, fault)| fault.loss && hits(fault, mix(draw, number)))
}

fn hits(fault: &FaultEntry, draw: u64) -> bool {
    draw % 100 < u64::from(fault.percent)
}

fn end(entry: &TrafficEntry, fault: &FaultEntry) -> Option<End> {
    if fault.loss {
        return Some(End::Lost);
    }
    if fault.reset {
        return Some(End::Reset);
    }
    let (service, until) = (&entry.service, fault.until);
    let text = || {
        format!(
            "this call fails on demand, as others of `{service}` do until {until}; `rialto fault \
             {service} --stop` ends it"
        )
    };
    fault.abort.map(|status| End::Answer { status, text: text() })
}

#[cfg(test)]
mod tests;
