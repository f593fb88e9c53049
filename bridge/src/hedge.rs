//! Asks several servers for the same response, without waiting long for a slow one.

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use tokio::time::timeout;

use crate::limits;

/// Starts each attempt when an earlier one has failed, or after a short delay. Slow attempts keep
/// running, and the first response wins.
pub(crate) async fn first_response<T>(attempts: Vec<impl Future<Output = Option<T>>>) -> Option<T> {
    let (mut waiting, mut running) = (attempts.into_iter(), FuturesUnordered::new());
    loop {
        running.extend(waiting.next());
        if let Ok(ended) = timeout(limits::EXPLAIN_HEDGE_DELAY, running.next()).await
            && let Some(response) = ended?
        {
            return Some(response);
        }
    }
}

#[cfg(test)]
mod tests;
