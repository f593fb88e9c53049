//! What a connection carries at the moment.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use super::migration::Migrations;

/// What a connection carries at the moment: the pool's measure for where a new flow goes.
#[derive(Debug, Default)]
pub struct ConnectionLoad {
    halves: AtomicUsize,
    halves_peak: AtomicUsize,
    blocked: AtomicUsize,
    bulk: AtomicUsize,
    /// How its flows go on over other connections.
    pub(super) migrations: Migrations,
    retired: AtomicBool,
    changed: tokio::sync::Notify,
}

impl ConnectionLoad {
    /// Stream halves that are open, ours and the peer's.
    pub fn halves(&self) -> usize {
        self.halves.load(Ordering::Relaxed)
    }

    /// The most that were ever open at once.
    pub fn halves_peak(&self) -> usize {
        self.halves_peak.load(Ordering::Relaxed)
    }

    /// Streams whose last write had to wait for room: each has a queue in front of a new flow.
    pub fn blocked(&self) -> usize {
        self.blocked.load(Ordering::Relaxed)
    }

    /// Halves that are bulk, of either side's: small flows better stay away.
    pub fn bulk(&self) -> usize {
        self.bulk.load(Ordering::Relaxed)
    }

    /// From here on the connection takes no new flow and ends with those it has.
    pub fn retire(&self) {
        self.retired.store(true, Ordering::Release);
        self.changed.notify_waiters();
    }

    pub fn is_retired(&self) -> bool {
        self.retired.load(Ordering::Acquire)
    }

    /// Resolves when `retire` was called.
    pub async fn retired(&self) {
        loop {
            let changed = self.changed.notified();
            if self.is_retired() {
                return;
            }
            changed.await;
        }
    }

    /// Resolves when no half is open.
    pub async fn idle(&self) {
        loop {
            let changed = self.changed.notified();
            if self.halves() == 0 {
                return;
            }
            changed.await;
        }
    }

    pub(super) fn open_half(self: &Arc<Self>) -> HalfGuard {
        let halves = self.halves.fetch_add(1, Ordering::Relaxed) + 1;
        if halves > self.halves_peak() {
            self.halves_peak.store(halves, Ordering::Relaxed);
        }
        HalfGuard { load: Arc::clone(self), blocked: false, bulk: false }
    }
}

/// Counts one open stream half for as long as it lives.
#[derive(Debug)]
pub(super) struct HalfGuard {
    load: Arc<ConnectionLoad>,
    blocked: bool,
    bulk: bool,
}

impl HalfGuard {
    pub(super) fn load(&self) -> &Arc<ConnectionLoad> {
        &self.load
    }

    /// Returns what it was.
    pub(super) fn set_blocked(&mut self, blocked: bool) -> bool {
        set(&mut self.blocked, blocked, &self.load.blocked)
    }

    pub(super) fn set_bulk(&mut self, bulk: bool) -> bool {
        set(&mut self.bulk, bulk, &self.load.bulk)
    }
}

fn set(state: &mut bool, value: bool, count: &AtomicUsize) -> bool {
    let before = std::mem::replace(state, value);
    match (before, value) {
        (false, true) => {
            count.fetch_add(1, Ordering::Relaxed);
        }
        (true, false) => {
            count.fetch_sub(1, Ordering::Relaxed);
        }
        (false, false) | (true, true) => {}
    }
    before
}

impl Drop for HalfGuard {
    fn drop(&mut self) {
        self.set_blocked(false);
        self.set_bulk(false);
        if self.load.halves.fetch_sub(1, Ordering::Relaxed) == 1 {
            self.load.changed.notify_waiters();
        }
    }
}
