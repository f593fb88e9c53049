//! Models of kernel congestion controllers, using the variable names of RFC 9438 and the BBR draft.
use super::link::{PACKET, Sender};
use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// Linux's Cubic: delay-aware slow start (HyStart), then RFC 9438.
pub(super) struct Cubic {
    w: f64,
    ssthresh: f64,
    wmax: f64,
    k: f64,
    epoch: Option<Instant>,
    cut_at: Option<Instant>,
    min: Duration,
    est: f64,
    round_min: Duration,
    round_at: Instant,
    rtt: Duration,
}
impl Cubic {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            w: 10.0,
            ssthresh: f64::MAX,
            wmax: 0.0,
            k: 0.0,
            epoch: None,
            cut_at: None,
            min: Duration::MAX,
            est: 0.0,
            round_min: Duration::MAX,
            round_at: now,
            rtt: Duration::MAX,
        }
    }
}
impl Sender for Cubic {
    fn sent(&mut self, _: Instant, _: u64) {}
    fn acked(&mut self, now: Instant, sent: Instant, _: u64, _: u64) {
        let rtt = now - sent;
        self.min = self.min.min(rtt);
        self.rtt = rtt;
        self.round_min = self.round_min.min(rtt);
        if self.w < self.ssthresh {
            self.w += 1.0;
            if sent >= self.round_at {
                let eta = (self.min / 8).clamp(Duration::from_millis(4), Duration::from_millis(16));
                if self.round_min >= self.min + eta && self.w > 16.0 {
                    self.ssthresh = self.w;
                }
                self.round_at = now;
                self.round_min = Duration::MAX;
            }
            return;
        }
        let epoch = *self.epoch.get_or_insert_with(|| {
            if self.wmax < self.w {
                self.wmax = self.w;
                self.k = 0.0;
            } else {
                self.k = ((self.wmax - self.w) / 0.4).cbrt();
            }
            self.est = self.w;
            now
        });
        let t = (now - epoch).as_secs_f64() + self.min.as_secs_f64();
        let target = (self.wmax + 0.4 * (t - self.k).powi(3)).min(self.w * 1.5);
        self.est += 0.53 / self.w;
        if target > self.w {
            self.w += (target - self.w) / self.w;
        } else {
            self.w += 0.01 / self.w;
        }
        self.w = self.w.max(self.est);
    }
    fn lost(&mut self, now: Instant, sent: Instant, _: u64) {
        if self.cut_at.is_some_and(|t| sent <= t) {
            return;
        }
        self.cut_at = Some(now);
        self.wmax = if self.w < self.wmax { self.w * 0.85 } else { self.w };
        self.w = (self.w * 0.7).max(2.0);
        self.ssthresh = self.w;
        self.epoch = None;
        self.k = 0.0;
    }
    fn window(&self) -> u64 {
        (self.w * PACKET as f64) as u64
    }
    fn pace(&self, s: Duration) -> Option<f64> {
        Some(
            self.window() as f64 * if self.w < self.ssthresh / 2.0 { 2.0 } else { 1.2 }
                / s.as_secs_f64(),
        )
    }
}

/// BBR v1, as in Linux.
pub(super) struct Bbr {
    mode: u8,
    rates: VecDeque<(u64, f64)>,
    round: u64,
    round_at: Instant,
    delivered: u64,
    log: VecDeque<(Instant, u64, Instant)>,
    delivered_at: Instant,
    min: Duration,
    min_at: Instant,
    full: f64,
    stalls: u32,
    phase: usize,
    phase_at: Instant,
    probe: Option<Instant>,
    in_flight: u64,
    target_cwnd: f64,
    lost_round: bool,
}
const GAINS: [f64; 8] = [1.25, 0.75, 1.0, 1.0, 1.0, 1.0, 1.0, 1.0];
impl Bbr {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            mode: 0,
            rates: VecDeque::new(),
            round: 0,
            round_at: now,
            delivered: 0,
            log: VecDeque::new(),
            delivered_at: now,
            min: Duration::MAX,
            min_at: now,
            full: 0.0,
            stalls: 0,
            phase: 2,
            phase_at: now,
            probe: None,
            in_flight: 0,
            target_cwnd: 10.0 * PACKET as f64,
            lost_round: false,
        }
    }
    fn rate(&self) -> f64 {
        self.rates.iter().map(|r| r.1).fold(0.0, f64::max)
    }
    fn bdp(&self) -> f64 {
        if self.min == Duration::MAX { 0.0 } else { self.rate() * self.min.as_secs_f64() }
    }
    fn gain(&self) -> f64 {
        match self.mode {
            0 => 2.89,
            1 => 0.35,
            _ => GAINS[self.phase],
        }
    }
}
impl Sender for Bbr {
    fn sent(&mut self, now: Instant, b: u64) {
        if self.in_flight == 0 {
            self.delivered_at = now;
        }
        self.in_flight += b;
        self.log.push_back((now, self.delivered, self.delivered_at));
    }
    fn lost(&mut self, _: Instant, sent: Instant, b: u64) {
        self.in_flight -= b;
        self.lost_round = true;
        while self.log.front().is_some_and(|l| l.0 <= sent) {
            self.log.pop_front();
        }
    }
    fn acked(&mut self, now: Instant, sent: Instant, bytes: u64, in_flight: u64) {
        self.in_flight = in_flight;
        self.delivered += bytes;
        self.delivered_at = now;
        let mut e = None;
        while self.log.front().is_some_and(|l| l.0 <= sent) {
            e = self.log.pop_front();
        }
        let rtt = now - sent;
        if rtt <= self.min {
            self.min = rtt;
            self.min_at = now;
        }
        let Some((_, d, at)) = e else { return };
        let rate = (self.delivered - d) as f64 / (now - at).as_secs_f64().max(1e-6);
        if sent >= self.round_at {
            self.round += 1;
            self.round_at = now;
            if self.mode == 0 {
                if self.rate() > self.full * 1.25 {
                    self.full = self.rate();
                    self.stalls = 0
                } else {
                    self.stalls += 1;
                    if self.stalls >= 3 {
                        self.mode = 1;
                    }
                }
            }
        }
        while self.rates.front().is_some_and(|r| r.0 + 10 <= self.round) {
            self.rates.pop_front();
        }
        match self.rates.back_mut() {
            Some(r) if r.0 == self.round => r.1 = r.1.max(rate),
            _ => self.rates.push_back((self.round, rate)),
        }
        let bdp = self.bdp();
        if self.mode == 1 && (self.in_flight as f64) < bdp {
            self.mode = 2;
            self.phase = 2;
            self.phase_at = now;
        }
        if self.mode == 2 {
            let long = now - self.phase_at > self.min;
            let g = GAINS[self.phase];
            let next = if g > 1.0 {
                long && (self.in_flight as f64 >= 1.25 * bdp || self.lost_round)
            } else if g < 1.0 {
                long || (self.in_flight as f64) < bdp
            } else {
                long
            };
            if next {
                self.phase = (self.phase + 1) % 8;
                self.phase_at = now;
                self.lost_round = false;
            }
        }
        if now - self.min_at > Duration::from_secs(10) && self.mode >= 1 && self.probe.is_none() {
            self.probe = Some(now + Duration::from_millis(200) + self.min);
            self.mode = 3;
            self.min = rtt;
        }
        if let Some(p) = self.probe
            && now >= p
        {
            self.probe = None;
            self.min_at = now;
            self.mode = 2;
            self.phase = 2 + (self.round as usize % 6);
            self.phase_at = now;
        }
        let target = if self.mode == 0 {
            self.target_cwnd + bytes as f64
        } else {
            (2.0 * bdp + 3.0 * PACKET as f64).min(self.target_cwnd + bytes as f64)
        };
        self.target_cwnd = target.max(4.0 * PACKET as f64);
    }
    fn window(&self) -> u64 {
        if self.mode == 3 { 4 * PACKET } else { self.target_cwnd as u64 }
    }
    fn pace(&self, s: Duration) -> Option<f64> {
        let r = self.rate();
        Some(if r == 0.0 {
            self.target_cwnd * 2.89 / s.as_secs_f64()
        } else {
            r * self.gain() * 0.99
        })
    }
}
