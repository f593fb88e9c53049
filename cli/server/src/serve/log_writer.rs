//! Writes the component log on a thread of its own, so that a full pipe stops no call.
//!
//! A caller waits briefly for its line, which a crash then cannot lose. Once the output stalls,
//! nobody waits: lines are queued, and dropped when the queue is full.

use std::io::{self, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread;
use std::time::Duration;

use crate::limits;

/// A line, and where to confirm that it is written.
type Line = (Vec<u8>, SyncSender<()>);

#[derive(Clone)]
pub(super) struct LogWriter {
    lines: SyncSender<Line>,
    backlog: Arc<Backlog>,
}

#[derive(Default)]
struct Backlog {
    is_stalled: AtomicBool,
    dropped: AtomicU64,
}

impl LogWriter {
    pub(super) fn start(output: impl Write + Send + 'static) -> io::Result<Self> {
        let (lines, queued) = sync_channel(limits::LOG_LINES_MAX);
        let backlog = Arc::<Backlog>::default();
        let writer = Self { lines, backlog: Arc::clone(&backlog) };
        thread::Builder::new().name("log".into()).spawn(move || backlog.write(&queued, output))?;
        Ok(writer)
    }

    /// Waits for the queued lines before the process exits.
    pub(super) fn finish(&self) {
        self.send(Vec::new(), limits::LOG_END_TIME_MAX);
    }

    /// Returns whether the line was written in time.
    fn send(&self, line: Vec<u8>, time_max: Duration) -> bool {
        let (confirm, written) = sync_channel(1);
        if self.lines.try_send((line, confirm)).is_err() {
            self.backlog.dropped.fetch_add(1, Relaxed);
        }
        written.recv_timeout(time_max).is_ok()
    }
}

impl Write for LogWriter {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        if self.backlog.is_stalled.load(Relaxed) {
            self.send(line.to_vec(), Duration::ZERO);
        } else if !self.send(line.to_vec(), limits::LOG_WAIT_MAX) {
            self.backlog.is_stalled.store(true, Relaxed);
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Backlog {
    fn write(&self, queued: &Receiver<Line>, mut output: impl Write) {
        for first in queued {
            for (line, confirm) in [first].into_iter().chain(queued.try_iter()) {
                // The component must keep running if the log's reader goes away.
                let _ = output.write_all(&line);
                let _ = confirm.send(());
            }
            if let lines @ 1.. = self.dropped.swap(0, Relaxed) {
                tracing::warn!(lines, "log lines were dropped; check what reads standard error");
            }
            self.is_stalled.store(false, Relaxed);
        }
    }
}

#[cfg(test)]
mod tests;
