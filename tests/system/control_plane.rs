//! Real control plane nodes, used through the REST API and the command line.

pub(crate) mod teams;
pub(crate) mod statements;
pub(crate) mod shift;
pub(crate) mod roles;
pub(crate) mod rest;
pub(crate) mod plan;
pub(crate) mod node_discovery;
pub(crate) mod members;
pub(crate) mod guardrails;
pub(crate) mod graceful_shutdown;
pub(crate) mod fault_injection;
pub(crate) mod edge_explain;
pub(crate) mod duplicate_join;
pub(crate) mod audit_log;
