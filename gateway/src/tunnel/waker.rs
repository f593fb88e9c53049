//! Remembers the task that waits for a stream.

use std::task::Waker;

/// Keeps the waker without a copy where it is there already.
pub(super) fn keep(place: &mut Option<Waker>, waker: &Waker) {
    match place {
        Some(known) => known.clone_from(waker),
        None => *place = Some(waker.clone()),
    }
}
