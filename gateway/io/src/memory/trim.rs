//! Returns freed memory to the operating system.
//!
//! glibc's allocator shrinks a heap only from its end, so one live allocation keeps everything
//! below it resident. `malloc_trim` releases every free page.

use crate::limits;

/// Runs forever. Trims the heap whenever resident memory is well above its lowest value.
pub async fn trim_periodically() {
    configure();
    // Parsing the command line and the configuration has left free pages behind.
    trim();
    let mut lowest = usize::MAX;
    loop {
        let resident = resident_bytes();
        lowest = lowest.min(resident.unwrap_or(usize::MAX));
        if resident.is_none_or(|bytes| bytes - lowest >= limits::MEMORY_TRIM_GROWTH_BYTES_MIN) {
            // It fails only while the runtime shuts down.
            let _ = tokio::task::spawn_blocking(trim).await;
        }
        tokio::time::sleep(limits::MEMORY_TRIM_INTERVAL).await;
    }
}

/// The resident memory of this process that no file backs.
fn resident_bytes() -> Option<usize> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix("RssAnon:"))?;
    let kibibytes: usize = line.split_whitespace().next()?.parse().ok()?;
    Some(kibibytes * 1024)
}

/// Fixes two thresholds that glibc otherwise moves by itself. Too low, a bulk flow makes the heap
/// shrink and grow with every window; too high, the end of a worker's heap is never released.
/// Fast bins are turned off, because each allocation of a KiB or more has to empty them.
#[cfg(target_env = "gnu")]
#[expect(unsafe_code, reason = "glibc's allocator has no safe binding; see decision 0084")]
fn configure() {
    use nix::libc::{M_MMAP_THRESHOLD, M_MXFAST, M_TRIM_THRESHOLD, mallopt};
    // SAFETY: `mallopt` takes no pointer, and other threads are correct with the old or new value.
    unsafe {
        mallopt(M_TRIM_THRESHOLD, limits::MEMORY_HEAP_SLACK_BYTES);
        mallopt(M_MMAP_THRESHOLD, limits::MEMORY_HEAP_SLACK_BYTES);
        mallopt(M_MXFAST, 0);
    }
}

#[cfg(target_env = "gnu")]
#[expect(unsafe_code, reason = "glibc's allocator has no safe binding; see decision 0084")]
fn trim() {
    // SAFETY: `malloc_trim` takes no pointer, is thread-safe and touches only memory that is free.
    unsafe { nix::libc::malloc_trim(0) };
}

/// musl's allocator unmaps free memory by itself.
#[cfg(not(target_env = "gnu"))]
fn trim() {}

#[cfg(not(target_env = "gnu"))]
fn configure() {}
