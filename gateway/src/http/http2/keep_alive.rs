//! Pings find a peer whose process stands still while its kernel goes on acknowledging.

use std::cell::Cell;
use std::pin::pin;

use h2::{Ping, PingPong};
use tokio::time::{sleep, timeout};

use crate::config::Http2;

/// Resolves when a ping gets no answer and `signs_of_life` stays the same: the answer may wait
/// behind data that the peer reads slowly. No ping is sent while no request is under way, because
/// gRPC servers close the connection for that.
pub(super) async fn unanswered(
    pings: Option<PingPong>,
    config: &Http2,
    busy: &Cell<usize>,
    signs_of_life: impl Fn() -> u64,
) {
    let Some(mut pings) = pings else { return std::future::pending().await };
    loop {
        sleep(config.ping_interval).await;
        if busy.get() == 0 {
            continue;
        }
        let mut answer = pin!(pings.ping(Ping::opaque()));
        let mut seen = signs_of_life();
        while timeout(config.ping_time_max, &mut answer).await.is_err() {
            if std::mem::replace(&mut seen, signs_of_life()) == seen {
                return;
            }
        }
    }
}

#[cfg(test)]
mod tests;
