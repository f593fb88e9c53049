//! The gateway's memory budget: one counter to which all workers charge their buffers.
//!
//! Code that buffers a flow's bytes, or has granted a peer credit to send some, holds a
//! [`Reservation`] of that size. `rialto_transport::memory` decides how large a buffer may become.
//! A charge never fails and never waits, so every flow can always make progress with a minimum
//! buffer.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::{Bytes, BytesMut};
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric as _};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::gauge::ConstGauge;
use rialto_transport::memory::{MemoryUsage, default_budget};
use rialto_types::finding::{Finding, FindingLevel};

use crate::limits;

mod cgroup;
mod trim;

pub use trim::trim_periodically;

/// A handle to the budget; clones share it.
#[derive(Debug, Clone)]
pub struct MemoryBudget(Arc<BudgetCounter>);

#[derive(Debug)]
struct BudgetCounter {
    limit: usize,
    used: AtomicUsize,
}

impl Default for MemoryBudget {
    fn default() -> Self {
        Self::new(default_budget(None))
    }
}

impl MemoryBudget {
    pub fn new(limit: usize) -> Self {
        Self(Arc::new(BudgetCounter { limit, used: AtomicUsize::new(0) }))
    }

    /// The default budget for the memory limit of this process's cgroup.
    pub fn from_cgroup() -> Self {
        Self::new(default_budget(cgroup::memory_limit()))
    }

    /// The input for sizing a buffer, for example `usage().share(Priority::Normal)`.
    #[inline]
    pub fn usage(&self) -> MemoryUsage {
        MemoryUsage { limit: self.0.limit, used: self.0.used.load(Ordering::Relaxed) }
    }

    /// Charges `bytes` until the reservation is resized or dropped.
    pub fn reserve(&self, bytes: usize) -> Reservation {
        let mut reservation = Reservation { budget: self.clone(), bytes: 0 };
        reservation.resize(bytes);
        reservation
    }

    /// Charges a buffer until its last slice is dropped, in whichever queue that is.
    pub fn track(&self, buffer: Vec<u8>) -> Bytes {
        Bytes::from_owner(TrackedBuffer { _reservation: self.reserve(buffer.capacity()), buffer })
    }

    /// The warning for `rialto check` while the budget is used up.
    pub fn finding(&self) -> Option<Finding> {
        let text = "the memory budget is used up: transfers are slow, and HTTP/2 requests with \
             large headers are refused";
        let fix = "raise `memoryBudgetBytes`, or find the callers that have stopped reading";
        let warning = || Finding::new("memory", FindingLevel::Warning, text).with_fix(fix);
        self.usage().is_used_up().then(warning)
    }

    /// Like [`Self::track`], but leaves the shared counter alone for a small buffer.
    pub fn track_if_large(&self, buffer: BytesMut) -> Bytes {
        if buffer.len() > limits::READ_COPIED_BYTES_MAX {
            self.track(buffer.into())
        } else {
            buffer.freeze()
        }
    }
}

impl Collector for MemoryBudget {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let MemoryUsage { limit, used } = self.usage();
        let gauges = [
            ("memory_budget_bytes", "memory budget for the buffers of all flows", limit),
            ("memory_budget_used_bytes", "bytes buffered, or granted to senders as credit", used),
        ];
        for (name, help, bytes) in gauges {
            let metric = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
            ConstGauge::new(i64::try_from(bytes).unwrap_or(i64::MAX)).encode(metric)?;
        }
        Ok(())
    }
}

/// Bytes that are charged to the budget until this is dropped.
#[derive(Debug)]
pub struct Reservation {
    budget: MemoryBudget,
    bytes: usize,
}

impl Reservation {
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    pub fn usage(&self) -> MemoryUsage {
        self.budget.usage()
    }

    /// Changes the charge to `bytes`, even if that exceeds the budget.
    pub fn resize(&mut self, bytes: usize) {
        let used = &self.budget.0.used;
        if bytes > self.bytes {
            used.fetch_add(bytes - self.bytes, Ordering::Relaxed);
        } else if bytes < self.bytes {
            used.fetch_sub(self.bytes - bytes, Ordering::Relaxed);
        }
        self.bytes = bytes;
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.resize(0);
    }
}

struct TrackedBuffer {
    buffer: Vec<u8>,
    _reservation: Reservation,
}

impl AsRef<[u8]> for TrackedBuffer {
    fn as_ref(&self) -> &[u8] {
        &self.buffer
    }
}

/// For a queue that can grow long: a small chunk may keep a large buffer allocated.
pub fn detach(chunk: Bytes) -> Bytes {
    if chunk.len() > limits::DETACHED_BYTES_MAX { chunk } else { Bytes::copy_from_slice(&chunk) }
}

#[cfg(test)]
mod tests;
