//! Fixtures for tests of the replicated state.
//!
//! - [`session`]: the transcript commands that change and query it
//! - `random`: seeded random histories of a small federation

pub mod actions;
#[cfg(test)]
pub(crate) mod random;
pub mod session;
