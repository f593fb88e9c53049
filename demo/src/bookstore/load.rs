//! The CPU load that a bookstore server reports to health checks.

use std::sync::Mutex;
use std::time::{Duration, Instant};

use nix::sys::resource::{UsageWho, getrusage};
use nix::sys::time::TimeValLike as _;

/// The time of the last sample, and the CPU time used by then.
static LAST: Mutex<Option<(Instant, Duration)>> = Mutex::new(None);

/// Returns the fraction of one CPU used since the last call, in ORCA (Open Request Cost
/// Aggregation) text format. Returns `None` on the first call.
pub(super) fn orca_report() -> Option<String> {
    let usage = getrusage(UsageWho::RUSAGE_SELF).ok()?;
    let used_us = (usage.user_time() + usage.system_time()).num_microseconds();
    let used = Duration::from_micros(u64::try_from(used_us).ok()?);
    let now = Instant::now();
    let mut last = LAST.lock().ok()?;
    let (then, before) = last.replace((now, used))?;
    let share = used.saturating_sub(before).as_secs_f64() / (now - then).as_secs_f64();
    share.is_finite().then(|| format!("TEXT cpu_utilization={share:.3}"))
}
