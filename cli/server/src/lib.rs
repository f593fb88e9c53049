//! The commands that need the servers, and therefore Linux.

pub mod commands;
pub(crate) mod demo;
mod limits;
pub(crate) mod probe;
pub(crate) mod register;
pub(crate) mod reload;
mod replay;
pub(crate) mod restore;
pub(crate) mod serve;
