//! What several tests start or stand in for.

pub(crate) mod running_demo;
pub(crate) mod process;
pub(crate) mod agent;
