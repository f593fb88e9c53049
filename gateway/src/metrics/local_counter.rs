//! A per-worker counter that is flushed to the shared one on each tick. Updating the shared counter
//! for every request would make cores contend for it.

use std::cell::Cell;

use prometheus_client::metrics::counter::Counter;

#[derive(Debug)]
pub(crate) struct LocalCounter {
    counter: Counter,
    count: Cell<u64>,
}

impl LocalCounter {
    pub(super) fn new(counter: Counter) -> Self {
        Self { counter, count: Cell::new(0) }
    }

    pub(crate) fn inc(&self) {
        self.inc_by(1);
    }

    pub(crate) fn inc_by(&self, more: u64) {
        self.count.set(self.count.get().saturating_add(more));
    }

    pub(super) fn flush(&self) {
        let count = self.count.take();
        if count > 0 {
            self.counter.inc_by(count);
        }
    }
}

#[cfg(test)]
mod tests;
