//! How much may be in flight to a peer gateway: a congestion controller for long and lossy paths.
//!
//! ```text
//!  on_sent, on_acked, on_acks_end ──> rate:   how much the path delivers ──────┐
//!                                 ──> trips:  how long it takes, queue apart ──┼──> window
//!  on_lost ─────────────────────────> losses: noise, or a full queue ──────────┘
//! ```
//!
//! The window is what the path itself holds, and a little more: the queue before its narrowest
//! link stays short, and a lost packet changes nothing. Two things do: losses that come with a full
//! queue put a ceiling on the window, which grows back as Cubic's does; and a queue that stays full
//! while this side holds back is kept by somebody else, from whom a window of this kind would get
//! nothing, so that it then counts most of the queue as path.
//!
//! Pure: times come in, and chance as a seed. The carrier paces what the window lets through.

mod losses;
mod rate;
mod rtt;

use std::time::{Duration, Instant};

use crate::limits;
use losses::{LossTracker, WindowCeiling};
use rate::DeliveryRate;
use rtt::RttTracker;

/// The most that is added for late timers: some 5 ms at bursts of 2 ms.
const SLACK: f64 = 4.0;
/// Packets beyond what the path holds, so that acknowledgements that come together leave no pause.
const SPARE_PACKETS: f64 = 8.0;
/// The part of others' queue that counts as path. Below 1, or a window alone on its path would keep
/// a queue that it takes for somebody else's.
const CONTESTED_QUEUE: f64 = 0.9;
/// Growth of the rate after a push that asks for the next one at once: the link is not shared.
const PROBE_GROWTH: f64 = 1.15;
/// What is left of a round trip after half a window less, if nobody else is there.
const OWN_QUEUE: f64 = 0.6;
/// Loss in one round that is no noise, whatever the queue.
const HEAVY_LOSS: f64 = 0.05;

#[derive(Debug, Clone)]
pub(crate) struct CongestionController {
    packet_bytes: f64,
    /// What should be in flight.
    window: f64,
    /// How much more the carrier is told: its pacing falls behind when its timers are late, and
    /// then keeps less in flight than it may.
    slack: f64,
    /// The window with which a path is explored: large at first, small after an outage.
    initial_window: f64,
    phase: CongestionPhase,
    round: RoundStats,
    rate: DeliveryRate,
    rtt: RttTracker,
    losses: LossTracker,
    ceiling: Option<WindowCeiling>,
    /// The last look found a queue of others.
    is_suspected: bool,
    is_contested: bool,
    next_probe: Instant,
    random: u64,
}

/// One after the other, each for a round trip at least.
#[derive(Debug, Clone, Copy, PartialEq)]
enum CongestionPhase {
    /// Doubles what is in flight until the path delivers no more.
    Startup {
        best: f64,
        stalls: u8,
    },
    /// More than the path is known to carry: does it deliver more?
    ProbeBandwidth {
        best: f64,
    },
    /// Less, to empty the queue that pushing made.
    Drain {
        best: f64,
    },
    Cruise {
        rounds: u64,
    },
    /// Half of what took `trip`, to see the path without a queue.
    ProbeRtt {
        rtt: Duration,
    },
    /// What was sent while yielding comes back: who keeps the queue?
    CheckRtt {
        rtt: Duration,
    },
}

/// From one packet's departure to its acknowledgement.
#[derive(Debug, Clone)]
struct RoundStats {
    started: Instant,
    /// What was in flight when it began.
    window: f64,
    acked: f64,
    /// The part of it that was acknowledged while there was nothing to send.
    app_limited: f64,
    lost: f64,
    /// Acknowledged since `on_acks_end`.
    batch: f64,
    /// The most that was in flight, as a part of the window.
    fill: f64,
    min_rtt: Duration,
}

impl RoundStats {
    fn new(window: f64, now: Instant) -> Self {
        Self {
            started: now,
            window,
            acked: 0.0,
            app_limited: 0.0,
            lost: 0.0,
            batch: 0.0,
            fill: 0.0,
            min_rtt: Duration::MAX,
        }
    }

    /// Such a round says nothing of what the path could carry.
    fn is_app_limited(&self) -> bool {
        self.app_limited > self.acked / 2.0
    }
}

impl CongestionController {
    /// `seed` is any number; it keeps controllers that share a link from pushing in step.
    pub(crate) fn new(packet_bytes: u16, seed: u64, now: Instant) -> Self {
        let packet = f64::from(packet_bytes);
        let initial_window = packet * f64::from(limits::CONGESTION_INITIAL_WINDOW_PACKETS);
        Self {
            packet_bytes: packet,
            window: initial_window,
            slack: 1.0,
            initial_window,
            phase: CongestionPhase::Startup { best: 0.0, stalls: 0 },
            round: RoundStats::new(initial_window, now),
            rate: DeliveryRate::new(now),
            rtt: RttTracker::default(),
            losses: LossTracker::default(),
            ceiling: None,
            is_suspected: false,
            is_contested: false,
            next_probe: now + limits::CONGESTION_PROBE_INTERVAL,
            random: seed | 1,
        }
    }

    /// Bytes that may be in flight.
    pub(crate) fn window(&self) -> u64 {
        (self.window * self.slack) as u64
    }

    pub(crate) fn set_packet_bytes(&mut self, bytes: u16) {
        self.packet_bytes = f64::from(bytes);
    }

    pub(crate) fn on_sent(&mut self, now: Instant) {
        self.rate.on_sent(now);
    }

    /// `is_idle`: there was nothing more to send.
    pub(crate) fn on_acked(&mut self, bytes: u64, app_limited: bool, sent: Instant) {
        let bytes = bytes as f64;
        self.round.acked += bytes;
        self.round.batch += bytes;
        if app_limited {
            self.round.app_limited += bytes;
        }
        self.rate.on_acked(bytes, sent);
    }

    /// All packets that one acknowledgement names have been told of.
    pub(crate) fn on_acks_end(&mut self, in_flight: u64, now: Instant) {
        let outstanding = in_flight as f64 + self.round.batch;
        self.round.batch = 0.0;
        self.round.fill = self.round.fill.max(outstanding / self.window);
        let Some(sent) = self.rate.on_acks_end(now) else {
            return;
        };
        let rtt = now.saturating_duration_since(sent);
        self.rtt.observe(rtt);
        self.round.min_rtt = self.round.min_rtt.min(rtt);
        self.losses.on_delivered(self.packet_bytes, self.rtt.is_queue_full());
        if sent >= self.round.started {
            self.end_round(now);
        }
        if let CongestionPhase::Startup { .. } = self.phase
            && self.rtt.is_queue_growing()
            && !self.round.is_app_limited()
        {
            self.phase = CongestionPhase::Drain { best: self.rate.best() };
        }
        self.set_window();
    }

    pub(crate) fn on_lost(&mut self, bytes: u64, sent: Instant, now: Instant) {
        let is_queue_full = self.rtt.is_queue_full();
        self.round.lost += bytes as f64;
        self.losses.on_lost(bytes as f64, is_queue_full);
        let share = self.round.lost / self.window.max(self.round.window);
        let is_overflow = is_queue_full && self.losses.is_congestion(self.packet_bytes, share);
        if is_overflow || share > HEAVY_LOSS {
            self.reduce_window(share, sent, now);
        }
    }

    /// A router marked packets instead of dropping them.
    pub(crate) fn on_marked(&mut self, sent: Instant, now: Instant) {
        self.reduce_window(0.0, sent, now);
    }

    /// Nothing came through for several timeouts: what was known of the path may be void.
    pub(crate) fn on_outage(&mut self, now: Instant) {
        self.rate.reset();
        self.initial_window = SPARE_PACKETS * self.packet_bytes;
        self.window = self.initial_window;
        self.phase = CongestionPhase::Startup { best: 0.0, stalls: 0 };
        self.round = RoundStats::new(self.window, now);
    }

    fn reduce_window(&mut self, share: f64, sent: Instant, now: Instant) {
        if self.ceiling.as_ref().is_some_and(|ceiling| !ceiling.may_cut(sent, share)) {
            return;
        }
        // The start may have gone far beyond what the path was then seen to carry.
        let known = (1.25 * self.bdp()).clamp(self.window / 2.0, self.window);
        let top = if self.is_contested { self.window } else { known };
        self.ceiling = Some(WindowCeiling::below(top, now));
        if self.is_contested && now >= self.next_probe {
            // All that share the queue see it overflow at once: if all are like this one, they
            // yield together now, and find it empty.
            self.phase = CongestionPhase::ProbeRtt { rtt: self.rtt.last() };
        }
        if let CongestionPhase::Startup { .. } = self.phase {
            self.phase = CongestionPhase::Drain { best: self.rate.best() };
        }
        self.set_window();
    }

    fn end_round(&mut self, now: Instant) {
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
                fill if fill < 0.9 => (self.slack * 1.25).min(SLACK),
                fill if fill > 1.0 => (self.slack / 1.25).max(1.0),
                _ => self.slack,
            };
            self.rate.end_round();
        }
        self.round = RoundStats::new(self.window, now);
    }

    fn next_phase(&mut self, now: Instant) -> CongestionPhase {
        if self.round.is_app_limited() {
            // A lone packet's acknowledgement may be held up by the peer, and looks like a queue.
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
                let best = self.rate.best();
                if self.rtt.shows_queue(self.round.min_rtt) {
                    CongestionPhase::Drain { best: self.rate.best() }
                } else if best > before * 1.25 {
                    CongestionPhase::Startup { best, stalls: 0 }
                } else if stalls < 2 {
                    CongestionPhase::Startup { best: before, stalls: stalls + 1 }
                } else {
                    CongestionPhase::Drain { best: self.rate.best() }
                }
            }
            CongestionPhase::ProbeBandwidth { best } => CongestionPhase::Drain { best },
            CongestionPhase::Drain { best: before } => {
                // What was pushed comes back in the round after.
                let best = self.rate.best();
                if best > before * PROBE_GROWTH && !self.rtt.shows_queue(self.round.min_rtt) {
                    CongestionPhase::ProbeBandwidth { best }
                } else {
                    CongestionPhase::Cruise { rounds: 3 + self.next_random() % 5 }
                }
            }
            CongestionPhase::Cruise { rounds: 0 }
                if now >= self.next_probe + self.probe_delay() =>
            {
                CongestionPhase::ProbeRtt { rtt: self.rtt.last() }
            }
            CongestionPhase::Cruise { rounds: 0 } => {
                CongestionPhase::ProbeBandwidth { best: self.rate.best() }
            }
            CongestionPhase::Cruise { rounds } => CongestionPhase::Cruise { rounds: rounds - 1 },
            CongestionPhase::ProbeRtt { rtt } => CongestionPhase::CheckRtt { rtt },
            CongestionPhase::CheckRtt { rtt } => {
                self.evaluate_probe(rtt, now);
                CongestionPhase::Drain { best: self.rate.best() }
            }
        }
    }

    /// A contested queue is looked at after it has overflowed, or else after this time.
    fn probe_delay(&self) -> Duration {
        if self.is_contested { limits::CONGESTION_CONTESTED_PROBE_INTERVAL } else { Duration::ZERO }
    }

    /// A queue that half a window less makes shorter by nearly half is of this side's making.
    fn evaluate_probe(&mut self, before: Duration, now: Instant) {
        let was_contested = self.is_contested;
        let min_rtt = self.round.min_rtt;
        let queue_persists = self.rtt.shows_queue(min_rtt) && min_rtt > before.mul_f64(OWN_QUEUE);
        let is_first = queue_persists && !self.is_suspected;
        self.is_suspected = queue_persists;
        if is_first && !was_contested {
            // It may be the start of another flow: one more look, soon.
            self.next_probe = now + limits::CONGESTION_REPROBE_DELAY;
            return;
        }
        self.is_contested = queue_persists;
        if !self.is_contested {
            self.rtt.rotate();
            self.next_probe = now + limits::CONGESTION_PROBE_INTERVAL;
            return;
        }
        self.next_probe = now + limits::CONGESTION_CONTESTED_PROBE_INTERVAL;
        if !was_contested {
            let in_flight = self.rate.best() * self.rtt.last().as_secs_f64();
            self.ceiling = Some(WindowCeiling::at(in_flight, now));
        }
    }

    fn set_window(&mut self) {
        let best = self.rate.best();
        if best == 0.0 {
            return;
        }
        let gain = match self.phase {
            CongestionPhase::Startup { .. } => 1.75,
            CongestionPhase::ProbeBandwidth { .. } => 1.25,
            CongestionPhase::Drain { .. } => 0.85,
            CongestionPhase::Cruise { .. } | CongestionPhase::CheckRtt { .. } => 1.0,
            CongestionPhase::ProbeRtt { .. } => 0.5,
        };
        let min_rtt = self.rtt.min_rtt();
        let bdp = self.bdp();
        let spare = (bdp / 16.0).clamp(2.0 * self.packet_bytes, SPARE_PACKETS * self.packet_bytes);
        let window = gain * bdp + spare;
        let window = match (&self.ceiling, self.phase) {
            (Some(ceiling), phase) if self.is_contested => {
                let queue = self.rtt.last().saturating_sub(min_rtt).mul_f64(CONTESTED_QUEUE);
                let in_flight = best * (min_rtt + queue).as_secs_f64();
                // No pushing: controllers like this one would each take the others for strangers.
                let is_probing = matches!(phase, CongestionPhase::ProbeRtt { .. });
                if is_probing {
                    in_flight.min(ceiling.bytes()) / 2.0
                } else {
                    in_flight.max(ceiling.bytes())
                }
            }
            (Some(ceiling), _) => window.min(ceiling.bytes()),
            (None, CongestionPhase::Startup { .. }) => {
                window.max(self.window).max(self.initial_window)
            }
            (None, _) => window,
        };
        self.window = window.max(4.0 * self.packet_bytes);
    }

    /// What the path holds, and a short queue.
    fn bdp(&self) -> f64 {
        self.rate.best() * (self.rtt.min_rtt() + limits::CONGESTION_QUEUE_TARGET).as_secs_f64()
    }

    /// Xorshift: good enough to fall out of step.
    fn next_random(&mut self) -> u64 {
        self.random ^= self.random << 13;
        self.random ^= self.random >> 7;
        self.random ^= self.random << 17;
        self.random >> 20
    }
}

#[cfg(test)]
mod tests;
