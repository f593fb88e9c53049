//! The timeouts of an attempt: peer acceptance, the deadline and the request body's idle timeout.

use std::time::Duration;

use rialto_gateway_io::clock;
use tokio::time::Instant;

use super::{AcceptTimeout, ExchangeError, ExchangeOptions, ExchangeProgress};
use crate::http::alarm::LazyAlarm;
use crate::limits;

/// Resolves when a timeout expires.
pub(super) async fn wait_for_timeout(
    progress: &ExchangeProgress,
    options: &ExchangeOptions<'_>,
    alarm: &mut LazyAlarm<'_>,
) -> ExchangeError {
    let mut watchdog = Watchdog {
        progress,
        alarm,
        deadline: options.deadline,
        now: clock::for_timer(clock::coarse()),
    };
    match watchdog.run(options).await {
        Ok(failure) => failure,
        Err(DeadlineExceeded) => progress.or_interrupted(ExchangeError::TimedOut),
    }
}

struct Watchdog<'a, 'b> {
    progress: &'a ExchangeProgress,
    alarm: &'a mut LazyAlarm<'b>,
    deadline: Option<Instant>,
    /// When the last wait ended, or the attempt began.
    now: Instant,
}

/// The deadline passed before the response was complete.
struct DeadlineExceeded;

impl Watchdog<'_, '_> {
    async fn run(
        &mut self,
        options: &ExchangeOptions<'_>,
    ) -> Result<ExchangeError, DeadlineExceeded> {
        if let Some(timeout) = &options.accept_timeout
            && let Some(failure) = self.until_accepted(timeout).await?
        {
            return Ok(failure);
        }
        if options.is_accept_deferred {
            self.wait(limits::HTTP_ACCEPT_DELAY_MAX).await?;
            self.trigger_liveness_check().await;
        }
        let period =
            options.request.limits.body_idle_timeout.min(limits::HTTP_CLIENT_CHECK_INTERVAL);
        let period = period.min(options.request.limits.stall_timeout.unwrap_or(period));
        let mut idle = Duration::ZERO;
        loop {
            let activity = self.progress.activity.get();
            // One early check for a dead pooled connection, and then one in each period.
            let step = if idle.is_zero() && !self.progress.responded.get() {
                period.min(limits::HTTP_POOLED_ACK_TIME_MAX)
            } else if idle < period {
                period - idle
            } else {
                period
            };
            if self.wait_or_fail_over(step, options).await? {
                return Ok(ExchangeError::AcceptTimedOut);
            }
            idle =
                if self.progress.activity.get() == activity { idle + step } else { Duration::ZERO };
            if let Some(error) = self.progress.stalled_client(idle, options.request) {
                return Ok(error);
            }
            if !idle.is_zero() {
                self.progress.is_stalled.set(true);
                self.trigger_liveness_check().await;
            }
        }
    }

    /// Returns early with `true` if the tunnel stalls while the request can still go elsewhere.
    async fn wait_or_fail_over(
        &mut self,
        time: Duration,
        options: &ExchangeOptions<'_>,
    ) -> Result<bool, DeadlineExceeded> {
        let end = self.now + time;
        while let Some(peer) = &options.accept_timeout
            && self.progress.can_replay.get()
            && !self.progress.responded.get()
            && self.now < end
        {
            let pause = match (peer.time_until_stalled)() {
                Some(pause) => pause,
                None if (peer.on_timeout)() => return Ok(true),
                None => limits::TUNNEL_KEEP_ALIVE,
            };
            self.wait(pause.min(end - self.now)).await?;
        }
        self.wait(end - self.now).await.map(|()| false)
    }

    async fn until_accepted(
        &mut self,
        timeout: &AcceptTimeout<'_>,
    ) -> Result<Option<ExchangeError>, DeadlineExceeded> {
        let started = self.now;
        loop {
            self.wait_for_accept(timeout).await?;
            if self.progress.accepted.get() {
                return Ok(None);
            }
            if (timeout.on_timeout)() || started.elapsed() > timeout.wait_max {
                return Ok(Some(ExchangeError::AcceptTimedOut));
            }
        }
    }

    async fn wait_for_accept(
        &mut self,
        timeout: &AcceptTimeout<'_>,
    ) -> Result<(), DeadlineExceeded> {
        let latest = self.now + limits::SLOW_RESPONSE_TIME_MAX;
        loop {
            self.wait(timeout.time_max / 2).await?;
            if self.progress.accepted.get() {
                return Ok(());
            }
            let received = (timeout.replies)();
            (timeout.ping)();
            let pinged_at = self.now;
            self.wait(timeout.time_max / 2).await?;
            // If this process was kept waiting, the ping or its reply may still be in a queue here.
            let was_paused = self.now - pinged_at >= timeout.time_max;
            if ((timeout.replies)() == received && !was_paused) || self.now >= latest {
                return Ok(());
            }
        }
    }

    async fn wait(&mut self, time: Duration) -> Result<(), DeadlineExceeded> {
        let end = self.now + time;
        let deadline = self.deadline.take_if(|deadline| *deadline <= end);
        self.alarm.sleep_until(deadline.unwrap_or(end)).await;
        self.now = Instant::now();
        // The deadline applied to the handshake; an upgraded connection has none.
        if deadline.is_some() && !self.progress.upgraded.get() {
            return Err(DeadlineExceeded);
        }
        Ok(())
    }

    /// Makes the download check the client and the service when it is next polled.
    async fn trigger_liveness_check(&self) {
        self.progress.check_client.set(true);
        tokio::task::yield_now().await;
    }
}
