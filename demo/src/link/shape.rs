//! Shapes one direction of a link: delay, loss, rate and a bounded queue. It uses no clock or
//! socket.
//!
//! ```text
//! handle_packet(packet, now) -> [loss] -> [rate, drop-tail queue] -> [delay line] ->
//! poll_packet(now)
//! ```
//!
//! Like a real link, it keeps packets in order even if its shape changes while they are in flight.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

use crate::limits;

/// What a link does to packets, in one direction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Shape {
    /// One way: half of what `ping` shows.
    pub(crate) delay: Duration,
    pub(crate) loss_ppm: u32,
    /// No limit if absent.
    pub(crate) rate_bits_per_second: Option<u64>,
    pub(crate) udp: Udp,
}

impl Default for Shape {
    fn default() -> Self {
        let delay = limits::LINK_DELAY;
        Self { delay, loss_ppm: 0, rate_bits_per_second: None, udp: Udp::Passes }
    }
}

/// Whether a link drops all UDP packets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, clap::ValueEnum)]
pub(crate) enum Udp {
    Passes,
    Dropped,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Counters {
    pub(crate) packets: u64,
    pub(crate) bytes: u64,
    /// Dropped on purpose: by random loss, or because UDP is blocked.
    pub(crate) lost: u64,
    /// Dropped because a queue was full (ours or the kernel's), or the frame was too large.
    pub(crate) overflowed: u64,
}

#[derive(Debug)]
pub(crate) struct Shaper<P> {
    shape: Shape,
    random: u64,
    /// Until when the packets accepted so far occupy the wire.
    wire_free_at: Instant,
    waiting_for_wire: VecDeque<(Instant, usize)>,
    waiting_bytes: usize,
    in_flight: VecDeque<(Instant, P)>,
    in_flight_bytes: usize,
    counters: Counters,
}

impl<P: AsRef<[u8]>> Shaper<P> {
    pub(crate) fn new(shape: Shape, seed: u64, now: Instant) -> Self {
        Self {
            shape,
            random: seed,
            wire_free_at: now,
            waiting_for_wire: VecDeque::new(),
            waiting_bytes: 0,
            in_flight: VecDeque::new(),
            in_flight_bytes: 0,
            counters: Counters::default(),
        }
    }

    pub(crate) fn reshape(&mut self, shape: Shape) {
        self.shape = shape;
    }

    pub(crate) fn shape(&self) -> Shape {
        self.shape
    }

    pub(crate) fn counters(&self) -> Counters {
        self.counters
    }

    /// Enqueues a packet, or returns it if it is dropped.
    pub(crate) fn handle_packet(&mut self, packet: P, now: Instant) -> Result<(), P> {
        let size = packet.as_ref().len();
        // Use one random number per packet, so that a seed always drops the same packets.
        if self.random_ppm() < self.shape.loss_ppm {
            self.counters.lost += 1;
            return Err(packet);
        }
        self.drain_transmitted(now);
        if self.waiting_bytes + size > limits::LINK_QUEUE_BYTES_MAX
            || self.in_flight_bytes + size > limits::LINK_IN_FLIGHT_BYTES_MAX
        {
            self.counters.overflowed += 1;
            return Err(packet);
        }
        if let Some(rate) = self.shape.rate_bits_per_second {
            let on_wire = Duration::from_nanos(size as u64 * 8 * 1_000_000_000 / rate.max(1));
            self.wire_free_at = self.wire_free_at.max(now) + on_wire;
            self.waiting_for_wire.push_back((self.wire_free_at, size));
            self.waiting_bytes += size;
        }
        let leaves_wire = self.wire_free_at.max(now);
        self.in_flight.push_back((leaves_wire + self.shape.delay, packet));
        self.in_flight_bytes += size;
        self.counters.packets += 1;
        self.counters.bytes += size as u64;
        Ok(())
    }

    /// Counts a packet that the caller dropped because of its protocol.
    pub(crate) fn count_dropped(&mut self) {
        self.counters.lost += 1;
    }

    /// Counts a packet that was too large, or that the kernel did not accept.
    pub(crate) fn count_overflow(&mut self) {
        self.counters.overflowed += 1;
    }

    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        self.in_flight.front().map(|(due, _)| *due)
    }

    /// The next packet that has reached the other end.
    pub(crate) fn poll_packet(&mut self, now: Instant) -> Option<P> {
        if self.poll_timeout()? > now {
            return None;
        }
        let (_, packet) = self.in_flight.pop_front()?;
        self.in_flight_bytes -= packet.as_ref().len();
        Some(packet)
    }

    fn drain_transmitted(&mut self, now: Instant) {
        while let Some((at, size)) = self.waiting_for_wire.front().copied()
            && at <= now
        {
            self.waiting_bytes -= size;
            self.waiting_for_wire.pop_front();
        }
    }

    /// SplitMix64 (Steele, Lea, Flood 2014), scaled to millionths.
    fn random_ppm(&mut self) -> u32 {
        self.random = self.random.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mut mixed = self.random;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        mixed ^= mixed >> 31;
        ((u128::from(mixed) * 1_000_000) >> 64) as u32
    }
}

#[cfg(test)]
mod tests;
