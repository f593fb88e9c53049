//! A cheaper clock for ages and idle times.
//!
//! Reading the precise time stalls the CPU, and a request needs the time about twenty times. Only
//! its latencies need the precise one.

use std::cell::Cell;
use std::time::Instant;

use nix::sys::time::TimeSpec;
use nix::time::{ClockId, clock_gettime};

thread_local! {
    /// This thread's latest precise time, and the kernel's tick before it.
    static LATEST: Cell<Option<(TimeSpec, Instant)>> = const { Cell::new(None) };
}

/// The exact time.
#[inline]
pub fn precise() -> Instant {
    let time = Instant::now();
    LATEST.set(LATEST.get().map(|(tick, _)| (tick, time)));
    time
}

/// The latest exact time that this thread has read, if the kernel has not ticked since. It is
/// usually a few microseconds late, and at most one tick, which is 1 to 10 ms.
#[inline]
pub fn coarse() -> Instant {
    let Ok(tick) = clock_gettime(ClockId::CLOCK_MONOTONIC_COARSE) else { return Instant::now() };
    match LATEST.get() {
        Some((known, time)) if known == tick => time,
        Some(_) | None => {
            let time = Instant::now();
            LATEST.set(Some((tick, time)));
            time
        }
    }
}

/// Converts the current time for Tokio's timers, whose clock tests can pause.
pub fn for_timer(now: Instant) -> tokio::time::Instant {
    if cfg!(any(test, feature = "testing")) { tokio::time::Instant::now() } else { now.into() }
}

#[cfg(test)]
mod tests;
