//! Wakes open calls when the snapshot or the frontend's table changes. Every call checks on each
//! poll, so this takes no lock.

use std::cell::{Cell, RefCell};
use std::task::{Context, Poll, Waker};

use slab::Slab;

/// Counts the snapshots and frontend tables that a worker has served.
#[derive(Debug, Default)]
pub(crate) struct SnapshotCounter {
    count: Cell<u64>,
    watchers: RefCell<Slab<Waker>>,
}

/// One task's subscription to snapshot changes.
#[derive(Debug)]
pub(crate) struct SnapshotWatch<'a> {
    counter: &'a SnapshotCounter,
    seen: u64,
    key: Option<usize>,
}

impl SnapshotCounter {
    pub(crate) fn count(&self) -> u64 {
        self.count.get()
    }

    /// Watches for snapshots after the one with this count.
    pub(crate) fn watch(&self, seen: u64) -> SnapshotWatch<'_> {
        SnapshotWatch { counter: self, seen, key: None }
    }

    pub(super) fn increment(&self) {
        self.count.update(|count| count + 1);
        self.watchers.borrow().iter().for_each(|(_, waker)| waker.wake_by_ref());
    }
}

impl SnapshotWatch<'_> {
    /// Ready once for any number of new snapshots.
    pub(crate) fn poll_changed(&mut self, context: &Context<'_>) -> Poll<()> {
        let count = self.counter.count();
        if std::mem::replace(&mut self.seen, count) != count {
            return Poll::Ready(());
        }
        let mut watchers = self.counter.watchers.borrow_mut();
        match self.key {
            Some(key) => watchers[key].clone_from(context.waker()),
            None => self.key = Some(watchers.insert(context.waker().clone())),
        }
        Poll::Pending
    }
}

impl Drop for SnapshotWatch<'_> {
    fn drop(&mut self) {
        if let Some(key) = self.key {
            self.counter.watchers.borrow_mut().remove(key);
        }
    }
}
