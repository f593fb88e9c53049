//! What workers have, for people who debug.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::{Tables, Worker};
use crate::metrics::Side;
use crate::tunnel::pool::MemberReport;

/// What one worker has.
#[derive(Debug)]
pub struct Inspection {
    worker: usize,
    tables: Tables,
    connections: Vec<MemberReport>,
    listeners: Vec<String>,
    failed_listeners: BTreeMap<String, String>,
    near: usize,
    far: usize,
    is_draining: bool,
}

impl Worker {
    pub(super) fn inspect(&self) -> Inspection {
        let (shared, listeners) = (&self.inner.shared, self.inner.listeners.borrow());
        let failed = listeners.failed().iter();
        Inspection {
            worker: self.inner.place.number,
            tables: Tables::clone(&shared.tables()),
            connections: shared.pool().members(),
            listeners: listeners.addresses().iter().map(ToString::to_string).collect(),
            failed_listeners: failed.map(|(door, why)| (door.to_string(), why.clone())).collect(),
            near: shared.open_flows(Side::Near),
            far: shared.open_flows(Side::Far),
            is_draining: shared.is_draining(),
        }
    }
}

/// All that answered, as one; null if none did.
pub fn to_json(workers: &[Inspection]) -> Value {
    let Some(first) = workers.iter().min_by_key(|inspection| inspection.worker) else {
        return Value::Null;
    };
    let Tables { snapshot, local, .. } = &first.tables;
    let sum = |of: fn(&Inspection) -> usize| workers.iter().map(of).sum::<usize>();
    let listeners: BTreeSet<_> = workers.iter().flat_map(|w| &w.listeners).collect();
    let failed: BTreeMap<_, _> = workers.iter().flat_map(|w| &w.failed_listeners).collect();
    let connections = workers.iter().flat_map(|inspection| {
        inspection.connections.iter().map(|member| connection(inspection.worker, member))
    });
    json!({
        "workers": workers.iter().map(|inspection| inspection.worker).collect::<BTreeSet<_>>(),
        "revision": snapshot.revision,
        "localTable": { "epoch": local.epoch, "revision": local.revision },
        "services": snapshot.services.keys().collect::<Vec<_>>(),
        "connections": connections.collect::<Vec<_>>(),
        "listeners": listeners,
        "failedListeners": failed,
        "flows": { "near": sum(|w| w.near), "far": sum(|w| w.far) },
        "draining": workers.iter().any(|inspection| inspection.is_draining),
    })
}

fn connection(worker: usize, member: &MemberReport) -> Value {
    json!({
        "peer": member.peer.to_string(),
        "worker": worker,
        "connection": member.connection.to_string(),
        "address": member.address,
        "carrier": member.carrier.to_string(),
        "preferred": member.preferred.to_string(),
        "dialled": member.dialled,
        "retired": member.retired,
        "streams": member.streams,
        "silenceMs": member.silence.as_millis(),
        "roundTripUs": member.stats.round_trip.as_micros(),
        "mtu": member.stats.mtu,
    })
}
