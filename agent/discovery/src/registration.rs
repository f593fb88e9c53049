//! Self-registration: a workload registers an instance over HTTP, and repeats that as a heartbeat.
//!
//! ```text
//! PUT    /v1/registrations/NAMESPACE/NAME/[ADDRESS:]PORT
//! DELETE /v1/registrations/NAMESPACE/NAME/[ADDRESS:]PORT
//! ```

pub mod client;
pub mod config;
mod leases;
pub mod registrar;
pub mod request;
pub mod server;

#[cfg(test)]
mod tests;
