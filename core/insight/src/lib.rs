//! Answers to users' questions about a federation, without I/O. No call or write depends on them.
//!
//! ```text
//!  state, user ---> visibility (the part that they may see, which is the input of the others)
//!  state, liveness, metrics ---> view (what the web UI shows)
//!  status, stored objects ---> check (what is wrong, and what to do)
//!  state, change or outage, health, metrics ---> plan (where traffic would go)
//!  state, question ---> access_review (who may do or call what, and why)
//!  gateways' calls, liveness, user ---> tap (what a watcher sees, and what is missing)
//!  agents' reports ---> inventory (Gateways, certificates and endpoints)
//!  observed calls ---> suggest (an AccessPolicy that allows them)
//! ```

pub mod access_review;
pub mod causes;
pub mod check;
pub(crate) mod connectivity;
pub mod cost;
pub mod direct_access;
pub mod inventory;
mod limits;
mod local_rules;
pub mod origins;
pub mod past_callers;
pub mod plan;
pub mod suggest;
pub mod tap;
pub mod view;
pub mod visibility;
