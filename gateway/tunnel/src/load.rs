//! Tracks the load on a tunnel connection.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use rialto_gateway_io::notify::wait_until;

use super::migration::Migrations;
use crate::limits;

/// Stream counts of a connection, which the pool uses to place new flows.
#[derive(Debug, Default)]
pub struct ConnectionLoad {
    halves: AtomicUsize,
    has_peaked: AtomicBool,
    peak_reached: tokio::sync::Notify,
    blocked: AtomicUsize,
    bulk: AtomicUsize,
    /// State for migrating this connection's flows to other connections.
    pub(crate) migrations: Migrations,
    retired: AtomicBool,
    is_peer_replaced: AtomicBool,
    is_peer_standby: AtomicBool,
    /// For a relayed connection, the one to its relay.
    pub(crate) outer: OnceLock<Arc<Self>>,
    changed: tokio::sync::Notify,
}

impl ConnectionLoad {
    /// Open stream halves, sending and receiving.
    pub fn halves(&self) -> usize {
        self.halves.load(Ordering::Relaxed)
    }

    /// Resolves once so many halves were open at a time that their memory is worth freeing.
    pub(crate) async fn peaked(&self) {
        wait_until(&self.peak_reached, || self.has_peaked.load(Ordering::Relaxed)).await;
    }

    /// Streams whose last write blocked. Each has data queued ahead of a new flow.
    #[inline]
    pub fn blocked(&self) -> usize {
        self.blocked.load(Ordering::Relaxed)
    }

    /// Halves with a bulk transfer in either direction. Small flows should avoid them.
    pub fn bulk(&self) -> usize {
        self.bulk.load(Ordering::Relaxed)
    }

    /// Stops new flows from using the connection. It closes when its open flows have ended.
    pub fn retire(&self) {
        self.retired.store(true, Ordering::Release);
        self.changed.notify_waiters();
    }

    #[inline]
    pub fn is_retired(&self) -> bool {
        self.retired.load(Ordering::Acquire)
    }

    pub(crate) fn mark_peer_replaced(&self) {
        self.is_peer_replaced.store(true, Ordering::Relaxed);
    }

    /// Whether a reload has replaced the process at the other end.
    pub(crate) fn is_peer_replaced(&self) -> bool {
        self.is_peer_replaced.load(Ordering::Relaxed)
    }

    pub(crate) fn set_peer_standby(&self, is_standby: bool) {
        self.is_peer_standby.store(is_standby, Ordering::Relaxed);
    }

    /// Whether the process at the other end is neither on standby nor replaced.
    pub(crate) fn is_peer_serving(&self) -> bool {
        !self.is_peer_replaced() && !self.is_peer_standby.load(Ordering::Relaxed)
    }

    /// Whether it leads to or through a process that does not serve as its gateway, so that new
    /// flows take any other connection.
    pub fn is_last_resort(&self) -> bool {
        !self.is_peer_serving() || self.outer.get().is_some_and(|outer| outer.is_last_resort())
    }

    /// Resolves when `retire` was called.
    pub async fn retired(&self) {
        wait_until(&self.changed, || self.is_retired()).await;
    }

    /// Resolves when no half is open.
    pub async fn idle(&self) {
        wait_until(&self.changed, || self.halves() == 0).await;
    }

    pub(crate) fn open_half(self: &Arc<Self>) -> HalfGuard {
        let halves = self.halves.fetch_add(1, Ordering::Relaxed) + 1;
        if halves == limits::TUNNEL_REPLACE_HALVES_MIN
            && !self.has_peaked.swap(true, Ordering::Relaxed)
        {
            self.peak_reached.notify_waiters();
        }
        HalfGuard { load: Arc::clone(self), blocked: false, bulk: false }
    }
}

/// Counts one open stream half for as long as it lives.
#[derive(Debug)]
pub(crate) struct HalfGuard {
    load: Arc<ConnectionLoad>,
    blocked: bool,
    bulk: bool,
}

impl HalfGuard {
    pub(crate) fn load(&self) -> &Arc<ConnectionLoad> {
        &self.load
    }

    /// Returns the previous value.
    pub(crate) fn set_blocked(&mut self, blocked: bool) -> bool {
        set_counted(&mut self.blocked, blocked, &self.load.blocked)
    }

    pub(crate) fn set_bulk(&mut self, bulk: bool) -> bool {
        set_counted(&mut self.bulk, bulk, &self.load.bulk)
    }
}

fn set_counted(state: &mut bool, value: bool, count: &AtomicUsize) -> bool {
    let before = std::mem::replace(state, value);
    if value && !before {
        count.fetch_add(1, Ordering::Relaxed);
    } else if before && !value {
        count.fetch_sub(1, Ordering::Relaxed);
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
