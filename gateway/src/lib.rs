//! The east-west gateway: capture, tunnel, relay, balancing, enforcement.
//!
//! ```text
//!   workload ─> ingress ─> call::outbound ─> tunnel ══════> tunnel ─> call::inbound ─> endpoint
//!                          choose, admit, retry (core)                admit, choose (core)
//!
//!   control ─> workers ─> worker: starts the flows of one thread
//!                           └──> shared: what they need; tables, choice, streams, counters
//! ```
//!
//! Modules use what stands below them only: `worker`, then `tcp`, `udp` and `http`, then `call`,
//! `throttle` and `observe`, then `shared`, then `tunnel`.

pub mod access_log;
mod call;
pub mod config;
mod control;
mod datagrams;
mod grpc;
mod handover;
mod http;
mod ingress;
mod limits;
pub mod memory;
pub mod metrics;
mod observe;
mod quota;
mod scratch;
mod shared;
mod socket;
mod task_pool;
mod tcp;
mod throttle;
pub mod trace;
mod traffic;
pub mod tunnel;
mod udp;
mod udp_flows;
pub mod worker;
mod workers;

/// Parsers of what strangers send.
#[doc(hidden)]
pub mod fuzz {
    pub use crate::http::fuzz::messages;
    pub use crate::tunnel::fuzz::frames;
}

pub use config::Config;
pub use control::{Gateway, run};
