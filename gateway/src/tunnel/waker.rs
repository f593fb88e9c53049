//! Remembers the task that waits for a stream.

use std::task::Waker;

/// Keeps the waker without a copy where it is there already.
pub(super) fn store_waker(slot: &mut Option<Waker>, waker: &Waker) {
    match slot {
        Some(known) => known.clone_from(waker),
        None => *slot = Some(waker.clone()),
    }
}
