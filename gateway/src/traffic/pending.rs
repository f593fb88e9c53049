//! Counts requests that are still waiting for a response. A hung request never ends, so no other
//! counter would show it.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Instant;

use rialto_types::traffic::{BUCKETS, Histogram};

use super::TrafficCounter;

/// Pending requests, grouped by the report interval in which they started.
#[derive(Debug, Default)]
pub(super) struct PendingGauge {
    interval: Cell<u64>,
    /// Pending requests from the current interval. Most requests touch nothing else.
    current: Cell<u64>,
    /// For each earlier interval: when it ended, and how many of its requests are still pending.
    older: RefCell<BTreeMap<u64, (Instant, u64)>>,
}

/// Counts a request as pending until it is dropped.
#[derive(Debug)]
pub(crate) struct PendingRequestGuard {
    counter: Rc<TrafficCounter>,
    interval: u64,
}

impl PendingGauge {
    /// Ends the current interval. Returns the minimum ages of the pending requests that started
    /// before it.
    pub(super) fn end_interval(&self, now: Instant) -> Histogram {
        let mut older = self.older.borrow_mut();
        let mut ages = [0; BUCKETS];
        for (since, count) in older.values() {
            ages[Histogram::bucket_of(now.saturating_duration_since(*since))] += count;
        }
        let ended = self.interval.replace(self.interval.get() + 1);
        let current = self.current.take();
        if current > 0 {
            older.insert(ended, (now, current));
        }
        Histogram::from_counts(ages)
    }
}

impl PendingRequestGuard {
    pub(crate) fn into_counter(self) -> Rc<TrafficCounter> {
        Rc::clone(&self.counter)
    }

    pub(crate) fn new(counter: Rc<TrafficCounter>) -> Self {
        let gauge = &counter.pending;
        gauge.current.set(gauge.current.get() + 1);
        Self { interval: gauge.interval.get(), counter }
    }
}

impl Drop for PendingRequestGuard {
    fn drop(&mut self) {
        let gauge = &self.counter.pending;
        if self.interval == gauge.interval.get() {
            gauge.current.set(gauge.current.get() - 1);
            return;
        }
        let mut older = gauge.older.borrow_mut();
        match older.get_mut(&self.interval) {
            Some((_, count)) if *count > 1 => *count -= 1,
            Some(_) | None => drop(older.remove(&self.interval)),
        }
    }
}
