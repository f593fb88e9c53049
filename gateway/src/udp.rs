//! Flows of datagrams: all between one address of a client and a service's port. A flow stays with
//! its endpoint, ends by silence, and goes elsewhere when its endpoint or cluster is gone.
//!
//! ```text
//!  port (one task each) ── by sender ──> client ─┐            ┌─> endpoint, here
//!                                                ├── relay ───┤
//!                        stream of a peer ───────┘            └─> stream to a peer
//! ```

pub(crate) mod far;
pub(crate) mod near;

mod client;
mod endpoint;
mod life;
mod relay;
mod sieve;
mod stream;

pub(crate) use client::Port;
