//! Liveness of the components connected to this node. This is soft state, shared by all streams;
//! the rules are in `rialto_control`.

use std::sync::{Mutex, MutexGuard};
use std::time::Instant;

use rialto_control::liveness::LivenessTracker;
use rialto_wire::starvation::Pauses;

use crate::apis::ApiStore;
use crate::mutex::lock;

/// This node's liveness table; one per process.
#[derive(Debug, Default)]
pub struct SharedLiveness {
    inner: Mutex<LivenessTracker>,
    pauses: Mutex<Pauses>,
    pub(crate) apis: ApiStore,
}

impl SharedLiveness {
    /// Creates the table of a node that has restarted.
    pub fn after_restart(now: Instant) -> Self {
        Self { inner: Mutex::new(LivenessTracker::after_restart(now)), ..Self::default() }
    }

    /// Do not hold the guard across an `await`.
    pub fn lock(&self) -> MutexGuard<'_, LivenessTracker> {
        let mut tracker = lock(&self.inner);
        if let Some(pause) = lock(&self.pauses).take() {
            tracker.handle_pause(pause, Instant::now());
        }
        tracker
    }
}
