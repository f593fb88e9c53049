//! Calls in flight, and the queue of requests that wait for one of them to end.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU32, Ordering::SeqCst};
use std::sync::{Arc, PoisonError};
use std::task::Waker;

/// Counts calls in flight. The maximum comes from the policy and is passed with each call.
#[derive(Debug, Clone, Default)]
pub struct ConcurrencyLimit(Arc<AtomicU32>);

/// One call in flight, counted until this is dropped.
#[derive(Debug)]
pub struct ConcurrencySlot {
    limit: ConcurrencyLimit,
    /// Woken when the slot is free again.
    queue: Option<WaitQueue>,
}

impl ConcurrencyLimit {
    pub(crate) fn in_flight(&self) -> u32 {
        self.0.load(SeqCst)
    }

    /// Takes a slot, unless `max` are taken.
    pub fn acquire(&self, max: u32, queue: Option<&WaitQueue>) -> Option<ConcurrencySlot> {
        self.0.fetch_update(SeqCst, SeqCst, |taken| (taken < max).then(|| taken + 1)).ok()?;
        Some(ConcurrencySlot { limit: self.clone(), queue: queue.cloned() })
    }
}

impl Drop for ConcurrencySlot {
    fn drop(&mut self) {
        self.limit.0.fetch_sub(1, SeqCst);
        self.queue.iter().for_each(WaitQueue::wake_first);
    }
}

/// Requests that wait for a slot: by priority, and then in order of arrival.
#[derive(Debug, Clone, Default)]
pub struct WaitQueue(Arc<WaitQueueInner>);

#[derive(Debug, Default)]
struct WaitQueueInner {
    /// The priority of the first request, or 0 if none waits. An empty queue costs no lock.
    first_priority: AtomicU32,
    #[expect(clippy::disallowed_types, reason = "all workers of a gateway share one queue")]
    waiters: std::sync::Mutex<QueuedWakers>,
}

#[derive(Debug, Default)]
struct QueuedWakers {
    arrivals: u64,
    by_position: BTreeMap<QueuePosition, Waker>,
}

type QueuePosition = (Reverse<u32>, u64);

impl WaitQueue {
    /// Whether a request of at least this priority waits. Priorities begin at 1.
    pub(crate) fn has_waiter(&self, priority: u32) -> bool {
        self.0.first_priority.load(SeqCst) >= priority
    }

    /// Joins the queue behind the requests of the same priority, unless `max` wait.
    pub fn join(&self, priority: u32, max: u32) -> Option<QueueTicket> {
        let position = self.with_waiters(|waiters| {
            waiters.arrivals += 1;
            let position = (Reverse(priority), waiters.arrivals);
            (waiters.by_position.len() < max as usize).then(|| {
                waiters.by_position.insert(position, Waker::noop().clone());
                position
            })
        })?;
        Some(QueueTicket { queue: self.clone(), position })
    }

    fn with_waiters<T>(&self, change: impl FnOnce(&mut QueuedWakers) -> T) -> T {
        let mut waiters = self.0.waiters.lock().unwrap_or_else(PoisonError::into_inner);
        let changed = change(&mut waiters);
        let first = waiters.by_position.keys().next();
        self.0.first_priority.store(first.map_or(0, |(Reverse(priority), _)| *priority), SeqCst);
        changed
    }

    fn wake_first(&self) {
        if self.0.first_priority.load(SeqCst) > 0
            && let Some(waker) =
                self.with_waiters(|waiters| waiters.by_position.values().next().cloned())
        {
            waker.wake();
        }
    }
}

/// A request's position in the queue, held until this is dropped.
#[derive(Debug)]
pub struct QueueTicket {
    queue: WaitQueue,
    position: QueuePosition,
}

impl QueueTicket {
    /// Whether no request is ahead. The waker is woken when that changes or a slot is freed.
    pub(crate) fn poll_is_first(&self, waker: &Waker) -> bool {
        self.queue.with_waiters(|waiters| {
            waiters.by_position.insert(self.position, waker.clone());
            waiters.by_position.keys().next() == Some(&self.position)
        })
    }

    pub fn is_in(&self, queue: &WaitQueue) -> bool {
        Arc::ptr_eq(&self.queue.0, &queue.0)
    }
}

impl Drop for QueueTicket {
    fn drop(&mut self) {
        self.queue.with_waiters(|waiters| waiters.by_position.remove(&self.position));
        self.queue.wake_first();
    }
}
