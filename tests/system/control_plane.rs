//! Real control plane nodes, used through the REST API and the command line.

pub(crate) mod audit_log;
pub(crate) mod ca_rotation;
pub(crate) mod duplicate_join;
pub(crate) mod edge_explain;
pub(crate) mod fault_injection;
pub(crate) mod graceful_shutdown;
pub(crate) mod members;
pub(crate) mod node_discovery;
pub(crate) mod plan;
pub(crate) mod rest;
pub(crate) mod roles;
pub(crate) mod shift;
pub(crate) mod statements;
pub(crate) mod teams;
