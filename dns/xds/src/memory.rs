//! Keeps the memory of all streams within a budget, so that xDS cannot end the DNS proxy.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::limits;

#[derive(Debug)]
pub(crate) struct MemoryBudget {
    bytes_max: usize,
    used: Mutex<Usage>,
}

#[derive(Debug, Default)]
struct Usage {
    total: usize,
    by_source: BTreeMap<IpAddr, usize>,
}

/// What a stream keeps. Its buffers never shrink, so each part counts with its largest size.
#[derive(Debug, Clone, Copy)]
pub(crate) enum StreamPart {
    /// The state of the stream and its connection.
    Base,
    Request,
    Subscriptions,
    Response,
}

/// One stream's part of the budget, which is returned when it is dropped.
#[derive(Debug)]
pub(crate) struct StreamMemory {
    budget: Arc<MemoryBudget>,
    source: IpAddr,
    sizes: Mutex<StreamSizes>,
}

#[derive(Debug, Default)]
struct StreamSizes {
    /// By [`StreamPart`].
    largest: [usize; 4],
    unfinished_request: usize,
}

#[derive(Debug, thiserror::Error)]
#[error(
    "the xDS streams of this DNS proxy, or those of this address, have used up their memory; \
     raise `xdsMemoryBytes`, or add proxies"
)]
pub(crate) struct OverBudget;

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl MemoryBudget {
    pub(crate) fn new(bytes_max: usize) -> Self {
        Self { bytes_max, used: Mutex::default() }
    }

    fn take(&self, source: IpAddr, bytes: usize) -> Result<(), OverBudget> {
        let mut used = lock(&self.used);
        let of_source = used.by_source.get(&source).unwrap_or(&0) + bytes;
        if used.total + bytes > self.bytes_max
            || of_source > self.bytes_max / limits::MEMORY_PER_SOURCE_DIVISOR
        {
            return Err(OverBudget);
        }
        used.total += bytes;
        used.by_source.insert(source, of_source);
        Ok(())
    }
}

impl StreamMemory {
    pub(crate) fn new(budget: Arc<MemoryBudget>, source: IpAddr) -> Self {
        Self { budget, source, sizes: Mutex::default() }
    }

    pub(crate) fn hold(&self, part: StreamPart, bytes: usize) -> Result<(), OverBudget> {
        let largest = &mut lock(&self.sizes).largest[part as usize];
        if bytes > *largest {
            self.budget.take(self.source, bytes - *largest)?;
            *largest = bytes;
        }
        Ok(())
    }

    /// Counts more bytes of a request.
    pub(crate) fn receive(&self, bytes: usize) -> Result<(), OverBudget> {
        let mut sizes = lock(&self.sizes);
        sizes.unfinished_request += bytes;
        let size = sizes.unfinished_request;
        drop(sizes);
        self.hold(StreamPart::Request, size)
    }

    pub(crate) fn finish_request(&self) {
        lock(&self.sizes).unfinished_request = 0;
    }
}

impl Drop for StreamMemory {
    fn drop(&mut self) {
        let bytes: usize = lock(&self.sizes).largest.iter().sum();
        let mut used = lock(&self.budget.used);
        used.total -= bytes;
        let left = used.by_source.remove(&self.source).unwrap_or(0) - bytes;
        if left > 0 {
            used.by_source.insert(self.source, left);
        }
    }
}
