//! Reads from the kernel how long each thread has run, and how long it has waited for a CPU.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::meter::ThreadTime;
use crate::limits;

/// By each thread's directory. Empty if the kernel keeps no scheduler statistics.
#[derive(Debug)]
pub(super) struct ThreadTimes(BTreeMap<PathBuf, ThreadTime>);

impl ThreadTimes {
    pub(super) fn read() -> Self {
        let threads = fs::read_dir("/proc/self/task").into_iter().flatten().flatten();
        Self(threads.filter_map(|it| Some((it.path(), read_time(&it.path())?))).collect())
    }

    /// A thread that has lowered its own priority is meant to wait.
    pub(super) fn since(&self, earlier: &Self) -> Vec<ThreadTime> {
        let difference = |(thread, time): (&PathBuf, &ThreadTime)| {
            let before = earlier.0.get(thread).copied().unwrap_or_default();
            let waiting = time.waiting.saturating_sub(before.waiting);
            let yields =
                waiting >= limits::PAUSE_MIN && niceness(thread) > niceness("/proc/self".as_ref());
            ThreadTime {
                running: time.running.saturating_sub(before.running),
                waiting: if yields { Duration::ZERO } else { waiting },
            }
        };
        self.0.iter().map(difference).collect()
    }
}

fn read_time(thread: &Path) -> Option<ThreadTime> {
    let text = fs::read_to_string(thread.join("schedstat")).ok()?;
    let mut times = text.split(' ').map_while(|it| it.parse().ok()).map(Duration::from_nanos);
    Some(ThreadTime { running: times.next()?, waiting: times.next()? })
}

/// The 19th field of `stat`. The second is the thread's name, which may contain spaces.
fn niceness(thread: &Path) -> Option<i32> {
    let text = fs::read_to_string(thread.join("stat")).ok()?;
    text.rsplit_once(") ")?.1.split(' ').nth(16)?.parse().ok()
}
