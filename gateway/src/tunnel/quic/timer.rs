//! The driver's timer, set to the earliest deadline.

use std::io;
use std::os::fd::{AsFd, AsRawFd, RawFd};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Instant;

use crate::limits;
use nix::sys::time::TimeSpec;
use nix::sys::timerfd::{ClockId, Expiration, TimerFd, TimerFlags, TimerSetTimeFlags};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use tokio::time::Sleep;

/// The runtime's timers have 1 ms granularity, which is too coarse for pacing on a long path. Close
/// deadlines therefore also use a timerfd.
pub(super) struct PreciseTimer {
    sleep: Pin<Box<Sleep>>,
    sleep_until: Instant,
    fine: AsyncFd<KernelTimer>,
    fine_until: Option<Instant>,
}

/// A timerfd that the runtime can poll.
struct KernelTimer(TimerFd);

impl AsRawFd for KernelTimer {
    fn as_raw_fd(&self) -> RawFd {
        self.0.as_fd().as_raw_fd()
    }
}

impl PreciseTimer {
    /// Must be called on the runtime that will wait for it.
    pub(super) fn new(now: Instant) -> io::Result<Self> {
        let flags = TimerFlags::TFD_NONBLOCK | TimerFlags::TFD_CLOEXEC;
        let timer = KernelTimer(TimerFd::new(ClockId::CLOCK_MONOTONIC, flags)?);
        #[expect(deprecated, reason = "what replaces it is unsafe; this descriptor never changes")]
        let fine = AsyncFd::with_interest(timer, Interest::READABLE)?;
        let sleep = Box::pin(tokio::time::sleep_until(now.into()));
        Ok(Self { sleep, sleep_until: now, fine, fine_until: None })
    }

    /// Ready at `at`, or spuriously earlier; the caller must check the time and poll again.
    pub(super) fn poll(
        &mut self,
        context: &mut Context<'_>,
        at: Instant,
        now: Instant,
    ) -> Poll<()> {
        let left = at.saturating_duration_since(now);
        if left.is_zero() {
            return Poll::Ready(());
        }
        // Reset only if the timer has fired or is set too late. Most deadlines are postponed before
        // they expire.
        if at < self.sleep_until || self.sleep_until <= now {
            self.sleep.as_mut().reset(at.into());
            self.sleep_until = at;
        }
        if self.sleep.as_mut().poll(context).is_ready() {
            self.sleep_until = now;
            return Poll::Ready(());
        }
        if left >= limits::TUNNEL_FINE_TIMER {
            return Poll::Pending;
        }
        if self.fine_until != Some(at) {
            let expiration = Expiration::OneShot(TimeSpec::from_duration(left));
            if self.fine.get_ref().0.set(expiration, TimerSetTimeFlags::empty()).is_err() {
                return Poll::Pending;
            }
            self.fine_until = Some(at);
        }
        match self.fine.poll_read_ready(context) {
            Poll::Ready(Ok(mut guard)) => {
                guard.clear_ready();
                self.fine_until = None;
                Poll::Ready(())
            }
            // The runtime is shutting down, or the timer has not fired.
            Poll::Ready(Err(_)) | Poll::Pending => Poll::Pending,
        }
    }
}
