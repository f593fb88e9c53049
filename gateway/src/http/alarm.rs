//! One reusable timer for all the consecutive timeouts of a connection.
//!
//! Registering and cancelling a timer for each request would cost more than most other per-request
//! work. This timer is only reset when it fires, or when a new deadline is earlier than the current
//! one.

use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use crate::limits;
use tokio::task::coop::unconstrained;
use tokio::time::{Instant, Sleep};

#[derive(Debug)]
pub(crate) struct LazyAlarm<'a> {
    timer: Pin<&'a mut Sleep>,
    /// The waker that the timer already has, which avoids polling it before it fires.
    registered: Option<Waker>,
}

impl<'a> LazyAlarm<'a> {
    /// Creates the timer that the caller pins and passes to [`Self::new`].
    pub(crate) fn timer() -> Sleep {
        tokio::time::sleep(limits::HTTP_CLIENT_IDLE)
    }

    pub(crate) fn new(timer: Pin<&'a mut Sleep>) -> Self {
        Self { timer, registered: None }
    }

    pub(crate) fn poll_until(&mut self, deadline: Instant, context: &mut Context<'_>) -> Poll<()> {
        if deadline < self.timer.deadline() {
            self.timer.as_mut().reset(deadline);
        } else if !self.timer.is_elapsed()
            && self.registered.as_ref().is_some_and(|it| it.will_wake(context.waker()))
        {
            return Poll::Pending;
        }
        loop {
            self.registered = None;
            // When Tokio's cooperative budget is exhausted, a timer returns `Pending` without
            // storing the waker.
            if pin!(unconstrained(self.timer.as_mut())).poll(context).is_pending() {
                self.registered = Some(context.waker().clone());
                return Poll::Pending;
            }
            if Instant::now() >= deadline {
                return Poll::Ready(());
            }
            self.timer.as_mut().reset(deadline);
        }
    }

    /// Returns `None` if `work` takes longer than `time_max`. Work that is ready immediately does
    /// not touch the timer.
    pub(crate) fn timeout<F: Future>(
        &mut self,
        time_max: Duration,
        mut work: Pin<&mut F>,
    ) -> impl Future<Output = Option<F::Output>> {
        let mut deadline = None;
        poll_fn(move |context| match work.as_mut().poll(context) {
            Poll::Ready(output) => Poll::Ready(Some(output)),
            Poll::Pending => {
                let deadline = *deadline.get_or_insert_with(|| Instant::now() + time_max);
                self.poll_until(deadline, context).map(|()| None)
            }
        })
    }

    pub(crate) async fn sleep_until(&mut self, deadline: Instant) {
        poll_fn(|context| self.poll_until(deadline, context)).await;
    }
}

#[cfg(test)]
mod tests;
