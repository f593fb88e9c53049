//! Narrows a window to a few flows, after which many queries about them are cheap.

use std::sync::Arc;
use std::time::Duration;

use rialto_types::traffic::{Series, TrafficCounts, TrafficKey};

use super::{AgedInterval, GatewayWindow, MetricsWindow};
use crate::traffic::FlowSelector;
use crate::traffic::tally::CountTotals;

impl MetricsWindow {
    /// A copy with only the selected flows, and without links.
    #[must_use]
    pub fn select(&self, filter: impl Fn(&FlowSelector<'_>) -> bool) -> Self {
        let select = |window: &GatewayWindow| {
            let keeps = |key: &TrafficKey| filter(&window.selector(Some(key)));
            let intervals = window.intervals.iter().map(|aged| AgedInterval {
                age: aged.age,
                interval: Arc::new(aged.interval.filtered(keeps, |_| false)),
            });
            GatewayWindow {
                gateway: window.gateway.clone(),
                intervals: intervals.collect(),
                is_expected: window.is_expected,
            }
        };
        let gateways = self.gateways.iter().map(select).collect();
        Self { gateways, gaps: self.gaps.clone(), ..*self }
    }

    /// The sum of all flows in each report of the last `over`, from reporting gateways.
    pub fn report_totals(&self, over: Duration) -> impl Iterator<Item = TrafficCounts> {
        let intervals = self.reporting_gateways().flat_map(move |it| it.intervals_within(over));
        intervals.filter_map(|aged| Some(aged.interval.total()?.unpack()))
    }

    /// A series whose requests are what `count` finds in the sum of each report.
    pub fn counter_series(&self, count: impl Fn(&TrafficCounts) -> u64) -> Series {
        self.series_of(|_, aged| {
            let counts = aged.interval.total()?.unpack();
            Some(CountTotals::of_requests(count(&counts)))
        })
    }
}
