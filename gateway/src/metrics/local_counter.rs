//! What a worker counts for every flow. It is added to the gateway's counter at each tick: cores
//! that changed one number for each request would wait for each other.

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
