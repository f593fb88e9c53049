//! The limits of the allocator, each with its unit and reason.

use std::time::Duration;

/// Bytes of the command line that choose the allocator: the longest path of a program on Linux, and
/// a command.
pub(crate) const COMMAND_LINE_PREFIX_BYTES: usize = 4_096 + 64;
/// How often a control plane node returns free memory. Pages that it needs again cost a fault.
pub(crate) const MEMORY_RELEASE_INTERVAL: Duration = Duration::from_secs(10);
