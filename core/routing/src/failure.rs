//! What happens when a call fails or is refused, and how it is made to fail.

pub mod budget;
pub mod fallback;
pub mod fault;
pub mod refusal;
pub mod retry;
