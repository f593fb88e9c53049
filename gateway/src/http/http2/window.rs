//! Adapts a connection's stream window to the memory budget.
//!
//! HTTP/2 has one initial window for all streams of a connection, and `h2` cannot grow one stream's
//! window beyond it. So the window has two sizes: the configured one, and a reduced one under
//! memory pressure.

use rialto_core::memory::{MemoryUsage, Priority};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct StreamWindow {
    full: u32,
    is_reduced: bool,
}

impl StreamWindow {
    /// `full` is at least the protocol's default of 65,535 bytes, which applies until the peer has
    /// acknowledged the settings.
    pub(super) fn new(full: u32, usage: MemoryUsage) -> Self {
        Self { full, is_reduced: false }.for_usage(usage)
    }

    /// `h2` sends no WINDOW_UPDATE for less than a third of a window, and does not re-evaluate when
    /// the window shrinks. A reduction to a third or less could therefore stall a stream forever.
    pub(super) fn bytes(self) -> u32 {
        if self.is_reduced { self.full / 8 * 3 } else { self.full }
    }

    /// Calls `announce` if the window has to change. That fails while the peer has not acknowledged
    /// the last change, and is tried again by the next call.
    pub(super) fn update<E>(
        &mut self,
        usage: MemoryUsage,
        announce: impl FnOnce(u32) -> Result<(), E>,
    ) {
        let wanted = self.for_usage(usage);
        if wanted != *self && announce(wanted.bytes()).is_ok() {
            *self = wanted;
        }
    }

    /// It is restored at a lower usage than it is reduced at, so that it does not flap.
    fn for_usage(self, usage: MemoryUsage) -> Self {
        let priority = if self.is_reduced { Priority::Low } else { Priority::Normal };
        Self { is_reduced: usage.free(priority) == 0, ..self }
    }
}

#[cfg(test)]
mod tests;
