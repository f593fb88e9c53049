//! Soft state: whom this member hears, shared by its streams. The rules are `core::heard`'s.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use rialto_core::liveness::LivenessTracker;

/// What this member hears; one per process.
#[derive(Debug, Default)]
pub struct SharedLiveness {
    inner: Mutex<LivenessTracker>,
}

impl SharedLiveness {
    /// Of a member that ran before.
    pub fn after_restart(now: Instant) -> Self {
        Self { inner: Mutex::new(LivenessTracker::after_restart(now)) }
    }

    /// Not to be held across an `await`.
    pub fn lock(&self) -> MutexGuard<'_, LivenessTracker> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
