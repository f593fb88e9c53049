//! The agent, one per cluster or VM fleet. It reads the local service registry, reports to the
//! control plane, and serves the local table to gateways and DNS proxies.
//!
//! - [`provider`]: service discovery from a static file or Kubernetes
//! - [`discovery`]: a fleet's further sources, such as Consul, and publishing into them
//! - [`kubernetes`]: the API client and controllers for the agent's own cluster
//! - [`check`]: active health checks
//! - [`aggregate`]: builds the local table and the report from discovery and health checks
//! - [`gateways`]: tracks this cluster's gateways
//! - `documents`: the main loop; `control`: startup and shutdown
//! - [`link`]: the control plane session
//! - [`refused_exports`]: the exports that no grant of the cluster covers
//! - [`resolver`]: resolves host names and SRV records
//! - [`edge`]: the tables of edge gateways, and their source outside Kubernetes
//! - [`external`]: resolves the external services that this cluster leads to
//! - [`feed`]: certificates and the local table for gateways and DNS proxies

pub mod aggregate;
pub mod check;
pub mod config;
mod control;
pub mod discovery;
mod documents;
pub mod edge;
mod events;
pub mod external;
pub mod feed;
pub mod gateways;
pub mod kubernetes;
mod limits;
pub mod link;
pub mod metrics;
pub mod provider;
pub mod refused_exports;
pub mod resolver;

pub use config::Config;
pub use control::{check_files, run};
