//! HTTP/2 keep-alive pings, which detect a hung peer whose kernel still acknowledges packets.

use std::cell::Cell;
use std::pin::pin;

use h2::{Ping, PingPong};
use tokio::time::{sleep, timeout};

use crate::config::Http2Config;

/// Resolves when a ping times out and the `activity` counter has not changed. The counter matters
/// because the acknowledgement may be queued behind data that the peer reads slowly. No ping is
/// sent without an active request, because gRPC servers close the connection for that.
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
