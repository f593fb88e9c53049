//! The spec and status of each resource kind, and what all specs share.

pub mod api_source;
pub mod cluster;
pub mod direct_access;
pub mod host;
pub mod import;
pub mod naming;
pub mod owner;
pub mod policy;
pub mod rollout;
pub mod route;
pub mod service;
pub mod spec;
pub mod staged;
pub mod stateful;
pub mod statement;
pub mod subset;
pub mod tenancy;
pub mod validate;
