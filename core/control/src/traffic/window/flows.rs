//! Sums each flow of each gateway over a time span.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::{GatewayWindow, MetricsWindow};
use crate::traffic::FlowSelector;
use crate::traffic::interval::Interval;
use crate::traffic::tally::{CountTotals, FlowCounts};

impl MetricsWindow {
    /// Visits the flows for which `key` returns one, with a gateway's counts during `over`.
    /// `key` is called for each flow of a gateway, not for each of its reports.
    pub fn visit_flows<K>(
        &self,
        over: Duration,
        key: impl Fn(&FlowSelector<'_>) -> Option<K>,
        mut visit: impl FnMut(K, FlowCounts<'_>),
    ) {
        for window in &self.gateways {
            if window.is_reporting() {
                let intervals = || window.intervals_within(over).map(|aged| &*aged.interval);
                let covered = intervals().map(|interval| interval.span).sum();
                for (key, totals) in window.sum_flows(intervals(), &key) {
                    visit(key, FlowCounts::Known { totals: &totals, covered });
                }
            } else if window.is_expected {
                let intervals = window.intervals.iter().map(|aged| &*aged.interval);
                for (key, _) in window.sum_flows(intervals, &key) {
                    visit(key, FlowCounts::Unknown);
                }
            }
        }
    }
}

impl GatewayWindow {
    fn sum_flows<'a, K>(
        &self,
        intervals: impl Iterator<Item = &'a Interval>,
        key: impl Fn(&FlowSelector<'_>) -> Option<K>,
    ) -> Vec<(K, CountTotals)> {
        let mut sums = Vec::new();
        // A store shares equal labels, so their addresses identify them.
        let mut by_address = BTreeMap::new();
        // For each entry of the previous interval, its index in `sums` if it is selected.
        let mut indices: Vec<Option<usize>> = Vec::new();
        let mut previous = None;
        for interval in intervals {
            if !previous.replace(interval).is_some_and(|it| interval.shares_keys_with(it)) {
                indices.clear();
                indices.extend(interval.entries().map(|entry| {
                    *by_address.entry(entry.key.as_ref().map(Arc::as_ptr)).or_insert_with(|| {
                        sums.push((key(&self.flow(entry))?, CountTotals::default()));
                        Some(sums.len() - 1)
                    })
                }));
            }
            for (entry, index) in interval.entries().zip(&indices) {
                if let Some(index) = index {
                    sums[*index].1.add(entry.counts);
                }
            }
        }
        sums
    }
}
