//! Calls in flight and latencies of a service's endpoints, for load balancing.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use crate::limits;
use crate::load_report::LoadReport;

/// The load of a service's recently used endpoints. Allocates on the first call.
#[derive(Debug, Clone, Default)]
pub struct EndpointStats(Arc<OnceLock<LoadTable>>);

#[derive(Debug)]
struct LoadTable {
    began: Instant,
    loads: Box<[EndpointLoad]>,
}

/// The counters for one key, usually an endpoint. Concurrent writes by two workers may lose a
/// latency sample, but never a call.
#[derive(Debug, Default)]
pub struct EndpointLoad {
    key: AtomicU64,
    in_flight: AtomicU32,
    total: AtomicU32,
    /// In nanoseconds since the table began.
    used_at: AtomicU64,
    /// In nanoseconds; 0 while none is known.
    latency_ns: AtomicU64,
    /// When the latency was recorded, as `used_at`.
    measured_at: AtomicU64,
    /// The fraction of recent calls that it rejected or failed.
    rejections: TimedValue,
    weight: TimedValue,
    utilization: TimedValue,
    /// Since when it has reported a weight without a gap, as `used_at`.
    reporting_since: AtomicU64,
}

/// A number, and when it was recorded.
#[derive(Debug, Default)]
struct TimedValue {
    bits: AtomicU64,
    /// One more than the nanoseconds since the table began; 0 while there is no value.
    at: AtomicU64,
}

impl TimedValue {
    fn set(&self, value: f64, now_ns: u64) {
        self.bits.store(value.to_bits(), Relaxed);
        self.at.store(now_ns.saturating_add(1), Relaxed);
    }

    fn with_age(&self, now_ns: u64) -> Option<(f64, Duration)> {
        let age = now_ns.saturating_sub(self.at.load(Relaxed).checked_sub(1)?);
        Some((f64::from_bits(self.bits.load(Relaxed)), Duration::from_nanos(age)))
    }

    fn newer_than(&self, age_max: Duration, now_ns: u64) -> Option<f64> {
        self.with_age(now_ns).filter(|(_, age)| *age < age_max).map(|(value, _)| value)
    }
}

pub(crate) fn endpoint_key(endpoint: SocketAddr) -> u64 {
    let mut hasher = DefaultHasher::new();
    endpoint.hash(&mut hasher);
    // Set the top bit, because round robin uses port numbers as keys.
    hasher.finish() | 1 << 63
}

/// The weight of a sample of this age.
pub(crate) fn decay(age: Duration) -> f64 {
    (-age.as_secs_f64() / limits::LATENCY_DECAY_TIME.as_secs_f64()).exp()
}

/// A call that counts as in flight until this is dropped.
#[derive(Debug)]
pub(crate) struct CountedCall {
    stats: EndpointStats,
    index: usize,
    since: Instant,
}

impl EndpointStats {
    /// The counters for a key, if there are any.
    pub fn load(&self, key: u64) -> Option<&EndpointLoad> {
        self.0.get()?.probe(key).map(|(_, load)| load).find(|load| load.has(key))
    }

    pub(crate) fn start_call(&self, key: u64, now: Instant) -> CountedCall {
        let table = self.0.get_or_init(|| LoadTable {
            began: now,
            loads: (0..limits::ENDPOINT_LOADS_MAX).map(|_| EndpointLoad::default()).collect(),
        });
        let index = table.find_or_claim(key, now);
        let load = &table.loads[index];
        load.in_flight.fetch_add(1, Relaxed);
        load.total.fetch_add(1, Relaxed);
        load.used_at.store(table.elapsed_ns(now), Relaxed);
        CountedCall { stats: self.clone(), index, since: now }
    }

    /// The fraction of its recent calls that an endpoint rejected or failed.
    pub(crate) fn rejection_rate(&self, load: &EndpointLoad, now: Instant) -> f64 {
        let measured = self.0.get().and_then(|it| load.rejections.with_age(it.elapsed_ns(now)));
        measured.map_or(0.0, |(rate, age)| rate * decay(age))
    }

    /// `None` during the blackout period, and after the last report has expired.
    pub(crate) fn reported_weight(&self, load: &EndpointLoad, now: Instant) -> Option<f64> {
        let now_ns = self.0.get()?.elapsed_ns(now);
        let reporting = now_ns.saturating_sub(load.reporting_since.load(Relaxed));
        let weight = load.weight.newer_than(limits::LOAD_REPORT_EXPIRY, now_ns);
        weight.filter(|_| Duration::from_nanos(reporting) >= limits::LOAD_REPORT_BLACKOUT)
    }

    pub(crate) fn utilization(&self, endpoint: SocketAddr, now: Instant) -> Option<f64> {
        let load = self.load(endpoint_key(endpoint))?;
        load.utilization.newer_than(limits::UTILIZATION_AGE_MAX, self.0.get()?.elapsed_ns(now))
    }

    /// An endpoint's latency, and the age of that measurement.
    pub fn latency(&self, load: &EndpointLoad, now: Instant) -> Option<(Duration, Duration)> {
        let latency = Some(load.latency_ns.load(Relaxed)).filter(|latency| *latency > 0)?;
        let age = self.0.get()?.elapsed_ns(now).saturating_sub(load.measured_at.load(Relaxed));
        Some((Duration::from_nanos(latency), Duration::from_nanos(age)))
    }
}

impl LoadTable {
    fn elapsed_ns(&self, now: Instant) -> u64 {
        let time = now.saturating_duration_since(self.began).as_nanos();
        u64::try_from(time).unwrap_or(u64::MAX)
    }

    fn probe(&self, key: u64) -> impl Iterator<Item = (usize, &EndpointLoad)> {
        let count = self.loads.len();
        let first = usize::try_from(key % count as u64).unwrap_or(0);
        let indexes = (0..limits::ENDPOINT_LOAD_PROBES_MAX).map(move |step| (first + step) % count);
        indexes.map(|index| (index, &self.loads[index]))
    }

    /// The key's own entry, or an unused one. If all nearby ones are in use, the first is shared.
    fn find_or_claim(&self, key: u64, now: Instant) -> usize {
        if let Some((own, _)) = self.probe(key).find(|(_, load)| load.has(key)) {
            return own;
        }
        let retention_ns = u64::try_from(limits::ENDPOINT_LOAD_TTL.as_nanos()).unwrap_or(u64::MAX);
        let is_free = |load: &EndpointLoad| {
            let is_old =
                || load.used_at.load(Relaxed).saturating_add(retention_ns) < self.elapsed_ns(now);
            load.in_flight() == 0 && (load.has(0) || is_old())
        };
        let Some((index, free)) = self.probe(key).find(|(_, load)| is_free(load)) else {
            return self.probe(key).next().map_or(0, |(first, _)| first);
        };
        free.key.store(key, Relaxed);
        free.total.store(0, Relaxed);
        free.latency_ns.store(0, Relaxed);
        for value in [&free.rejections, &free.weight, &free.utilization] {
            value.at.store(0, Relaxed);
        }
        index
    }
}

impl EndpointLoad {
    fn has(&self, key: u64) -> bool {
        self.key.load(Relaxed) == key
    }

    pub fn in_flight(&self) -> u32 {
        self.in_flight.load(Relaxed)
    }

    /// How many calls were ever counted here.
    pub fn total(&self) -> u32 {
        self.total.load(Relaxed)
    }
}

impl CountedCall {
    pub(crate) fn load(&self) -> Option<&EndpointLoad> {
        self.stats.0.get().map(|table| &table.loads[self.index])
    }

    pub(crate) fn stats(&self) -> &EndpointStats {
        &self.stats
    }

    pub(crate) fn elapsed(&self, now: Instant) -> Duration {
        now.saturating_duration_since(self.since)
    }

    pub(crate) fn record_rejections(&self, rate: f64, now: Instant) {
        let Some(table) = self.stats.0.get() else { return };
        table.loads[self.index].rejections.set(rate, table.elapsed_ns(now));
    }

    pub(crate) fn record_report(&self, report: &LoadReport, now: Instant) {
        let Some(table) = self.stats.0.get() else { return };
        let (load, now_ns) = (&table.loads[self.index], table.elapsed_ns(now));
        if let Some(utilization) = report.utilization() {
            load.utilization.set(utilization, now_ns);
        }
        let Some(weight) = report.weight() else { return };
        if load.weight.newer_than(limits::LOAD_REPORT_EXPIRY, now_ns).is_none() {
            load.reporting_since.store(now_ns, Relaxed);
        }
        load.weight.set(weight, now_ns);
    }

    pub(crate) fn record_latency(&self, latency: Duration, now: Instant) {
        let Some(table) = self.stats.0.get() else { return };
        let load = &table.loads[self.index];
        load.latency_ns.store(u64::try_from(latency.as_nanos()).unwrap_or(u64::MAX), Relaxed);
        load.measured_at.store(table.elapsed_ns(now), Relaxed);
    }
}

impl Drop for CountedCall {
    fn drop(&mut self) {
        if let Some(load) = self.load() {
            load.in_flight.fetch_sub(1, Relaxed);
        }
    }
}

#[cfg(test)]
mod tests;
