//! The system tests: everything that needs several packages, or real processes of the binary.

pub(crate) mod documents;
pub(crate) mod compatibility;
pub(crate) mod commands;
pub(crate) mod web;
pub(crate) mod control_plane;
pub(crate) mod federation;
pub(crate) mod support;
mod bad_input;
mod fuzz;
mod golden;
mod simulation;
mod tidy;
