//! One timer for everything that a connection waits for, one thing after another.
//!
//! To set a timer for each request and take it back would cost more than most of what is done for
//! one: this one is only set anew when it expires, or when a wait ends sooner than it.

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
    /// The task that the timer will wake, so that it need not be polled until it expires.
    registered: Option<Waker>,
}

impl<'a> LazyAlarm<'a> {
    /// To be pinned by whoever waits.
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
            // With its cooperative budget used up, a timer is pending without keeping the waker.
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

    /// `None` if `work` takes longer than `time_max`. Work that is ready at once costs no timer.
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
