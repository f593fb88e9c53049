//! A small queue of traffic reports for the control plane, so that a short disconnect loses none.

use std::collections::VecDeque;

use crate::limits;
use parking_lot::Mutex;
use rialto_types::traffic::TrafficReport;
use tokio::sync::Notify;

/// A bounded queue. When it is full, the oldest report is dropped, which leaves a gap.
#[derive(Debug, Default)]
pub(crate) struct Outbox {
    reports: Mutex<VecDeque<TrafficReport>>,
    filled: Notify,
}

impl Outbox {
    pub(crate) fn put(&self, report: TrafficReport) {
        let mut reports = self.reports.lock();
        if reports.len() >= limits::TRAFFIC_REPORTS_WAITING_MAX {
            reports.pop_front();
        }
        reports.push_back(report);
        self.filled.notify_one();
    }

    /// Waits for the oldest report. Cancel safe.
    pub(crate) async fn take(&self) -> TrafficReport {
        loop {
            let filled = self.filled.notified();
            let oldest = self.reports.lock().pop_front();
            if let Some(report) = oldest {
                return report;
            }
            filled.await;
        }
    }
}
