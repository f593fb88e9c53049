//! What several tests start or stand in for.

pub(crate) mod agent;
pub(crate) mod process;
pub(crate) mod running_demo;
