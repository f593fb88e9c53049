//! Test support shared by several modules: transcript tests and the fixtures that they drive.
//!
//! - [`transcript`]: runs files of commands and their expected output
//! - [`session`]: commands for the replicated state; [`show`]: commands for the web UI's views
//! - [`world`]: commands for one gateway's routing, health and DNS decisions
//! - [`random`]: seeded random histories of a small federation

pub(crate) mod random;
pub(crate) mod session;
pub(crate) mod show;
pub(crate) mod transcript;
pub(crate) mod world;
