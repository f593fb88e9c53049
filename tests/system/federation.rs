//! Calls through a whole federation of real processes.

pub(crate) mod affinity;
pub(crate) mod ca_rotation;
pub(crate) mod certificate_renewal;
pub(crate) mod demo;
pub(crate) mod demo_tour;
pub(crate) mod edge;
pub(crate) mod load_balancing;
pub(crate) mod manual_setup;
pub(crate) mod programs;
pub(crate) mod rate_limits;
pub(crate) mod restart;
pub(crate) mod top;
pub(crate) mod traces;
pub(crate) mod traffic_policy;
