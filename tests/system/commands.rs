//! Behaviour of single commands.

pub(crate) mod support_bundle;
pub(crate) mod describe;
pub(crate) mod shell;
