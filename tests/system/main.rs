//! The system tests: everything that needs several packages, or real processes of the binary.

mod bad_input;
pub(crate) mod commands;
pub(crate) mod compatibility;
pub(crate) mod control_plane;
pub(crate) mod documents;
mod fuzz;
mod golden;
mod simulation;
pub(crate) mod support;
mod tidy;
pub(crate) mod web;
