//! Measures how long this process is kept waiting, so that it blames nobody else for the delay.
//!
//! ```text
//! lateness of a tick ──┬─▶ StarvationMeter ──▶ heartbeats, `rialto check`, metrics
//! threads' run queues ─┘
//! lateness of a tick ────▶ Pauses ───────────▶ leases of others
//! ```
//!
//! A CPU limit, a crowded machine and SIGSTOP all count. The state is global because all
//! components of a process wait together. [`timeout`] needs none of it.

use std::fmt;
use std::pin::pin;
use std::sync::{LazyLock, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric as _};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;
use rialto_types::finding::Finding;
use tokio::time::error::Elapsed;
use tokio::time::{Instant, sleep_until, timeout_at};

use crate::limits;
use crate::ticks::next_tick;

mod meter;
mod threads;

use meter::{Sample, StarvationMeter};
use threads::ThreadTimes;

static PROCESS: LazyLock<Mutex<ProcessWaits>> = LazyLock::new(Mutex::default);

#[derive(Debug, Default)]
struct ProcessWaits {
    meter: StarvationMeter,
    /// When the next sample is due.
    due: Option<Instant>,
    /// The sum of the pauses before earlier samples.
    paused: Duration,
}

impl ProcessWaits {
    /// Includes a pause that has just ended, because other tasks may run before [`measure`].
    fn paused(&self, now: Instant) -> Duration {
        let lateness = self.due.map(|due| now.saturating_duration_since(due));
        self.paused + lateness.filter(|it| *it >= limits::PAUSE_MIN).unwrap_or_default()
    }
}

fn process() -> MutexGuard<'static, ProcessWaits> {
    PROCESS.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Takes a sample whenever the process wakes for its heartbeats. Run it once in each process.
pub async fn measure() {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let cores = u32::try_from(cores).unwrap_or(u32::MAX);
    let (mut threads, mut sampled_at) = (ThreadTimes::read(), Instant::now());
    let mut due = next_tick(limits::HEARTBEAT_INTERVAL);
    process().due = Some(due);
    loop {
        sleep_until(due).await;
        let now = Instant::now();
        let earlier = std::mem::replace(&mut threads, ThreadTimes::read());
        let sample = Sample {
            span: now - std::mem::replace(&mut sampled_at, now),
            lateness: now - due,
            threads: threads.since(&earlier),
            cores,
        };
        due = next_tick(limits::HEARTBEAT_INTERVAL);
        let mut process = process();
        (process.paused, process.due) = (process.paused(Instant::now()), Some(due));
        let was_starved = process.meter.starved_for().is_some();
        process.meter.record(&sample);
        let starved_for = process.meter.starved_for();
        drop(process);
        match starved_for {
            Some(waited) if !was_starved => tracing::warn!(?waited, "starved of CPU"),
            None if was_starved => tracing::info!("no longer starved of CPU"),
            Some(_) | None => {}
        }
    }
}

/// For a heartbeat: the milliseconds that this process has waited lately, or 0 unless it is
/// starved.
pub fn starved_ms() -> u32 {
    let waited = process().meter.starved_for().unwrap_or_default();
    u32::try_from(waited.as_millis()).unwrap_or(u32::MAX)
}

pub fn is_starved() -> bool {
    process().meter.starved_for().is_some()
}

/// For a component that sends the control plane no heartbeat of its own.
pub fn finding() -> Option<Finding> {
    is_starved().then(Finding::starvation)
}

/// Tells the owner of leases how long the process stood still, and could not renew them.
#[derive(Debug, Default)]
pub struct Pauses {
    taken: Duration,
}

impl Pauses {
    /// The pauses since the last call. Up to a heartbeat interval of each goes unnoticed.
    pub fn take(&mut self) -> Option<Duration> {
        let paused = process().paused(Instant::now());
        let new = paused.saturating_sub(std::mem::replace(&mut self.taken, paused));
        (!new.is_zero()).then_some(new)
    }
}

/// Like `tokio::time::timeout`, but the time passes only while this process runs. Use it wherever
/// a timeout counts against somebody else.
///
/// The limit is divided into steps, and a step that ends late delays the following ones.
pub async fn timeout<T>(limit: Duration, future: impl Future<Output = T>) -> Result<T, Elapsed> {
    let (mut future, step) = (pin!(future), limit / limits::TIMEOUT_STEPS);
    let (mut due, mut steps) = (Instant::now(), 0);
    loop {
        (due, steps) = (due + step, steps + 1);
        let elapsed = match timeout_at(due, &mut future).await {
            Ok(output) => return Ok(output),
            Err(elapsed) => elapsed,
        };
        let is_late = due.elapsed() > limits::TIMER_LATENESS_MAX;
        // After a pause, timers may fire before the runtime has looked at its sockets.
        if steps >= limits::TIMEOUT_STEPS + u32::from(is_late) {
            return Err(elapsed);
        }
        if is_late {
            due = Instant::now();
        }
    }
}

/// Exports `cpu_wait_seconds` and `cpu_starved`.
#[derive(Debug)]
pub struct StarvationMetrics;

impl Collector for StarvationMetrics {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let meter = process().meter.clone();
        let help = "Seconds for which this process was seen waiting for a CPU";
        let name = "cpu_wait_seconds";
        ConstCounter::new(meter.total().as_secs_f64()).encode(encoder.encode_descriptor(
            name,
            help,
            None,
            MetricType::Counter,
        )?)?;
        let help = "1 while this process is starved of CPU";
        ConstGauge::new(i64::from(meter.starved_for().is_some()))
            .encode(encoder.encode_descriptor("cpu_starved", help, None, MetricType::Gauge)?)
    }
}

#[cfg(test)]
mod tests;
