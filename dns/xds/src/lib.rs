//! An xDS server (ADS, state of the world and delta) for Envoy and proxyless gRPC clients.
//!
//! A service's only endpoint is its virtual IP, so gateways apply every route and policy.
//!
//! ```text
//!   snapshot ─> catalog ─┐
//!                        ├─> session ─> resources ─> responses
//!   requests ─> server ──┘      └─ imports: services that the cluster imports on request
//! ```
//!
//! `catalog`, `session` and `resources` are pure.

mod catalog;
mod counts;
mod discovery;
mod envoy;
mod imports;
mod limits;
mod memory;
mod metrics;
mod resources;
mod server;
mod session;

pub use imports::ImportSource;
pub use server::XdsServer;
