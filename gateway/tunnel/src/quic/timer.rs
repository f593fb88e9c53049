//! The driver's timer, set to the earliest deadline.

use std::io;
use std::os::fd::{AsFd, AsRawFd, RawFd};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};

use crate::limits;
use nix::sys::time::TimeSpec;
use nix::sys::timerfd::{ClockId, Expiration, TimerFd, TimerFlags, TimerSetTimeFlags};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use tokio::time::Sleep;

/// The runtime's timers have 1 ms granularity, which is too coarse for pacing on a long path. Close
/// deadlines therefore use a timerfd.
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
        if left >= limits::TUNNEL_FINE_TIMER {
            return self.poll_coarse(context, at, now);
        }
        // An expiry that is still reported was for an earlier deadline, or for this one just now.
        // Setting the timer again covers both. An error means that the runtime is shutting down.
        while let Poll::Ready(Ok(mut guard)) = self.fine.poll_read_ready(context) {
            guard.clear_ready();
            self.fine_until = None;
        }
        if self.set_fine(at, left) { Poll::Pending } else { self.poll_coarse(context, at, now) }
    }

    /// Returns `false` if the kernel refuses.
    fn set_fine(&mut self, at: Instant, left: Duration) -> bool {
        if self.fine_until != Some(at) {
            let expiration = Expiration::OneShot(TimeSpec::from_duration(left));
            let is_set = self.fine.get_ref().0.set(expiration, TimerSetTimeFlags::empty()).is_ok();
            self.fine_until = is_set.then_some(at);
        }
        self.fine_until.is_some()
    }

    fn poll_coarse(&mut self, context: &mut Context<'_>, at: Instant, now: Instant) -> Poll<()> {
        // Reset only if the timer has fired or is set too late. Most deadlines are postponed before
        // they expire.
        if at < self.sleep_until || self.sleep_until <= now {
            self.sleep.as_mut().reset(at.into());
            self.sleep_until = at;
        }
        ready!(self.sleep.as_mut().poll(context));
        self.sleep_until = now;
        Poll::Ready(())
    }
}
