//! The call path shared by TCP, UDP and HTTP, whether a call comes from a local caller, a peer
//! gateway, a fallback or a mirror.
//!
//! ```text
//!   outbound:  choose ─> inject fault ─┬─> admit ─> CallProtocol::proxy_to_endpoint ─┬─> done
//!                ^                     └─────────> PeerProtocol::proxy_to_peer ──────┤
//!                └────────────────────── core::retry <───────────────────────────────┘
//!
//!   inbound:   admit ─> choose an endpoint ─> CallProtocol::proxy_to_endpoint ─┬─> done
//!                              ^                                               │
//!                              └──────────── core::retry <─────────────────────┘
//! ```
//!
//! Each protocol implements how to reach an endpoint and a peer, and reports a [`CallAbort`] to its
//! caller. A protocol only gets an endpoint's address together with a permit. It is interrupted
//! when a new snapshot revokes that permit.

use std::net::SocketAddr;

use futures::future::LocalBoxFuture;
use rialto_gateway_http::authorizer::{Decision, Denial};
use rialto_gateway_tunnel::header::StreamRefusal;
use rialto_routing::admission::Permit;
use rialto_routing::authorize::requirements::AuthorizerRef;
use rialto_routing::authorize::{Call, Headers, Operation};
use rialto_routing::choose::HttpRequest;
use rialto_routing::failure::refusal::{RefusalCode, Rejection};
use rialto_routing::failure::retry::AttemptFailure;
use rialto_routing::health::EndpointRef;
use rialto_routing::jwt::BearerToken;
use rialto_types::error::Code;
use rialto_types::resource::service::Transport;

use crate::jwt::RequestToken;
use crate::observe::FlowInfo;
use crate::shared::{Tables, WorkerState};

mod caller_grant;
pub(crate) mod dial;
pub(crate) mod inbound;
pub(crate) mod outbound;
pub(crate) mod peer;
pub(crate) mod permit;
pub(crate) mod select;

/// The protocol-specific steps of the inbound and outbound loops.
pub(crate) trait CallProtocol {
    /// The final result of a call, successful or not. It is never retried.
    type Done;

    /// Connects to the endpoint and proxies the call until it ends.
    async fn proxy_to_endpoint(
        &mut self,
        attempt: &EndpointAttempt<'_>,
    ) -> Result<Self::Done, AttemptError>;

    /// Asks an external authorizer about the call.
    fn ask(&self, _: AuthorizerRef<'_>, _: &FlowInfo) -> PendingDecision {
        unreachable!("only HTTP passes the access policies of a service that has an authorizer")
    }

    /// Runs while the call is delayed. Resolves if the call cannot wait any longer, usually because
    /// the caller disconnected.
    async fn aborted_while_held(&mut self, _reason: HoldReason) -> CallAbort {
        std::future::pending().await
    }
}

pub(crate) type PendingDecision = LocalBoxFuture<'static, Result<Decision, Rejection>>;

/// An admitted attempt on an endpoint in the local cluster.
pub(crate) struct EndpointAttempt<'a> {
    pub(crate) address: SocketAddr,
    /// The backend's exported port.
    pub(crate) port: u16,
    pub(crate) flow: &'a FlowInfo,
    pub(crate) permit: &'a Permit,
    /// The tables from which the endpoint was chosen.
    pub(crate) tables: &'a Tables,
    /// `None` at the destination gateway, which never retries a delivered call.
    pub(crate) retry: Option<outbound::RetryContext<'a>>,
}

impl<'a> EndpointAttempt<'a> {
    pub(crate) fn endpoint(&self, transport: Transport) -> EndpointRef<'a> {
        let service = self.flow.as_call().operation.backend;
        EndpointRef { service, transport, address: self.address }
    }
}

/// Why a call is delayed before an attempt.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum HoldReason {
    /// It waits in the queue of a circuit breaker.
    Queue,
    /// It waits for the key that signed its token.
    Keys,
    Authorizer,
    /// An injected fault delays it.
    Delay,
    /// An injected fault drops it: everything that the caller sends is discarded.
    Loss,
}

/// A failed attempt that sent nothing to the caller.
#[derive(Debug)]
pub(crate) struct AttemptError {
    pub(crate) failure: AttemptFailure,
    /// The `reason` label of the retry metric, if the call is retried.
    pub(crate) reason: &'static str,
    /// The error for the caller if this attempt is the last. With `None`, the loop picks one.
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
    /// The call is rejected before any part of a response has reached the caller.
    Rejected(Rejection),
    /// A new snapshot forbids the call, which may be in the middle of its response.
    Revoked(Rejection),
    /// An external authorizer denies the request.
    Denied(Box<Denial>),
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
    /// For protocols in which the gateway cannot send a response.
    pub(crate) fn into_rejection(self) -> Rejection {
        match self {
            Self::Rejected(rejection) | Self::Revoked(rejection) => rejection,
            Self::FaultResponse { .. } | Self::FaultReset => {
                Rejection::new(Code::FaultOnDemand, "fault", "a fault was injected")
            }
            Self::Denied(_) => Rejection::new(Code::ClientDenied, "authorizer_denied", ""),
            Self::CallerClosed => {
                Rejection::new(Code::RequestMalformed, "client_gone", "the caller disconnected")
            }
        }
    }
}

/// An HTTP request as policies evaluate it, which is after route filters.
#[derive(Clone, Copy)]
pub(crate) struct RequestView<'a> {
    pub(crate) http: HttpRequest<'a>,
    pub(crate) headers: &'a dyn Headers,
    /// Without it, the request is authorized as one that has no token.
    pub(crate) token: Option<&'a RequestToken<'a>>,
}

impl<'a> RequestView<'a> {
    pub(crate) fn with_token(self, token: &'a RequestToken<'a>) -> Self {
        let http = HttpRequest { token: BearerToken::new(token), ..self.http };
        Self { http, token: Some(token), ..self }
    }
}

/// The token, if the rejection may only be due to keys that are still to be fetched.
pub(crate) fn token_without_key<'a>(
    token: Option<&'a RequestToken<'a>>,
    rejection: &Rejection,
) -> Option<&'a RequestToken<'a>> {
    let is_denied = matches!(rejection.code, Code::JwtRequired | Code::AccessDenied);
    token.filter(|token| is_denied && token.needs_keys())
}

/// Fails an attempt on an endpoint that leads back to this gateway.
fn check_loop(
    shared: &WorkerState,
    call: &Call<'_>,
    target: (Transport, SocketAddr),
) -> Result<(), AttemptError> {
    let backend = call.operation.backend;
    if !shared.loops.forbids(backend, target) {
        return Ok(());
    }
    let text = format!("an endpoint of `{backend}` leads back to the gateway; see `rialto check`");
    let rejection =
        Rejection { reason: "loop", ..Rejection::from_refusal(RefusalCode::ConnectFailed, text) };
    Err(AttemptError::with_rejection(AttemptFailure::NotConnected, rejection))
}

/// Builds the input for policy checks from a flow and, for HTTP, its request.
pub(crate) fn as_call<'a>(flow: &'a FlowInfo, request: Option<RequestView<'a>>) -> Call<'a> {
    let call = flow.as_call();
    let Some(RequestView { http, headers, .. }) = request else { return call };
    let operation = Operation { http: Some(http), ..call.operation };
    Call { operation, headers: Some(headers), ..call }
}

#[cfg(test)]
mod tests;
