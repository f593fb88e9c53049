//! Stores the wakers of waiting tasks.

use std::task::{Context, Poll, Waker};

/// Stores the waker, without cloning it if the slot already wakes the same task.
pub(super) fn store_waker(slot: &mut Option<Waker>, waker: &Waker) {
    match slot {
        Some(known) => known.clone_from(waker),
        None => *slot = Some(waker.clone()),
    }
}

/// Tasks that wait for one event. Each task is registered at most once.
#[derive(Debug, Default)]
pub(super) struct WakerSet(Vec<Waker>);

impl WakerSet {
    /// Registers the task and returns `Pending`.
    pub(super) fn wait<T>(&mut self, context: &Context<'_>) -> Poll<T> {
        if !self.0.iter().any(|known| known.will_wake(context.waker())) {
            self.0.push(context.waker().clone());
        }
        Poll::Pending
    }

    pub(super) fn wake(&mut self) {
        self.0.drain(..).for_each(Waker::wake);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}
