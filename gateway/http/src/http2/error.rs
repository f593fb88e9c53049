//! HTTP/2 error codes, and the ways in which a stream or a connection fails.

use std::{fmt, io};

/// RFC 9113 section 7. A peer may send codes that are not listed here.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ErrorCode(pub u32);

impl ErrorCode {
    pub(crate) const NO_ERROR: Self = Self(0);
    pub(crate) const PROTOCOL_ERROR: Self = Self(1);
    pub const INTERNAL_ERROR: Self = Self(2);
    pub(crate) const FLOW_CONTROL_ERROR: Self = Self(3);
    pub(crate) const STREAM_CLOSED: Self = Self(5);
    pub(crate) const FRAME_SIZE_ERROR: Self = Self(6);
    pub const REFUSED_STREAM: Self = Self(7);
    pub const CANCEL: Self = Self(8);
    pub(crate) const COMPRESSION_ERROR: Self = Self(9);
    pub const ENHANCE_YOUR_CALM: Self = Self(11);

    pub const fn because(self, detail: &'static str) -> Violation {
        Violation { code: self, detail }
    }
}

impl fmt::Display for ErrorCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const NAMES: [&str; 14] = [
            "NO_ERROR",
            "PROTOCOL_ERROR",
            "INTERNAL_ERROR",
            "FLOW_CONTROL_ERROR",
            "SETTINGS_TIMEOUT",
            "STREAM_CLOSED",
            "FRAME_SIZE_ERROR",
            "REFUSED_STREAM",
            "CANCEL",
            "COMPRESSION_ERROR",
            "CONNECT_ERROR",
            "ENHANCE_YOUR_CALM",
            "INADEQUATE_SECURITY",
            "HTTP_1_1_REQUIRED",
        ];
        match NAMES.get(self.0 as usize) {
            Some(name) => f.write_str(name),
            None => write!(f, "error code {}", self.0),
        }
    }
}

/// The peer broke a rule of the protocol, or exceeded a limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("{code}: {detail}")]
pub struct Violation {
    pub code: ErrorCode,
    pub(crate) detail: &'static str,
}

impl Violation {
    pub const fn protocol(detail: &'static str) -> Self {
        ErrorCode::PROTOCOL_ERROR.because(detail)
    }

    pub const fn flood(detail: &'static str) -> Self {
        ErrorCode::ENHANCE_YOUR_CALM.because(detail)
    }
}

/// Why a stream ended early.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum StreamFailure {
    /// A stream that a GOAWAY excludes counts as reset with REFUSED_STREAM.
    #[error("the peer reset the stream with {0}")]
    ResetByPeer(ErrorCode),
    #[error("the gateway reset the stream with {0}")]
    ResetLocally(ErrorCode),
    #[error("the HTTP/2 connection has closed")]
    ConnectionClosed,
}

impl StreamFailure {
    /// The peer did not process the request (RFC 9113 section 8.7).
    pub const REFUSED: Self = Self::ResetByPeer(ErrorCode::REFUSED_STREAM);
}

impl From<StreamFailure> for io::Error {
    fn from(failure: StreamFailure) -> Self {
        Self::new(io::ErrorKind::ConnectionReset, failure)
    }
}
