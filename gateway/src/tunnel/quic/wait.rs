//! A list of wakers.

use std::task::Waker;

/// Tasks that wait for one event. Each task is registered at most once.
#[derive(Debug, Default)]
pub(super) struct WakerSet(Vec<Waker>);

impl WakerSet {
    pub(super) fn add(&mut self, waker: &Waker) {
        if !self.0.iter().any(|known| known.will_wake(waker)) {
            self.0.push(waker.clone());
        }
    }

    pub(super) fn wake(&mut self) {
        self.0.drain(..).for_each(Waker::wake);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}
