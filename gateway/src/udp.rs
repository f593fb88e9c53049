//! Flows of datagrams: all between one address of a client and a service's port. A flow stays with
//! its endpoint, ends by silence, and goes elsewhere when its endpoint or cluster is gone.
//!
//! ```text
//!  port (one task each) ── by sender ──> client ─┐            ┌─> endpoint, here
//!                                                ├── relay ───┤
//!                        stream of a peer ───────┘            └─> stream to a peer
//! ```

use rialto_core::choose;
use rialto_core::retry::AttemptFailure;
use rialto_types::error::Chain;
use rialto_types::service::Transport;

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

pub(crate) use client::UdpDispatcher;
use relay::RelayEnd;
use state::UdpFlowState;

/// Whether the attempt's endpoint still belongs to the service: a flow may go on for days.
fn is_current(shared: &WorkerState, attempt: &EndpointAttempt<'_>) -> bool {
    let backend = attempt.flow.as_call().operation.backend;
    let port = (Transport::Udp, attempt.port);
    shared.with_tables(|tables| {
        tables.is_same(attempt.tables)
            || choose::is_endpoint(&tables.local, backend, port, attempt.address)
    })
}

/// A flow moves if its target is gone while datagrams are unanswered. A client that has had its
/// answers begins a new flow with its next datagram.
fn finish_attempt(ended: RelayEnd, state: &mut UdpFlowState) -> Result<(), AttemptError> {
    let RelayEnd::Service(broken) = ended else { return Ok(()) };
    if let Some(broken) = broken {
        tracing::debug!(error = %Chain(&broken), "datagrams go elsewhere");
    }
    if state.replay.is_empty() {
        return Ok(());
    }
    let has_responded = std::mem::take(&mut state.has_responded);
    Err(AttemptError::new(AttemptFailure::TargetGone { has_responded }, "datagrams_moved"))
}
