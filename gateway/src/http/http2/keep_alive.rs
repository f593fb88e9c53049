//! Pings find a peer whose process stands still while its kernel goes on acknowledging.

use std::cell::Cell;

use h2::{Ping, PingPong};
use tokio::time::{sleep, timeout};

use crate::limits;

/// Resolves when a ping gets no answer. None is sent while no request is under way: servers of gRPC
/// end the connection for that.
pub(super) async fn unanswered(pings: Option<PingPong>, busy: &Cell<usize>) {
    let Some(mut pings) = pings else { return std::future::pending().await };
    loop {
        sleep(limits::HTTP2_PING_EVERY).await;
        if busy.get() > 0
            && timeout(limits::HTTP2_PING_TIME_MAX, pings.ping(Ping::opaque())).await.is_err()
        {
            return;
        }
    }
}

#[cfg(test)]
mod tests;
