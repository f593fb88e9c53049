//! Decides when to read the socket at intervals, so that datagrams are received in batches.
//!
//! A long path delivers datagrams one at a time, and each costs a wake-up, a system call and an
//! acknowledgement, which the peer must process in turn. At thousands per second, the driver stops
//! waiting for datagrams and polls for them, as the kernel does with a busy network card.

use std::time::{Duration, Instant};

use crate::limits;

#[derive(Debug)]
pub(super) struct ReceiveBatching {
    /// Datagrams that the socket's buffer holds.
    capacity: usize,
    /// What has been received since `since`.
    since: Instant,
    datagrams: u32,
    shortest_round_trip: Duration,
    /// `None` while every datagram is read when it arrives.
    interval: Option<Duration>,
    /// When the first read began that has not yet emptied the socket.
    reading_since: Option<Instant>,
    next_read: Instant,
}

impl ReceiveBatching {
    pub(super) fn new(capacity: usize, now: Instant) -> Self {
        Self {
            capacity,
            since: now,
            datagrams: 0,
            shortest_round_trip: Duration::MAX,
            interval: None,
            reading_since: None,
            next_read: now,
        }
    }

    /// Counts a datagram received on a connection with this RTT.
    pub(super) fn record_datagram(&mut self, round_trip: Duration) {
        self.datagrams = self.datagrams.saturating_add(1);
        self.shortest_round_trip = self.shortest_round_trip.min(round_trip);
    }

    /// Called after reads that began at `started`.
    pub(super) fn handle_read(&mut self, started: Instant, is_empty: bool) {
        let started = self.reading_since.take().unwrap_or(started);
        if !is_empty {
            self.reading_since = Some(started);
            return;
        }
        let elapsed = started.saturating_duration_since(self.since);
        if elapsed >= limits::TUNNEL_BATCH_WINDOW {
            self.interval = self.interval_for(f64::from(self.datagrams) / elapsed.as_secs_f64());
            (self.since, self.datagrams, self.shortest_round_trip) = (started, 0, Duration::MAX);
        }
        self.next_read = started + self.interval.unwrap_or_default();
    }

    fn interval_for(&self, datagrams_per_second: f64) -> Option<Duration> {
        if datagrams_per_second < limits::TUNNEL_BATCH_RATE
            || self.shortest_round_trip < limits::TUNNEL_SHORT_PATH
        {
            return None;
        }
        let fill_time = Duration::from_secs_f64(self.capacity as f64 / limits::TUNNEL_BURST_RATE);
        let of_path = self.shortest_round_trip / limits::TUNNEL_BATCH_ROUND_TRIP_DIVISOR;
        Some(of_path.min(fill_time).min(limits::TUNNEL_BATCH_INTERVAL_MAX))
    }

    /// When to read next, if the socket is read at intervals.
    pub(super) fn next_read(&self) -> Option<Instant> {
        self.interval.map(|_| self.next_read)
    }
}

#[cfg(test)]
mod tests;
