//! The control plane's decisions, without I/O: no clock, sockets, random number generator or async.
//!
//! ```text
//!  Command ---> state::apply ---> State ---> compile ---> entries of one cluster's snapshot
//!               (the same on       |                      and the problems found
//!                every node)       +--> documents, history
//!
//!  control streams, reports of nodes, time ---> liveness ---> status, convergence ---> members
//!  state, liveness ---> join (may an agent take over), rotation (may a CA rotation advance)
//!  gateways' reports ---> traffic ---> rollout (wait, advance, roll back)
//!  state, user ---> rbac (what they may read and change)
//!  agent's statements, state, liveness ---> statement_sync (what to propose, statuses to send)
//!  exports, Kubernetes objects, probes ---> network_policy (what agents write, what is closed)
//!  stored format, formats of the nodes ---> upgrade (which commands may be proposed)
//! ```
//!
//! Invariants: the same commands give the same state everywhere. A rejected command returns a
//! reason and changes nothing. `compile` depends only on the state, not on its history.

pub mod compile;
pub mod import_expiry;
pub mod join;
pub mod limits;
pub mod liveness;
pub mod members;
pub mod network_policy;
pub mod rbac;
pub mod rollout;
pub mod rotation;
pub mod saturate;
mod size;
pub mod state;
pub mod statement_sync;
pub mod status;
pub mod traffic;
pub mod upgrade;

#[cfg(any(test, feature = "testing"))]
pub mod testing;
