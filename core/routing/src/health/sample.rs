//! Success rate and latency outlier detection. It catches endpoints that fail intermittently or are
//! slow, which consecutive failure counts miss.

use std::time::Duration;

use rialto_types::limits::EJECTION_SAMPLE_DEFAULT;
use rialto_types::resource::policy::OutlierDetection;

use super::EndpointOutcome;

#[derive(Debug, Clone)]
pub(super) struct OutlierSampler {
    pub(super) rules: OutlierDetection,
    failed: SampleCounts,
    slow: SampleCounts,
}

impl OutlierSampler {
    pub(super) fn new(rules: OutlierDetection) -> Self {
        Self { rules, failed: SampleCounts::default(), slow: SampleCounts::default() }
    }

    /// Counts a call. Returns whether the success rate is too low.
    pub(super) fn record_outcome(&mut self, outcome: EndpointOutcome) -> bool {
        let Some(min) = self.rules.success_percent else { return false };
        let has_failed = outcome != EndpointOutcome::Success;
        self.failed.record_and_check(has_failed, 100_u32.saturating_sub(min), &self.rules)
    }

    /// Counts a response. Returns whether most responses are too slow.
    pub(super) fn record_latency(&mut self, took: Duration) -> bool {
        let Some(max) = self.rules.latency else { return false };
        self.slow.record_and_check(took > max, 50, &self.rules)
    }
}

#[derive(Debug, Clone, Default)]
struct SampleCounts {
    calls: u32,
    bad: u32,
}

impl SampleCounts {
    /// Returns `true` as soon as the rest of the sample cannot bring the bad share down to
    /// `percent`, and then starts a new sample.
    fn record_and_check(&mut self, is_bad: bool, percent: u32, rules: &OutlierDetection) -> bool {
        let size = rules.sample.unwrap_or(EJECTION_SAMPLE_DEFAULT);
        self.calls += 1;
        self.bad += u32::from(is_bad);
        let exceeds = self.bad.saturating_mul(100) > size.saturating_mul(percent);
        if exceeds || self.calls >= size {
            *self = Self::default();
        }
        exceeds
    }
}
