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

mod call;
mod caller_tls;
pub mod config;
mod control;
mod edge;
mod handover;
mod http;
mod ingress;
mod jwt;
mod limits;
pub mod metrics;
mod observe;
mod outbox;
mod quota;
mod shared;
mod tcp;
mod throttle;
mod traffic;
mod udp;
mod udp_flows;
mod worker;
mod workers;

pub use config::Config;
pub use control::{Gateway, run, run_edge};
pub use edge::{EdgeConfig, EdgeTunnelConfig};
#[doc(hidden)]
pub use tcp::server_name::parse_server_name;
