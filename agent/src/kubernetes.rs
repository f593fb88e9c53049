//! The agent's access to the Kubernetes API. Kubernetes types stay within this directory.
//!
//! - [`api`]: requests, watches and errors
//! - [`object`]: the object types, trimmed to the fields in use
//! - `reflector`: lists and watches one kind; `condition`: builds status conditions
//! - [`provider`]: builds the registry from Services, EndpointSlices and pods
//! - [`import`]: the Services through which pods reach other clusters' exports
//! - [`cluster_local`]: leads a Service's ordinary name to other clusters
//! - [`identity`]: stores the agent's identity in a Secret
//! - [`diagnose`]: finds cluster problems that an operator must fix
//! - [`mcs`]: ServiceImports, their EndpointSlices, and ServiceExport conditions
//! - [`statements`]: reads routes and policies, and writes their status
//! - `edge`: compiles Gateways, and runs a Deployment for each
//! - `network_policy`: closes the pods of exports that deny direct calls, and probes them
//! - [`lease`]: leader election among agents
//! - `owner`: owner references, for cleanup with the release
//! - [`review`]: authenticates service account tokens
//! - `usage`: pod CPU and memory load

use serde::{Deserialize, Serialize};

pub mod api;
pub mod cluster_local;
mod condition;
pub mod diagnose;
pub(crate) mod edge;
pub mod identity;
pub mod import;
pub mod lease;
pub mod mcs;
pub(crate) mod network_policy;
pub mod object;
mod owner;
pub mod provider;
pub(crate) mod reflector;
pub mod review;
pub mod statements;
pub(crate) mod successor;
pub(crate) mod tunnel_ports;
pub(crate) mod usage;

/// Whether the agent writes to its cluster.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum AgentMode {
    /// Reports everything and writes nothing.
    #[default]
    Observe,
    /// Creates the objects that workloads need to reach services of other clusters.
    Control,
}
