//! Pings find a peer whose process stands still while its kernel goes on acknowledging.

use std::cell::Cell;
use std::pin::pin;

use h2::{Ping, PingPong};
use tokio::time::{sleep, timeout};

use crate::config::Http2Config;

/// Resolves when a ping gets no answer and `signs_of_life` stays the same: the answer may wait
/// behind data that the peer reads slowly. No ping is sent while no request is under way, because
/// gRPC servers close the connection for that.
pub(super) async fn timed_out(
    pings: Option<PingPong>,
    config: &Http2Config,
    active: &Cell<usize>,
    activity: impl Fn() -> u64,
) {
    let Some(mut pings) = pings else { return std::future::pending().await };
    loop {
        sleep(config.ping_interval).await;
        if active.get() == 0 {
            continue;
        }
        let mut pong = pin!(pings.ping(Ping::opaque()));
        let mut seen = activity();
        while timeout(config.ping_time_max, &mut pong).await.is_err() {
            if std::mem::replace(&mut seen, activity()) == seen {
                return;
            }
        }
    }
}

#[cfg(test)]
mod tests;
