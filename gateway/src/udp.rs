//! Flows of datagrams: all between one address of a client and a service's port. A flow stays with
//! its endpoint, ends by silence, and goes elsewhere when its endpoint or cluster is gone.
//!
//! ```text
//!  port (one task each) ── by sender ──> client ─┐            ┌─> endpoint, here
//!                                                ├── relay ───┤
//!                        stream of a peer ───────┘            └─> stream to a peer
//! ```

use rialto_core::choose;
use rialto_core::retry::Failure;
use rialto_types::error::Chain;
use rialto_types::service::Transport;

use crate::call::{Failed, ToEndpoint};
use crate::shared::Shared;

pub(crate) mod far;
pub(crate) mod near;

mod client;
mod endpoint;
mod life;
mod relay;
mod sieve;
mod stream;

pub(crate) use client::Port;
use life::Life;
use relay::Ended;

/// Whether the attempt's endpoint still belongs to the service: a flow may go on for days.
fn is_current(shared: &Shared, attempt: &ToEndpoint<'_>) -> bool {
    let backend = attempt.flow.as_call().operation.backend;
    let port = (Transport::Udp, attempt.port);
    shared.look(|tables| {
        tables.is_same(attempt.tables)
            || choose::is_endpoint(&tables.local, backend, port, attempt.address)
    })
}

/// A flow moves if its target is gone while datagrams are unanswered. A client that has had its
/// answers begins a new flow with its next datagram.
fn conclude(ended: Ended, life: &mut Life) -> Result<(), Failed> {
    let Ended::Service(broken) = ended else { return Ok(()) };
    if let Some(broken) = broken {
        tracing::debug!(error = %Chain(&broken), "datagrams go elsewhere");
    }
    if life.unheard.is_empty() {
        return Ok(());
    }
    let has_answered = std::mem::take(&mut life.is_answered);
    Err(Failed::new(Failure::TargetGone { has_answered }, "datagrams_moved"))
}
