//! A merged view of all gateways' metrics over the last five minutes, and the queries on it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::limits;
use crate::saturate::millis;
use rialto_types::error::Code;
use rialto_types::id::{ClusterName, InstanceId, Namespace};
use rialto_types::ordered::{CollectTree as _, SharedSort as _};
use rialto_types::traffic::{
    BUCKETS, FlowRates, Histogram, LinkRates, Rates, ReportingGap, Series, TrafficCounts,
    TrafficKey, TrafficQuery, TrafficSummary, quantile_ms,
};

use super::interval::{Interval, IntervalEntry};
use super::packed::Counter;
use super::ring::{MetricsStore, RETENTION};
use super::tally::{CountTotals, RateGroups, to_thousandths};
use super::{FlowSelector, GatewayKey};

mod flows;
mod links;
mod selection;

#[derive(Debug)]
pub struct WindowSources<'a> {
    /// This node's store, and its mirrors of the other nodes' stores.
    pub stores: &'a [&'a MetricsStore],
    /// The gateways that the agents report. Each is expected to send metrics.
    pub expected: BTreeSet<GatewayKey>,
    /// Control plane nodes that do not respond.
    pub unreachable: Vec<UnreachableNode>,
}

/// A node that does not respond, and the time since its last response, if it ever sent one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnreachableNode {
    pub node: InstanceId,
    pub silent_for: Option<Duration>,
}

/// An immutable view of the last five minutes of metrics.
#[derive(Debug, Clone)]
pub struct MetricsWindow {
    gateways: Vec<GatewayWindow>,
    gaps: Vec<ReportingGap>,
    /// How long ago the last step ended. Every active gateway has reported up to that time.
    end_age: Duration,
    /// How long ago the newest overflow count that `restricted` removed ended.
    hidden_overflow_age: Option<Duration>,
}

/// A reader's position across successive windows: the end of the last interval that it read, for
/// each gateway and epoch.
#[derive(Debug, Clone, Default)]
pub struct WindowCursor(BTreeMap<(GatewayKey, u64), Duration>);

#[derive(Debug, Clone)]
struct GatewayWindow {
    gateway: GatewayKey,
    /// Oldest first, without overlap.
    intervals: Vec<AgedInterval>,
    is_expected: bool,
}

/// An interval, and how long ago it ended.
#[derive(Debug, Clone)]
struct AgedInterval {
    age: Duration,
    interval: Arc<Interval>,
}

impl MetricsWindow {
    /// Merges the stores of all nodes as of `now`.
    pub fn merge(sources: &WindowSources<'_>, now: Instant) -> Self {
        let mut merged: BTreeMap<&GatewayKey, Vec<AgedInterval>> = BTreeMap::new();
        for rings in sources.stores {
            for (gateway, ring) in &rings.rings {
                let origins = ring.clock_origins();
                let aged = ring.intervals.iter().filter_map(|stored| {
                    let age = now.saturating_duration_since(origins.end_of(stored)?);
                    (age < RETENTION)
                        .then(|| AgedInterval { age, interval: Arc::clone(&stored.interval) })
                });
                merged.entry(gateway).or_default().extend(aged);
            }
        }
        let mut gateways = Vec::with_capacity(merged.len());
        for (gateway, mut intervals) in merged {
            intervals.shared_sort_by_key(|aged| std::cmp::Reverse(aged.age));
            // A gateway that moved between nodes may have sent the same report to both.
            if sources.stores.iter().filter(|it| it.rings.contains_key(gateway)).count() > 1 {
                let mut seen = BTreeSet::new();
                intervals.retain(|aged| seen.insert((aged.interval.epoch, aged.interval.end)));
            }
            let is_expected = sources.expected.contains(gateway);
            if !intervals.is_empty() {
                gateways.push(GatewayWindow { gateway: gateway.clone(), intervals, is_expected });
            }
        }
        let lag =
            gateways.iter().filter(|window| window.is_reporting()).map(GatewayWindow::age).max();
        let gaps = gaps(sources, &gateways);
        let origin = sources.stores.iter().map(|rings| rings.origin).min().unwrap_or(now);
        let end = end_of_last_step(now.saturating_duration_since(origin), lag.unwrap_or_default());
        Self { gateways, gaps, end_age: end, hidden_overflow_age: None }
    }

    /// A copy with only the calls to services in `namespaces`, and the gateways of `clusters`.
    pub fn restricted(
        &self,
        namespaces: &BTreeSet<Namespace>,
        clusters: &BTreeSet<&ClusterName>,
    ) -> Self {
        let restrict = |aged: &AgedInterval| {
            let interval = aged.interval.filtered(
                |key| namespaces.contains(&key.service.namespace),
                |link| clusters.contains(&link.cluster),
            );
            AgedInterval { age: aged.age, interval: Arc::new(interval) }
        };
        let kept = || self.gateways.iter().filter(|it| clusters.contains(&it.gateway.cluster));
        let gateways = kept().map(|window| GatewayWindow {
            gateway: window.gateway.clone(),
            intervals: window.intervals.iter().map(restrict).collect(),
            is_expected: window.is_expected,
        });
        let overflows = |aged: &&AgedInterval| aged.interval.entries().any(|it| it.key.is_none());
        let overflowed = kept().flat_map(|window| &window.intervals).filter(overflows);
        let mut gaps = self.gaps.clone();
        gaps.retain(|gap| gap.cluster.as_ref().is_none_or(|cluster| clusters.contains(cluster)));
        let hidden_overflow_age = overflowed.map(|aged| aged.age).min();
        Self { gateways: gateways.collect(), gaps, end_age: self.end_age, hidden_overflow_age }
    }

    /// Whether calls to a visible service may be among the counts that `restricted` removed.
    pub fn hides_overflow(&self, over: Duration) -> bool {
        self.hidden_overflow_age.is_some_and(|age| age < over)
    }

    /// The gateways and nodes whose metrics are missing.
    pub fn gaps(&self) -> &[ReportingGap] {
        &self.gaps
    }

    /// How much of the last `over` the reports of every reporting gateway cover.
    pub fn covered(&self, over: Duration) -> Duration {
        let of_gateway = |window: &GatewayWindow| {
            window.intervals_within(over).map(|aged| aged.interval.span).sum::<Duration>()
        };
        self.reporting_gateways().map(of_gateway).min().unwrap_or_default().min(over)
    }

    /// The rates of the selected flows, from gateways that are currently reporting. `None` if no
    /// gateway is, or if only silent gateways carried such flows. Zero means that there was no
    /// traffic.
    pub fn rates(
        &self,
        over: Duration,
        filter: impl Fn(&FlowSelector<'_>) -> bool,
    ) -> Option<Rates> {
        let mut all = self.rates_by(over, |flow| filter(flow).then_some(()));
        all.remove(&()).unwrap_or_else(|| self.idle_rates())
    }

    /// The rates of flows that no gateway has counted: zero, unless no gateway is reporting.
    pub fn idle_rates(&self) -> Option<Rates> {
        self.reporting_gateways().next().map(|_| Rates::default())
    }

    /// Like `rates`, grouped by a key. A `None` value means that only silent gateways carried the
    /// key's flows; an absent key had no traffic.
    pub fn rates_by<K: Ord>(
        &self,
        over: Duration,
        key: impl Fn(&FlowSelector<'_>) -> Option<K>,
    ) -> BTreeMap<K, Option<Rates>> {
        let mut groups = RateGroups::default();
        self.visit_flows(over, key, |key, counts| groups.add(key, counts));
        groups.into_rates().collect_tree()
    }

    /// Refusals by key and error code, as a count and a rate per second, from gateways that are
    /// currently reporting.
    pub fn refusals_by<K: Ord>(
        &self,
        over: Duration,
        key: impl Fn(&FlowSelector<'_>) -> Option<K>,
    ) -> BTreeMap<(K, Code), (u64, f64)> {
        let mut all: BTreeMap<(K, Code), (u64, f64)> = BTreeMap::new();
        for window in self.reporting_gateways() {
            let mut sums: BTreeMap<(K, Code), u64> = BTreeMap::new();
            let mut covered = Duration::ZERO;
            for aged in window.intervals_within(over) {
                covered += aged.interval.span;
                for entry in aged.interval.entries() {
                    for (counter, count) in entry.counts.counters() {
                        let Counter::RefusedBy(code) = counter else { continue };
                        let Some(key) = key(&window.flow(entry)) else { continue };
                        let sum = sums.entry((key, code)).or_default();
                        *sum = sum.saturating_add(count);
                    }
                }
            }
            let seconds = covered.as_secs_f64().max(f64::MIN_POSITIVE);
            for (key, sum) in sums {
                let (count, per_second) = all.entry(key).or_default();
                *count = count.saturating_add(sum);
                *per_second += sum as f64 / seconds;
            }
        }
        all
    }

    /// Visits the counts of all intervals after the cursor, each with its age, and advances the
    /// cursor to the end of the window.
    pub fn read_new(
        &self,
        cursor: &mut WindowCursor,
        filter: impl Fn(&FlowSelector<'_>) -> bool,
        mut visit: impl FnMut(&FlowSelector<'_>, Duration, TrafficCounts),
    ) {
        let before = std::mem::take(&mut cursor.0);
        for window in &self.gateways {
            for run in window.intervals.chunk_by(|a, b| a.interval.epoch == b.interval.epoch) {
                let key = (window.gateway.clone(), run[0].interval.epoch);
                let read = before.get(&key).copied();
                for aged in run.iter().filter(|aged| Some(aged.interval.end) > read) {
                    window.visit(aged, &filter, &mut visit);
                }
                let end = run.iter().map(|aged| aged.interval.end).chain(read).max();
                let position = cursor.0.entry(key).or_default();
                *position = end.unwrap_or_default().max(*position);
            }
        }
    }

    /// A histogram of how long the selected flows' pending requests have waited for a response.
    pub fn pending(&self, filter: impl Fn(&FlowSelector<'_>) -> bool) -> Histogram {
        let mut all = Histogram::default();
        for window in self.reporting_gateways() {
            let Some(last) = window.intervals.last() else { continue };
            window.visit(last, &filter, &mut |_, _, counts| all.merge(&counts.unanswered));
        }
        all
    }

    /// The last five minutes of the selected flows, in equal steps.
    pub fn series(&self, filter: impl Fn(&FlowSelector<'_>) -> bool) -> Series {
        self.series_of(|window, aged| window.totals(aged, &filter))
    }

    /// The series of all flows.
    pub fn total_series(&self) -> Series {
        self.series_of(|_, aged| {
            let mut totals = CountTotals::default();
            totals.add(aged.interval.total()?);
            Some(totals)
        })
    }

    fn series_of(
        &self,
        totals: impl Fn(&GatewayWindow, &AgedInterval) -> Option<CountTotals>,
    ) -> Series {
        let mut steps = vec![SeriesStep::default(); limits::TRAFFIC_STEPS];
        for window in &self.gateways {
            window.add_to_steps(&mut steps, self.end_age, |aged| totals(window, aged));
        }
        let step_ms = millis(limits::TRAFFIC_INTERVAL);
        let mut series = Series { step_ms, end_age_ms: millis(self.end_age), ..Series::default() };
        for step in steps.iter().rev() {
            let is_known = step.is_known();
            let value = |rate| is_known.then(|| to_thousandths(rate));
            series.requests_per_second.push(value(step.requests_per_second));
            series.errors_per_second.push(value(step.errors_per_second));
            let p95 = is_known.then(|| quantile_ms(&step.latency, 0.95)).flatten();
            series.p95_ms.push(p95.map(to_thousandths));
        }
        series
    }

    /// Gateway-to-gateway links, as measured by the source gateways that are currently reporting.
    pub fn links(&self, over: Duration) -> Vec<LinkRates> {
        self.reporting_gateways().flat_map(|window| window.links(over)).collect()
    }

    /// A summary without flows or series, for the checks of connectivity.
    pub fn links_only(&self, over: Duration) -> TrafficSummary {
        TrafficSummary {
            over_ms: millis(over),
            total: None,
            flows: Vec::new(),
            omitted: 0,
            series: Series::default(),
            links: self.links(over),
            gaps: self.gaps.clone(),
        }
    }

    /// Builds the API's response to a query, with rates over `over` and the busiest flows first.
    pub fn query(&self, query: &TrafficQuery, over: Duration) -> TrafficSummary {
        let matches = |wanted: Option<&ClusterName>, actual: Option<&ClusterName>| {
            wanted.is_none_or(|wanted| Some(wanted) == actual)
        };
        let filter = |flow: &FlowSelector<'_>| {
            matches(query.from.as_ref(), Some(flow.from))
                && matches(query.to.as_ref(), flow.to)
                && query.service.as_ref().is_none_or(|service| Some(service) == flow.service)
        };
        let all = self.rates_by(over, |flow| {
            filter(flow).then(|| (flow.from.clone(), flow.service.cloned(), flow.to.cloned()))
        });
        let to_flow = |((from, service, to), rates)| FlowRates {
            from,
            service,
            to,
            rates,
            cost_per_month: None,
        };
        let mut flows: Vec<FlowRates> = all.into_iter().map(to_flow).collect();
        // Flows with unknown rates come first, because they may matter most.
        let rank = |flow: &FlowRates| flow.rates.as_ref().map_or(u64::MAX, |rates| rates.requests);
        flows.shared_sort_by_key(|flow| std::cmp::Reverse(rank(flow)));
        let omitted = flows.len().saturating_sub(limits::TRAFFIC_FLOWS_MAX);
        flows.truncate(limits::TRAFFIC_FLOWS_MAX);
        let links = self.links(over).into_iter().filter(|link| {
            matches(query.from.as_ref(), Some(&link.from))
                && matches(query.to.as_ref(), Some(&link.to))
        });
        TrafficSummary {
            over_ms: millis(over),
            total: self.rates(over, filter),
            flows,
            omitted: omitted as u64,
            series: self.series(filter),
            links: links.collect(),
            gaps: self.gaps.clone(),
        }
    }

    fn reporting_gateways(&self) -> impl Iterator<Item = &GatewayWindow> {
        self.gateways.iter().filter(|window| window.is_reporting())
    }
}

impl GatewayWindow {
    /// How long ago the last interval ended.
    fn age(&self) -> Duration {
        self.intervals.last().map_or(RETENTION, |aged| aged.age)
    }

    fn is_reporting(&self) -> bool {
        self.age() <= limits::TRAFFIC_STALE_AFTER
    }

    fn intervals_within(&self, over: Duration) -> impl Iterator<Item = &AgedInterval> {
        self.intervals.iter().rev().take_while(move |aged| aged.age < over)
    }

    fn flow<'a>(&'a self, entry: IntervalEntry<'a>) -> FlowSelector<'a> {
        self.selector(entry.key.as_deref())
    }

    fn selector<'a>(&'a self, key: Option<&'a TrafficKey>) -> FlowSelector<'a> {
        FlowSelector {
            from: &self.gateway.cluster,
            gateway: &self.gateway.id,
            service: key.map(|key| &key.service),
            backend: key.and_then(|key| key.backend.as_ref()),
            to: key.and_then(|key| key.cluster.as_ref()),
            caller: key.and_then(|key| key.caller.as_ref()),
        }
    }

    fn visit(
        &self,
        aged: &AgedInterval,
        filter: &impl Fn(&FlowSelector<'_>) -> bool,
        visit: &mut impl FnMut(&FlowSelector<'_>, Duration, TrafficCounts),
    ) {
        for entry in aged.interval.entries() {
            let flow = self.flow(entry);
            if filter(&flow) {
                visit(&flow, aged.age, entry.counts.unpack());
            }
        }
    }

    /// Adds this gateway's counts to each step. `steps` is ordered newest first.
    fn add_to_steps(
        &self,
        steps: &mut [SeriesStep],
        end: Duration,
        totals: impl Fn(&AgedInterval) -> Option<CountTotals>,
    ) {
        let mut covered = vec![0.0; steps.len()];
        let mut parts: Vec<(usize, f64, usize)> = Vec::with_capacity(2 * self.intervals.len());
        for (index, aged) in self.intervals.iter().enumerate() {
            for (step, seconds) in aged.overlaps(end, steps.len()) {
                covered[step] += seconds;
                parts.push((step, seconds, index));
            }
        }
        let by_key: Vec<Option<CountTotals>> = self.intervals.iter().map(totals).collect();
        let has_flows = by_key.iter().any(Option::is_some);
        let half = limits::TRAFFIC_INTERVAL.as_secs_f64() / 2.0;
        for (number, step) in steps.iter_mut().enumerate() {
            let is_covered = covered[number] >= half;
            let newest = end + limits::TRAFFIC_INTERVAL.mul_f64(number as f64);
            // A gateway that was removed on purpose has no traffic after its last report.
            let is_over = !self.is_expected && newest < self.age();
            step.is_covered |= is_covered;
            step.reporters += u32::from(has_flows && is_covered);
            step.missing |= has_flows && !is_covered && !is_over;
        }
        for (step, seconds, index) in parts {
            if let Some(totals) = &by_key[index]
                && covered[step] >= half
            {
                let share = seconds / self.intervals[index].interval.span.as_secs_f64();
                steps[step].add(totals, share, covered[step]);
            }
        }
    }

    fn totals(
        &self,
        aged: &AgedInterval,
        filter: &impl Fn(&FlowSelector<'_>) -> bool,
    ) -> Option<CountTotals> {
        let mut totals: Option<CountTotals> = None;
        for entry in aged.interval.entries().filter(|entry| filter(&self.flow(*entry))) {
            totals.get_or_insert_default().add(entry.counts);
        }
        totals
    }
}

impl AgedInterval {
    /// The steps that the interval overlaps (0 is the newest), each with the overlap in seconds.
    fn overlaps(&self, end: Duration, count: usize) -> impl Iterator<Item = (usize, f64)> {
        let step = limits::TRAFFIC_INTERVAL.as_secs_f64();
        // Ages relative to the end of the last step; anything newer is negative.
        let newest = self.age.as_secs_f64() - end.as_secs_f64();
        let oldest = newest + self.interval.span.as_secs_f64();
        let first = (newest.max(0.0) / step) as usize;
        let last = if oldest <= 0.0 { 0 } else { (oldest / step).ceil() as usize };
        (first..last.min(count)).filter_map(move |number| {
            let from = number as f64 * step;
            let to = (number + 1) as f64 * step;
            let seconds = oldest.min(to) - newest.max(from);
            (seconds > 0.0).then_some((number, seconds))
        })
    }
}

/// One step of a series, summed over all gateways.
#[derive(Debug, Clone)]
struct SeriesStep {
    requests_per_second: f64,
    errors_per_second: f64,
    latency: [f64; BUCKETS],
    /// Whether any gateway reported.
    is_covered: bool,
    /// The number of gateways that carry the selected flows and reported.
    reporters: u32,
    /// Whether a gateway that carries them did not report.
    missing: bool,
}

impl Default for SeriesStep {
    fn default() -> Self {
        Self {
            requests_per_second: 0.0,
            errors_per_second: 0.0,
            latency: [0.0; BUCKETS],
            is_covered: false,
            reporters: 0,
            missing: false,
        }
    }
}

impl SeriesStep {
    fn add(&mut self, totals: &CountTotals, share: f64, covered_seconds: f64) {
        self.requests_per_second += share * totals.requests / covered_seconds;
        self.errors_per_second += share * totals.errors / covered_seconds;
        totals.add_latency(share, &mut self.latency);
    }

    fn is_known(&self) -> bool {
        self.is_covered && (self.reporters > 0 || !self.missing)
    }
}

/// Aligns steps to a fixed grid, so that points already shown do not move.
fn end_of_last_step(since_origin: Duration, lag: Duration) -> Duration {
    let step = millis(limits::TRAFFIC_INTERVAL);
    let at = millis(since_origin.saturating_sub(lag));
    let end = at / step * step;
    Duration::from_millis(millis(since_origin).saturating_sub(end))
}

fn gaps(sources: &WindowSources<'_>, gateways: &[GatewayWindow]) -> Vec<ReportingGap> {
    let mut gaps = Vec::new();
    for UnreachableNode { node: member, silent_for: since } in &sources.unreachable {
        let long = since.map_or_else(String::new, |since| format!(" for {} s", since.as_secs()));
        gaps.push(ReportingGap {
            member: Some(member.clone()),
            cluster: None,
            gateway: None,
            silent_ms: since.map(millis),
            text: format!(
                "node {member} has not responded{long}: metrics of its gateways are missing"
            ),
        });
    }
    for expected in &sources.expected {
        let found = gateways.binary_search_by(|window| window.gateway.cmp(expected));
        let age = found.ok().map(|index| gateways[index].age());
        if age.is_some_and(|age| age <= limits::TRAFFIC_STALE_AFTER) {
            continue;
        }
        let GatewayKey { cluster, id } = expected;
        let long = age.map_or_else(String::new, |age| format!(" for {} s", age.as_secs()));
        let text = format!("gateway {id} of {cluster} has not reported its traffic{long}");
        gaps.push(ReportingGap {
            member: None,
            cluster: Some(cluster.clone()),
            gateway: Some(id.clone()),
            silent_ms: age.map(millis),
            text,
        });
    }
    gaps
}
