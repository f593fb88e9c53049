//! The east-west gateway: traffic capture, tunnels, relaying, load balancing and policy
//! enforcement. The same code runs as an edge gateway; see `edge`.
//!
//! ```text
//!   workload ─> ingress ─> call::outbound ─> tunnel ══════> tunnel ─> call::inbound ─> endpoint
//!                          choose, admit, retry (core)                admit, choose (core)
//!
//!   control ─> workers ─> worker: starts the flows of one thread
//!                           └──> shared: per-worker state (tables, health, flows, telemetry)
//! ```
//!
//! Modules depend only on lower layers. From the top: `control`; `edge`; `worker`; `tcp`, `udp` and
//! `http`; `call`, `throttle` and `observe`; `shared`; `jwt` and `tunnel`.

pub mod access_log;
mod arena;
mod call;
mod clock;
pub mod config;
mod control;
mod datagrams;
mod edge;
mod grpc;
mod handover;
mod http;
mod ingress;
mod jwt;
mod limits;
pub mod memory;
pub mod metrics;
mod notify;
mod observe;
mod outbox;
mod prefetch;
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
mod waker;
mod worker;
mod workers;

/// Fuzzing entry points for the parsers of untrusted input.
#[doc(hidden)]
pub mod fuzz {
    pub use crate::http::fuzz::messages;
    pub use crate::http::http2::fuzz::http2;
    pub use crate::tunnel::fuzz::frames;
}

pub use config::Config;
pub use control::{Gateway, run, run_edge};
pub use edge::{EdgeConfig, EdgeTunnelConfig};

#[cfg(test)]
mod testing;
