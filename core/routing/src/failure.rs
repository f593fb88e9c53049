//! What happens when a call fails, and how its end is counted.

pub mod budget;
pub mod fallback;
pub mod fault;
pub mod outcome;
pub mod refusal;
pub mod retry;
