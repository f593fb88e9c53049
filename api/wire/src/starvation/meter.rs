//! Tells a starved process from an idle or a busy one. Pure.

use std::collections::VecDeque;
use std::time::Duration;

use crate::limits;

/// What happened between two ticks.
#[derive(Debug)]
pub(super) struct Sample {
    pub(super) span: Duration,
    /// That of the second tick. Only this shows SIGSTOP, or a paused virtual machine.
    pub(super) lateness: Duration,
    pub(super) threads: Vec<ThreadTime>,
    pub(super) cores: u32,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct ThreadTime {
    pub(super) running: Duration,
    /// Ready to run, but without a CPU. Only this shows a CPU limit, whose pauses are short.
    pub(super) waiting: Duration,
}

impl Sample {
    /// Zero if the process's own work can explain the lateness.
    fn paused(&self) -> Duration {
        let is_explained = self.threads.iter().any(|it| it.running >= self.lateness);
        if is_explained { Duration::ZERO } else { self.lateness }
    }

    /// The longest that a thread waited for others than the process's own threads.
    fn queued(&self) -> Duration {
        let running: Duration = self.threads.iter().map(|it| it.running).sum();
        let queued =
            |it: &ThreadTime| it.waiting.saturating_sub((running - it.running) / self.cores);
        self.threads.iter().map(queued).max().unwrap_or_default().min(self.span)
    }

    fn is_starved(&self) -> bool {
        // The sample after a pause may be too short to tell.
        let span = self.span.max(limits::HEARTBEAT_INTERVAL);
        let is_queued = self.queued() * 100 >= span * limits::STARVED_QUEUE_PERCENT;
        self.paused() >= limits::PAUSE_MIN
            || (is_queued && self.lateness > limits::TIMER_LATENESS_MAX)
    }
}

#[derive(Debug, Clone, Default)]
pub(super) struct StarvationMeter {
    /// The wait in each recent sample, if it was starved.
    recent: VecDeque<Option<Duration>>,
    total: Duration,
}

impl StarvationMeter {
    pub(super) fn record(&mut self, sample: &Sample) {
        let waited = sample.paused().max(sample.queued());
        self.total += waited;
        self.recent.push_front(sample.is_starved().then_some(waited));
        self.recent.truncate(limits::STARVATION_SAMPLES);
    }

    /// How long the process has waited lately, if it is starved.
    pub(super) fn starved_for(&self) -> Option<Duration> {
        let starved = self.recent.iter().flatten();
        (starved.clone().count() >= limits::STARVED_SAMPLES_MIN).then(|| starved.sum())
    }

    pub(super) fn total(&self) -> Duration {
        self.total
    }
}
