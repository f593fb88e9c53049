//! The registry model, a fleet's sources of services, and publishing into them.
//!
//! ```text
//!   adapter ─▶ source: memory, translate ─┐
//!   registration ─────────────────────────┼─▶ fleet: merge ─▶ the agent's loop
//!   registry file, names ─────────────────┘
//!   snapshot, source ─▶ publish: plan ─▶ adapter
//! ```
//!
//! Each source has its own task, so one that fails or hangs delays no other. `memory`, `translate`,
//! `merge`, `publish::plan` and `registration::leases` are pure.
//!
//! - [`provider`]: the registry model and the registry file; [`resolver`]: DNS lookups
//! - [`adapter`]: what a registry's adapter implements; [`http`]: their HTTP client
//! - [`config`]: the configuration; `state`: what the tasks share; `store`: their files

pub mod adapter;
mod address_owners;
pub mod config;
pub mod consul;
mod dubbo;
pub mod eureka;
pub mod events;
pub mod fleet;
pub mod http;
pub mod limits;
pub mod link;
mod memory;
mod merge;
pub mod metrics;
pub mod names;
pub mod provider;
pub mod publish;
pub mod registration;
pub mod resolver;
pub mod source;
mod spring_cloud;
pub mod state;
pub mod store;
mod translate;
pub mod zookeeper;
