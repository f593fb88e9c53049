//! HTTP/2 keep-alive pings, which detect a hung peer whose kernel still acknowledges packets.

use std::cell::Cell;
use std::future::poll_fn;

use rialto_gateway_http::config::Http2Config;
use tokio::time::{sleep, timeout};

use super::stream::SharedSession;

/// Resolves when a ping times out and the session shows no other activity. That activity matters
/// because the acknowledgement may be queued behind data that the peer reads slowly. No ping is
/// sent without an active request, because gRPC servers close the connection for that.
pub(super) async fn timed_out(session: &SharedSession, config: &Http2Config, active: &Cell<usize>) {
    let activity = || session.borrow().activity();
    loop {
        sleep(config.ping_interval).await;
        if active.get() == 0 {
            continue;
        }
        session.borrow_mut().send_ping();
        let mut pong = poll_fn(|context| session.borrow_mut().poll_pong(context));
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
