//! Runs CPU-heavy work on blocking threads, so that it delays neither requests nor replication.

use std::panic::resume_unwind;
use std::sync::LazyLock;

use tokio::runtime::{Builder, Runtime};
use tokio::task::JoinHandle;

use crate::limits;

/// Only its blocking pool is used. A thread needs privileges to raise its priority again, so the
/// ordinary pool cannot lend one.
static LOW_PRIORITY_POOL: LazyLock<Runtime> = LazyLock::new(|| {
    let mut builder = Builder::new_current_thread();
    builder.thread_name("low-priority").on_thread_start(lower_thread_priority);
    builder.build().expect("a runtime without drivers opens nothing")
});

/// How work competes for a busy core.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Priority {
    Normal,
    /// For periodic work that no request has asked for.
    Low,
}

impl Priority {
    /// Like [`run_blocking`], with this priority.
    pub(crate) async fn run_blocking<T: Send + 'static>(
        self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> T {
        match self {
            Self::Normal => run_blocking(work).await,
            Self::Low => join(LOW_PRIORITY_POOL.spawn_blocking(work)).await,
        }
    }
}

/// On Linux, each thread has its own nice value.
fn lower_thread_priority() {
    if let Err(error) = rustix::process::nice(limits::LOW_PRIORITY_NICENESS) {
        tracing::debug!(%error, "a thread's priority could not be lowered");
    }
}

/// Runs `work` on the blocking pool and propagates its panic to the caller.
///
/// `work` must not hold a lock that a runtime task or the Raft thread takes. Read a copy of the
/// state (`Store::copy`) instead.
pub(crate) async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> T {
    join(tokio::task::spawn_blocking(work)).await
}

async fn join<T>(task: JoinHandle<T>) -> T {
    match task.await {
        Ok(done) => done,
        Err(error) => match error.try_into_panic() {
            Ok(panic) => resume_unwind(panic),
            // The runtime is shutting down and will drop the caller.
            Err(_) => std::future::pending().await,
        },
    }
}

#[cfg(test)]
mod tests;
