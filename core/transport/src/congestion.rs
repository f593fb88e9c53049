//! A BBR-like congestion controller for long and lossy paths between gateways.
//!
//! ```text
//!  on_sent, on_acked, on_acks_end ──> rate:   delivery rate ────────────────────┐
//!                                 ──> rtt:    minimum RTT and queueing delay ───┼──> window
//!  on_lost ─────────────────────────> losses: random loss, or queue overflow ───┘
//! ```
//!
//! The window is the bandwidth-delay product (BDP) plus a small margin. The bottleneck queue stays
//! short, and random loss has no effect. There are two exceptions. Losses at a full queue put a
//! ceiling on the window, which grows back as in Cubic. A queue that stays full while this sender
//! backs off belongs to competing traffic, which would starve such a window; the controller then
//! counts most of the queue as part of the path.
//!
//! A new connection sends each window in a burst, and `bursts` derives the link's rate from its
//! acknowledgements. That fills a long path in three round trips, where doubling takes seven.
//!
//! The controller does no I/O: the caller passes in the time and a random seed. The transport does
//! the pacing.

mod bursts;
mod losses;
mod rate;
mod round;
mod rtt;

use std::time::{Duration, Instant};

use crate::limits;
use bursts::BurstRate;
use losses::{LossTracker, WindowCeiling};
use rate::DeliveryRate;
use round::RoundStats;
use rtt::RttTracker;

/// Packets added to the BDP, so aggregated acknowledgements do not leave the link idle.
const SPARE_PACKETS: f64 = 8.0;
/// Fraction of the competing traffic's queue that counts as path. Below 1, or a lone sender would
/// maintain a queue and mistake it for another's.
const CONTESTED_QUEUE: f64 = 0.9;
/// Rate growth after a bandwidth probe that triggers another one: the link has spare capacity.
const PROBE_GROWTH: f64 = 1.15;
/// Halving the window cuts the RTT to at most this fraction if there is no competing traffic.
const OWN_QUEUE: f64 = 0.6;
/// A rate estimate that falls to this fraction while a queue persists triggers an RTT probe.
const STARVED_RATE: f64 = 0.85;
/// Loss rate in one round that counts as congestion, regardless of the queue.
const HEAVY_LOSS: f64 = 0.05;
/// The largest window in startup, as a multiple of what bursts have shown the path to hold. It
/// still nearly doubles the rate in each round, and limits the final overshoot.
const BURST_HEADROOM: f64 = 1.5;
/// A packet counts as full from the size that every QUIC path carries (RFC 9000, 14).
const FULL_PACKET_BYTES: f64 = 1_200.0;
/// The transport's pacer sends this many windows in a round trip.
const PACER_GAIN: f64 = 1.25;

#[derive(Debug, Clone)]
pub struct CongestionController {
    packet_bytes: f64,
    /// Target bytes in flight.
    window: f64,
    /// Factor applied to the window given to the transport. With late timers, its pacer falls
    /// behind and keeps less in flight than allowed.
    slack: f64,
    /// The window at the beginning of `Startup`: large initially, small after an outage.
    initial_window: f64,
    phase: CongestionPhase,
    round: RoundStats,
    /// Exact after each acknowledgement, and slightly too high in between.
    in_flight: u64,
    rate: DeliveryRate,
    /// Only until the controller first cruises, when `rate` has caught up.
    bursts: Option<BurstRate>,
    /// Losses of packets that were sent until then are blamed on the bursts.
    bursts_stopped: Option<Instant>,
    rtt: RttTracker,
    losses: LossTracker,
    ceiling: Option<WindowCeiling>,
    /// The last RTT probe found a queue of competing traffic.
    may_be_contested: bool,
    is_contested: bool,
    /// The rate estimate at the last round without a queue, or at the last RTT probe.
    rate_before_queue: f64,
    /// What the path held before it was found contested.
    uncontested_bdp: f64,
    next_probe: Instant,
    random: u64,
}

/// The controller's phases, in order. Each lasts at least one round trip.
#[derive(Debug, Clone, Copy, PartialEq)]
enum CongestionPhase {
    /// Multiplies the bytes in flight until the delivery rate stops growing.
    Startup {
        best: f64,
        stalls: u8,
    },
    /// Sends above the estimated rate to probe for more bandwidth.
    ProbeBandwidth {
        best: f64,
    },
    /// Sends below the estimated rate to drain the queue that probing built.
    Drain {
        best: f64,
    },
    Cruise {
        rounds: u64,
    },
    /// Halves the window to measure the path without this sender's queue. `rtt` is the RTT before.
    ProbeRtt {
        rtt: Duration,
    },
    /// Evaluates the packets sent in `ProbeRtt`, to find out who causes the queue.
    CheckRtt {
        rtt: Duration,
    },
}

impl CongestionController {
    /// `seed` is any number. It keeps controllers that share a link from probing in lockstep.
    pub fn new(packet_bytes: u16, seed: u64, now: Instant) -> Self {
        let packet = f64::from(packet_bytes);
        let initial_window = packet * f64::from(limits::CONGESTION_INITIAL_WINDOW_PACKETS);
        Self {
            packet_bytes: packet,
            window: initial_window,
            slack: 1.0,
            initial_window,
            phase: CongestionPhase::Startup { best: 0.0, stalls: 0 },
            round: RoundStats::new(initial_window, now),
            in_flight: 0,
            rate: DeliveryRate::new(now),
            bursts: Some(BurstRate::default()),
            bursts_stopped: None,
            rtt: RttTracker::default(),
            losses: LossTracker::default(),
            ceiling: None,
            may_be_contested: false,
            is_contested: false,
            rate_before_queue: 0.0,
            uncontested_bdp: 0.0,
            next_probe: now + limits::CONGESTION_PROBE_INTERVAL,
            random: seed | 1,
        }
    }

    /// Bytes that may be in flight.
    pub fn window(&self) -> u64 {
        (self.window * self.slack) as u64
    }

    /// The window to report to a transport that also derives its pacing rate from it. For faster
    /// pacing, it is larger than [`Self::window`] until that is full.
    pub fn pacing_window(&self) -> u64 {
        let window = self.window();
        if self.in_flight >= window || self.ceiling.is_some() {
            return window;
        }
        if !matches!(self.phase, CongestionPhase::Startup { .. }) {
            // A pacer that runs late does not catch up, and the gap returns in every round trip.
            let is_long = self.rtt.min_rtt() >= limits::PACING_LONG_PATH;
            return if is_long { window + window / 2 } else { window };
        }
        if self.bursts.is_none() {
            return window;
        }
        let rate = self.window / self.burst_time().as_secs_f64();
        let rate = rate.min(limits::CONGESTION_BURST_BYTES_PER_SECOND_MAX);
        window.max((rate * self.rtt.min_rtt().as_secs_f64() / PACER_GAIN) as u64)
    }

    fn burst_time(&self) -> Duration {
        (self.rtt.min_rtt() / limits::CONGESTION_BURST_DIVISOR)
            .max(limits::CONGESTION_BURST_TIME_MIN)
    }

    pub fn set_packet_bytes(&mut self, bytes: u16) {
        self.packet_bytes = f64::from(bytes);
    }

    pub fn on_sent(&mut self, bytes: u64, now: Instant) {
        self.in_flight += bytes;
        self.rate.on_sent(now);
    }

    /// `app_limited` means that the sender had nothing more to send.
    pub fn on_acked(&mut self, bytes: u64, app_limited: bool, sent: Instant) {
        if let Some(bursts) = &mut self.bursts {
            bursts.on_acked(bytes, sent);
        }
        let bytes = bytes as f64;
        self.round.acked += bytes;
        self.round.batch += bytes;
        if bytes >= FULL_PACKET_BYTES {
            self.round.full_packet_sent = Some(sent);
        }
        if app_limited {
            self.round.app_limited += bytes;
        }
        self.rate.on_acked(bytes, sent);
    }

    /// Called after `on_acked` was called for every packet of an acknowledgement.
    pub fn on_acks_end(&mut self, in_flight: u64, now: Instant) {
        self.in_flight = in_flight;
        let outstanding = in_flight as f64 + self.round.batch;
        self.round.batch = 0.0;
        self.round.fill = self.round.fill.max(outstanding / self.window);
        let Some(sent) = self.rate.on_acks_end(now) else {
            return;
        };
        let rtt = now.saturating_duration_since(sent);
        let below_min = self.rtt.min_rtt().saturating_sub(rtt);
        self.rtt.observe(rtt);
        if let Some(sent) = self.round.full_packet_sent.take() {
            self.rtt.observe_full_packet(now.saturating_duration_since(sent));
        }
        let period = self.burst_time();
        if let Some(bursts) = &mut self.bursts {
            bursts.add_delay(below_min);
            bursts.sample(period, rtt.saturating_sub(self.rtt.min_rtt()));
        }
        self.round.min_rtt = self.round.min_rtt.min(rtt);
        self.losses.on_delivered(self.packet_bytes, self.rtt.is_queue_full());
        if sent >= self.round.started {
            self.end_round(now);
        }
        if let CongestionPhase::Startup { .. } = self.phase
            && self.rtt.is_queue_growing()
            && !self.round.is_app_limited()
        {
            self.phase = CongestionPhase::Drain { best: self.rate.max_rate() };
        }
        self.update_window();
    }

    pub fn on_lost(&mut self, bytes: u64, sent: Instant, now: Instant) {
        if self.is_from_stopped_burst(sent) {
            return;
        }
        let is_queue_full = self.rtt.is_queue_full();
        self.round.lost += bytes as f64;
        self.losses.on_lost(bytes as f64, is_queue_full);
        let share = self.round.lost / self.window.max(self.round.window);
        let is_overflow = is_queue_full && self.losses.is_congestion(self.packet_bytes, share);
        if is_overflow || share > HEAVY_LOSS {
            self.reduce_window(share, sent, now);
        }
    }

    pub fn on_ecn_mark(&mut self, sent: Instant, now: Instant) {
        if !self.is_from_stopped_burst(sent) {
            self.reduce_window(0.0, sent, now);
        }
    }

    fn is_from_stopped_burst(&self, sent: Instant) -> bool {
        self.bursts_stopped.is_some_and(|stopped| sent <= stopped)
    }

    /// Handles persistent congestion, after which the path estimates may be wrong.
    pub fn on_outage(&mut self, now: Instant) {
        self.rate.reset();
        self.rate_before_queue = 0.0;
        self.bursts = None;
        self.initial_window = SPARE_PACKETS * self.packet_bytes;
        self.window = self.initial_window;
        self.phase = CongestionPhase::Startup { best: 0.0, stalls: 0 };
        self.round = RoundStats::new(self.window, now);
    }

    fn reduce_window(&mut self, share: f64, sent: Instant, now: Instant) {
        if self.ceiling.as_ref().is_some_and(|ceiling| !ceiling.may_cut(sent, share)) {
            return;
        }
        // A second cut shows that the bursts were wrong.
        let was_cut = self.ceiling.is_some();
        if self.bursts.take_if(|bursts| was_cut || !bursts.has_filled_link()).is_some()
            && 2.0 * self.bdp() < self.window
            && self.rtt.min_rtt() > limits::CONGESTION_BURST_TIME_MIN
            && let CongestionPhase::Startup { .. } = self.phase
        {
            return self.restart_without_bursts(now);
        }
        // A probe's losses are noticed only while its queue drains.
        let is_draining = matches!(self.phase, CongestionPhase::Drain { .. });
        let is_at_ceiling = self.ceiling.as_ref().is_some_and(|it| it.bytes() <= self.window);
        let gain = if is_draining && !is_at_ceiling { self.drain_gain() } else { 1.0 };
        let before_drain = self.window / gain;
        // Startup may have overshot the measured capacity by far. A burst may also have overflowed
        // a short queue while the window was still below the capacity.
        let known = (1.25 * self.bdp()).clamp(self.window / 2.0, before_drain);
        let known = known.max(1.25 * self.burst_bdp());
        let top = if self.is_contested { self.window } else { known };
        self.ceiling = Some(WindowCeiling::after_loss(top, now));
        if self.is_contested && now >= self.next_probe {
            // All senders see the queue overflow together. If they all use this controller, they
            // now probe together and find it empty.
            self.phase = CongestionPhase::ProbeRtt { rtt: self.rtt.last() };
        }
        if let CongestionPhase::Startup { .. } = self.phase {
            self.phase = CongestionPhase::Drain { best: self.rate.max_rate() };
        }
        self.update_window();
    }

    /// A policer or a small buffer drops a burst with little delay. That says nothing about the
    /// window that the path can hold if it is paced.
    fn restart_without_bursts(&mut self, now: Instant) {
        self.bursts_stopped = Some(now);
        self.round.lost = 0.0;
        self.window = self.initial_window;
        self.update_window();
    }

    fn end_round(&mut self, now: Instant) {
        if matches!(self.phase, CongestionPhase::Cruise { .. } | CongestionPhase::ProbeRtt { .. }) {
            self.bursts = None;
        }
        if self.ceiling.is_none() && self.rtt.shows_empty_queue(self.round.min_rtt) {
            // An RTT probe would only confirm that, and leave the link half idle.
            self.may_be_contested = false;
            self.next_probe = self.next_probe.max(now + limits::CONGESTION_PROBE_INTERVAL);
        }
        if !self.rtt.shows_queue(self.round.min_rtt) {
            self.rate_before_queue = self.rate.max_rate();
        }
        self.phase = self.next_phase(now);
        if let Some(ceiling) = &mut self.ceiling {
            ceiling.grow(self.packet_bytes, now);
            if !self.is_contested && ceiling.bytes() > 2.0 * self.window {
                self.ceiling = None;
            }
        }
        self.losses.end_round();
        self.rtt.end_round();
        if !self.round.is_app_limited() {
            self.slack = match self.round.fill {
                fill if fill < 0.9 => (self.slack * 1.25).min(limits::PACING_SLACK_MAX),
                fill if fill > 1.0 => (self.slack / 1.25).max(1.0),
                _ => self.slack,
            };
            self.rate.end_round();
        }
        self.round = RoundStats::new(self.window, now);
    }

    fn next_phase(&mut self, now: Instant) -> CongestionPhase {
        if self.round.is_app_limited() {
            // The peer may delay the acknowledgement of a single packet, which looks like a queue.
            return match self.phase {
                CongestionPhase::Startup { .. } => self.phase,
                CongestionPhase::ProbeBandwidth { .. }
                | CongestionPhase::Drain { .. }
                | CongestionPhase::Cruise { .. }
                | CongestionPhase::ProbeRtt { .. }
                | CongestionPhase::CheckRtt { .. } => CongestionPhase::Cruise { rounds: 0 },
            };
        }
        match self.phase {
            CongestionPhase::Startup { best: before, stalls } => {
                let best = self.rate.max_rate();
                if self.rtt.shows_queue(self.round.min_rtt) {
                    CongestionPhase::Drain { best: self.rate.max_rate() }
                } else if best > before * 1.25 {
                    CongestionPhase::Startup { best, stalls: 0 }
                } else if stalls < 2 {
                    CongestionPhase::Startup { best: before, stalls: stalls + 1 }
                } else {
                    CongestionPhase::Drain { best: self.rate.max_rate() }
                }
            }
            CongestionPhase::ProbeBandwidth { best } => CongestionPhase::Drain { best },
            CongestionPhase::Drain { best: before } => {
                // The probe's effect shows one round later.
                let best = self.rate.max_rate();
                if best > before * PROBE_GROWTH && !self.rtt.shows_queue(self.round.min_rtt) {
                    CongestionPhase::ProbeBandwidth { best }
                } else {
                    CongestionPhase::Cruise { rounds: 3 + self.next_random() % 5 }
                }
            }
            CongestionPhase::Cruise { .. } if self.is_starving() => {
                // A smaller window has not shortened the queue, so one probe is proof enough.
                self.may_be_contested = true;
                CongestionPhase::ProbeRtt { rtt: self.rtt.last() }
            }
            CongestionPhase::Cruise { rounds: 0 }
                if now >= self.next_probe + self.probe_delay() =>
            {
                CongestionPhase::ProbeRtt { rtt: self.rtt.last() }
            }
            CongestionPhase::Cruise { rounds: 0 } => {
                CongestionPhase::ProbeBandwidth { best: self.rate.max_rate() }
            }
            CongestionPhase::Cruise { rounds } => CongestionPhase::Cruise { rounds: rounds - 1 },
            CongestionPhase::ProbeRtt { rtt } => CongestionPhase::CheckRtt { rtt },
            CongestionPhase::CheckRtt { rtt } => {
                self.evaluate_probe(rtt, now);
                CongestionPhase::Drain { best: self.rate.max_rate() }
            }
        }
    }

    /// Delay that this sender does not cause, as after a route change, lowers the rate that the
    /// window allows. That lowers the estimate, and so the window again.
    fn is_starving(&self) -> bool {
        !self.is_contested && self.rate.max_rate() < STARVED_RATE * self.rate_before_queue
    }

    /// A contested queue is probed after an overflow, or else after this extra delay.
    fn probe_delay(&self) -> Duration {
        if self.is_contested { limits::CONGESTION_CONTESTED_PROBE_INTERVAL } else { Duration::ZERO }
    }

    /// Evaluates an RTT probe. If halving the window nearly halved the RTT, the queue is this
    /// sender's.
    fn evaluate_probe(&mut self, before: Duration, now: Instant) {
        let was_contested = self.is_contested;
        let min_rtt = self.round.min_rtt;
        let queue_persists = self.rtt.shows_queue(min_rtt) && min_rtt > before.mul_f64(OWN_QUEUE);
        let rate = self.rate_before_queue.max(self.rate.max_rate());
        self.rate_before_queue = self.rate.max_rate();
        let is_first = queue_persists && !self.may_be_contested;
        self.may_be_contested = queue_persists;
        if is_first && !was_contested {
            // It may only be another flow's startup, so probe again soon.
            self.next_probe = now + limits::CONGESTION_REPROBE_DELAY;
            return;
        }
        self.is_contested = queue_persists;
        if !self.is_contested {
            self.rtt.rotate_minima();
            self.next_probe = now + limits::CONGESTION_PROBE_INTERVAL;
            return;
        }
        self.next_probe = now + limits::CONGESTION_CONTESTED_PROBE_INTERVAL;
        if !was_contested {
            self.uncontested_bdp = rate * self.rtt.min_rtt().as_secs_f64();
            let in_flight = rate * self.rtt.last().as_secs_f64();
            self.ceiling = Some(WindowCeiling::at(in_flight, now));
        }
    }

    fn update_window(&mut self) {
        let best = self.rate.max_rate();
        if best == 0.0 {
            return;
        }
        let gain = match self.phase {
            CongestionPhase::Startup { .. } => 2.0,
            CongestionPhase::ProbeBandwidth { .. } => 1.25,
            CongestionPhase::Drain { .. } => self.drain_gain(),
            CongestionPhase::Cruise { .. } | CongestionPhase::CheckRtt { .. } => 1.0,
            CongestionPhase::ProbeRtt { .. } => 0.5,
        };
        let min_rtt = self.rtt.min_rtt();
        let bdp = self.bdp();
        let spare = (bdp / 16.0).clamp(2.0 * self.packet_bytes, SPARE_PACKETS * self.packet_bytes);
        let window = (gain * bdp + spare).max(self.burst_bdp());
        let window = match (&self.ceiling, self.phase) {
            (Some(ceiling), phase) if self.is_contested => {
                let queue = self.rtt.last().saturating_sub(min_rtt).mul_f64(CONTESTED_QUEUE);
                let in_flight = best * (min_rtt + queue).as_secs_f64();
                // No bandwidth probing: controllers like this one would mistake each other for
                // competing traffic.
                let is_probing = matches!(phase, CongestionPhase::ProbeRtt { .. });
                let limit = self.contested_window_max();
                if is_probing {
                    in_flight.min(ceiling.bytes()).min(limit) / 2.0
                } else {
                    in_flight.max(ceiling.bytes()).min(limit)
                }
            }
            (Some(ceiling), _) => window.min(ceiling.bytes()),
            (None, CongestionPhase::Startup { .. }) => {
                let limit = self.bursts.as_ref().map(|_| BURST_HEADROOM * self.burst_bdp());
                let floor = self.window.max(self.initial_window).min(self.slow_link_window());
                window.min(limit.unwrap_or(window)).max(floor)
            }
            (None, _) => window,
        };
        self.window = window.max(4.0 * self.packet_bytes);
    }

    /// After a link has become slower, this sender and its sibling connections make a queue that
    /// looks like competing traffic. Without a limit, they would fill a buffer of many seconds.
    fn contested_window_max(&self) -> f64 {
        let time = self.rtt.min_rtt() + limits::CONGESTION_CONTESTED_QUEUE_MAX;
        let packets = f64::from(limits::CONGESTION_CONTESTED_WINDOW_PACKETS) * self.packet_bytes;
        (self.rate.max_rate() * time.as_secs_f64()).max(packets).max(self.uncontested_bdp)
    }

    /// The initial window would occupy a slow link for seconds. The handshake and the MTU probes
    /// reveal such a link before the first transfer. Infinite if nothing suggests one.
    fn slow_link_window(&self) -> f64 {
        let rate = FULL_PACKET_BYTES / self.rtt.transmission_time().as_secs_f64();
        let burst_rate = self.bursts.as_ref().map_or(0.0, BurstRate::max_rate);
        let time = self.rtt.min_rtt() + limits::CONGESTION_INITIAL_QUEUE_MAX;
        rate.max(burst_rate).max(self.rate.max_rate()) * time.as_secs_f64()
    }

    /// The bandwidth-delay product according to the bursts.
    fn burst_bdp(&self) -> f64 {
        let rate = self.bursts.as_ref().map_or(0.0, BurstRate::max_rate);
        rate * (self.rtt.min_rtt() + self.queue_target()).as_secs_f64()
    }

    /// After an overflow, a deeper drain leaves room for other flows. Otherwise it would only leave
    /// a long path idle, and draining most of the target queue is enough.
    fn drain_gain(&self) -> f64 {
        if self.ceiling.is_some() {
            return limits::CONGESTION_DRAIN_GAIN_MIN;
        }
        let (path, queue) = (self.rtt.min_rtt(), self.queue_target());
        (path + queue / 3).div_duration_f64(path + queue).max(limits::CONGESTION_DRAIN_GAIN_MIN)
    }

    /// The queueing delay that the window allows for. A queue that overflows has little to spare.
    fn queue_target(&self) -> Duration {
        let wanted = if self.ceiling.is_some() { Duration::ZERO } else { self.rtt.min_rtt() / 8 };
        wanted
            .clamp(limits::CONGESTION_QUEUE_TARGET_MIN, limits::CONGESTION_QUEUE_TARGET_MAX)
            .max(wanted / 2)
    }

    /// The bandwidth-delay product, including the target queue.
    fn bdp(&self) -> f64 {
        self.rate.max_rate() * (self.rtt.min_rtt() + self.queue_target()).as_secs_f64()
    }

    /// Xorshift, which is random enough to desynchronize controllers.
    fn next_random(&mut self) -> u64 {
        self.random ^= self.random << 13;
        self.random ^= self.random >> 7;
        self.random ^= self.random << 17;
        self.random >> 20
    }
}

#[cfg(test)]
mod tests;
