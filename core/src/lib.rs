//! Every decision of Rialto, pure: no clock, no socket, no random draw, no async.
//!
//! ```text
//!  Command ---> state::apply ---> State ---> compile ---> entries of one cluster's snapshot
//!               (every member     |          (bridge)     and the problems found
//!                does the same)   +--> documents, history
//!
//!  snapshot, LocalTable, Health, request, draw ---> choose (gateway)
//!                                              +--> answer (DNS), explain (people)
//!  snapshot, Runtime, call ---> admission (a permit, a wait or a refusal)
//!  failed attempts, time ---> retry (try elsewhere, or give up)
//!  how a call ended ---> outcome (for metrics, and for the endpoint's health)
//!  state, what is heard, figures ---> view (what the page shows)
//!  state, what is heard ---> status ---> check (what is wrong, and what to do)
//!  state, what is heard ---> join (may an agent take over), rotation (may a CA move on)
//!  rollout, figures, time ---> rollout (wait, next step, go back)
//!  what is stored, what members read ---> upgrade (what may be proposed, and when more)
//!  demands of gateways, time ---> quota (shares of the federation's limits)
//!  outcomes, peers heard, summaries, time ---> health
//!  streams of parts, reports of members, time ---> heard ---> status, convergence ---> members
//! ```
//!
//! What must hold: the same commands give the same state everywhere; a refused command is a value
//! with a reason and changes nothing; `compile` depends on the state alone, not on how it came
//! about.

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
pub mod detect;
pub mod explain;
pub mod fallback;
pub mod fault;
pub mod health;
pub mod join;
mod limits;
pub mod liveness;
pub mod members;
pub mod memory;
pub mod normalize;
pub mod outcome;
pub mod quota;
pub mod rate;
pub mod refusal;
pub mod retry;
pub mod rollout;
pub mod rotation;
pub mod runtime;
pub mod state;
pub mod status;
pub mod trace;
pub mod traffic;
pub mod upgrade;
pub mod view;

#[cfg(test)]
mod testing;
