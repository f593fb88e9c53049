//! Reuses tasks across jobs. A task that serves a call has a few KiB of state, and allocating,
//! copying and freeing it would be a large part of each request's cost.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::future::poll_fn;
use std::task::{Poll, Waker};

use crate::prefetch::prefetch_task;

/// A queue of jobs, and the tasks that wait for one.
pub struct TaskPool<Job> {
    jobs: RefCell<VecDeque<Job>>,
    /// A stack of the idle tasks, each with the ticket of its wait.
    idle: RefCell<Vec<(u64, Waker)>>,
    idle_max: usize,
    next_ticket: Cell<u64>,
}

impl<Job> TaskPool<Job> {
    pub fn new(idle_max: usize) -> Self {
        let (jobs, idle, next_ticket) = Default::default();
        Self { jobs, idle, idle_max, next_ticket }
    }

    /// Prepares the tasks that will get the next `count` jobs.
    pub fn prefetch(&self, count: usize) {
        self.idle.borrow().iter().rev().take(count).for_each(|(_, task)| prefetch_task(task));
    }

    /// Hands the job to a waiting task. If there is none, calls `spawn`, which must start a task
    /// that takes jobs from [`Self::next`].
    pub fn submit(&self, job: Job, spawn: impl FnOnce()) {
        self.jobs.borrow_mut().push_back(job);
        // The task that became idle last probably still has its memory in the cache.
        let idle = self.idle.borrow_mut().pop();
        idle.map_or_else(spawn, |(_, task)| task.wake());
    }

    /// Waits for the next job. Returns `None` if enough tasks are idle and this one should exit.
    /// Not cancel-safe: a job would be handed to the cancelled task.
    pub fn next(&self) -> impl Future<Output = Option<Job>> {
        let ticket = self.next_ticket.replace(self.next_ticket.get() + 1);
        let mut position = 0;
        poll_fn(move |context| {
            let mut idle = self.idle.borrow_mut();
            // A timer or socket of the previous job can still wake the task.
            if idle.get(position).is_some_and(|(waiting, _)| *waiting == ticket) {
                return Poll::Pending;
            }
            let job = self.jobs.borrow_mut().pop_front();
            if job.is_some() || idle.len() == self.idle_max {
                return Poll::Ready(job);
            }
            position = idle.len();
            idle.push((ticket, context.waker().clone()));
            Poll::Pending
        })
    }
}

#[cfg(test)]
mod tests;
