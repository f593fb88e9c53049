//! The binary under test, and waiting for what its processes do.

use std::time::{Duration, Instant};

use anyhow::ensure;

pub(crate) const PROGRAM: &str = env!("CARGO_BIN_EXE_rialto");

/// `wait_until` pauses for a quarter of the time that it has waited, within these limits. An
/// attempt may start processes, which take the CPU from those under test.
const POLL_INTERVAL_MIN: Duration = Duration::from_millis(50);
const POLL_INTERVAL_MAX: Duration = Duration::from_secs(1);
/// Only a hang reaches this timeout, even on a slow machine.
pub(crate) const WAIT_TIMEOUT: Duration = Duration::from_secs(180);

pub(crate) fn wait_until(
    what: &str,
    mut holds: impl FnMut() -> anyhow::Result<bool>,
) -> anyhow::Result<()> {
    let begun = Instant::now();
    while !holds()? {
        ensure!(begun.elapsed() < WAIT_TIMEOUT, "waited in vain: {what}");
        std::thread::park_timeout(
            (begun.elapsed() / 4).clamp(POLL_INTERVAL_MIN, POLL_INTERVAL_MAX),
        );
    }
    Ok(())
}
