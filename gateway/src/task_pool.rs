//! Reuses tasks across jobs. A task that serves a call has a few KiB of state, and allocating,
//! copying and freeing it would be a large part of each request's cost.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;

use tokio::sync::Notify;

use crate::limits;

/// A queue of jobs and a count of idle tasks.
pub(crate) struct TaskPool<Job> {
    jobs: RefCell<VecDeque<Job>>,
    /// Idle tasks that have not been assigned a job.
    idle: Cell<usize>,
    arrived: Notify,
}

impl<Job> TaskPool<Job> {
    /// Hands the job to a waiting task. If there is none, calls `spawn`, which must start a task
    /// that takes jobs from [`Self::next`].
    pub(crate) fn submit(&self, job: Job, spawn: impl FnOnce()) {
        self.jobs.borrow_mut().push_back(job);
        match self.idle.get().checked_sub(1) {
            Some(idle) => {
                self.idle.set(idle);
                // The task that became idle last probably still has its memory in the cache.
                self.arrived.notify_last();
            }
            None => spawn(),
        }
    }

    /// Waits for the next job. Returns `None` if enough tasks are idle and this one should exit.
    pub(crate) async fn next(&self) -> Option<Job> {
        loop {
            let job = self.jobs.borrow_mut().pop_front();
            if job.is_some() || self.idle.get() == limits::TASKS_IDLE_MAX {
                return job;
            }
            self.idle.update(|idle| idle + 1);
            self.arrived.notified().await;
        }
    }
}

impl<Job> Default for TaskPool<Job> {
    fn default() -> Self {
        Self { jobs: RefCell::default(), idle: Cell::new(0), arrived: Notify::new() }
    }
}
