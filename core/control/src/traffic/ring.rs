//! Size-limited ring buffers of the gateways' recent traffic reports.

use std::collections::{BTreeMap, BTreeSet, BinaryHeap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::limits;
use rialto_types::traffic::{TrafficKey, TrafficReport};

use super::GatewayKey;
use super::interval::Interval;

/// How long reports are kept.
pub(super) const RETENTION: Duration = Duration::from_millis(
    limits::TRAFFIC_INTERVAL.as_millis() as u64 * limits::TRAFFIC_STEPS as u64,
);

/// The metrics of all gateways that report to one control plane node.
#[derive(Debug, Clone)]
pub struct MetricsStore {
    pub origin: Instant,
    pub rings: BTreeMap<GatewayKey, IntervalRing>,
    keys: BTreeSet<Arc<TrafficKey>>,
    /// The sum over all rings.
    entry_count: usize,
    position: u64,
    last_sweep: Instant,
}

/// One gateway's intervals, oldest first.
#[derive(Debug, Clone, Default)]
pub struct IntervalRing {
    pub intervals: VecDeque<StoredInterval>,
    entry_count: usize,
    /// The newest report as the gateway sent it, with its position.
    document: Option<(u64, Arc<[u8]>)>,
}

/// For each epoch of a gateway, the local instant at which its clock read zero.
#[derive(Debug, Default)]
pub(super) struct ClockOrigins(BTreeMap<u64, Instant>);

/// An interval, with a copy of what is read on every scan of a ring.
#[derive(Debug, Clone)]
pub struct StoredInterval {
    position: u64,
    epoch: u64,
    end: Duration,
    /// The local instant at which the gateway's clock read zero, assuming this report had no delay.
    clock_origin: Instant,
    pub interval: Arc<Interval>,
}

/// A report as one node forwards it to another. It carries an age because their clocks differ.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ForwardedReport {
    pub gateway: GatewayKey,
    /// How long ago the interval ended.
    pub age: Duration,
    /// The JSON of a [`TrafficReport`].
    pub document: Arc<[u8]>,
}

/// One page of the reports after a position.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReportPage {
    pub reports: Vec<ForwardedReport>,
    /// The position at which the next page starts.
    pub position: u64,
    pub more: bool,
}

/// Why a report was not stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ReportRejected {
    #[error("the report does not follow the gateway's last one")]
    OutOfOrder,
    #[error("this node already stores the metrics of {} gateways", limits::TRAFFIC_GATEWAYS_MAX)]
    TooManyGateways,
}

impl MetricsStore {
    pub fn new(now: Instant) -> Self {
        Self {
            origin: now,
            rings: BTreeMap::new(),
            keys: BTreeSet::new(),
            entry_count: 0,
            position: 0,
            last_sweep: now,
        }
    }

    /// The number of gateways whose reports it holds.
    pub fn gateway_count(&self) -> usize {
        self.rings.len()
    }

    /// Stores a report that arrived from a gateway at `now`.
    pub fn push(
        &mut self,
        gateway: GatewayKey,
        report: TrafficReport,
        now: Instant,
    ) -> Result<(), ReportRejected> {
        self.insert(gateway, report, now, now)
    }

    /// Like [`Self::push`], for a report that was parsed from `document`. The other nodes usually
    /// fetch it before the gateway's next one, and then it need not be encoded again.
    pub fn push_with_document(
        &mut self,
        gateway: &GatewayKey,
        report: TrafficReport,
        document: &[u8],
        now: Instant,
    ) -> Result<(), ReportRejected> {
        self.push(gateway.clone(), report, now)?;
        if let Some(ring) = self.rings.get_mut(gateway) {
            let is_small = document.len() <= limits::TRAFFIC_DOCUMENT_BYTES_MAX;
            ring.document = is_small.then(|| (self.position, document.into()));
        }
        Ok(())
    }

    /// Stores a report that another node forwarded, whose interval ended `age` ago.
    pub fn push_forwarded(
        &mut self,
        gateway: GatewayKey,
        report: TrafficReport,
        age: Duration,
        now: Instant,
    ) -> Result<(), ReportRejected> {
        self.insert(gateway, report, now.checked_sub(age).unwrap_or(now), now)
    }

    /// The reports after `position`, in order of arrival, up to about `bytes_max` bytes.
    pub fn reports_since(&self, position: u64, bytes_max: usize, now: Instant) -> ReportPage {
        let newer = self.rings.iter().flat_map(|(gateway, ring)| {
            let newer = ring.intervals.iter().rev();
            let newer = newer.take_while(|interval| interval.position > position);
            newer.map(move |stored| (stored.position, gateway, ring, stored))
        });
        let mut newer: Vec<_> = newer.collect();
        newer.sort_unstable_by_key(|(position, ..)| *position);
        let mut page = ReportPage { reports: Vec::new(), position, more: false };
        let mut bytes = 0;
        for (position, gateway, ring, stored) in newer {
            if bytes >= bytes_max {
                page.more = true;
                break;
            }
            let document = match &ring.document {
                Some((at, document)) if *at == position => Arc::clone(document),
                Some(_) | None => stored.interval.to_report().to_json().into(),
            };
            bytes += document.len();
            page.position = position;
            let end = ring.clock_origins().end_of(stored);
            let age = end.map(|end| now.saturating_duration_since(end)).unwrap_or_default();
            let gateway = gateway.clone();
            page.reports.push(ForwardedReport { gateway, age, document });
        }
        if !page.more {
            page.position = self.position;
        }
        page
    }

    /// `ended` is an instant at or after the end of the report's interval.
    fn insert(
        &mut self,
        gateway: GatewayKey,
        report: TrafficReport,
        ended: Instant,
        now: Instant,
    ) -> Result<(), ReportRejected> {
        self.evict_expired(now);
        if !self.rings.contains_key(&gateway) && self.rings.len() >= limits::TRAFFIC_GATEWAYS_MAX {
            return Err(ReportRejected::TooManyGateways);
        }
        let ring = self.rings.entry(gateway).or_default();
        let (epoch, end) = (report.epoch, Duration::from_millis(report.end_ms));
        let clock_origin = ring.check_order(epoch, end, ended)?;
        self.position += 1;
        let previous = ring.intervals.back().map(|stored| &*stored.interval);
        let interval = Arc::new(Interval::new(report, &mut self.keys, previous));
        self.entry_count += interval.size();
        ring.push(StoredInterval { position: self.position, epoch, end, clock_origin, interval });
        while ring.entry_count > limits::TRAFFIC_RING_ENTRIES_MAX {
            self.entry_count -= ring.pop();
        }
        self.enforce_limit();
        Ok(())
    }

    /// Drops intervals older than the retention time, at most once in a reporting interval.
    pub fn evict_expired(&mut self, now: Instant) {
        if now.saturating_duration_since(self.last_sweep) < limits::TRAFFIC_INTERVAL {
            return;
        }
        self.last_sweep = now;
        for ring in self.rings.values_mut() {
            let origins = ring.clock_origins();
            let is_past = |interval: &StoredInterval| {
                let end = origins.end_of(interval);
                end.is_none_or(|end| now.saturating_duration_since(end) > RETENTION)
            };
            while ring.intervals.front().is_some_and(is_past) {
                self.entry_count -= ring.pop();
            }
        }
        self.rings.retain(|_, ring| !ring.intervals.is_empty());
        self.keys.retain(|key| Arc::strong_count(key) > 1);
    }

    /// Frees more than necessary, so that a full store does not visit all rings for every report.
    fn enforce_limit(&mut self) {
        if self.entry_count <= limits::TRAFFIC_MEMBER_ENTRIES_MAX {
            return;
        }
        let mut rings: Vec<&mut IntervalRing> = self.rings.values_mut().collect();
        let mut fullest: BinaryHeap<(usize, usize)> =
            rings.iter().map(|ring| ring.entry_count).zip(0..).collect();
        while self.entry_count > limits::TRAFFIC_MEMBER_ENTRIES_AFTER_EVICTION
            && let Some((1.., index)) = fullest.pop()
        {
            self.entry_count -= rings[index].pop();
            fullest.push((rings[index].entry_count, index));
        }
    }
}

impl IntervalRing {
    /// Checks that an interval ending at `end` on the gateway's clock follows the stored ones.
    /// Returns that clock's origin, assuming that the interval ended exactly at `ended`.
    fn check_order(
        &self,
        epoch: u64,
        end: Duration,
        ended: Instant,
    ) -> Result<Instant, ReportRejected> {
        let follows = match self.intervals.back() {
            Some(last) if last.epoch == epoch => last.end < end,
            Some(_) => self.intervals.iter().all(|stored| stored.epoch != epoch),
            None => true,
        };
        if !follows {
            return Err(ReportRejected::OutOfOrder);
        }
        ended.checked_sub(end).ok_or(ReportRejected::OutOfOrder)
    }

    fn push(&mut self, stored: StoredInterval) {
        self.entry_count += stored.interval.size();
        self.intervals.push_back(stored);
    }

    /// Drops the oldest interval and returns the number of entries freed.
    fn pop(&mut self) -> usize {
        let Some(oldest) = self.intervals.pop_front() else { return 0 };
        self.entry_count -= oldest.interval.size();
        oldest.interval.size()
    }

    /// Estimates each epoch's clock origin from its least delayed report. Uses only the stored
    /// reports, because two clocks drift apart over days.
    pub(super) fn clock_origins(&self) -> ClockOrigins {
        let mut origins = ClockOrigins::default();
        for interval in &self.intervals {
            let zero = origins.0.entry(interval.epoch).or_insert(interval.clock_origin);
            *zero = interval.clock_origin.min(*zero);
        }
        origins
    }
}

impl ClockOrigins {
    pub(super) fn end_of(&self, interval: &StoredInterval) -> Option<Instant> {
        self.0.get(&interval.epoch)?.checked_add(interval.end)
    }
}
