//! The README, examples, references and dashboards match the program.

pub(crate) mod readme;
pub(crate) mod monitoring;
pub(crate) mod examples;
