//! Traffic statistics of the source gateway, by caller, service, backend and destination.
//!
//! ```text
//!   flow ends ──> TrafficCounter (per worker) ── every 2 s ──> report ──> Outbox ──> control plane
//!                                                   └──> Totals ──> /metrics
//! ```
//!
//! A counter is looked up by a hash of borrowed flow fields, so a known combination allocates
//! nothing. The number of counters is limited; traffic beyond the limit is summed as "other".

mod merge;
mod pending;
mod totals;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, HashMap};
use std::hash::{BuildHasher, RandomState};
use std::rc::Rc;
use std::time::{Duration, Instant};

use rialto_gateway_tunnel::ConnectionId;
use rialto_gateway_tunnel::pool::{ConnectionReport, PeerId};
use rialto_routing::outcome::Outcome;
use rialto_types::error::Code;
use rialto_types::id::{ClusterName, ServiceName, SpiffeId};
use rialto_types::traffic::{
    BUCKETS, Histogram, LinkReport, StatusCounts, TrafficCounts, TrafficKey, TrafficRecord,
    TrafficReport,
};
use rialto_wire::{identity, starvation};

use crate::limits;

pub(crate) use merge::merge;
pub(crate) use pending::PendingRequestGuard;
pub(crate) use totals::Totals;

/// The traffic counters of one worker.
#[derive(Debug)]
pub(crate) struct TrafficCounters {
    hasher: RandomState,
    /// Indexed by key hash. Keys may collide.
    counters: RefCell<HashMap<u64, Vec<Rc<TrafficCounter>>>>,
    /// Caches the last lookup, because consecutive requests usually have the same key.
    latest: RefCell<Option<Rc<TrafficCounter>>>,
    count: Cell<usize>,
    overflow: Rc<TrafficCounter>,
    /// When counting started. The wall clock time identifies the series; `began` is the monotonic
    /// time.
    epoch: u64,
    began: Instant,
    last_report_at: Cell<Instant>,
    /// Packets sent and lost on each connection until the last report.
    packets: RefCell<BTreeMap<ConnectionId, (u64, u64)>>,
}

/// The borrowed form of a traffic key, for lookups without allocation.
#[derive(Debug, Clone, Copy, Hash)]
pub(crate) struct TrafficKeyRef<'a> {
    pub(crate) service: &'a ServiceName,
    pub(crate) backend: Option<&'a ServiceName>,
    pub(crate) cluster: Option<&'a ClusterName>,
    pub(crate) caller: Option<&'a SpiffeId>,
}

/// How a call can end: served, failed or refused.
const OUTCOME_KINDS: usize = 3;

/// A traced request that serves as a metric exemplar.
#[derive(Debug, Clone, Copy)]
pub(crate) struct TraceExemplar {
    pub(crate) id: u128,
    pub(crate) latency: Duration,
}

/// What a counter recorded since the last report.
#[derive(Debug)]
struct CounterDelta {
    counts: TrafficCounts,
    latency_sum: Duration,
    /// The latest exemplar for each result.
    exemplars: [Option<TraceExemplar>; OUTCOME_KINDS],
}

/// The counters for one traffic key.
#[derive(Debug)]
pub(crate) struct TrafficCounter {
    key: Option<TrafficKey>,
    requests: Cell<u64>,
    errors: Cell<u64>,
    refused: Cell<u64>,
    refused_by: RefCell<BTreeMap<Code, u64>>,
    client_errors: Cell<u64>,
    pub(crate) statuses: RefCell<StatusCounts>,
    pending: pending::PendingGauge,
    bytes_from_client: Cell<u64>,
    bytes_to_client: Cell<u64>,
    latency: [Cell<u64>; BUCKETS],
    latency_sum: Cell<Duration>,
    exemplars: [Cell<Option<TraceExemplar>>; OUTCOME_KINDS],
}

impl TrafficCounters {
    pub(crate) fn new() -> Self {
        let began = Instant::now();
        Self {
            hasher: RandomState::new(),
            counters: RefCell::default(),
            latest: RefCell::default(),
            count: Cell::new(0),
            overflow: Rc::new(TrafficCounter::new(None)),
            epoch: identity::now().unix_ms,
            began,
            last_report_at: Cell::new(began),
            packets: RefCell::default(),
        }
    }

    /// Returns the counter for a key, and creates it if needed.
    pub(crate) fn counter(&self, lookup: &TrafficKeyRef<'_>) -> Rc<TrafficCounter> {
        if let Some(latest) = &*self.latest.borrow()
            && latest.matches(lookup)
        {
            return Rc::clone(latest);
        }
        let counter = self.find_or_insert(lookup);
        self.latest.replace(Some(Rc::clone(&counter)));
        counter
    }

    fn find_or_insert(&self, lookup: &TrafficKeyRef<'_>) -> Rc<TrafficCounter> {
        let hash = self.hasher.hash_one(lookup);
        let mut counters = self.counters.borrow_mut();
        let same_hash = counters.get(&hash).map(Vec::as_slice).unwrap_or_default();
        if let Some(counter) = same_hash.iter().find(|counter| counter.matches(lookup)) {
            return Rc::clone(counter);
        }
        if self.count.get() >= limits::TRAFFIC_ENTRIES_MAX {
            return Rc::clone(&self.overflow);
        }
        self.count.set(self.count.get() + 1);
        let counter = Rc::new(TrafficCounter::new(Some(lookup.to_key())));
        counters.entry(hash).or_default().push(Rc::clone(&counter));
        counter
    }

    /// Builds the report for the interval since the last one, and adds it to `totals`.
    pub(crate) fn take_report(
        &self,
        connections: &[ConnectionReport],
        totals: &Totals,
        now: Instant,
    ) -> TrafficReport {
        let since = |from: Instant| millis(now.saturating_duration_since(from));
        // Subtract the rounded end times, so that rounding leaves no gap between two reports.
        let end_ms = since(self.began);
        let span_ms = end_ms.saturating_sub(millis(self.last_report_at.get() - self.began)).max(1);
        self.last_report_at.set(now);
        let mut report = TrafficReport {
            epoch: self.epoch,
            end_ms,
            span_ms,
            links: self.take_link_reports(connections),
            ..TrafficReport::default()
        };
        totals.set_transports(&report.links);
        // Drop unused counters, unless a flow still references them.
        self.latest.take();
        let mut counters = self.counters.borrow_mut();
        counters.retain(|_, same_hash| {
            same_hash.retain(|counter| {
                let delta = counter.take_delta(now);
                let Some(key) = counter.key.as_ref().filter(|_| !delta.counts.is_empty()) else {
                    // Unused for a whole interval: keep it only if a flow references it.
                    return Rc::strong_count(counter) > 1;
                };
                totals.add(Some(key), &delta);
                report.entries.push(TrafficRecord { key: key.clone(), counts: delta.counts });
                true
            });
            !same_hash.is_empty()
        });
        self.count.set(counters.values().map(Vec::len).sum());
        let delta = self.overflow.take_delta(now);
        totals.add(None, &delta);
        report.other = delta.counts;
        report
    }

    fn take_link_reports(&self, connections: &[ConnectionReport]) -> Vec<LinkReport> {
        let mut links: BTreeMap<&PeerId, LinkReport> = BTreeMap::new();
        let mut packets = BTreeMap::new();
        let mut before = self.packets.borrow_mut();
        let is_starved = starvation::is_starved();
        // An edge reports its own links.
        let connections = connections.iter().filter(|it| it.peer.edge.is_none() && !it.borrowed);
        for ConnectionReport { peer, connection, stats, preferred, relay, retired, .. } in
            connections
        {
            let link = links.entry(peer).or_insert_with(|| LinkReport {
                cluster: peer.cluster.clone(),
                gateway: peer.gateway.clone(),
                connections: 0,
                round_trip_us: u64::MAX,
                packets_sent: 0,
                packets_lost: 0,
                carried: Some(if is_starved {
                    preferred.without_measurements()
                } else {
                    *preferred
                }),
                relay: relay.clone(),
            });
            let round_trip_us = u64::try_from(stats.round_trip.as_micros()).unwrap_or(u64::MAX);
            let (sent, lost) = before.get(connection).copied().unwrap_or_default();
            // A retired connection takes no new calls.
            link.connections += u32::from(!retired);
            link.round_trip_us = link.round_trip_us.min(round_trip_us);
            link.packets_sent += stats.packets_sent.saturating_sub(sent);
            link.packets_lost += stats.packets_lost.saturating_sub(lost);
            packets.insert(*connection, (stats.packets_sent, stats.packets_lost));
        }
        *before = packets;
        links.into_values().take(limits::TRAFFIC_LINKS_MAX).collect()
    }
}

/// Adds a link without connections for each peer that is needed and unreachable. For an edge, and
/// where tunnels open on demand, the control plane does not know which links to expect.
pub(crate) fn add_failed_links(report: &mut TrafficReport, unreachable: Vec<PeerId>) {
    let is_new = |peer: &PeerId| {
        !report.links.iter().any(|it| it.cluster == peer.cluster && it.gateway == peer.gateway)
    };
    let failed = unreachable.into_iter().filter(is_new).map(|peer| LinkReport {
        cluster: peer.cluster,
        gateway: peer.gateway,
        connections: 0,
        round_trip_us: u64::MAX,
        packets_sent: 0,
        packets_lost: 0,
        carried: None,
        relay: None,
    });
    let failed: Vec<LinkReport> = failed.collect();
    report.links.extend(failed);
}

impl TrafficKeyRef<'_> {
    fn to_key(self) -> TrafficKey {
        TrafficKey {
            service: self.service.clone(),
            backend: self.backend.cloned(),
            cluster: self.cluster.cloned(),
            caller: self.caller.cloned(),
        }
    }
}

impl rialto_gateway_relay::copy::ByteCounter for TrafficCounter {
    fn add_bytes(&self, read: u64, written: u64) {
        self.add_bytes(read, written);
    }
}

impl TrafficCounter {
    fn new(key: Option<TrafficKey>) -> Self {
        Self {
            key,
            requests: Cell::default(),
            errors: Cell::default(),
            refused: Cell::default(),
            refused_by: RefCell::default(),
            client_errors: Cell::default(),
            statuses: RefCell::default(),
            pending: pending::PendingGauge::default(),
            bytes_from_client: Cell::default(),
            bytes_to_client: Cell::default(),
            latency: [const { Cell::new(0) }; BUCKETS],
            latency_sum: Cell::default(),
            exemplars: Default::default(),
        }
    }

    fn matches(&self, lookup: &TrafficKeyRef<'_>) -> bool {
        self.key.as_ref().is_some_and(|key| {
            key.service == *lookup.service
                && key.backend.as_ref() == lookup.backend
                && key.cluster.as_ref() == lookup.cluster
                && key.caller.as_ref() == lookup.caller
        })
    }

    pub(crate) fn record_request(&self, result: Outcome, latency: Duration) {
        self.record_flow(result);
        add(&self.latency[Histogram::bucket_of(latency)], 1);
        self.latency_sum.set(self.latency_sum.get().saturating_add(latency));
    }

    /// Counts a 4xx response from the service.
    pub(crate) fn record_client_error(&self) {
        add(&self.client_errors, 1);
    }

    /// Counts a flow without a latency, because its duration says nothing about the service.
    pub(crate) fn record_flow(&self, result: Outcome) {
        add(&self.requests, 1);
        match result {
            Outcome::Served => {}
            Outcome::Failed(_) => add(&self.errors, 1),
            Outcome::Refused(code) => {
                add(&self.refused, 1);
                *self.refused_by.borrow_mut().entry(code).or_default() += 1;
            }
        }
    }

    /// Stores a request as the exemplar for its result.
    pub(crate) fn set_exemplar(&self, result: Outcome, exemplar: TraceExemplar) {
        let index = match result {
            Outcome::Served => 0,
            Outcome::Failed(_) => 1,
            Outcome::Refused(_) => 2,
        };
        self.exemplars[index].set(Some(exemplar));
    }

    pub(crate) fn add_bytes(&self, bytes_from_client: u64, bytes_to_client: u64) {
        add(&self.bytes_from_client, bytes_from_client);
        add(&self.bytes_to_client, bytes_to_client);
    }

    /// Returns the counts and resets them to zero.
    fn take_delta(&self, now: Instant) -> CounterDelta {
        let counts = TrafficCounts {
            requests: self.requests.take(),
            errors: self.errors.take(),
            refused: self.refused.take(),
            refused_by: self.refused_by.take(),
            bytes_from_client: self.bytes_from_client.take(),
            bytes_to_client: self.bytes_to_client.take(),
            latency: Histogram::from_counts(self.latency.each_ref().map(Cell::take)),
            client_errors: self.client_errors.take(),
            statuses: self.statuses.take(),
            unanswered: self.pending.end_interval(now),
        };
        let exemplars = self.exemplars.each_ref().map(Cell::take);
        CounterDelta { counts, latency_sum: self.latency_sum.take(), exemplars }
    }
}

fn add(cell: &Cell<u64>, more: u64) {
    cell.set(cell.get().saturating_add(more));
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests;
