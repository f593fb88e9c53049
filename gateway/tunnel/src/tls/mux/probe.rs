//! Measures the round-trip time to the peer gateway with pings. Behind a TCP proxy, the kernel
//! knows only the RTT to the proxy, and windows sized for that would throttle every flow.

use std::time::{Duration, Instant};

use rialto_transport::memory::PathRtt;

use crate::limits;

#[derive(Debug, Default)]
pub(super) struct RttProbe {
    /// The number of the ping that is being timed.
    pending: Option<u32>,
    sent: Option<Instant>,
    round_trip_min: Option<Duration>,
}

impl RttProbe {
    pub(super) fn is_due(&self, now: Instant) -> bool {
        self.pending.is_none()
            && self.sent.is_none_or(|sent| now >= sent + limits::TLS_PROBE_INTERVAL)
    }

    pub(super) fn handle_ping(&mut self, number: u32, now: Instant) {
        self.pending = Some(number);
        self.sent = Some(now);
    }

    /// A peer replies only to the latest of several pings.
    pub(super) fn handle_pong(&mut self, number: u32, now: Instant) {
        let answered = self.pending.take_if(|pending| number.wrapping_sub(*pending) < u32::MAX / 2);
        if let Some(sent) = answered.and(self.sent) {
            let sample = now.saturating_duration_since(sent);
            self.round_trip_min = Some(self.round_trip_min.map_or(sample, |min| min.min(sample)));
        }
    }

    /// The kernel's RTTs, raised to the minimum that pings have measured.
    pub(super) fn adjust_rtt(&self, kernel: PathRtt) -> PathRtt {
        let measured = self.round_trip_min.unwrap_or_default();
        PathRtt {
            round_trip: kernel.round_trip.max(measured),
            round_trip_min: kernel.round_trip_min.max(measured),
        }
    }
}

#[cfg(test)]
mod tests;
