//! One timer for the earliest of all deadlines.

use std::fmt;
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

/// The runtime's timers are a millisecond wide. On a long path that is too coarse for packets that
/// leave at a measured pace, so deadlines that are near have the kernel's timer besides.
pub(super) struct PreciseTimer {
    sleep: Pin<Box<Sleep>>,
    sleep_until: Instant,
    fine: AsyncFd<KernelTimer>,
    fine_until: Option<Instant>,
}

/// The kernel's timer, in the form that the runtime waits for.
struct KernelTimer(TimerFd);

impl AsRawFd for KernelTimer {
    fn as_raw_fd(&self) -> RawFd {
        self.0.as_fd().as_raw_fd()
    }
}

impl fmt::Debug for PreciseTimer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Alarm").field("sleep_until", &self.sleep_until).finish_non_exhaustive()
    }
}

impl PreciseTimer {
    /// Must be called on the runtime that will wait for it.
    pub(super) fn new(now: Instant) -> io::Result<Self> {
        let flags = TimerFlags::TFD_NONBLOCK | TimerFlags::TFD_CLOEXEC;
        let timer = KernelTimer(TimerFd::new(ClockId::CLOCK_MONOTONIC, flags)?);
        #[expect(deprecated, reason = "what replaces it is unsafe; this descriptor never changes")]
        let fine = AsyncFd::with_interest(timer, Interest::READABLE)?;
        Ok(Self {
            sleep: Box::pin(tokio::time::sleep_until(now.into())),
            sleep_until: now,
            fine,
            fine_until: None,
        })
    }

    /// Ready when it may be time. It may be early too: then ask again.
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
        // Set anew only when it is over or too late: most deadlines move away before they come.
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
            // The runtime is ending, or it is not yet time.
            Poll::Ready(Err(_)) | Poll::Pending => Poll::Pending,
        }
    }
}
