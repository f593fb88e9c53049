//! The commands that move or disturb traffic: shifts, rollouts, staged changes and fault injection.

pub(crate) mod by_header;
pub(crate) mod faults;
mod rollback;
pub mod rollout;
pub mod shift;
pub mod staged;
