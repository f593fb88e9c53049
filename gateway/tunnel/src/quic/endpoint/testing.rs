//! Simulates a host that has lost power.

use std::sync::atomic::Ordering;

use super::*;

impl SocketEndpoint {
    /// From here on nothing is sent or received.
    pub(crate) fn freeze(&self) {
        self.handle.0.socket.is_frozen.store(true, Ordering::Relaxed);
    }

    /// Resumes sending and receiving, as if the host had only been slow.
    pub(crate) fn thaw(&self) {
        self.handle.0.socket.is_frozen.store(false, Ordering::Relaxed);
        self.handle.0.queue.wake();
    }
}
