//! The reasons for which a gateway refuses a flow, and where each may be retried.

use std::fmt;
use std::time::Duration;

use rialto_types::error::Code;

use crate::choose;

/// Why a gateway refused a flow before delivering anything. `number` gives the wire encoding.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum RefusalCode {
    /// The stream header is malformed or incomplete.
    BadHeader,
    /// The header holds a field that this gateway is too old for.
    NotUnderstood,
    /// This cluster does not export the service, or not on that port.
    NotExported,
    /// A rule denies the caller, or no rule allows it.
    Denied,
    /// The peer may not assert this caller identity.
    BadCaller,
    NoEndpoint,
    /// Every endpoint that was tried refused the connection or timed out.
    ConnectFailed,
    /// The gateway is stopping.
    Draining,
    /// A limit of this gateway is reached, or the tunnel to it is too slow to deliver a header.
    Overloaded,
    /// The flow has passed too many gateways.
    Loop,
    AtCapacity,
    /// A rate limit of the service is exceeded.
    Limit,
    /// A rule needs a token, and the request has none.
    TokenMissing,
    /// A rule needs a token, and the request's is not valid.
    TokenInvalid,
    /// This gateway lacks a WebAssembly filter of the service.
    FilterNotLoaded,
    /// A code of a newer peer.
    Other(u16),
}

/// Where a refused call may be retried.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RetryScope {
    /// Another gateway of the same cluster may accept.
    OtherGateway,
    /// Another cluster may accept, this one will not.
    OtherCluster,
    /// No gateway would accept it.
    Never,
}

impl RefusalCode {
    pub fn number(self) -> u16 {
        match self {
            Self::BadHeader => 1,
            Self::NotUnderstood => 2,
            Self::NotExported => 3,
            Self::Denied => 4,
            Self::BadCaller => 5,
            Self::NoEndpoint => 6,
            Self::ConnectFailed => 7,
            Self::Draining => 8,
            Self::Overloaded => 9,
            Self::Loop => 10,
            Self::AtCapacity => 11,
            Self::Limit => 12,
            Self::TokenMissing => 13,
            Self::TokenInvalid => 14,
            Self::FilterNotLoaded => 15,
            Self::Other(number) => number,
        }
    }

    pub fn from_number(number: u16) -> Self {
        match number {
            1 => Self::BadHeader,
            2 => Self::NotUnderstood,
            3 => Self::NotExported,
            4 => Self::Denied,
            5 => Self::BadCaller,
            6 => Self::NoEndpoint,
            7 => Self::ConnectFailed,
            8 => Self::Draining,
            9 => Self::Overloaded,
            10 => Self::Loop,
            11 => Self::AtCapacity,
            12 => Self::Limit,
            13 => Self::TokenMissing,
            14 => Self::TokenInvalid,
            15 => Self::FilterNotLoaded,
            other => Self::Other(other),
        }
    }

    /// The value of the `reason` label in metrics and of `code` in access logs.
    pub fn label(self) -> &'static str {
        match self {
            Self::BadHeader => "bad_header",
            Self::NotUnderstood => "not_understood",
            Self::NotExported => "not_exported",
            Self::Denied => "denied",
            Self::BadCaller => "bad_caller",
            Self::NoEndpoint => "no_endpoint",
            Self::ConnectFailed => "connect_failed",
            Self::Draining => "draining",
            Self::Overloaded => "overloaded",
            Self::Loop => "loop",
            Self::AtCapacity => "at_capacity",
            Self::Limit => "limit",
            Self::TokenMissing => "token_missing",
            Self::TokenInvalid => "token_invalid",
            Self::FilterNotLoaded => "filter_not_loaded",
            Self::Other(_) => "other",
        }
    }

    /// The user-facing error code.
    pub fn code(self) -> Code {
        match self {
            Self::BadHeader | Self::Loop => Code::RequestMalformed,
            Self::NotUnderstood => Code::NotSupported,
            Self::NotExported => Code::NotExported,
            Self::Denied => Code::AccessDenied,
            Self::BadCaller => Code::CallerForged,
            Self::NoEndpoint | Self::ConnectFailed => Code::NoHealthyEndpoint,
            Self::Draining => Code::Draining,
            Self::Overloaded | Self::AtCapacity => Code::Overloaded,
            Self::Limit => Code::LimitReached,
            Self::TokenMissing | Self::TokenInvalid => Code::JwtRequired,
            Self::FilterNotLoaded => Code::FilterFailed,
            Self::Other(_) => Code::UpstreamFailed,
        }
    }

    /// The refusal code to send to a peer for a local error.
    #[expect(clippy::wildcard_enum_match_arm, reason = "a new code is no refusal of its own")]
    pub fn from_code(code: Code) -> Self {
        match code {
            Code::NotExported => Self::NotExported,
            Code::AccessDenied | Code::PolicyUnreadable => Self::Denied,
            Code::CallerForged | Code::IdentityRefused => Self::BadCaller,
            Code::NoHealthyEndpoint => Self::NoEndpoint,
            Code::Draining => Self::Draining,
            Code::Overloaded => Self::Overloaded,
            Code::LimitReached => Self::Limit,
            Code::JwtRequired => Self::TokenMissing,
            Code::NotSupported => Self::NotUnderstood,
            Code::RequestMalformed => Self::BadHeader,
            other => Self::Other(other.number()),
        }
    }

    pub fn retry_scope(self) -> RetryScope {
        match self {
            Self::NotUnderstood | Self::Draining | Self::Overloaded | Self::FilterNotLoaded => {
                RetryScope::OtherGateway
            }
            Self::NotExported
            | Self::NoEndpoint
            | Self::ConnectFailed
            | Self::AtCapacity
            | Self::Other(_) => RetryScope::OtherCluster,
            Self::BadHeader
            | Self::Denied
            | Self::BadCaller
            | Self::Loop
            | Self::Limit
            | Self::TokenMissing
            | Self::TokenInvalid => RetryScope::Never,
        }
    }
}

impl fmt::Display for RefusalCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Self::Other(number) = self {
            write!(f, "code {number}")
        } else {
            f.write_str(self.label())
        }
    }
}

/// An error that a gateway returns to a caller instead of the service's response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rejection {
    pub code: Code,
    /// The code sent to a peer gateway, which determines where the call may be retried.
    pub refusal: RefusalCode,
    /// The `reason` label of metrics and access logs.
    pub reason: &'static str,
    /// A message for users: what went wrong and what to do.
    pub text: String,
    /// The time until a rate limit admits the caller again.
    pub retry_after: Option<Duration>,
}

impl Rejection {
    pub fn new(code: Code, reason: &'static str, text: impl Into<String>) -> Self {
        let refusal = RefusalCode::from_code(code);
        Self { code, refusal, reason, text: text.into(), retry_after: None }
    }

    pub fn from_error(refusal: choose::CallError, reason: &'static str) -> Self {
        Self::new(refusal.code, reason, refusal.text)
    }

    pub fn from_refusal(refusal: RefusalCode, text: impl Into<String>) -> Self {
        Self { refusal, ..Self::new(refusal.code(), refusal.label(), text) }
    }
}
