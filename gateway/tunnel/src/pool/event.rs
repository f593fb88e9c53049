//! The events and errors that the pool reports.

use std::net::SocketAddr;
use std::time::Duration;

use rialto_routing::choose::PeerId;
use rialto_types::format::Format;
use rialto_types::id::SpiffeId;

use crate::quic::DialError;
use crate::{ConnectionId, ConnectionLost, RecvStream, SendStream, message};

/// An event on the pool's connections. It is delivered synchronously, so the handler must not
/// block.
#[derive(Debug)]
pub enum PoolEvent {
    Up {
        peer: PeerId,
        connection: ConnectionId,
        dialled: bool,
        /// The newest format that the peer can read.
        format: Format,
    },
    Down {
        peer: PeerId,
        connection: ConnectionId,
        reason: ConnectionLost,
    },
    /// The worker has begun to use a connection of another worker.
    Borrowed {
        peer: PeerId,
    },
    /// Such a connection has closed, or was retired.
    BorrowedLost {
        peer: PeerId,
    },
    DialFailed {
        peer: PeerId,
        reason: Error,
    },
    /// An incoming connection was rejected.
    Refused {
        address: SocketAddr,
        reason: Error,
    },
    /// The peer opened a flow.
    Stream {
        peer: PeerId,
        send: SendStream,
        recv: RecvStream,
    },
    /// [`super::TunnelPool::report_of`] has a new result.
    Report {
        peer: PeerId,
    },
    /// Some connection's reply is overdue, or was at the last check. Idle times have changed.
    Overdue,
    Draining {
        peer: PeerId,
    },
}

/// Why a connection could not be established, or was rejected.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("cannot dial")]
    Dial(#[source] DialError),
    #[error("no handshake within {} ms", .0.as_millis())]
    TimedOut(Duration),
    #[error("handshake failed")]
    Handshake(#[source] ConnectionLost),
    #[error("peer's certificate is refused: {0}")]
    Identity(IdentityError),
    #[error("peer is `{found}`, but `{expected}` was dialled; check its address")]
    WrongPeer { expected: PeerId, found: PeerId },
    #[error("cannot exchange hello messages with the peer")]
    Hello(#[source] message::Error),
    #[error("peer's first message is not a hello")]
    NoHello,
    #[error("peer already has {0} connections")]
    TooMany(usize),
    #[error("too many handshakes are in progress")]
    TooManyHandshakes,
    #[error("gateway `{relay}` does not relay the connection: {reason}")]
    Relay { relay: PeerId, reason: String },
}

impl Error {
    /// Whether a gateway that responds late gets this error, as its peer gives up and dials again.
    pub fn may_be_delay(&self) -> bool {
        matches!(
            self,
            Self::TimedOut(_) | Self::Handshake(_) | Self::Hello(_) | Self::TooManyHandshakes
        )
    }

    /// The value of the `reason` label in metrics.
    pub fn label(&self) -> &'static str {
        match self {
            Self::Dial(_) => "dial",
            Self::TimedOut(_) => "timed_out",
            Self::Handshake(_) => "handshake",
            Self::Identity(_) => "identity",
            Self::WrongPeer { .. } => "other_peer",
            Self::Hello(_) | Self::NoHello => "greeting",
            Self::TooMany(_) => "too_many_connections",
            Self::TooManyHandshakes => "too_many_handshakes",
            Self::Relay { .. } => "relay",
        }
    }
}

#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    #[error("no connection to gateway `{0}` can take a flow")]
    NotConnected(PeerId),
    #[error("the connection to gateway `{peer}` was lost")]
    Lost {
        peer: PeerId,
        #[source]
        source: ConnectionLost,
    },
}

/// Why a certificate chain does not identify a peer gateway.
#[derive(Debug, thiserror::Error)]
pub enum IdentityError {
    #[error("the gateway is starting or stopping")]
    NotRunning,
    #[error("{0}")]
    Invalid(rialto_wire::identity::peer::Error),
    #[error("`{0}` is not a gateway")]
    NotGateway(SpiffeId),
    #[error("`{0}` is a gateway of the local cluster")]
    Local(SpiffeId),
    #[error("the certificate of `{0}` expired, and the gateway is not in the snapshot")]
    Expired(SpiffeId),
    #[error("`{0}` belongs to a cluster that is not in the snapshot")]
    UnknownCluster(SpiffeId),
}
