//! Per-worker gauges, aggregated into the gateway's metrics at scrape time.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use parking_lot::Mutex;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeGaugeValue, EncodeMetric as _};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::registry::Unit;
use rialto_types::traffic::LinkReport;

use super::PeerLabel;

/// One worker's gauges, which it updates after a change.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct WorkerStats {
    pub listeners: usize,
    pub access_log_dropped: u64,
    pub peers: BTreeMap<PeerLabel, PeerStats>,
    /// Set while the worker has no traffic to report.
    pub idle_links: Option<Vec<LinkReport>>,
}

/// Connections of one worker to one peer gateway.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct PeerStats {
    pub connections: u64,
    /// Smoothed RTT of the fastest connection.
    pub round_trip: Duration,
    pub packets_lost: u64,
}

/// The gauges of all workers, by worker index.
#[derive(Debug, Default)]
pub struct WorkerStatsMap(Mutex<BTreeMap<usize, WorkerStats>>);

impl PeerStats {
    pub fn merge(&mut self, other: &Self) {
        self.connections += other.connections;
        self.round_trip = self.round_trip.min(other.round_trip);
        self.packets_lost += other.packets_lost;
    }
}

impl WorkerStatsMap {
    pub(crate) fn update(&self, worker: usize, change: impl FnOnce(&mut WorkerStats)) {
        let mut workers = self.0.lock();
        change(workers.entry(worker).or_default());
    }

    /// The links of the workers that have no traffic, by worker.
    pub(crate) fn idle_links(&self) -> BTreeMap<usize, Vec<LinkReport>> {
        let workers = self.0.lock();
        workers.iter().filter_map(|(index, it)| Some((*index, it.idle_links.clone()?))).collect()
    }

    /// Aggregates the workers' gauges. A listener counts only if every worker has opened it.
    pub(crate) fn total(&self) -> WorkerStats {
        let workers = self.0.lock();
        let listeners = workers.values().map(|stats| stats.listeners).min().unwrap_or_default();
        let mut total = WorkerStats { listeners, ..WorkerStats::default() };
        for stats in workers.values() {
            total.access_log_dropped += stats.access_log_dropped;
            for (peer, of_worker) in &stats.peers {
                let merge = |known: &mut PeerStats| known.merge(of_worker);
                total.peers.entry(peer.clone()).and_modify(merge).or_insert(*of_worker);
            }
        }
        total
    }
}

impl Collector for WorkerStatsMap {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let total = self.total();
        encode_gauge(&mut encoder, "listeners", "open local listeners", total.listeners as u64)?;
        let help = "access log lines dropped because the output was too slow";
        encode_gauge(&mut encoder, "access_log_dropped", help, total.access_log_dropped)?;
        let connections = |peer: &PeerStats| peer.connections;
        let help = "connections to a peer gateway";
        encode_per_peer(&mut encoder, ("peer_connections", help, None), &total, connections)?;
        let help = "packets lost on current connections";
        encode_per_peer(&mut encoder, ("peer_lost_packets", help, None), &total, |peer| {
            peer.packets_lost
        })?;
        let help = "smoothed round-trip time to a peer gateway";
        let round_trip = ("peer_round_trip", help, Some(Unit::Seconds));
        encode_per_peer(&mut encoder, round_trip, &total, |peer| peer.round_trip.as_secs_f64())
    }
}

fn encode_gauge(
    encoder: &mut DescriptorEncoder<'_>,
    name: &str,
    help: &str,
    value: u64,
) -> fmt::Result {
    ConstGauge::new(value).encode(encoder.encode_descriptor(name, help, None, MetricType::Gauge)?)
}

fn encode_per_peer<V: EncodeGaugeValue>(
    encoder: &mut DescriptorEncoder<'_>,
    (name, help, unit): (&str, &str, Option<Unit>),
    total: &WorkerStats,
    of: impl Fn(&PeerStats) -> V,
) -> fmt::Result {
    let mut metric = encoder.encode_descriptor(name, help, unit.as_ref(), MetricType::Gauge)?;
    for (label, peer) in &total.peers {
        ConstGauge::new(of(peer)).encode(metric.encode_family(label)?)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests;
