//! Fixtures for tests of a gateway's decisions.
//!
//! - [`transcript`]: runs files of commands and their expected output
//! - [`world`]: commands for one gateway's routing, health and DNS decisions

pub mod transcript;
pub mod world;
