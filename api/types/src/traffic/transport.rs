//! Which transport a tunnel between two gateways uses, and why.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::id::ClusterName;

/// The transport of new flows to a gateway of another cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "Carried")]
pub struct TransportChoice {
    pub by: TunnelTransport,
    pub because: TransportReason,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "Carrier")]
pub enum TunnelTransport {
    /// QUIC, over UDP.
    Quic,
    /// Frames in TLS, over TCP.
    Tcp,
    /// A transport that only newer gateways know.
    #[serde(other)]
    Other,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "CarrierReason")]
pub enum TransportReason {
    /// Nothing has been measured yet, or the gateway has no other transport.
    Usual,
    LongPath,
    LossyPath,
    ShortPath,
    /// QUIC got no response, but TCP did.
    UdpBlocked,
    /// QUIC lost so many packets that it delivered little.
    UdpThrottled,
    /// TCP got no response: an older gateway, or a firewall.
    TcpBlocked,
    /// There is no direct connection, so TLS runs through a gateway of a third cluster.
    Relayed,
    /// A reason that only newer gateways know.
    #[serde(other)]
    Other,
}

impl TransportChoice {
    /// As a gateway reports it while it is starved of CPU: its own waits then look like delay and
    /// loss on the path.
    pub fn without_measurements(self) -> Self {
        let is_measured =
            matches!(self.because, TransportReason::LongPath | TransportReason::LossyPath);
        if is_measured { Self { because: TransportReason::Usual, ..self } } else { self }
    }
}

impl TunnelTransport {
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Quic => "quic",
            Self::Tcp => "tcp",
            Self::Other => "other",
        }
    }
}

impl TransportReason {
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Usual => "usual",
            Self::LongPath => "long path",
            Self::LossyPath => "lossy path",
            Self::ShortPath => "short path",
            Self::UdpBlocked => "udp blocked",
            Self::UdpThrottled => "udp throttled",
            Self::TcpBlocked => "tcp blocked",
            Self::Relayed => "relayed",
            Self::Other => "other",
        }
    }
}

/// As `tcp (short path)`.
impl fmt::Display for TransportChoice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.by.as_str(), self.because.as_str())
    }
}

/// As `tcp (short path)`, or `tcp (relayed by hub)`.
pub fn transport_text(choice: TransportChoice, relay: Option<&ClusterName>) -> String {
    match relay {
        Some(relay) => format!("{} (relayed by {relay})", choice.by.as_str()),
        None => choice.to_string(),
    }
}
