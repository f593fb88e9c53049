//! Which transport a tunnel between two gateways uses, and why.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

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
    /// TCP got no response: an older gateway, or a firewall.
    TcpBlocked,
    /// A reason that only newer gateways know.
    #[serde(other)]
    Other,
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
            Self::TcpBlocked => "tcp blocked",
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
