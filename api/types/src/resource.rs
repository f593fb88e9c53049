//! The spec and status of each resource kind, and what all specs share.

pub mod validate;
pub mod tenancy;
pub mod statement;
pub mod stateful;
pub mod spec;
pub mod service;
pub mod route;
pub mod rollout;
pub mod policy;
pub mod owner;
pub mod naming;
pub mod import;
pub mod cluster;
