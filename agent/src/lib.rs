//! The agent, one per cluster or VM fleet. It reads the local service registry, reports to the
//! control plane, and serves the local table to gateways and DNS proxies.
//!
//! - [`provider`]: the registry model and the registry file
//! - [`discovery`]: a fleet's further sources, such as Consul, and publishing into them
//! - [`kubernetes`]: the API client and controllers for the agent's own cluster
//! - [`check`]: active health checks
//! - [`apis`]: fetches the APIs that exports name
//! - [`aggregate`]: builds the local table and the report from discovery and health checks
//! - [`gateways`]: tracks this cluster's gateways
//! - `machines`: the other gateway machines and the hosts of a fleet
//! - `documents`: the main loop; `control`: startup and shutdown
//! - [`inventory`]: the Gateways and certificates that `rialto get` lists
//! - [`link`]: the control plane session
//! - [`refused_exports`]: the exports that no grant of the cluster covers
//! - [`resolver`]: resolves host names and SRV records
//! - [`edge`]: the tables of edge gateways, and their source outside Kubernetes
//! - [`external`]: resolves the external services that this cluster leads to
//! - [`feed`]: certificates and the local table for gateways and DNS proxies

pub mod aggregate;
pub mod apis;
pub mod check;
pub mod config;
mod control;
mod documents;
pub mod edge;
pub mod external;
pub mod feed;
pub mod gateways;
pub mod inventory;
pub mod kubernetes;
mod limits;
pub mod link;
mod machines;
pub mod metrics;
pub mod refused_exports;

pub use config::Config;
pub use control::{check_files, run};
use rialto_discovery::events;
pub use rialto_discovery::{self as discovery, provider, resolver};
