//! The state of a UDP flow: its idle timeout, byte counts and datagrams to replay.

use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use rialto_routing::admission::rate::bytes::DatagramLimiter;
use tokio::time::Instant;

use crate::traffic::TrafficCounter;
use crate::{limits, observe};

#[derive(Debug)]
pub(super) struct UdpFlowState {
    requests: u64,
    responses: u64,
    last_active: Instant,
    /// The traffic counter for the current target. `None` at the destination gateway.
    pub(super) counter: Option<Rc<TrafficCounter>>,
    pub(super) bytes: observe::ByteCounts,
    pub(super) limiter: DatagramLimiter,
    /// The last batch sent, until a response arrives. It is replayed to the next target on
    /// failover.
    pub(super) replay: Vec<Bytes>,
    /// Whether the current target has responded.
    pub(super) has_responded: bool,
}

impl UdpFlowState {
    pub(super) fn new() -> Self {
        Self {
            requests: 0,
            responses: 0,
            last_active: Instant::now(),
            counter: None,
            bytes: observe::ByteCounts::default(),
            limiter: DatagramLimiter::default(),
            replay: Vec::new(),
            has_responded: false,
        }
    }

    /// Counts datagrams from the client and moves them into `replay`.
    pub(super) fn record_requests(&mut self, datagrams: &mut Vec<Bytes>) {
        let bytes = self.touch(datagrams);
        self.requests += datagrams.len() as u64;
        self.bytes.from_client += bytes;
        if let Some(counter) = &self.counter {
            counter.add_bytes(bytes, 0);
        }
        std::mem::swap(&mut self.replay, datagrams);
        datagrams.clear();
    }

    pub(super) fn record_responses(&mut self, datagrams: &[Bytes]) {
        let bytes = self.touch(datagrams);
        self.responses += datagrams.len() as u64;
        self.bytes.to_client += bytes;
        if let Some(counter) = &self.counter {
            counter.add_bytes(0, bytes);
        }
        self.has_responded = true;
        self.replay.clear();
    }

    fn touch(&mut self, datagrams: &[Bytes]) -> u64 {
        self.last_active = Instant::now();
        datagrams.iter().map(|datagram| datagram.len() as u64).sum()
    }

    pub(super) fn last_active(&self) -> Instant {
        self.last_active
    }

    pub(super) fn is_idle(&self) -> bool {
        self.last_active.elapsed() >= limits::UDP_ACTIVE_TIME
    }

    /// When the flow expires unless there is more traffic.
    pub(super) fn expires_at(&self) -> Instant {
        self.last_active + idle_timeout(self.requests, self.responses)
    }
}

fn idle_timeout(requests: u64, responses: u64) -> Duration {
    match (requests, responses) {
        (_, 0) => limits::UDP_UNANSWERED_IDLE,
        (0 | 1, _) => limits::UDP_EXCHANGE_IDLE,
        (_, _) => limits::UDP_IDLE,
    }
}

#[cfg(test)]
mod tests;
