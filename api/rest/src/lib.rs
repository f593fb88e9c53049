//! The REST API, between users and the control plane.
//!
//! - [`server`]: the router, over one trait per group of routes; `openapi`: its description
//! - [`client`]: the typed client
//! - [`secret`]: the secrets of tokens
//! - `crd`: the Kubernetes CRDs of the policy kinds, which a test writes into the chart
//! - [`audit`]: the signed lines of the audit log, and their verification
//! - [`diff`]: unified diffs of objects

#[cfg(not(test))]
extern crate rialto_no_schema as schemars;

pub mod audit;
pub mod client;
#[cfg(test)]
mod crd;
pub mod diff;
mod limits;
pub(crate) mod openapi;
pub(crate) mod requirement;
pub mod secret;
pub mod server;
