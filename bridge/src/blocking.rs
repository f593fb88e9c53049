//! Runs CPU-heavy work on blocking threads, so that it delays neither requests nor replication.

use std::panic::resume_unwind;

/// Runs `work` on the blocking pool and propagates its panic to the caller.
///
/// `work` must not hold a lock that a runtime task or the Raft thread takes. Read a copy of the
/// state (`Store::copy`) instead.
pub(crate) async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> T {
    match tokio::task::spawn_blocking(work).await {
        Ok(done) => done,
        Err(error) => match error.try_into_panic() {
            Ok(panic) => resume_unwind(panic),
            // The runtime is shutting down and will drop the caller.
            Err(_) => std::future::pending().await,
        },
    }
}
