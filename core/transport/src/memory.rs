//! How a gateway divides its memory budget between the buffers of its flows.
//!
//! A buffer may grow to a fraction of what is still free below a threshold of the budget. Each new
//! buffer therefore gets less than the one before it, and their sum never reaches the threshold.
//!
//! | threshold | what may grow below it |
//! | --- | --- |
//! | 1/4 | spare credit of connections; the large window of a fast download |
//! | 3/8 | any window or buffer |
//! | 5/8 | windows of readers that have kept up |
//! | 7/8 | windows that a whole connection shares |

use crate::limits;

mod credit;
mod window;

pub use crate::limits::MEMORY_BUDGET_BYTES_MIN;
pub use credit::SendCredit;
pub use window::{PathRtt, ReceiveWindow};

/// The budget and how much of it is in use, in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MemoryUsage {
    pub limit: usize,
    pub used: usize,
}

/// How much of the budget may be in use before a kind of buffer stops growing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Priority {
    /// Credit that no stream has asked for yet.
    Low,
    Normal,
    /// Windows of readers that have kept up for a long time. Stalled readers cannot use it up.
    High,
    /// Windows that all flows of a connection share: when one is full, they all wait.
    Shared,
}

impl MemoryUsage {
    /// The size up to which one buffer may grow now.
    pub fn buffer_limit(self, priority: Priority) -> usize {
        self.free(priority) / limits::MEMORY_SHARE_DIVISOR
    }

    /// What is left below the threshold of this priority.
    pub fn free(self, priority: Priority) -> usize {
        let eighths = match priority {
            Priority::Low => 2,
            Priority::Normal => 3,
            Priority::High => 5,
            Priority::Shared => 7,
        };
        (self.limit / 8 * eighths).saturating_sub(self.used)
    }

    /// The next size of a connection-level window that currently has `current` bytes.
    pub fn shared_window(self, current: usize, wanted: usize) -> usize {
        wanted.min(current.saturating_add(self.buffer_limit(Priority::Shared)))
    }

    /// How much a connection may buffer for retransmission. Only a mostly free budget gives it more
    /// than the usual share, so that a few senders do not use up what receive windows need.
    pub fn send_window_limit(self) -> usize {
        self.buffer_limit(Priority::Shared).max(self.free(Priority::Normal) / 2)
    }

    /// Whether to accept HTTP/2 headers of this decoded size. Flow control does not cover them,
    /// and a few bytes of HPACK can expand to a large block.
    pub fn admits_headers(self, bytes: usize) -> bool {
        bytes <= limits::MEMORY_HEADER_BYTES_MIN || !self.is_used_up()
    }

    pub fn is_used_up(self) -> bool {
        self.used >= self.limit
    }

    /// How many bytes to read from a socket at once. A flow holds them while its writer is blocked.
    pub fn read_size(self, wanted: usize) -> usize {
        let minimum = match self.free(Priority::High) {
            0 => limits::MEMORY_READ_BYTES_MIN,
            _ => limits::WINDOW_BYTES_MIN,
        };
        wanted.min(self.buffer_limit(Priority::Normal).max(minimum))
    }

    /// Whether one buffer may hold `bytes` now. A buffer of the smallest size always may.
    pub fn has_room_for(self, bytes: usize) -> bool {
        self.read_size(bytes) == bytes
    }
}

/// The budget of a gateway whose configuration names none.
pub fn default_budget(container_limit: Option<usize>) -> usize {
    container_limit.map_or(limits::MEMORY_BUDGET_BYTES, |limit| {
        (limit / limits::MEMORY_CONTAINER_DIVISOR).max(limits::MEMORY_BUDGET_BYTES_MIN)
    })
}

#[cfg(test)]
mod tests;
