//! Keeps futures small, and loads their state into the CPU's cache before they are polled.
//!
//! A request has about 9 KB of state, which other requests evict while it waits. Polling then
//! misses the cache once for each nested future, one after the other. Prefetches run in parallel.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::Waker;

const CACHE_LINE_BYTES: usize = 64;
const PAGE_BYTES: usize = 4096;
/// The library's name for the first-level cache.
const L1: i32 = 0;

/// A hint for the CPU. Any address is allowed.
pub fn prefetch<T>(address: *const T) {
    branches::prefetch_read_data::<T, L1>(address);
}

/// Prepares for waking a request's task. Tokio's waker points to the task, so this loads its
/// header, and the address translations for the state that follows.
pub fn prefetch_task(waker: &Waker) {
    for page in 0..3 {
        prefetch(waker.data().wrapping_byte_add(page * PAGE_BYTES));
    }
}

/// Only worthwhile for a future that uses much of its state in each poll.
pub fn prefetched<F: Future>(mut future: Pin<&mut F>) -> impl Future<Output = F::Output> {
    poll_fn(move |context| {
        let start = std::ptr::from_ref::<F>(&future).cast::<u8>();
        for offset in (0..size_of::<F>()).step_by(CACHE_LINE_BYTES) {
            prefetch(start.wrapping_add(offset));
        }
        future.as_mut().poll(context)
    })
}

/// Keeps a large step out of the future that awaits it, so that an idle connection has no memory
/// for it. Allocating first lets the compiler build the future in place.
pub fn boxed<F: Future>(step: impl FnOnce() -> F) -> Pin<Box<F>> {
    Box::into_pin(Box::write(Box::new_uninit(), step()))
}

/// For a step that few calls take. Unlike `Box::pin`, it also keeps the step's code and stack frame
/// out of the future that awaits it.
#[cold]
#[inline(never)]
pub fn rarely<'a, F: Future + 'a>(
    step: impl FnOnce() -> F,
) -> Pin<Box<dyn Future<Output = F::Output> + 'a>> {
    Box::pin(step())
}
