//! A helper for storing wakers.

use std::task::Waker;

/// Stores the waker, without cloning it if the slot already wakes the same task.
pub(super) fn store_waker(slot: &mut Option<Waker>, waker: &Waker) {
    match slot {
        Some(known) => known.clone_from(waker),
        None => *slot = Some(waker.clone()),
    }
}
