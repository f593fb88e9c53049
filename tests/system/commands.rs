//! Behaviour of single commands.

pub(crate) mod describe;
pub(crate) mod shell;
pub(crate) mod support_bundle;
