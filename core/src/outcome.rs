//! How a call ended, as its caller experienced it, and what caused that.
//!
//! Metrics, rollout guards, `check` and the web UI count by [`Outcome`]. Outlier detection counts
//! only the causes that lie with the endpoint.

use std::time::Duration;

use rialto_types::error::Code;

use crate::limits;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    /// The service responded without an error of its own. That includes 4xx, and a stream that the
    /// caller has left.
    Served,
    Failed(Cause),
    /// The call was not to be served: denied, malformed, over a rate limit, or cancelled at once.
    Refused(Code),
}

/// Why a call failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cause {
    /// The endpoint responded with 5xx, or with a gRPC status of that kind.
    ErrorResponse,
    /// The endpoint could not be connected.
    ConnectFailure,
    /// The endpoint broke off, sent an invalid response, or exceeded its route's timeout.
    BrokenResponse,
    /// The caller gave up, or its own deadline passed, after waiting so long for the endpoint.
    /// Whether that is the endpoint's fault depends on how it treats other calls.
    NoResponse { waited: Duration },
    /// A gateway or the network: no healthy endpoint, overload, a lost peer, an injected fault.
    Gateway,
}

impl Outcome {
    /// Of a response that reached the caller.
    pub fn from_response(status: u16, grpc_status: Option<u16>) -> Self {
        if status >= 500 || grpc_status.is_some_and(is_grpc_failure) {
            Self::Failed(Cause::ErrorResponse)
        } else {
            Self::Served
        }
    }

    /// Of an error that a gateway gave in the service's place. The line is that between the
    /// statuses 4xx and 5xx.
    pub fn from_error(code: Code) -> Self {
        if code.status() >= 500 { Self::Failed(Cause::Gateway) } else { Self::Refused(code) }
    }

    /// Of a request whose caller left after waiting so long for a response. A caller that leaves at
    /// once has changed its mind; one that waited has given up on the service.
    pub fn from_abandoned(waited: Duration) -> Self {
        if waited >= limits::ABANDONED_WAIT_MIN {
            Self::Failed(Cause::NoResponse { waited })
        } else {
            Self::Refused(Code::RequestMalformed)
        }
    }

    /// Of a response that its caller left. `stalled` is how long the service had owed the next
    /// bytes of a body whose length it had declared; a stream owes nothing.
    pub fn from_abandoned_response(status: u16, stalled: Duration) -> Self {
        if stalled >= limits::STALLED_BODY_WAIT_MIN {
            Self::Failed(Cause::NoResponse { waited: stalled })
        } else {
            Self::from_response(status, None)
        }
    }

    /// Of a request whose caller's own deadline has passed. Servers report that as an
    /// error or reset the stream, which says no more of them than that they had not answered.
    #[must_use]
    pub fn past_callers_deadline(self, waited: Duration) -> Self {
        match self {
            Self::Failed(Cause::ErrorResponse | Cause::BrokenResponse) => {
                Self::Failed(Cause::NoResponse { waited })
            }
            Self::Failed(Cause::ConnectFailure | Cause::NoResponse { .. } | Cause::Gateway)
            | Self::Served
            | Self::Refused(_) => self,
        }
    }
}

/// Whether a gRPC status is the service's failure. UNIMPLEMENTED, like the others, says something
/// about the request.
pub fn is_grpc_failure(status: u16) -> bool {
    status <= 16 && matches!(http_status_of_grpc(status), 500 | 503 | 504)
}

/// Whether the service rejected the request: 4xx, or a gRPC status that is neither success nor its
/// own failure.
pub fn is_client_error(status: u16, grpc_status: Option<u16>) -> bool {
    (400..500).contains(&status) || grpc_status.is_some_and(|it| it != 0 && !is_grpc_failure(it))
}

/// The HTTP status by which a route's `retry.codes` names a gRPC status, as `google.rpc.Code` maps
/// them.
pub fn http_status_of_grpc(status: u16) -> u16 {
    match status {
        0 => 200,
        1 => 499,
        3 | 9 | 11 => 400,
        4 => 504,
        5 => 404,
        6 | 10 => 409,
        7 => 403,
        8 => 429,
        12 => 501,
        14 => 503,
        16 => 401,
        _ => 500,
    }
}

#[cfg(test)]
mod tests;
