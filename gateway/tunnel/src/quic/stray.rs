//! Counts datagrams on the tunnel port that belong to no connection and cannot open one. QUIC drops
//! them silently. They are classified by their unencrypted header fields (RFC 8999).

use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};

use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric as _};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::ConstCounter;
use quinn_proto::{ConnectionId, ConnectionIdGenerator};
use rialto_wire::limits::TUNNEL_PROBE_VERSION;

use super::steer::{Steering, WorkerIdGenerator};

/// RFC 9000 15: the one version that gateways speak.
pub(super) const VERSION: u32 = 1;

/// RFC 9000 14.1: the smallest datagram that may open a connection.
const FIRST_DATAGRAM_BYTES: usize = 1_200;

/// RFC 9000 17.2: a long header up to its connection ID.
const LONG_HEADER_BYTES: usize = 6;

/// Why a datagram belongs to no connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum StrayReason {
    NotQuic,
    /// A version of QUIC that gateways do not speak.
    Version,
    /// For a connection that is unknown or already closed.
    UnknownConnection,
    /// An Initial packet below the minimum size. Responding to it would allow amplification.
    ShortInitial,
}

impl StrayReason {
    const ALL: [Self; 4] =
        [Self::NotQuic, Self::Version, Self::UnknownConnection, Self::ShortInitial];

    fn label(self) -> &'static str {
        match self {
            Self::NotQuic => "not_quic",
            Self::Version => "version",
            Self::UnknownConnection => "unknown_connection",
            Self::ShortInitial => "short_initial",
        }
    }
}

/// The `stray_datagrams` counters, by reason.
#[derive(Debug, Default)]
pub struct StrayDatagrams([AtomicU64; StrayReason::ALL.len()]);

impl StrayDatagrams {
    fn count(&self, reason: StrayReason) {
        self.0[reason as usize].fetch_add(1, Ordering::Relaxed);
    }

    /// Counts a datagram that no connection accepted, unless it can open one.
    pub(super) fn count_unrouted(&self, datagram: &[u8], ids: ConnectionIdKey) {
        let is_short = datagram.first().is_some_and(|first| first & 0xc0 == 0x40);
        let reason = match classify(datagram, &ids.generator()) {
            // The ID is valid for this endpoint, but the connection is gone.
            None if is_short => Some(StrayReason::UnknownConnection),
            None if datagram.is_empty() => Some(StrayReason::NotQuic),
            reason => reason,
        };
        if let Some(reason) = reason {
            self.count(reason);
        }
    }
}

impl Collector for StrayDatagrams {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let help = "datagrams on the tunnel port that belong to no connection and cannot open one";
        let mut metric =
            encoder.encode_descriptor("stray_datagrams", help, None, MetricType::Counter)?;
        for reason in StrayReason::ALL {
            let count = self.0[reason as usize].load(Ordering::Relaxed);
            let labels = [("reason", reason.label())];
            ConstCounter::new(count).encode(metric.encode_family(&labels)?)?;
        }
        Ok(())
    }
}

/// The parameters from which an endpoint generates and validates its connection IDs.
#[derive(Debug, Clone, Copy)]
pub(super) struct ConnectionIdKey {
    key: u64,
    steering: Steering,
}

impl ConnectionIdKey {
    pub(super) fn new(key: u64) -> Self {
        Self { key, steering: Steering::single(0) }
    }

    pub(super) fn for_worker(self, steering: Steering) -> Self {
        Self { steering, ..self }
    }

    pub(super) fn generator(self) -> WorkerIdGenerator {
        WorkerIdGenerator::new(self.key, self.steering)
    }
}

/// Why the datagram is a stray. `None` if it belongs to a connection or can open one.
fn classify(datagram: &[u8], ids: &dyn ConnectionIdGenerator) -> Option<StrayReason> {
    let is_own =
        |id: &[u8]| id.len() == ids.cid_len() && ids.validate(&ConnectionId::new(id)).is_ok();
    let (&first, rest) = datagram.split_first()?;
    // Both headers have the fixed bit; gateways do not grease it (RFC 9287).
    if first & 0x40 == 0 {
        return Some(StrayReason::NotQuic);
    }
    // RFC 9000 17.3: the connection ID follows at once, of the length that this endpoint chose.
    if first & 0x80 == 0 {
        let id = rest.get(..ids.cid_len());
        return id.map_or(Some(StrayReason::NotQuic), |id| {
            (!is_own(id)).then_some(StrayReason::UnknownConnection)
        });
    }
    let Some((header, rest)) = datagram.split_at_checked(LONG_HEADER_BYTES) else {
        return Some(StrayReason::NotQuic);
    };
    if header[1..5] != VERSION.to_be_bytes() {
        return (header[1..5] != TUNNEL_PROBE_VERSION.to_be_bytes())
            .then_some(StrayReason::Version);
    }
    let Some(id) = rest.get(..usize::from(header[5])) else {
        return Some(StrayReason::NotQuic);
    };
    let is_initial = first & 0x30 == 0;
    match is_own(id) {
        true => None,
        false if !is_initial => Some(StrayReason::UnknownConnection),
        false if datagram.len() < FIRST_DATAGRAM_BYTES => Some(StrayReason::ShortInitial),
        false => None,
    }
}

#[cfg(test)]
mod tests;
