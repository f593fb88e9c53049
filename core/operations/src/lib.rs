//! Decisions that read the replicated state and propose what to do next, without I/O.
//!
//! ```text
//!  state, traffic metrics ---> rollout (wait, advance, roll back)
//!  reports of nodes ---> members (who is behind or faulty, who may be removed)
//!  stored format, formats of the nodes ---> upgrade (which commands may be proposed)
//!  liveness ---> import_expiry (whose imports may expire)
//!  exports, Kubernetes objects, probes ---> network_policy (what agents write, what is closed)
//! ```

pub mod import_expiry;
mod limits;
pub mod members;
pub mod network_policy;
pub mod rollout;
pub mod upgrade;
