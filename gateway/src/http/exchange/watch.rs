//! What an attempt may take of everybody's time.

use std::time::Duration;

use tokio::time::Instant;

use super::{Failure, Progress, Silence, Terms};
use crate::http::alarm::Alarm;
use crate::limits;

/// Resolves when the attempt has taken too long.
pub(super) async fn watch(
    progress: &Progress,
    terms: &Terms<'_>,
    alarm: &mut Alarm<'_>,
) -> Failure {
    let mut watch = Watch { progress, alarm, deadline: terms.deadline };
    match watch.run(terms).await {
        Ok(failure) => failure,
        Err(TimeIsUp) => progress.or_interrupted(Failure::TimedOut),
    }
}

struct Watch<'a, 'b> {
    progress: &'a Progress,
    alarm: &'a mut Alarm<'b>,
    deadline: Option<Instant>,
}

/// The response was not whole when it had to be.
struct TimeIsUp;

impl Watch<'_, '_> {
    async fn run(&mut self, terms: &Terms<'_>) -> Result<Failure, TimeIsUp> {
        if let Some(silence) = terms.silence
            && let Some(failure) = self.until_accepted(silence).await?
        {
            return Ok(failure);
        }
        if terms.is_acceptance_held {
            self.wait(limits::HTTP_ACCEPTANCE_HELD_MAX).await?;
            self.have_ends_checked().await;
        }
        let period = terms.limits.idle.min(limits::HTTP_CLIENT_CHECK_EVERY);
        let mut quiet = Duration::ZERO;
        loop {
            let moved = self.progress.moved.get();
            // One early check for a dead pooled connection, and then one in each period.
            let step = if quiet.is_zero() && !self.progress.answered.get() {
                period.min(limits::HTTP_POOLED_UNHEARD_MAX)
            } else if quiet < period {
                period - quiet
            } else {
                period
            };
            self.wait(step).await?;
            if self.progress.moved.get() != moved {
                quiet = Duration::ZERO;
                continue;
            }
            quiet += step;
            if quiet >= terms.limits.idle && self.progress.is_client_late() {
                return Ok(Failure::SlowRequest);
            }
            self.progress.is_at_standstill.set(true);
            self.have_ends_checked().await;
        }
    }

    async fn until_accepted(&mut self, silence: Silence<'_>) -> Result<Option<Failure>, TimeIsUp> {
        let asked = Instant::now();
        loop {
            self.unanswered(silence).await?;
            if self.progress.accepted.get() {
                return Ok(None);
            }
            if (silence.leaves)() || asked.elapsed() > limits::FLOW_OPEN_TIME_MAX {
                return Ok(Some(Failure::Silent));
            }
        }
    }

    async fn unanswered(&mut self, silence: Silence<'_>) -> Result<(), TimeIsUp> {
        let latest = Instant::now() + limits::SLOW_ANSWER_TIME_MAX;
        loop {
            self.wait(silence.answer_time_max / 2).await?;
            if self.progress.accepted.get() {
                return Ok(());
            }
            let heard = (silence.heard)();
            self.wait(silence.answer_time_max / 2).await?;
            if (silence.heard)() == heard || Instant::now() >= latest {
                return Ok(());
            }
        }
    }

    async fn wait(&mut self, time: Duration) -> Result<(), TimeIsUp> {
        let end = Instant::now() + time;
        match self.deadline.filter(|deadline| *deadline <= end) {
            Some(deadline) => {
                self.alarm.until(deadline).await;
                // It was for the answer, which came; a WebSocket has no end to wait for.
                if self.progress.switched.get() {
                    self.deadline = None;
                    return Ok(());
                }
                Err(TimeIsUp)
            }
            None => {
                self.alarm.until(end).await;
                Ok(())
            }
        }
    }

    /// The download checks the client and the service when it is polled next.
    async fn have_ends_checked(&self) {
        self.progress.is_client_due.set(true);
        tokio::task::yield_now().await;
    }
}
