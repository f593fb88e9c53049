//! Estimates the link's rate from a burst, long before the window is large enough to fill it.
//!
//! If the bytes that were sent within some time have arrived, the link has carried them in at most
//! that time plus the queueing delay of the last packet. This is a lower bound: late
//! acknowledgements make the link seem slower, never faster. Only a policer can inflate it.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

#[derive(Debug, Clone, Default)]
pub(super) struct BurstRate {
    /// The send time and size of the acknowledged transmits of the latest burst.
    acked: VecDeque<(Instant, u64)>,
    bytes: u64,
    max_rate: f64,
    /// The size of the burst that gave `max_rate`.
    fastest_bytes: f64,
    has_filled_link: bool,
}

impl BurstRate {
    /// Bytes per second.
    pub(super) fn max_rate(&self) -> f64 {
        self.max_rate
    }

    /// Whether the fastest burst built a long queue, so that its rate is the link's. A short delay
    /// may be the hosts', and a short queue drops too much of a burst to show the rate.
    pub(super) fn has_filled_link(&self) -> bool {
        self.has_filled_link
    }

    pub(super) fn on_acked(&mut self, bytes: u64, sent: Instant) {
        match self.acked.back_mut() {
            Some((latest, _)) if sent < *latest => return,
            Some((latest, total)) if sent == *latest => *total += bytes,
            Some(_) | None => self.acked.push_back((sent, bytes)),
        }
        self.bytes += bytes;
    }

    /// Takes a sample over the last `period` of sending. `queued` is the last packet's delay.
    pub(super) fn sample(&mut self, period: Duration, queued: Duration) {
        let Some(&(latest, _)) = self.acked.back() else { return };
        while let Some((_, bytes)) = self.acked.pop_front_if(|(sent, _)| *sent + period < latest) {
            self.bytes -= bytes;
        }
        let rate = self.bytes as f64 / (period + queued).as_secs_f64();
        if rate > self.max_rate {
            (self.max_rate, self.has_filled_link) = (rate, queued >= period);
            self.fastest_bytes = self.bytes as f64;
        }
    }

    /// The minimum RTT has fallen, so earlier packets were queued for longer than it seemed.
    pub(super) fn add_delay(&mut self, delay: Duration) {
        if self.max_rate > 0.0 && !delay.is_zero() {
            let seconds = self.fastest_bytes / self.max_rate + delay.as_secs_f64();
            self.max_rate = self.fastest_bytes / seconds;
        }
    }
}
