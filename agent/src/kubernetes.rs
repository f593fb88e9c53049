//! The cluster's API server, as far as the agent needs it. Its shapes do not leave this folder and
//! `provider/kubernetes`.
//!
//! - [`api`]: requests, watches, refusals
//! - [`object`]: the kinds, trimmed to what is used
//! - [`import`]: the Services by which pods reach what other clusters export
//! - [`identity`]: the agent's identity, kept in one Secret
//! - [`examine`]: what a person has to put right in the cluster
//! - [`mcs`]: ServiceImports, their EndpointSlices, and the conditions of ServiceExports
//! - [`lease`]: one agent at a time
//! - `owner`: what goes with the release
//! - [`review`]: whose service account's token it is
//! - `usage`: how busy pods are

pub mod api;
pub mod diagnose;
pub mod identity;
pub mod import;
pub mod lease;
pub mod mcs;
pub mod object;
mod owner;
pub mod review;
pub(crate) mod tunnel_ports;
pub(crate) mod usage;
