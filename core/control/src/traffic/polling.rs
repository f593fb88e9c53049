//! How often a control plane node fetches the reports of the other nodes.

use std::time::Duration;

use crate::limits;

/// Many gateways' reports are fetched in several small polls, because storing them all at once
/// would delay the changes that are published meanwhile.
pub fn poll_interval(gateways: usize) -> Duration {
    let polls = u32::try_from(gateways / limits::TRAFFIC_REPORTS_PER_POLL).unwrap_or(u32::MAX);
    limits::TRAFFIC_INTERVAL / polls.clamp(1, limits::TRAFFIC_POLLS_MAX)
}

#[cfg(test)]
mod tests;
