//! A fleet's sources of services besides the registry file, and publishing into them.
//!
//! ```text
//!   adapter ─▶ source: memory, translate ─┐
//!   registration ─────────────────────────┼─▶ provider: merge ─▶ the agent's loop
//!   registry file, names ─────────────────┘
//!   snapshot, source ─▶ publish: plan ─▶ adapter
//! ```
//!
//! Each source has its own task, so one that fails or hangs delays no other. `memory`, `translate`,
//! `merge`, `publish::plan` and `registration::leases` are pure.
//!
//! - [`adapter`]: what a registry's adapter implements; [`http`]: their HTTP client
//! - [`config`]: the configuration; `state`: what the tasks share; `store`: their files

pub mod adapter;
mod address_owners;
pub mod config;
pub mod consul;
mod dubbo;
pub mod eureka;
pub mod http;
mod memory;
mod merge;
pub mod metrics;
pub(crate) mod names;
pub(crate) mod provider;
pub(crate) mod publish;
pub mod registration;
pub(crate) mod source;
mod spring_cloud;
pub(crate) mod state;
pub(crate) mod store;
mod translate;
pub mod zookeeper;
