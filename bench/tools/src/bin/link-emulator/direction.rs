//! One direction of the link: random loss, a drop-tail queue, the rate limit, then the delay.

use std::collections::VecDeque;
use std::fs::File;
use std::io::{Read, Write};
use std::time::Instant;

use rialto_bench_tools::random::Random;

use crate::conditions::Conditions;

/// Packets that one call moves at most, so that neither direction starves the other.
const BATCH: usize = 64;

#[derive(Default)]
struct Counters {
    packets: u64,
    bytes: u64,
    lost: u64,
    tail_drops: u64,
}

pub struct Direction<'a> {
    source: &'a File,
    destination: &'a File,
    /// When each queued packet has been transmitted, and its length.
    queue: VecDeque<(Instant, usize)>,
    queued_bytes: usize,
    queue_limit: usize,
    /// When the last queued packet has been transmitted.
    busy_until: Instant,
    /// All accepted packets, with their times of arrival.
    in_flight: VecDeque<(Instant, Vec<u8>)>,
    spare_packets: Vec<Vec<u8>>,
    buffer: Vec<u8>,
    counters: Counters,
}

impl<'a> Direction<'a> {
    pub fn new(source: &'a File, destination: &'a File, queue_limit: usize) -> Self {
        Self {
            source,
            destination,
            queue: VecDeque::new(),
            queued_bytes: 0,
            queue_limit,
            busy_until: Instant::now(),
            in_flight: VecDeque::new(),
            spare_packets: Vec::new(),
            buffer: vec![0; 64 * 1024],
            counters: Counters::default(),
        }
    }

    pub fn next_arrival(&self) -> Option<Instant> {
        self.in_flight.front().map(|(arrival, _)| *arrival)
    }

    /// Writes the packets that are due and returns their number.
    pub fn deliver(&mut self) -> usize {
        let now = Instant::now();
        while let Some((_, length)) = self.queue.pop_front_if(|(sent, _)| *sent <= now) {
            self.queued_bytes -= length;
        }
        for count in 0..BATCH {
            let Some((_, packet)) = self.in_flight.pop_front_if(|(due, _)| *due <= now) else {
                return count;
            };
            // A packet that the device refuses is lost, as on a real link.
            let _ = self.destination.write(&packet);
            self.spare_packets.push(packet);
        }
        BATCH
    }

    /// Reads the packets that are waiting and returns their number.
    pub fn accept(&mut self, conditions: &Conditions, random: &mut Random) -> usize {
        for count in 0..BATCH {
            let Ok(length @ 1..) = self.source.read(&mut self.buffer) else { return count };
            if conditions.loses_packet(random) {
                self.counters.lost += 1;
            } else if self.queued_bytes + length > self.queue_limit {
                self.counters.tail_drops += 1;
            } else {
                self.enqueue(length, conditions);
            }
        }
        BATCH
    }

    fn enqueue(&mut self, length: usize, conditions: &Conditions) {
        self.busy_until =
            self.busy_until.max(Instant::now()) + conditions.transmission_time(length);
        self.queue.push_back((self.busy_until, length));
        self.queued_bytes += length;
        self.counters.packets += 1;
        self.counters.bytes += length as u64;
        let mut packet = self.spare_packets.pop().unwrap_or_default();
        packet.clear();
        packet.extend_from_slice(&self.buffer[..length]);
        self.in_flight.push_back((self.busy_until + conditions.delay(), packet));
    }

    pub fn counters_json(&self) -> String {
        let Counters { packets, bytes, lost, tail_drops } = self.counters;
        format!(r#"{{"pkts":{packets},"bytes":{bytes},"lost":{lost},"tail_drop":{tail_drops}}}"#)
    }
}
