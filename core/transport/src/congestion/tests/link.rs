//! A seeded simulation of a link with several flows, one tail-drop queue and random loss.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

pub(super) const PACKET: u64 = 1_500;
/// `PACKET` as a float, for rates and windows.
const SIZE: f64 = 1_500.0;
/// `quinn-proto`'s pacer allows a burst of this many seconds of data.
const BURST_SECONDS: f64 = 0.8 * 0.002;

#[expect(clippy::disallowed_methods, reason = "a starting point; only differences count")]
pub(super) fn some_time() -> Instant {
    Instant::now()
}

/// A flow's congestion controller: it receives packet events and provides the window and the pacing
/// rate.
pub(super) trait Sender {
    /// A handshake has just measured the round trip.
    fn shake_hands(&mut self, _now: Instant, _round_trip: Duration) {}
    fn sent(&mut self, now: Instant, bytes: u64);
    fn acked(&mut self, now: Instant, sent: Instant, bytes: u64, in_flight: u64);
    fn lost(&mut self, now: Instant, sent: Instant, bytes: u64);
    fn window(&self) -> u64;
    /// The pacing rate in bytes per second. `None` sends as soon as the window allows.
    fn pace(&self, smoothed: Duration) -> Option<f64>;
}

#[derive(Clone, Copy)]
pub(super) struct Link {
    pub(super) mbit: f64,
    pub(super) round_trip: Duration,
    pub(super) queue_bytes: f64,
    /// A policer has a token bucket of `queue_bytes` instead of a queue, and delays nothing.
    pub(super) is_policer: bool,
    pub(super) loss: f64,
    /// The maximum delay of the senders' timers.
    pub(super) late: Duration,
}

struct Packet {
    number: u64,
    sent: Instant,
    /// When its acknowledgement arrives; `None` if it was lost.
    acked: Option<Instant>,
}

struct Flow {
    sender: Box<dyn Sender>,
    flying: VecDeque<Packet>,
    in_flight: u64,
    next_number: u64,
    next_send: Instant,
    smoothed: Duration,
    delivered: u64,
    tokens: f64,
    tokens_at: Instant,
}

#[derive(Clone, Copy)]
enum Step {
    Send,
    /// An acknowledgement arrives, or everything in flight is lost and a timeout passes.
    Acknowledge,
}

pub(super) struct World {
    link: Link,
    now: Instant,
    pub(super) start: Instant,
    /// The time at which the queue becomes empty.
    free_at: Instant,
    random: u64,
    flows: Vec<Flow>,
    waited: Duration,
    queued: u32,
    /// Packets that found the queue full.
    pub(super) dropped: u32,
}

impl World {
    pub(super) fn new(link: Link, seed: u64) -> Self {
        let start = some_time();
        Self {
            link,
            now: start,
            start,
            free_at: start,
            random: seed | 1,
            flows: Vec::new(),
            waited: Duration::ZERO,
            queued: 0,
            dropped: 0,
        }
    }

    pub(super) fn add(&mut self, mut sender: Box<dyn Sender>, after: Duration) {
        let starts = self.start + after;
        sender.shake_hands(starts, self.link.round_trip);
        self.flows.push(Flow {
            sender,
            flying: VecDeque::new(),
            in_flight: 0,
            next_number: 0,
            next_send: starts,
            smoothed: self.link.round_trip,
            delivered: 0,
            tokens: 0.0,
            tokens_at: starts,
        });
    }

    /// Applies to the packets that are sent from now on.
    pub(super) fn reroute(&mut self, round_trip: Duration) {
        self.link.round_trip = round_trip;
    }

    pub(super) fn set_rate(&mut self, mbit: f64) {
        self.link.mbit = mbit;
    }

    /// Resets the statistics to start a measurement.
    pub(super) fn mark(&mut self) {
        self.flows.iter_mut().for_each(|flow| flow.delivered = 0);
        (self.waited, self.queued) = (Duration::ZERO, 0);
    }

    pub(super) fn run(&mut self, time: Duration) {
        let end = self.now + time;
        loop {
            let steps = self.flows.iter().enumerate();
            let steps = steps.flat_map(|(index, flow)| {
                flow.next_steps(self.now).map(move |(at, step)| (at, index, step))
            });
            let next = steps.min_by_key(|(at, index, _)| (*at, *index));
            let Some((at, index, step)) = next.filter(|(at, ..)| *at < end) else {
                self.now = end;
                return;
            };
            self.now = at;
            match step {
                Step::Send => self.send(index),
                Step::Acknowledge => self.flows[index].acknowledge(at),
            }
        }
    }

    fn draw(&mut self) -> f64 {
        self.random ^= self.random << 13;
        self.random ^= self.random >> 7;
        self.random ^= self.random << 17;
        (self.random >> 11) as f64 / (1u64 << 53) as f64
    }

    fn send(&mut self, index: usize) {
        let now = self.now;
        let late = self.link.late.mul_f64(self.draw());
        if !self.flows[index].may_send(now, late) {
            return;
        }
        let bytes_per_second = self.link.mbit * 1e6 / 8.0;
        let is_lost = self.draw() < self.link.loss;
        let wait = self.free_at.saturating_duration_since(now);
        let has_room = wait.as_secs_f64() * bytes_per_second + SIZE <= self.link.queue_bytes;
        let acked = (!is_lost && has_room).then(|| {
            self.free_at = self.free_at.max(now) + Duration::from_secs_f64(SIZE / bytes_per_second);
            if self.link.is_policer {
                return now + self.link.round_trip;
            }
            self.waited += wait;
            self.queued += 1;
            self.free_at + self.link.round_trip
        });
        self.dropped += u32::from(!has_room);
        self.flows[index].send(now, acked);
    }

    pub(super) fn mbit(&self, flow: usize, over: Duration) -> f64 {
        self.flows[flow].delivered as f64 * 8.0 / over.as_secs_f64() / 1e6
    }

    pub(super) fn delay_ms(&self) -> f64 {
        self.waited.as_secs_f64() * 1e3 / f64::from(self.queued.max(1))
    }
}

impl Flow {
    fn next_steps(&self, now: Instant) -> impl Iterator<Item = (Instant, Step)> + use<> {
        let arrives = self.flying.iter().find_map(|packet| packet.acked);
        let times_out = self.flying.front().map(|packet| packet.sent + self.smoothed * 3);
        let acknowledges = arrives.or(times_out).map(|at| (at.max(now), Step::Acknowledge));
        let has_window = self.in_flight + PACKET <= self.sender.window();
        let sends = has_window.then(|| (self.next_send.max(now), Step::Send));
        acknowledges.into_iter().chain(sends)
    }

    /// Takes one packet's worth of pacing tokens, or schedules the next attempt.
    fn may_send(&mut self, now: Instant, late: Duration) -> bool {
        let Some(rate) = self.sender.pace(self.smoothed) else { return true };
        let burst = (rate * BURST_SECONDS).clamp(10.0 * SIZE, 256.0 * SIZE);
        let gained = rate * now.saturating_duration_since(self.tokens_at).as_secs_f64();
        (self.tokens, self.tokens_at) = ((self.tokens + gained).min(burst), now);
        if self.tokens < SIZE {
            self.next_send = now + Duration::from_secs_f64((burst - self.tokens) / rate) + late;
            return false;
        }
        self.tokens -= SIZE;
        true
    }

    fn send(&mut self, now: Instant, acked: Option<Instant>) {
        self.flying.push_back(Packet { number: self.next_number, sent: now, acked });
        self.next_number += 1;
        self.in_flight += PACKET;
        self.sender.sent(now, PACKET);
    }

    fn acknowledge(&mut self, now: Instant) {
        let Some(index) = self.flying.iter().position(|packet| packet.acked.is_some()) else {
            while self.lose_first(now, u64::MAX) {}
            return;
        };
        let packet = self.flying.remove(index).expect("it was found there");
        self.in_flight -= PACKET;
        self.delivered += PACKET;
        self.smoothed = (self.smoothed * 7 + (now - packet.sent)) / 8;
        // A packet counts as lost once a packet sent three or more later is acknowledged.
        while packet.number >= 3 && self.lose_first(now, packet.number - 3) {}
        self.sender.acked(now, packet.sent, PACKET, self.in_flight);
    }

    /// Declares the first packet in flight lost if its number is at most `last`.
    fn lose_first(&mut self, now: Instant, last: u64) -> bool {
        let Some(lost) = self.flying.pop_front_if(|packet| packet.number <= last) else {
            return false;
        };
        self.in_flight -= PACKET;
        self.sender.lost(now, lost.sent, PACKET);
        true
    }
}
