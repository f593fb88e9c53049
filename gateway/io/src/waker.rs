//! Stores the wakers of waiting tasks.

use std::task::{Context, Poll, Waker};

use crate::prefetch::prefetch_task;

/// Stores the waker, without cloning it if the slot already wakes the same task.
#[inline]
pub fn store_waker(slot: &mut Option<Waker>, waker: &Waker) {
    match slot {
        Some(known) => known.clone_from(waker),
        None => *slot = Some(waker.clone()),
    }
}

/// Wakes the task in the slot, if there is one, and empties the slot.
#[inline]
pub fn wake(slot: &mut Option<Waker>) {
    if let Some(waker) = slot.take() {
        waker.wake();
    }
}

/// Tasks to wake a little later. Waking one at once would wait for a cache miss.
#[derive(Debug, Default)]
pub struct WakeBatch(Vec<Waker>);

impl WakeBatch {
    /// Takes the task out of the slot, if there is one.
    #[inline]
    pub fn push(&mut self, slot: &mut Option<Waker>) {
        self.0.extend(slot.take().inspect(prefetch_task));
    }

    #[inline]
    pub fn wake(&mut self) {
        self.0.drain(..).for_each(Waker::wake);
    }
}

/// Tasks that wait for one event. Each task is registered at most once.
#[derive(Debug, Default)]
pub struct WakerSet(Vec<Waker>);

impl WakerSet {
    /// Registers the task and returns `Pending`.
    pub fn wait<T>(&mut self, context: &Context<'_>) -> Poll<T> {
        if !self.0.iter().any(|known| known.will_wake(context.waker())) {
            self.0.push(context.waker().clone());
        }
        Poll::Pending
    }

    pub fn wake(&mut self) {
        self.0.drain(..).for_each(Waker::wake);
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}
