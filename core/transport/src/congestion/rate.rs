//! Estimates the delivery rate as the maximum over recent rounds.

use std::collections::VecDeque;
use std::time::Instant;

use crate::limits;

/// Rounds in the maximum filter: longer than the time between bandwidth probes.
const ROUNDS: usize = 10;

/// Each sample is the bytes delivered between sending a packet and its acknowledgement, divided by
/// the longer of the send and the acknowledgement interval. Delayed acknowledgements that arrive
/// together therefore cannot inflate the rate.
#[derive(Debug, Clone)]
pub(super) struct DeliveryRate {
    delivered: f64,
    delivered_at: Instant,
    /// Send time of the latest acknowledged packet.
    delivered_sent: Instant,
    records: VecDeque<SendRecord>,
    /// The latest send time among the packets of the current acknowledgement.
    newest: Option<Instant>,
    round_maxima: [f64; ROUNDS],
    round: usize,
}

/// The delivery state at the time when packets were sent.
#[derive(Debug, Clone, Copy)]
struct SendRecord {
    at: Instant,
    delivered: f64,
    delivered_at: Instant,
    delivered_sent: Instant,
}

impl DeliveryRate {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            delivered: 0.0,
            delivered_at: now,
            delivered_sent: now,
            records: VecDeque::new(),
            newest: None,
            round_maxima: [0.0; ROUNDS],
            round: 0,
        }
    }

    /// Bytes per second; 0 before the first sample.
    pub(super) fn max_rate(&self) -> f64 {
        self.round_maxima.iter().copied().fold(0.0, f64::max)
    }

    pub(super) fn on_sent(&mut self, now: Instant) {
        if self.records.back().is_some_and(|last| last.at == now) {
            return;
        }
        if self.records.is_empty() {
            // Time in which the sender was idle must not lower the rate.
            self.delivered_at = now;
            self.delivered_sent = now;
        }
        if self.records.len() >= limits::CONGESTION_SEND_RECORDS_MAX {
            self.records.pop_front();
        }
        self.records.push_back(SendRecord {
            at: now,
            delivered: self.delivered,
            delivered_at: self.delivered_at,
            delivered_sent: self.delivered_sent,
        });
    }

    pub(super) fn on_acked(&mut self, bytes: f64, sent: Instant) {
        self.delivered += bytes;
        self.newest = Some(self.newest.map_or(sent, |newest| newest.max(sent)));
    }

    /// Takes a rate sample and returns the send time of the newest acknowledged packet.
    pub(super) fn on_acks_end(&mut self, now: Instant) -> Option<Instant> {
        let newest = self.newest.take()?;
        let mut record = None;
        while self.records.front().is_some_and(|first| first.at <= newest) {
            record = self.records.pop_front();
        }
        if let Some(record) = record {
            let acked_in = now.saturating_duration_since(record.delivered_at);
            let sent_in = record.at.saturating_duration_since(record.delivered_sent);
            let time = acked_in.max(sent_in).as_secs_f64();
            if time > 0.0 {
                let rate = (self.delivered - record.delivered) / time;
                self.round_maxima[self.round] = self.round_maxima[self.round].max(rate);
            }
        }
        self.delivered_at = now;
        self.delivered_sent = newest;
        Some(newest)
    }

    pub(super) fn end_round(&mut self) {
        self.round = (self.round + 1) % ROUNDS;
        self.round_maxima[self.round] = 0.0;
    }

    pub(super) fn reset(&mut self) {
        self.round_maxima = [0.0; ROUNDS];
    }
}
