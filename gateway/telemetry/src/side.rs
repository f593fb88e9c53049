//! Which of a call's two gateways makes a record.

use prometheus_client::encoding::EncodeLabelValue;

/// The gateway's role in a flow.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, EncodeLabelValue)]
pub enum Side {
    /// Outbound: the source gateway, to which the caller connected.
    Near,
    /// Inbound: the gateway that connected to the endpoint, usually for a caller in another
    /// cluster.
    Far,
}

impl Side {
    pub const BOTH: [Self; 2] = [Self::Near, Self::Far];

    /// The name in the access log and in spans.
    pub fn label(self) -> &'static str {
        match self {
            Self::Near => "near",
            Self::Far => "far",
        }
    }
}
