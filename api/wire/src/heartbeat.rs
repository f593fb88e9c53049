//! Stream heartbeats: when to send one, and when the peer has timed out.
//!
//! A client sends the heartbeats of all its streams in one wake-up. A server sends its own when the
//! client's arrives, so that neither wakes a second time.

use tokio::time::{Instant, sleep_until};

use crate::limits;
use crate::ticks::next_tick;

/// The heartbeat timer of one end of a stream.
#[derive(Debug)]
pub struct HeartbeatTimer {
    is_server: bool,
    due: Instant,
    last_tick: Instant,
    last_seen: Instant,
    /// Ticks since `last_seen`.
    missed: u32,
}

/// What to do at a tick.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HeartbeatTick {
    Send,
    /// End the stream: the peer has sent nothing for too long.
    TimedOut,
}

impl HeartbeatTimer {
    /// Starts the timer of the end that opened the stream.
    pub fn client() -> Self {
        let now = Instant::now();
        Self { is_server: false, due: now, last_tick: now, last_seen: now, missed: 0 }
    }

    /// Starts the timer of the end that accepted the stream.
    pub fn server() -> Self {
        Self { is_server: true, ..Self::client() }
    }

    /// Records that a message arrived from the peer.
    pub fn record_activity(&mut self) {
        let now = Instant::now();
        (self.last_seen, self.missed) = (now, 0);
        if self.is_server && now + 2 * limits::HEARTBEAT_SLACK >= self.due {
            self.due = self.due.min(now);
        }
    }

    /// Waits for the next tick; the first is immediate. Cancel-safe.
    pub async fn next(&mut self) -> HeartbeatTick {
        let expiry = self.last_seen + limits::STREAM_IDLE_TIMEOUT;
        let may_expire = self.missed + 1 >= limits::STREAM_MISSED_MIN && expiry > self.last_tick;
        let due = if may_expire { self.due.min(expiry) } else { self.due };
        if due > Instant::now() {
            sleep_until(due).await;
        }
        let now = Instant::now();
        self.last_tick = now;
        self.due = match self.is_server {
            true => now + limits::HEARTBEAT_INTERVAL + limits::HEARTBEAT_SLACK,
            false => next_tick(limits::HEARTBEAT_INTERVAL),
        };
        let is_stalled = now - due > limits::HEARTBEAT_INTERVAL;
        self.missed = if is_stalled { 1 } else { self.missed + 1 };
        if now >= expiry && self.missed >= limits::STREAM_MISSED_MIN {
            HeartbeatTick::TimedOut
        } else {
            HeartbeatTick::Send
        }
    }
}

#[cfg(test)]
mod tests;
