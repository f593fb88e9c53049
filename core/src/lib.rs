//! Rialto's decision logic, without I/O: no clock, sockets, random number generator or async.
//!
//! ```text
//!  Command ---> state::apply ---> State ---> compile ---> entries of one cluster's snapshot
//!               (the same on       |     (control plane)  and the problems found
//!                every node)       +--> documents, history
//!
//!  snapshot, LocalTable, Health, request, draw ---> choose (gateway)
//!                                              +--> answer (DNS), explain (users)
//!  Gateways, routes ---> edge (tables and statuses; listener, rule and backend of a request)
//!  snapshot, Runtime, call ---> admission (a permit, a wait or a rejection)
//!  failed attempts, time ---> retry (try elsewhere, or give up)
//!  a client's first bytes ---> early_data (what to send before the peer has accepted)
//!  a tunnel's packets, time ---> congestion (bytes in flight), keep_alive (ping, or give up)
//!  how a call ended ---> outcome (for metrics, and for the endpoint's health)
//!  state, liveness, metrics ---> view (what the web UI shows)
//!  state, liveness ---> status ---> check (what is wrong, and what to do)
//!  state, liveness ---> join (may an agent take over), rotation (may a CA rotation advance)
//!  rollout, metrics, time ---> rollout (wait, advance, roll back)
//!  state, change or outage, health, metrics ---> plan (where traffic would go)
//!  state, user ---> rbac (what they may read and change) ---> visibility (the part they see)
//!  state, user, question ---> access_review (who may do or call what, and why)
//!  agent's statements, state, liveness ---> statement_sync (what to propose, statuses to send)
//!  stored format, formats of the nodes ---> upgrade (which commands may be proposed)
//!  demand of gateways, time ---> quota (shares of federation-wide rate limits)
//!  outcomes, peer liveness, summaries, time ---> health
//!  control streams, reports of nodes, time ---> liveness ---> status, convergence ---> members
//! ```
//!
//! Invariants: the same commands give the same state everywhere. A rejected command returns a
//! reason and changes nothing. `compile` depends only on the state, not on its history.

pub mod access_review;
pub mod adapt;
pub mod admission;
pub mod answer;
pub mod authorize;
mod breaker;
pub mod budget;
mod capacity;
pub mod check;
pub mod choose;
pub mod compile;
pub mod congestion;
mod connectivity;
pub mod detect;
pub mod early_data;
pub mod edge;
pub mod explain;
pub mod fallback;
pub mod fault;
pub mod health;
pub mod import_expiry;
pub mod imports;
pub mod join;
pub mod jwt;
pub mod keep_alive;
mod limits;
pub mod liveness;
pub mod members;
pub mod memory;
pub mod normalize;
pub mod oidc;
pub mod origins;
pub mod outcome;
pub mod plan;
pub mod quota;
pub mod rate;
pub mod rbac;
pub mod refusal;
pub mod retry;
pub mod rollout;
pub mod rotation;
mod rules;
pub mod runtime;
mod saturate;
pub mod send_queue;
pub mod state;
pub mod statement_sync;
pub mod status;
pub mod suggest;
pub mod trace;
pub mod traffic;
pub mod upgrade;
pub mod view;
pub mod visibility;

#[cfg(test)]
mod testing;
