//! Worker state for the debug endpoint.

use std::collections::{BTreeMap, BTreeSet};

use rialto_gateway_tunnel::pool::ConnectionReport;
use serde_json::{Value, json};

use super::Worker;
use crate::metrics::Side;
use crate::shared::Tables;

/// One worker's state.
#[derive(Debug)]
pub(crate) struct WorkerDump {
    worker: usize,
    tables: Tables,
    connections: Vec<ConnectionReport>,
    listeners: Vec<String>,
    failed_listeners: BTreeMap<String, String>,
    outbound: usize,
    inbound: usize,
    is_draining: bool,
}

impl Worker {
    pub(crate) fn inspect(&self) -> WorkerDump {
        let shared = &self.shared;
        let listeners = self.listeners.borrow();
        let failed = listeners.failed.iter();
        WorkerDump {
            worker: self.group.index,
            tables: shared.tables.with(Tables::clone),
            connections: shared.pool.connections(),
            listeners: listeners.addresses().iter().map(ToString::to_string).collect(),
            failed_listeners: failed
                .map(|(address, why)| (address.to_string(), why.to_string()))
                .collect(),
            outbound: shared.flows.count(Side::Near),
            inbound: shared.flows.count(Side::Far),
            is_draining: shared.flows.is_draining(),
        }
    }
}

/// Merges the workers' states into one JSON object. Returns null if no worker responded.
pub(crate) fn to_json(workers: &[WorkerDump]) -> Value {
    let Some(first) = workers.iter().min_by_key(|dump| dump.worker) else {
        return Value::Null;
    };
    let Tables { snapshot, local, .. } = &first.tables;
    let sum = |of: fn(&WorkerDump) -> usize| workers.iter().map(of).sum::<usize>();
    let listeners: BTreeSet<_> = workers.iter().flat_map(|w| &w.listeners).collect();
    let failed: BTreeMap<_, _> = workers.iter().flat_map(|w| &w.failed_listeners).collect();
    let connections = workers.iter().flat_map(|dump| {
        dump.connections.iter().map(|report| connection_json(dump.worker, report))
    });
    json!({
        "workers": workers.iter().map(|dump| dump.worker).collect::<BTreeSet<_>>(),
        "revision": snapshot.revision,
        "localTable": { "epoch": local.epoch, "revision": local.revision },
        "services": snapshot.services.keys().collect::<Vec<_>>(),
        "connections": connections.collect::<Vec<_>>(),
        "listeners": listeners,
        "failedListeners": failed,
        "flows": { "near": sum(|w| w.outbound), "far": sum(|w| w.inbound) },
        "draining": workers.iter().any(|dump| dump.is_draining),
    })
}

fn connection_json(worker: usize, report: &ConnectionReport) -> Value {
    json!({
        "peer": report.peer.to_string(),
        "worker": worker,
        "connection": report.connection.to_string(),
        "address": report.address,
        "carrier": report.transport.to_string(),
        "preferred": report.preferred.to_string(),
        "relay": report.relay,
        "dialled": report.dialled,
        "borrowed": report.borrowed,
        "retired": report.retired,
        "streams": report.streams,
        "silenceMs": report.idle_time.as_millis(),
        "roundTripUs": report.stats.round_trip.as_micros(),
        "mtu": report.stats.mtu,
    })
}
