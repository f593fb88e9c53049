//! The commands that need no server in the binary. They also build for macOS.

pub mod binary;
pub(crate) mod codes;
pub mod commands;
pub mod confirm;
pub mod failure;
pub mod generate;
mod limits;
pub mod machine;
pub mod print;
