//! What the filters of one namespace may use of one worker.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use wasmi::ResourceLimiter;
use wasmi::errors::LimiterError;

use crate::limits;

/// Callbacks cannot be interrupted. After them, the filters therefore rest for as long as they have
/// run, which leaves half of the time to the worker's other flows.
#[derive(Debug)]
pub(crate) struct WorkerQuota {
    memory_bytes: AtomicUsize,
    rested_at: Mutex<Instant>,
    /// Keeps waiting requests in order.
    queue: tokio::sync::Mutex<()>,
}

impl Default for WorkerQuota {
    fn default() -> Self {
        let rested_at = Mutex::new(Instant::now());
        Self { memory_bytes: 0.into(), rested_at, queue: tokio::sync::Mutex::default() }
    }
}

impl WorkerQuota {
    /// How long the filters must rest before their next callback.
    pub(crate) fn rest_due(&self) -> Duration {
        let left = self.rested_at.lock().saturating_duration_since(Instant::now());
        left.saturating_sub(limits::BURST_TIME)
    }

    pub(crate) async fn wait_for_turn(&self) {
        let _first = self.queue.lock().await;
        let due = self.rest_due();
        if !due.is_zero() {
            tokio::time::sleep(due).await;
        }
    }

    /// Runs callbacks, and charges their time.
    pub(crate) fn charge<T>(&self, callbacks: impl FnOnce() -> T) -> T {
        let start = Instant::now();
        let result = callbacks();
        let (used, mut rested_at) = (start.elapsed(), self.rested_at.lock());
        *rested_at = start.max(*rested_at) + used + used.min(limits::REST_TIME_MAX);
        result
    }
}

/// Limits what one instance allocates. Dropping it returns the instance's memory to the quota.
pub(crate) struct InstanceLimiter {
    quota: Arc<WorkerQuota>,
    memory_bytes: usize,
    pub(crate) has_refused: bool,
}

impl InstanceLimiter {
    pub(crate) fn new(quota: Arc<WorkerQuota>) -> Self {
        Self { quota, memory_bytes: 0, has_refused: false }
    }

    /// A refusal traps, because SDKs abort anyway, with a message that hides the cause.
    fn allow_if(&mut self, fits: bool) -> Result<bool, LimiterError> {
        self.has_refused |= !fits;
        fits.then_some(true).ok_or(LimiterError::ResourceLimiterDeniedAllocation)
    }
}

impl ResourceLimiter for InstanceLimiter {
    fn memory_growing(
        &mut self,
        _: usize,
        desired: usize,
        _: Option<usize>,
    ) -> Result<bool, LimiterError> {
        let added = desired.saturating_sub(self.memory_bytes);
        let used = self.quota.memory_bytes.load(Ordering::Relaxed);
        self.allow_if(
            desired <= limits::MEMORY_BYTES_MAX
                && used + added <= limits::NAMESPACE_MEMORY_BYTES_MAX,
        )?;
        self.quota.memory_bytes.fetch_add(added, Ordering::Relaxed);
        self.memory_bytes += added;
        Ok(true)
    }

    fn table_growing(
        &mut self,
        _: usize,
        desired: usize,
        _: Option<usize>,
    ) -> Result<bool, LimiterError> {
        self.allow_if(desired <= limits::TABLE_ELEMENTS_MAX)
    }

    fn instances(&self) -> usize {
        1
    }

    fn tables(&self) -> usize {
        limits::TABLES_MAX
    }

    fn memories(&self) -> usize {
        1
    }
}

impl Drop for InstanceLimiter {
    fn drop(&mut self) {
        self.quota.memory_bytes.fetch_sub(self.memory_bytes, Ordering::Relaxed);
    }
}
