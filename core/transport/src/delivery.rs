//! Judges the path to a peer gateway by what it delivers.
//!
//! Heavy loss on QUIC may be a provider that throttles UDP, or a bad path on which TCP would do
//! even worse. Only a trial tells them apart:
//!
//! ```text
//!   Usual ── QUIC starves ──> Trial ─┬─ TCP delivers much more ──> Throttled ──> Usual
//!                                    └─ TCP starves too ─────────> Lossy ──────> Usual
//! ```

use std::time::{Duration, Instant};

use rialto_types::traffic::TransportReason;

use crate::limits;

/// What one transport has done in some time.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Delivery {
    /// Delivered in both directions.
    pub bytes: u64,
    /// Whether the sender of either direction [`is_starved`].
    pub is_starved: bool,
    pub queue_delay: Duration,
}

/// Whether a sender has lost so many of its packets that loss limits its rate.
pub fn is_starved(sent: u64, lost: u64, sent_bytes: u64) -> bool {
    let is_bulk = sent_bytes >= sent * limits::STARVED_PACKET_BYTES_MIN;
    let percent =
        if is_bulk { limits::STARVED_BULK_LOSS_PERCENT } else { limits::STARVED_LOSS_PERCENT };
    lost >= limits::STARVED_LOST_MIN && 100 * lost >= percent * sent
}

impl Delivery {
    pub fn add(&mut self, other: Self) {
        self.bytes += other.bytes;
        self.is_starved |= other.is_starved;
        self.queue_delay = self.queue_delay.max(other.queue_delay);
    }
}

/// What an operator should know about a path.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum PathProblem {
    UdpThrottled,
    /// A long queue, or heavy loss that the other transport does not avoid.
    Congested,
    DropsLargePackets,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Verdict {
    Usual,
    Trial { quic_bytes: u64 },
    Throttled,
    Lossy,
}

#[derive(Debug)]
pub struct PathMonitor {
    period_start: Instant,
    quic: Delivery,
    tcp: Delivery,
    verdict: Verdict,
    verdict_until: Instant,
    /// Consecutive periods in which the transport in use starved, and in which the path was full.
    starved_periods: u32,
    congested_periods: u32,
    drops_large_until: Instant,
}

impl PathMonitor {
    pub fn new(now: Instant) -> Self {
        Self {
            period_start: now,
            quic: Delivery::default(),
            tcp: Delivery::default(),
            verdict: Verdict::Usual,
            verdict_until: now,
            starved_periods: 0,
            congested_periods: 0,
            drops_large_until: now,
        }
    }

    pub fn record(&mut self, quic: Delivery, tcp: Delivery, now: Instant) {
        self.quic.add(quic);
        self.tcp.add(tcp);
        if now >= self.period_start + limits::DELIVERY_PERIOD {
            self.period_start = now;
            self.end_period(now);
        }
    }

    /// The peer does not respond at all, which explains what was lost or delayed just before.
    pub fn record_outage(&mut self) {
        (self.quic, self.tcp) = Default::default();
        (self.starved_periods, self.congested_periods) = (0, 0);
    }

    /// Records whether a TCP connection with full segments worked beside one with small segments.
    pub fn record_large_packets(&mut self, have_passed: bool, now: Instant) {
        self.drops_large_until =
            if have_passed { now } else { now + 2 * limits::LARGE_PACKET_TEST_INTERVAL };
    }

    fn avoids_udp(&self) -> bool {
        self.reason_to_avoid_udp().is_some()
    }

    /// Why UDP is avoided. Until the trial ends, only the loss is known.
    pub fn reason_to_avoid_udp(&self) -> Option<TransportReason> {
        match self.verdict {
            Verdict::Trial { .. } => Some(TransportReason::LossyPath),
            Verdict::Throttled => Some(TransportReason::UdpThrottled),
            Verdict::Usual | Verdict::Lossy => None,
        }
    }

    /// Whether time alone changes nothing, so that an idle path need not be measured.
    pub fn is_settled(&self) -> bool {
        self.verdict == Verdict::Usual && self.starved_periods == 0 && self.congested_periods == 0
    }

    /// Whether it has not been measured for a while.
    pub fn is_stale(&self, now: Instant) -> bool {
        now >= self.drops_large_until.max(self.period_start + limits::TCP_TRIAL_TIME)
    }

    pub fn problems(&self, now: Instant) -> impl Iterator<Item = PathProblem> + use<> {
        let is_throttled = self.verdict == Verdict::Throttled;
        let is_congested = self.congested_periods > limits::DELIVERY_PERIODS_MIN;
        let problems = [
            is_throttled.then_some(PathProblem::UdpThrottled),
            is_congested.then_some(PathProblem::Congested),
            (now < self.drops_large_until).then_some(PathProblem::DropsLargePackets),
        ];
        problems.into_iter().flatten()
    }

    fn end_period(&mut self, now: Instant) {
        let (quic, tcp) = (std::mem::take(&mut self.quic), std::mem::take(&mut self.tcp));
        let count = |periods: u32, holds: bool| if holds { periods.saturating_add(1) } else { 0 };
        let is_full =
            |it: Delivery| it.is_starved || it.queue_delay >= limits::CONGESTED_QUEUE_DELAY;
        let is_congested = is_full(tcp) || (is_full(quic) && self.verdict != Verdict::Throttled);
        self.congested_periods = count(self.congested_periods, is_congested);
        let in_use = if self.avoids_udp() { tcp } else { quic };
        self.starved_periods = count(self.starved_periods, in_use.is_starved);
        let is_starved = self.starved_periods >= limits::DELIVERY_PERIODS_MIN;
        let (verdict, time) = match self.verdict {
            Verdict::Usual if is_starved => {
                (Verdict::Trial { quic_bytes: quic.bytes }, limits::TCP_TRIAL_TIME)
            }
            Verdict::Trial { quic_bytes }
                if !tcp.is_starved
                    && tcp.bytes > limits::TCP_TRIAL_GAIN * quic_bytes.max(quic.bytes) =>
            {
                (Verdict::Throttled, limits::TCP_TRIAL_RESULT_TIME)
            }
            Verdict::Trial { .. } | Verdict::Throttled if is_starved => {
                (Verdict::Lossy, limits::TCP_TRIAL_RESULT_TIME)
            }
            Verdict::Trial { .. } | Verdict::Throttled | Verdict::Lossy
                if now >= self.verdict_until =>
            {
                (Verdict::Usual, Duration::ZERO)
            }
            Verdict::Usual | Verdict::Trial { .. } | Verdict::Throttled | Verdict::Lossy => return,
        };
        self.verdict = verdict;
        self.verdict_until = now + time;
        self.starved_periods = 0;
    }
}

#[cfg(test)]
mod tests;
