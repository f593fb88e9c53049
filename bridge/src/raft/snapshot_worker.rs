//! Encodes snapshots on a separate thread, so that writes and heartbeats continue meanwhile.

use std::io;
use std::panic::resume_unwind;
use std::thread::{self, JoinHandle};

use super::snapshot_job::{EncodedSnapshot, SnapshotJob};

/// Runs one job at a time. Dropping it abandons the job, whose entries are still in the log.
pub(super) trait SnapshotWorker {
    fn start(&mut self, job: SnapshotJob) -> io::Result<()>;

    /// True from `start` until the result is taken.
    fn is_busy(&self) -> bool;

    fn take_finished(&mut self) -> Option<EncodedSnapshot>;
}

#[derive(Default)]
pub(super) struct SnapshotThread(Option<JoinHandle<EncodedSnapshot>>);

impl SnapshotWorker for SnapshotThread {
    fn start(&mut self, job: SnapshotJob) -> io::Result<()> {
        self.0 = Some(thread::Builder::new().name("raft-snapshot".into()).spawn(|| job.run())?);
        Ok(())
    }

    fn is_busy(&self) -> bool {
        self.0.is_some()
    }

    fn take_finished(&mut self) -> Option<EncodedSnapshot> {
        let finished = self.0.take_if(|thread| thread.is_finished())?;
        Some(finished.join().unwrap_or_else(|panic| resume_unwind(panic)))
    }
}
