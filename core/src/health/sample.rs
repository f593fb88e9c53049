//! An endpoint whose policy says when to eject it, with its latest calls: one that fails now and
//! then, or is only slow, never fails often enough in a row.

use std::time::Duration;

use rialto_types::limits::EJECTION_SAMPLE_DEFAULT;
use rialto_types::policy::Ejection;

use super::Outcome;

#[derive(Debug, Clone)]
pub(super) struct Sampled {
    pub(super) rules: Ejection,
    failed: Sample,
    slow: Sample,
}

impl Sampled {
    pub(super) fn new(rules: Ejection) -> Self {
        Self { rules, failed: Sample::default(), slow: Sample::default() }
    }

    /// Counts a call; whether too few succeed.
    pub(super) fn fails_often(&mut self, outcome: Outcome) -> bool {
        let Some(least) = self.rules.success_percent else { return false };
        self.failed.exceeds(outcome != Outcome::Success, 100_u32.saturating_sub(least), &self.rules)
    }

    /// Counts an answer; whether most take too long.
    pub(super) fn is_slow(&mut self, took: Duration) -> bool {
        self.rules.latency.is_some_and(|most| self.slow.exceeds(took > most, 50, &self.rules))
    }
}

#[derive(Debug, Clone, Default)]
struct Sample {
    calls: u32,
    bad: u32,
}

impl Sample {
    /// Says so as soon as the rest of the sample cannot make up for it; then the next one begins.
    fn exceeds(&mut self, is_bad: bool, percent: u32, rules: &Ejection) -> bool {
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
