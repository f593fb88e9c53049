//! Per-source concurrency limits, so that one flooding client cannot exhaust a shared resource.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Gives each source address the same number of permits. Clones share the counts.
#[derive(Debug, Clone)]
pub(crate) struct SourceLimiter {
    counts: Arc<Mutex<BTreeMap<IpAddr, usize>>>,
    limit: usize,
}

/// A permit that is released when dropped.
#[derive(Debug)]
pub(crate) struct SourcePermit {
    limiter: SourceLimiter,
    source: IpAddr,
}

impl SourceLimiter {
    pub(crate) fn new(limit: usize) -> Self {
        Self { counts: Arc::default(), limit }
    }

    /// Returns `None` if `source` is at its limit.
    pub(crate) fn try_acquire(&self, source: IpAddr) -> Option<SourcePermit> {
        let mut counts = self.counts();
        let count = counts.entry(source).or_default();
        if *count >= self.limit {
            return None;
        }
        *count += 1;
        drop(counts);
        Some(SourcePermit { limiter: self.clone(), source })
    }

    fn counts(&self) -> MutexGuard<'_, BTreeMap<IpAddr, usize>> {
        self.counts.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for SourcePermit {
    fn drop(&mut self) {
        let mut counts = self.limiter.counts();
        if let Some(count) = counts.get_mut(&self.source) {
            *count -= 1;
            if *count == 0 {
                counts.remove(&self.source);
            }
        }
    }
}

#[cfg(test)]
mod tests;
