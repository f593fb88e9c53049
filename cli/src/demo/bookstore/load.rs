//! How busy a server of the bookstore is, as it tells who checks it.

use std::sync::Mutex;
use std::time::{Duration, Instant};

use nix::sys::resource::{UsageWho, getrusage};
use nix::sys::time::TimeValLike as _;

/// When the process was looked at last, and what it had used by then.
static LAST: Mutex<Option<(Instant, Duration)>> = Mutex::new(None);

/// The share of one processor that the process has used since it was asked last, as Open Request
/// Cost Aggregation writes it; `None` the first time.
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
