//! The control plane's decisions, without I/O: no clock, sockets, random number generator or async.
//!
//! ```text
//!  Command ---> state::apply ---> State ---> compile ---> entries of one cluster's snapshot
//!               (the same on       |                      and the problems found
//!                every node)       +--> documents, history
//!
//!  control streams, reports of nodes, time ---> liveness ---> status, convergence
//!  state, liveness ---> join (may an agent take over), rotation (may a CA rotation advance)
//!  gateways' reports ---> traffic (five minutes of metrics)
//!  state, user ---> rbac (what they may read and change)
//!  agent's statements, state, liveness ---> statement_sync (what to propose, statuses to send)
//! ```
//!
//! Invariants: the same commands give the same state everywhere. A rejected command returns a
//! reason and changes nothing. `compile` depends only on the state, not on its history.

pub mod compile;
pub mod join;
pub mod limits;
pub mod liveness;
pub mod rbac;
pub mod rotation;
pub mod saturate;
mod size;
pub mod state;
pub mod statement_sync;
pub mod status;
pub mod traffic;

#[cfg(any(test, feature = "testing"))]
pub mod testing;
