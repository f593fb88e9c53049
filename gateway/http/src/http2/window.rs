//! Adapts a connection's stream window to the memory budget.
//!
//! HTTP/2 has one initial window for all streams of a connection. It has two sizes here: the
//! configured one, and a reduced one under memory pressure.

use rialto_transport::memory::{MemoryUsage, Priority};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct StreamWindow {
    full: u32,
    is_reduced: bool,
}

impl StreamWindow {
    /// `full` is at least the protocol's default of 65,535 bytes, which applies until the peer has
    /// acknowledged the settings.
    pub(crate) fn new(full: u32, usage: MemoryUsage) -> Self {
        Self { full, is_reduced: false }.for_usage(usage)
    }

    pub(crate) fn bytes(self) -> u32 {
        if self.is_reduced { self.full / 8 * 3 } else { self.full }
    }

    /// The smallest WINDOW_UPDATE. Even that of the full window is below the reduced window, or a
    /// reduction could stall a stream forever.
    pub(crate) fn update_threshold(self) -> u32 {
        self.bytes() / 3
    }

    /// It is restored at a lower usage than it is reduced at, so that it does not flap.
    pub(crate) fn for_usage(self, usage: MemoryUsage) -> Self {
        let priority = if self.is_reduced { Priority::Low } else { Priority::Normal };
        Self { is_reduced: usage.free(priority) == 0, ..self }
    }
}

#[cfg(test)]
mod tests;
