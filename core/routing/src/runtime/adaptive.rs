//! The state of a service's adaptive concurrency limit. Its rules are in
//! [`crate::admission::adapt`].

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::time::{Duration, Instant};

use rialto_types::traffic::Histogram;

#[derive(Debug, Clone, Default)]
pub struct AdaptiveLimit(Arc<AdaptiveState>);

#[derive(Debug, Default)]
struct AdaptiveState {
    /// Requests whose response has not begun.
    outstanding: AtomicU32,
    /// The limit on `outstanding`; zero until the first measurement.
    max: AtomicU32,
    refused: AtomicU32,
    #[expect(clippy::disallowed_types, reason = "workers share it, and only ever try the lock")]
    window: std::sync::Mutex<SampleWindow>,
}

/// The samples since the limit was last adjusted, and the state that carries over between windows.
#[derive(Debug, Clone, Default)]
pub(crate) struct SampleWindow {
    pub(crate) began: Option<Instant>,
    pub(crate) samples: u32,
    pub(crate) total_latency: Duration,
    pub(crate) latencies: Histogram,
    /// The most requests that waited at once.
    pub(crate) peak: u32,
    /// When the limit was last lowered. Requests from before do not count.
    pub(crate) lowered_at: Option<Instant>,
    /// The latency of the service while no request queues at its endpoints.
    pub(crate) baseline: Duration,
    /// During a probe with a lower limit: the latency before the probe.
    pub(crate) pre_probe_latency: Option<Duration>,
    pub(crate) probed_at: Option<Instant>,
    /// Consecutive windows in which requests were rejected.
    pub(crate) rejecting_windows: u32,
    /// The 10th percentile latency while no request queues.
    pub(crate) baseline_p10: Duration,
    /// Set while the average latency is high although the fastest responses are as fast as usual.
    pub(crate) slowdown: Option<Slowdown>,
    /// Until then such a slowdown counts as overload, because its requests were piling up.
    pub(crate) backlog_until: Option<Instant>,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Slowdown {
    pub(crate) since: Instant,
    /// The most requests that waited at once in the first half of the time that it is watched.
    pub(crate) early_peak: u32,
}

/// A request that counts as waiting for its response until this is dropped.
#[derive(Debug)]
pub struct OutstandingRequest {
    limit: AdaptiveLimit,
    pub since: Instant,
}

impl AdaptiveLimit {
    /// Admits a request, unless `max` are outstanding.
    pub fn acquire(&self, max: u32, now: Instant) -> Option<OutstandingRequest> {
        let take = |count: u32| (count < max).then(|| count + 1);
        let taken = self.0.outstanding.fetch_update(Relaxed, Relaxed, take);
        if taken.is_err() {
            self.0.refused.fetch_add(1, Relaxed);
        }
        taken.is_ok().then(|| OutstandingRequest { limit: self.clone(), since: now })
    }

    pub(crate) fn outstanding(&self) -> u32 {
        self.0.outstanding.load(Relaxed)
    }

    pub fn max(&self) -> Option<u32> {
        Some(self.0.max.load(Relaxed)).filter(|max| *max > 0)
    }

    pub(crate) fn set_max(&self, max: u32) {
        self.0.max.store(max, Relaxed);
    }

    /// How many requests were refused since this was last called.
    pub(crate) fn take_refused(&self) -> u32 {
        self.0.refused.swap(0, Relaxed)
    }

    /// Updates the window. If another worker holds it, the sample is dropped: no request waits.
    pub(crate) fn try_update_window(&self, update: impl FnOnce(&mut SampleWindow)) {
        if let Ok(mut window) = self.0.window.try_lock() {
            update(&mut window);
        }
    }
}

impl OutstandingRequest {
    pub fn limit(&self) -> &AdaptiveLimit {
        &self.limit
    }
}

impl Drop for OutstandingRequest {
    fn drop(&mut self) {
        self.limit.0.outstanding.fetch_sub(1, Relaxed);
    }
}
