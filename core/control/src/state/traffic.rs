//! The commands that move or disturb traffic: shifts, rollouts and fault injection.

pub(crate) mod by_header;
pub(crate) mod faults;
pub mod rollout;
pub mod shift;
