//! Encodes snapshots on a separate thread, so that writes and heartbeats continue meanwhile.

use std::panic::resume_unwind;
use std::thread::{self, JoinHandle};

use super::member::{FatalError, Replica};
use super::snapshot_job::EncodedSnapshot;

/// Runs one job at a time. Dropping it abandons the job, whose entries are still in the log.
#[derive(Default)]
pub(super) struct SnapshotWorker {
    running: Option<JoinHandle<EncodedSnapshot>>,
}

impl SnapshotWorker {
    /// Saves the result of a finished job, and starts the next one if it is due. Does not wait.
    pub(super) fn advance(&mut self, replica: &mut Replica) -> Result<(), FatalError> {
        if let Some(finished) = self.running.take_if(|thread| thread.is_finished()) {
            replica.save_snapshot(finished.join().unwrap_or_else(|panic| resume_unwind(panic)))?;
        }
        if self.running.is_some() {
            return Ok(());
        }
        let Some(job) = replica.start_due_snapshot() else { return Ok(()) };
        match thread::Builder::new().name("raft-snapshot".into()).spawn(|| job.run()) {
            Ok(thread) => self.running = Some(thread),
            Err(error) => {
                tracing::warn!(%error, "cannot start a thread; writes wait for this snapshot");
                replica.take_snapshot()?;
            }
        }
        Ok(())
    }
}
