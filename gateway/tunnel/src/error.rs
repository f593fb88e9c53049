//! Errors of tunnel streams and connections, and stream reset codes.

use std::time::Duration;
use std::{fmt, io};

/// Why a stream was reset or stopped. [`Self::number`] is the wire encoding.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ResetCode {
    /// The sender cancelled or dropped the flow without an error.
    Cancelled,
    /// The TCP connection behind the sender was reset, or broke.
    Reset,
    /// The peer violated the stream protocol.
    Protocol,
    TimedOut,
    /// The gateway is stopping and the flow outlasted the drain time.
    ShuttingDown,
    /// A memory or concurrency limit was reached.
    Overloaded,
    /// A configuration change has forbidden the call.
    Revoked,
    /// An unknown code, from a newer peer.
    Other(u32),
}

impl ResetCode {
    pub fn number(self) -> u32 {
        match self {
            Self::Cancelled => 0,
            Self::Reset => 1,
            Self::Protocol => 2,
            Self::TimedOut => 3,
            Self::ShuttingDown => 4,
            Self::Overloaded => 5,
            Self::Revoked => 6,
            Self::Other(number) => number,
        }
    }

    pub fn from_number(number: u64) -> Self {
        match number {
            0 => Self::Cancelled,
            1 => Self::Reset,
            2 => Self::Protocol,
            3 => Self::TimedOut,
            4 => Self::ShuttingDown,
            5 => Self::Overloaded,
            6 => Self::Revoked,
            other => Self::Other(u32::try_from(other).unwrap_or(u32::MAX)),
        }
    }
}

impl fmt::Display for ResetCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Cancelled => f.write_str("cancelled"),
            Self::Reset => f.write_str("connection reset"),
            Self::Protocol => f.write_str("protocol error"),
            Self::TimedOut => f.write_str("timed out"),
            Self::ShuttingDown => f.write_str("shutting down"),
            Self::Overloaded => f.write_str("overloaded"),
            Self::Revoked => f.write_str("revoked"),
            Self::Other(number) => write!(f, "code {number}"),
        }
    }
}

/// Why a read or write on a stream failed.
#[derive(Debug, Clone, thiserror::Error)]
pub enum StreamError {
    #[error("peer reset the stream ({0})")]
    Reset(ResetCode),
    #[error("peer stopped reading the stream ({0})")]
    Stopped(ResetCode),
    #[error("connection to the peer was lost")]
    ConnectionLost(#[source] ConnectionLost),
    #[error("this half of the stream was already closed on this side")]
    Closed,
}

impl StreamError {
    /// Whether the peer ended the call because a configuration change forbids it.
    pub fn is_revocation(&self) -> bool {
        matches!(self, Self::Reset(ResetCode::Revoked) | Self::Stopped(ResetCode::Revoked))
    }

    /// The code with which a relay forwards this failure to its other side.
    pub fn reset_code(&self) -> ResetCode {
        match self {
            Self::Reset(code) | Self::Stopped(code) => *code,
            Self::ConnectionLost(_) => ResetCode::Reset,
            Self::Closed => ResetCode::Cancelled,
        }
    }
}

impl From<StreamError> for io::Error {
    fn from(error: StreamError) -> Self {
        let kind = match error {
            StreamError::Reset(_) | StreamError::Stopped(_) => io::ErrorKind::ConnectionReset,
            StreamError::ConnectionLost(_) => io::ErrorKind::ConnectionAborted,
            StreamError::Closed => io::ErrorKind::NotConnected,
        };
        Self::new(kind, error)
    }
}

/// Why a connection to a peer gateway ended.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ConnectionLost {
    #[error(
        "nothing was received for {} ms; check the network path and the peer's health",
        .0.as_millis()
    )]
    IdleTimeout(Duration),
    #[error("peer closed the connection: {0}")]
    ClosedByPeer(String),
    #[error("this gateway closed the connection")]
    ClosedLocally,
    #[error("the transport failed: {0}")]
    Transport(String),
}

impl ConnectionLost {
    /// The value of the `reason` label in metrics.
    pub fn label(&self) -> &'static str {
        match self {
            Self::IdleTimeout(_) => "silent",
            Self::ClosedByPeer(_) => "closed_by_peer",
            Self::ClosedLocally => "closed_here",
            Self::Transport(_) => "carrier",
        }
    }
}
