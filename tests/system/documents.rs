//! The README, examples, references and dashboards match the program.

pub(crate) mod examples;
pub(crate) mod monitoring;
pub(crate) mod readme;
