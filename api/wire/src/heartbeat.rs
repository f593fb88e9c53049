//! Stream heartbeats: when to send one, and when the peer has timed out.

use crate::limits;
use tokio::time::{Instant, Interval, MissedTickBehavior, interval};

/// The heartbeat timer of one end of a stream.
#[derive(Debug)]
pub struct HeartbeatTimer {
    interval: Interval,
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

impl Default for HeartbeatTimer {
    /// Starts the timer now.
    fn default() -> Self {
        let mut interval = interval(limits::HEARTBEAT_INTERVAL);
        interval.set_missed_tick_behavior(MissedTickBehavior::Delay);
        Self { interval, last_seen: Instant::now(), missed: 0 }
    }
}

impl HeartbeatTimer {
    /// Records that a message arrived from the peer.
    pub fn record_activity(&mut self) {
        (self.last_seen, self.missed) = (Instant::now(), 0);
    }

    /// Waits for the next tick; the first is immediate. Cancel-safe.
    pub async fn next(&mut self) -> HeartbeatTick {
        let due = self.interval.tick().await;
        let stalled = due.elapsed() > limits::HEARTBEAT_INTERVAL;
        self.missed = if stalled { 1 } else { self.missed + 1 };
        let is_late = self.last_seen.elapsed() > limits::STREAM_IDLE_TIMEOUT;
        if is_late && self.missed >= limits::STREAM_MISSED_MIN {
            HeartbeatTick::TimedOut
        } else {
            HeartbeatTick::Send
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    async fn beats_until_silence(beat: &mut HeartbeatTimer) -> u32 {
        let mut signs = 0;
        while beat.next().await == HeartbeatTick::Send {
            signs += 1;
        }
        signs
    }

    #[tokio::test(start_paused = true)]
    async fn who_says_nothing_for_a_lease_and_a_second_is_silent() {
        let mut beat = HeartbeatTimer::default();
        let start = Instant::now();
        assert_eq!(beats_until_silence(&mut beat).await, 4);
        let silence = limits::STREAM_IDLE_TIMEOUT;
        assert!((silence..silence + limits::HEARTBEAT_INTERVAL).contains(&start.elapsed()));
    }

    #[tokio::test(start_paused = true)]
    async fn whoever_stood_still_itself_reads_what_waits_before_it_judges() {
        let mut beat = HeartbeatTimer::default();
        // The other end was late by a beat already.
        assert_eq!([beat.next().await, beat.next().await], [HeartbeatTick::Send; 2]);
        tokio::time::advance(Duration::from_secs(60)).await;
        assert_eq!([beat.next().await, beat.next().await], [HeartbeatTick::Send; 2]);
        beat.record_activity();
        assert_eq!(beats_until_silence(&mut beat).await, 3);
    }
}
