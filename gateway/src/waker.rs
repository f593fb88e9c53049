//! Stores the wakers of waiting tasks.

use std::task::{Context, Poll, Waker};

/// Stores the waker, without cloning it if the slot already wakes the same task.
pub(crate) fn store_waker(slot: &mut Option<Waker>, waker: &Waker) {
    match slot {
        Some(known) => known.clone_from(waker),
        None => *slot = Some(waker.clone()),
    }
}

/// Wakes the task in the slot, if there is one, and empties the slot.
pub(crate) fn wake(slot: &mut Option<Waker>) {
    if let Some(waker) = slot.take() {
        waker.wake();
    }
}

/// Tasks that wait for one event. Each task is registered at most once.
#[derive(Debug, Default)]
pub(crate) struct WakerSet(Vec<Waker>);

impl WakerSet {
    /// Registers the task and returns `Pending`.
    pub(crate) fn wait<T>(&mut self, context: &Context<'_>) -> Poll<T> {
        if !self.0.iter().any(|known| known.will_wake(context.waker())) {
            self.0.push(context.waker().clone());
        }
        Poll::Pending
    }

    pub(crate) fn wake(&mut self) {
        self.0.drain(..).for_each(Waker::wake);
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}
