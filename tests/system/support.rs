//! What several tests start or stand in for.

pub(crate) mod agent;
pub(crate) mod documents;
pub(crate) mod process;
pub(crate) mod program;
