//! Cumulative traffic metrics for `/metrics`.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use parking_lot::Mutex;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeLabelSet, NoLabelSet};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::exemplar::CounterWithExemplar;
use prometheus_client::registry::Unit;
use rialto_routing::authorize;
use rialto_types::id::{ClusterName, NamespaceOwners};
use rialto_types::snapshot::Snapshot;
use rialto_types::traffic::{Histogram, LinkReport, TrafficCounts, TrafficKey};

use super::{CounterDelta, OUTCOME_KINDS, TraceExemplar};
use crate::limits;

/// Totals by service, backend, destination and the caller's workspace. The caller is not a label,
/// because callers come and go and each would add a permanent series.
#[derive(Debug, Default)]
pub struct Totals {
    callers: Mutex<CallerWorkspaces>,
    pub(super) by_labels: Mutex<BTreeMap<TrafficLabels, Total>>,
    transports: Mutex<Vec<PeerTransportLabels>>,
}

/// The local cluster, and the workspace that owns each namespace.
#[derive(Debug, Default)]
struct CallerWorkspaces {
    cluster: String,
    owners: NamespaceOwners,
}

/// Which transport new flows to a peer gateway use, and why.
#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct PeerTransportLabels {
    cluster: String,
    gateway: String,
    carrier: &'static str,
    reason: &'static str,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash, EncodeLabelSet)]
pub(super) struct TrafficLabels {
    service: String,
    backend: String,
    cluster: String,
    caller_cluster: String,
    caller_workspace: String,
}

/// The label of an exemplar.
#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ExemplarLabels {
    trace_id: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct TrafficResultLabels {
    #[prometheus(flatten)]
    labels: TrafficLabels,
    result: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct TrafficCodeLabels {
    #[prometheus(flatten)]
    labels: TrafficLabels,
    code: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct TrafficDirectionLabels {
    #[prometheus(flatten)]
    labels: TrafficLabels,
    direction: &'static str,
}

#[derive(Debug, Default)]
pub(super) struct Total {
    counts: TrafficCounts,
    latency_sum: Duration,
    /// One exemplar for each result, with its latency in seconds. It is stored as a counter only
    /// because the library has no other way to build an exemplar.
    exemplars: [ExemplarSlot; OUTCOME_KINDS],
}

type ExemplarSlot = CounterWithExemplar<ExemplarLabels, f64, AtomicU64>;

impl TrafficLabels {
    fn for_key(key: &TrafficKey, callers: &CallerWorkspaces) -> Self {
        let text = |name: Option<String>| name.unwrap_or_default();
        let namespace = key.caller.as_ref().and_then(authorize::namespace_of);
        let owner = namespace.and_then(|namespace| callers.owners.get(namespace));
        Self {
            service: key.service.to_string(),
            backend: text(key.backend.as_ref().map(ToString::to_string)),
            cluster: text(key.cluster.as_ref().map(ToString::to_string)),
            caller_cluster: callers.cluster.clone(),
            caller_workspace: text(owner.map(ToString::to_string)),
        }
    }

    /// The labels for traffic beyond the series limit.
    fn other(callers: &CallerWorkspaces) -> Self {
        let caller_cluster = callers.cluster.clone();
        Self { service: "other".into(), caller_cluster, ..Self::default() }
    }
}

impl Totals {
    /// Updates the cluster and workspaces that label callers from now on.
    pub(crate) fn set_caller_labels(&self, cluster: &ClusterName, snapshot: &Snapshot) {
        let owners = snapshot.owners.as_ref().map(|entry| entry.workspaces.clone());
        let callers =
            CallerWorkspaces { cluster: cluster.to_string(), owners: owners.unwrap_or_default() };
        *self.callers.lock() = callers;
    }

    pub(super) fn add(&self, key: Option<&TrafficKey>, delta: &CounterDelta) {
        let CounterDelta { counts, latency_sum, exemplars: traced } = delta;
        if counts.is_empty() {
            return;
        }
        let callers = self.callers.lock();
        let mut by_labels = self.by_labels.lock();
        let mut labels = key.map_or_else(
            || TrafficLabels::other(&callers),
            |key| TrafficLabels::for_key(key, &callers),
        );
        if by_labels.len() >= limits::TRAFFIC_METRICS_MAX && !by_labels.contains_key(&labels) {
            labels = TrafficLabels::other(&callers);
        }
        let total = by_labels.entry(labels).or_default();
        total.counts.merge(counts);
        total.latency_sum = total.latency_sum.saturating_add(*latency_sum);
        for (slot, traced) in total.exemplars.iter_mut().zip(traced) {
            let Some(TraceExemplar { id, latency }) = traced else { continue };
            *slot = ExemplarSlot::default();
            let labels = ExemplarLabels { trace_id: format!("{id:032x}") };
            slot.inc_by(latency.as_secs_f64(), Some(labels), None);
        }
    }

    pub(super) fn set_transports(&self, links: &[LinkReport]) {
        let labels = links.iter().filter_map(|link| {
            let carried = link.carried?;
            Some(PeerTransportLabels {
                cluster: link.cluster.to_string(),
                gateway: link.gateway.to_string(),
                carrier: carried.by.as_str(),
                reason: carried.because.as_str(),
            })
        });
        *self.transports.lock() = labels.collect();
    }

    fn encode_transports(&self, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
        let help = "1 for the transport that new flows to a peer gateway use, with the reason";
        let mut metric =
            encoder.encode_descriptor("peer_carrier", help, None, MetricType::Gauge)?;
        for labels in self.transports.lock().iter() {
            metric.encode_family(labels)?.encode_gauge(&1u32)?;
        }
        Ok(())
    }
}

/// Converts a latency histogram to Prometheus buckets. It keeps every second boundary, so they
/// double from 0.1 ms.
fn prometheus_buckets(latency: &Histogram) -> Vec<(f64, u64)> {
    let mut buckets = Vec::with_capacity(Histogram::BOUNDS_US.len() / 2 + 1);
    let mut sum = 0;
    for (index, count) in latency.counts().iter().enumerate() {
        sum += count;
        if index % 2 == 0 {
            let upper = Histogram::BOUNDS_US.get(index);
            buckets.push((upper.map_or(f64::INFINITY, |us| *us as f64 / 1e6), sum));
            sum = 0;
        }
    }
    buckets
}

fn encode_refused(
    totals: &BTreeMap<TrafficLabels, Total>,
    encoder: &mut DescriptorEncoder<'_>,
) -> fmt::Result {
    let help = "refused requests and flows from local callers, by error code";
    let mut metric =
        encoder.encode_descriptor("requests_refused", help, None, MetricType::Counter)?;
    for (labels, total) in totals {
        for (code, count) in &total.counts.refused_by {
            let labels = TrafficCodeLabels { labels: labels.clone(), code: code.to_string() };
            metric.encode_family(&labels)?.encode_counter::<NoLabelSet, _, u64>(count, None)?;
        }
    }
    Ok(())
}

fn encode_bytes(
    totals: &BTreeMap<TrafficLabels, Total>,
    encoder: &mut DescriptorEncoder<'_>,
) -> fmt::Result {
    let help = "payload bytes of requests and flows from local callers";
    let mut metric = encoder.encode_descriptor("request_bytes", help, None, MetricType::Counter)?;
    for (labels, Total { counts, .. }) in totals {
        let directions =
            [("to_service", counts.bytes_from_client), ("to_caller", counts.bytes_to_client)];
        for (direction, bytes) in directions {
            let labels = TrafficDirectionLabels { labels: labels.clone(), direction };
            metric.encode_family(&labels)?.encode_counter::<NoLabelSet, _, u64>(&bytes, None)?;
        }
    }
    Ok(())
}

impl Collector for Totals {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> Result<(), fmt::Error> {
        self.encode_transports(&mut encoder)?;
        let by_labels = self.by_labels.lock();
        encode_refused(&by_labels, &mut encoder)?;
        encode_bytes(&by_labels, &mut encoder)?;
        let help = "completed requests and flows from local callers";
        let mut requests =
            encoder.encode_descriptor("requests", help, None, MetricType::Counter)?;
        for (labels, Total { counts, exemplars, .. }) in by_labels.iter() {
            let served = counts.requests.saturating_sub(counts.errors + counts.refused);
            let results = [("ok", served), ("error", counts.errors), ("refused", counts.refused)];
            for ((result, count), exemplar) in results.into_iter().zip(exemplars) {
                let labels = TrafficResultLabels { labels: labels.clone(), result };
                let (_, exemplar) = exemplar.get();
                requests.encode_family(&labels)?.encode_counter(&count, exemplar.as_ref())?;
            }
        }
        let help = "time from a local caller's request to the start of its response";
        let unit = Some(&Unit::Seconds);
        let mut durations =
            encoder.encode_descriptor("request_duration", help, unit, MetricType::Histogram)?;
        for (labels, Total { counts, latency_sum, .. }) in by_labels.iter() {
            let count = counts.latency.count();
            if count == 0 {
                continue;
            }
            let sum = latency_sum.as_secs_f64();
            let buckets = prometheus_buckets(&counts.latency);
            let mut histogram = durations.encode_family(labels)?;
            histogram.encode_histogram::<NoLabelSet>(sum, count, &buckets, None)?;
        }
        Ok(())
    }
}
