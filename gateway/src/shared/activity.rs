//! Tells a worker's main loop that there is periodic work to do, so that an idle worker can sleep.

use std::cell::Cell;

use tokio::sync::Notify;

#[derive(Debug, Default)]
pub(crate) struct Activity {
    is_marked: Cell<bool>,
    marked: Notify,
}

impl Activity {
    /// Cheap enough for every request: only the first call after a tick does anything.
    #[inline]
    pub(crate) fn mark(&self) {
        if !self.is_marked.replace(true) {
            self.marked.notify_waiters();
        }
    }

    pub(crate) fn is_marked(&self) -> bool {
        self.is_marked.get()
    }

    /// Returns whether anything has happened since the last call.
    pub(crate) fn take(&self) -> bool {
        self.is_marked.take()
    }

    pub(crate) async fn marked(&self) {
        rialto_gateway_io::notify::wait_until(&self.marked, || self.is_marked()).await;
    }
}
