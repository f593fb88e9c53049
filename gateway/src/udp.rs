//! The UDP proxy. A flow is all datagrams between one client address and one service port. It
//! sticks to its endpoint, ends on idle timeout, and fails over when its endpoint or cluster is
//! gone.
//!
//! ```text
//!  listener (one task each) ── by sender ──> client ─┐            ┌─> local endpoint
//!                                                    ├── relay ───┤
//!                          stream from a peer ───────┘            └─> stream to a peer
//! ```

use rialto_routing::choose;
use rialto_routing::failure::retry::AttemptFailure;
use rialto_types::error::Chain;
use rialto_types::resource::service::Transport;

use crate::call::{AttemptError, EndpointAttempt};
use crate::shared::WorkerState;

pub(crate) mod inbound;
pub(crate) mod outbound;

mod client;
mod endpoint;
mod filter;
mod relay;
mod state;
mod stream;

pub(crate) use client::{UdpClient, UdpDispatcher};
use relay::RelayEnd;
use state::UdpFlowState;

/// Whether the attempt's endpoint still belongs to the service. A flow may last for days.
fn is_endpoint_current(shared: &WorkerState, attempt: &EndpointAttempt<'_>) -> bool {
    let backend = attempt.flow.as_call().operation.backend;
    let port = (Transport::Udp, attempt.port);
    shared.tables.with(|tables| {
        tables.is_same(attempt.tables)
            || choose::is_live_endpoint(&tables.local, backend, port, attempt.address)
    })
}

/// Fails over if the target is gone while datagrams have no response. A client that got its
/// responses starts a new flow with its next datagram instead.
fn finish_attempt(ended: RelayEnd, state: &mut UdpFlowState) -> Result<(), AttemptError> {
    let RelayEnd::Service(broken) = ended else { return Ok(()) };
    if let Some(broken) = broken {
        tracing::debug!(error = %Chain(&broken), "UDP flow lost its target");
    }
    if state.replay.is_empty() {
        return Ok(());
    }
    let has_responded = std::mem::take(&mut state.has_responded);
    Err(AttemptError::new(AttemptFailure::TargetGone { has_responded }, "datagrams_moved"))
}
