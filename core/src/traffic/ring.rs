//! Size-limited ring buffers of the gateways' recent traffic reports.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::limits;
use crate::saturate::millis;
use rialto_types::traffic::{TrafficCounts, TrafficKey, TrafficRecord, TrafficReport};

use super::GatewayKey;
use super::packed::{LinkPath, PackedCounts, PackedLink};

/// How long reports are kept.
pub(super) const RETENTION: Duration = Duration::from_millis(
    limits::TRAFFIC_INTERVAL.as_millis() as u64 * limits::TRAFFIC_STEPS as u64,
);

/// The metrics of all gateways that report to one control plane node.
#[derive(Debug, Clone)]
pub struct MetricsStore {
    pub(super) origin: Instant,
    pub(super) rings: BTreeMap<GatewayKey, IntervalRing>,
    keys: BTreeSet<Arc<TrafficKey>>,
    position: u64,
    last_sweep: Instant,
}

/// One gateway's intervals, oldest first.
#[derive(Debug, Clone, Default)]
pub(super) struct IntervalRing {
    pub(super) intervals: VecDeque<Arc<Interval>>,
    entry_count: usize,
}

/// For each epoch of a gateway, the local instant at which its clock read zero.
#[derive(Debug, Default)]
pub(super) struct ClockOrigins(BTreeMap<u64, Instant>);

/// One report in its stored form.
#[derive(Debug)]
pub(super) struct Interval {
    position: u64,
    pub(super) epoch: u64,
    pub(super) end: Duration,
    /// The local instant at which the gateway's clock read zero, assuming this report had no delay.
    clock_origin: Instant,
    pub(super) span: Duration,
    pub(super) entries: Box<[IntervalEntry]>,
    /// The sum of the entries, if there are any.
    pub(super) total: Option<PackedCounts>,
    pub(super) links: Box<[PackedLink]>,
}

#[derive(Debug, Clone)]
pub(super) struct IntervalEntry {
    /// `None` for the gateway's unlabelled overflow bucket.
    pub(super) key: Option<Arc<TrafficKey>>,
    pub(super) counts: PackedCounts,
}

/// A report as one node forwards it to another. It carries an age because their clocks differ.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ForwardedReport {
    pub gateway: GatewayKey,
    /// How long ago the interval ended.
    pub age: Duration,
    pub report: TrafficReport,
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

impl Interval {
    /// A copy with only the entries and links that are accepted.
    pub(super) fn filtered(
        &self,
        keeps_entry: impl Fn(&TrafficKey) -> bool,
        keeps_link: impl Fn(&LinkPath) -> bool,
    ) -> Self {
        let entries = self.entries.iter().filter(|it| it.key.as_deref().is_some_and(&keeps_entry));
        let links = self.links.iter().filter(|link| keeps_link(&link.path));
        let entries: Box<[IntervalEntry]> = entries.cloned().collect();
        Self { total: total_of(&entries), entries, links: links.cloned().collect(), ..*self }
    }

    /// One interval with the counts of all, which are ordered newest first. It has no links.
    pub(super) fn sum<'a>(intervals: impl Iterator<Item = &'a Self> + Clone) -> Option<Self> {
        let newest = intervals.clone().next()?;
        // A store shares equal keys, so their addresses identify them.
        let mut sums = BTreeMap::new();
        for entry in intervals.clone().flat_map(|interval| &interval.entries) {
            let new = || (entry.key.clone(), TrafficCounts::default());
            let (_, sum) = sums.entry(entry.key.as_ref().map(Arc::as_ptr)).or_insert_with(new);
            entry.counts.add_to(sum);
        }
        let entries: Box<[IntervalEntry]> =
            sums.into_values().map(|(key, sum)| IntervalEntry::new(key, &sum)).collect();
        let span = intervals.map(|interval| interval.span).sum();
        Some(Self { span, total: total_of(&entries), entries, links: Box::default(), ..*newest })
    }

    /// What counts against the limits of a store.
    fn size(&self) -> usize {
        self.entries.len() + self.links.len()
    }
}

impl MetricsStore {
    pub fn new(now: Instant) -> Self {
        Self {
            origin: now,
            rings: BTreeMap::new(),
            keys: BTreeSet::new(),
            position: 0,
            last_sweep: now,
        }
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

    /// Stores a report that another node forwarded.
    pub fn push_forwarded(
        &mut self,
        forwarded: ForwardedReport,
        now: Instant,
    ) -> Result<(), ReportRejected> {
        let ended = now.checked_sub(forwarded.age).unwrap_or(now);
        self.insert(forwarded.gateway, forwarded.report, ended, now)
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
        for (position, gateway, ring, interval) in newer {
            if bytes >= bytes_max {
                page.more = true;
                break;
            }
            bytes += interval.estimated_bytes();
            page.position = position;
            let end = ring.clock_origins().end_of(interval);
            let age = end.map(|end| now.saturating_duration_since(end)).unwrap_or_default();
            let gateway = gateway.clone();
            let report = interval.to_report();
            page.reports.push(ForwardedReport { gateway, age, report });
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
        if now.saturating_duration_since(self.last_sweep) >= limits::TRAFFIC_INTERVAL {
            self.evict_expired(now);
        }
        if !self.rings.contains_key(&gateway) && self.rings.len() >= limits::TRAFFIC_GATEWAYS_MAX {
            return Err(ReportRejected::TooManyGateways);
        }
        let ring = self.rings.entry(gateway).or_default();
        let zero = ring.check_order(report.epoch, Duration::from_millis(report.end_ms), ended)?;
        self.position += 1;
        let previous = ring.intervals.back().map(Arc::as_ref);
        let interval = Interval::new(report, self.position, zero, &mut self.keys, previous);
        ring.push(interval);
        while ring.entry_count > limits::TRAFFIC_RING_ENTRIES_MAX {
            ring.pop();
        }
        self.enforce_limit();
        Ok(())
    }

    /// Drops intervals older than the retention time.
    fn evict_expired(&mut self, now: Instant) {
        self.last_sweep = now;
        for ring in self.rings.values_mut() {
            let origins = ring.clock_origins();
            let is_past = |interval: &Interval| {
                let end = origins.end_of(interval);
                end.is_none_or(|end| now.saturating_duration_since(end) > RETENTION)
            };
            while ring.intervals.front().is_some_and(|oldest| is_past(oldest)) {
                ring.pop();
            }
        }
        self.rings.retain(|_, ring| !ring.intervals.is_empty());
        self.keys.retain(|key| Arc::strong_count(key) > 1);
    }

    fn enforce_limit(&mut self) {
        let mut total: usize = self.rings.values().map(|ring| ring.entry_count).sum();
        while total > limits::TRAFFIC_MEMBER_ENTRIES_MAX {
            let Some(fullest) = self.rings.values_mut().max_by_key(|ring| ring.entry_count) else {
                return;
            };
            total -= fullest.pop();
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

    fn push(&mut self, interval: Interval) {
        self.entry_count += interval.size();
        self.intervals.push_back(Arc::new(interval));
    }

    /// Drops the oldest interval and returns the number of entries freed.
    fn pop(&mut self) -> usize {
        let Some(oldest) = self.intervals.pop_front() else { return 0 };
        self.entry_count -= oldest.size();
        oldest.size()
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
    pub(super) fn end_of(&self, interval: &Interval) -> Option<Instant> {
        self.0.get(&interval.epoch)?.checked_add(interval.end)
    }
}

impl Interval {
    fn new(
        report: TrafficReport,
        position: u64,
        zero: Instant,
        keys: &mut BTreeSet<Arc<TrafficKey>>,
        previous: Option<&Self>,
    ) -> Self {
        let has_other = !report.other.is_empty();
        let mut entries = Vec::with_capacity(report.entries.len() + usize::from(has_other));
        for (at, TrafficRecord { key, counts }) in report.entries.into_iter().enumerate() {
            let key = intern(keys, key, previous.and_then(|it| it.entries.get(at)));
            entries.push(IntervalEntry::new(Some(key), &counts));
        }
        let mut links = Vec::with_capacity(report.links.len());
        for (at, link) in report.links.into_iter().enumerate() {
            links.push(PackedLink::new(link, previous.and_then(|it| it.links.get(at))));
        }
        if has_other {
            entries.push(IntervalEntry::new(None, &report.other));
        }
        Self {
            position,
            epoch: report.epoch,
            end: Duration::from_millis(report.end_ms),
            clock_origin: zero,
            span: Duration::from_millis(report.span_ms),
            total: total_of(&entries),
            entries: entries.into(),
            links: links.into(),
        }
    }

    fn to_report(&self) -> TrafficReport {
        let mut report = TrafficReport {
            epoch: self.epoch,
            end_ms: millis(self.end),
            span_ms: millis(self.span),
            links: self.links.iter().map(PackedLink::unpack).collect(),
            ..TrafficReport::default()
        };
        for entry in &self.entries {
            let counts = entry.counts.unpack();
            match &entry.key {
                Some(key) => report.entries.push(TrafficRecord { key: (**key).clone(), counts }),
                None => report.other = counts,
            }
        }
        report
    }

    /// The approximate size of its JSON.
    fn estimated_bytes(&self) -> usize {
        100 + 300 * self.entries.len() + 130 * self.links.len()
    }
}

impl IntervalEntry {
    fn new(key: Option<Arc<TrafficKey>>, counts: &TrafficCounts) -> Self {
        Self { key, counts: PackedCounts::new(counts) }
    }
}

fn total_of(entries: &[IntervalEntry]) -> Option<PackedCounts> {
    let mut total = TrafficCounts::default();
    entries.iter().for_each(|entry| entry.counts.add_to(&mut total));
    (!entries.is_empty()).then(|| PackedCounts::new(&total))
}

/// Returns the stored copy of a key. `previous` is at the same place in the gateway's last report.
fn intern(
    keys: &mut BTreeSet<Arc<TrafficKey>>,
    key: TrafficKey,
    previous: Option<&IntervalEntry>,
) -> Arc<TrafficKey> {
    let repeated = previous.and_then(|it| it.key.as_ref()).filter(|known| ***known == key);
    if let Some(known) = repeated.or_else(|| keys.get(&key)) {
        return Arc::clone(known);
    }
    let key = Arc::new(key);
    keys.insert(Arc::clone(&key));
    key
}
