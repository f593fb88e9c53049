//! The flow control windows of a QUIC connection. `credit` resizes them.

use std::time::Duration;

use bytes::BytesMut;
use quinn_proto::{Dir, StreamId};
use rialto_gateway_io::memory::{MemoryBudget, Reservation};
use rialto_transport::memory::MemoryUsage;

use crate::credit::{FlowControl, TunnelVersion};
use crate::limits;

/// Which of each side's unidirectional streams carries credit.
pub(super) const CREDIT_STREAM_INDEX: u64 = 0;

#[derive(Debug)]
pub(super) struct QuicWindows {
    pub(super) flow_control: FlowControl,
    pub(super) budget: MemoryBudget,
    /// Only in version 2.
    pub(super) credit_stream: Option<CreditStream>,
    /// The current limit on unacknowledged bytes, and its configured minimum.
    pub(super) send_window: u64,
    pub(super) send_window_min: u64,
    /// QUIC's own receive window of each stream.
    pub(super) stream_window: u32,
    /// Only in version 1.
    pub(super) v1_window: QuicV1Window,
}

#[derive(Debug)]
pub(super) struct CreditStream {
    pub(super) id: StreamId,
    pub(super) unsent: Vec<u8>,
    /// Holds less than one record between reads.
    pub(super) received: BytesMut,
}

/// What the budget adds to the connection's receive window.
#[derive(Debug)]
pub(super) struct QuicV1Window {
    pub(super) reservation: Reservation,
    /// Bytes of UDP received until the last tick.
    pub(super) received: u64,
    pub(super) is_undersized: bool,
}

impl QuicWindows {
    pub(super) fn new(budget: &MemoryBudget, send_window: u64, stream_window: u32) -> Self {
        Self {
            flow_control: FlowControl::new(TunnelVersion::V1, budget),
            budget: budget.clone(),
            credit_stream: None,
            send_window,
            send_window_min: send_window,
            stream_window,
            v1_window: QuicV1Window {
                reservation: budget.reserve(0),
                received: 0,
                is_undersized: false,
            },
        }
    }

    pub(super) fn has_credit_stream(&self) -> bool {
        self.credit_stream.is_some()
    }

    pub(super) fn is_credit_stream(&self, id: StreamId) -> bool {
        self.has_credit_stream() && id.dir() == Dir::Uni && id.index() == CREDIT_STREAM_INDEX
    }
}

/// On a long path, the sender must buffer what is in flight and what may need retransmission.
pub(super) fn send_window(
    round_trip: Duration,
    congestion_window: u64,
    minimum: u64,
    usage: MemoryUsage,
) -> u64 {
    if round_trip < limits::TUNNEL_SHORT_PATH {
        return minimum;
    }
    let share = usage.send_window_limit() as u64;
    let wanted = congestion_window.saturating_mul(limits::TUNNEL_SEND_WINDOW_FLIGHTS);
    wanted.min(share).min(limits::TUNNEL_SEND_WINDOW_BYTES_MAX).max(minimum)
}

#[cfg(test)]
mod tests;
