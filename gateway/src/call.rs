//! The one path of every call: TCP, UDP and HTTP, from a local caller, a peer gateway, a fallback
//! or a mirror.
//!
//! ```text
//!   outbound:  choose ─> inject fault ─┬─> admit ─> Protocol::to_endpoint ─┬─> done
//!                ^                     └─────────> Forward::to_peer ───────┤
//!                └────────────────────── core::retry <─────────────────────┘
//!
//!   inbound:   admit ─> choose an endpoint ─> Protocol::to_endpoint ─┬─> done
//!                              ^                                     │
//!                              └──────────── core::retry <───────────┘
//! ```
//!
//! A protocol supplies how to reach an endpoint and a peer, and tells its caller of a [`Stopped`]
//! call. It never sees an endpoint's address without a permit, and is interrupted when a new
//! snapshot revokes that permit.

use std::net::SocketAddr;

use rialto_core::admission::Permit;
use rialto_core::authorize::{Call, Headers, Operation};
use rialto_core::choose::HttpRequest;
use rialto_core::refusal::Rejection;
use rialto_core::retry::AttemptFailure;
use rialto_types::error::Code;

use crate::observe::FlowInfo;
use crate::shared::Tables;
use crate::tunnel::header::StreamRefusal;

pub(crate) mod inbound;
pub(crate) mod outbound;
pub(crate) mod peer;
pub(crate) mod permit;

/// What a protocol supplies to both loops.
pub(crate) trait CallProtocol {
    /// How a call ends that needs no further attempt, well or badly.
    type Done;

    /// Connects to the endpoint and carries the call to its end.
    async fn to_endpoint(
        &mut self,
        attempt: &EndpointAttempt<'_>,
    ) -> Result<Self::Done, AttemptError>;

    /// Resolves if the call cannot be held any longer, usually because its caller has left.
    async fn hold(&mut self, _reason: HoldReason) -> CallAbort {
        std::future::pending().await
    }
}

/// An admitted attempt at an endpoint of the own cluster.
pub(crate) struct EndpointAttempt<'a> {
    pub(crate) address: SocketAddr,
    /// The backend's port, as it is exported.
    pub(crate) port: u16,
    pub(crate) flow: &'a FlowInfo,
    pub(crate) permit: &'a Permit,
    /// Those by which the endpoint was chosen.
    pub(crate) tables: &'a Tables,
    /// `None` at the destination gateway, which retries nothing that was delivered.
    pub(crate) retry: Option<outbound::RetryContext<'a>>,
}

/// Why a call is held back before an attempt.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum HoldReason {
    /// It waits in the queue of a circuit breaker.
    Queue,
    /// An injected fault delays it.
    Delay,
    /// An injected fault loses it: what the caller sends goes nowhere.
    Loss,
}

/// An attempt that gave the caller nothing.
#[derive(Debug)]
pub(crate) struct AttemptError {
    pub(crate) failure: AttemptFailure,
    /// The `reason` label of the retry, if there is one.
    pub(crate) reason: &'static str,
    /// What the caller gets if this attempt was the last; `None` if the loop knows better.
    pub(crate) rejection: Option<Rejection>,
    pub(crate) can_replay: bool,
}

impl AttemptError {
    pub(crate) fn new(failure: AttemptFailure, reason: &'static str) -> Self {
        Self { failure, reason, rejection: None, can_replay: true }
    }

    pub(crate) fn with_rejection(failure: AttemptFailure, rejection: Rejection) -> Self {
        let failed = Self::new(failure, rejection.reason);
        Self { rejection: Some(rejection), ..failed }
    }

    pub(crate) fn refused(refusal: StreamRefusal) -> Self {
        Self::with_rejection(AttemptFailure::Refused(refusal.code), refusal.into())
    }
}

/// Why the gateway ends a call itself.
#[derive(Debug)]
pub(crate) enum CallAbort {
    /// Nothing of a response has reached the caller.
    Rejected(Rejection),
    /// A new snapshot forbids the call, which may be in the middle of its response.
    Revoked(Rejection),
    /// An injected fault responds with this status.
    FaultResponse {
        status: u16,
        text: String,
    },
    /// An injected fault resets the call.
    FaultReset,
    CallerClosed,
}

impl CallAbort {
    /// For protocols that have no responses of their own.
    pub(crate) fn into_rejection(self) -> Rejection {
        match self {
            Self::Rejected(rejection) | Self::Revoked(rejection) => rejection,
            Self::FaultResponse { .. } | Self::FaultReset => {
                Rejection::new(Code::FaultOnDemand, "fault", "a fault was injected")
            }
            Self::CallerClosed => {
                Rejection::new(Code::RequestMalformed, "client_gone", "the caller has left")
            }
        }
    }
}

/// An HTTP request as policies judge it: as the service gets it.
#[derive(Clone, Copy)]
pub(crate) struct RequestView<'a> {
    pub(crate) http: HttpRequest<'a>,
    pub(crate) headers: &'a dyn Headers,
}

/// A flow, and its request if it is one, as policies see them.
pub(crate) fn as_call<'a>(flow: &'a FlowInfo, request: Option<RequestView<'a>>) -> Call<'a> {
    let call = flow.as_call();
    let Some(RequestView { http, headers }) = request else { return call };
    let operation = Operation { http: Some(http), ..call.operation };
    Call { operation, headers: Some(headers), ..call }
}

#[cfg(test)]
mod tests;
