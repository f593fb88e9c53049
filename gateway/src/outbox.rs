//! A small queue of reports for the control plane, so that a short disconnect loses none.

use std::collections::VecDeque;

use parking_lot::Mutex;
use rialto_gateway_io::notify::wait_for;
use tokio::sync::Notify;

/// A bounded queue. When it is full, the oldest report is dropped.
#[derive(Debug)]
pub(crate) struct Outbox<T> {
    capacity: usize,
    reports: Mutex<VecDeque<T>>,
    filled: Notify,
}

impl<T> Outbox<T> {
    pub(crate) fn new(capacity: usize) -> Self {
        Self { capacity, reports: Mutex::default(), filled: Notify::new() }
    }

    pub(crate) fn put(&self, report: T) {
        let mut reports = self.reports.lock();
        if reports.len() >= self.capacity {
            reports.pop_front();
        }
        reports.push_back(report);
        self.filled.notify_one();
    }

    /// Waits for the oldest report. Cancel safe.
    pub(crate) async fn take(&self) -> T {
        wait_for(&self.filled, || self.reports.lock().pop_front()).await
    }
}
