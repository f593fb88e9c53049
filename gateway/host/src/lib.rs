//! The host proxy, which connects one machine to its fleet. It runs on one thread, parses no HTTP,
//! and knows no policies.
//!
//! ```text
//!   workload ─▶ listeners ─▶ outbound: socket_user ─▶ gateways ══ mutual TLS ══▶ any gateway
//!   server on loopback ◀── inbound ◀══════════════════════════════ mutual TLS ═══ any gateway
//!
//!   workloads ─▶ report ─▶ agents ─▶ names ─▶ listeners, DNS
//!   join: the identity; run: startup and shutdown; state: what the tasks share
//! ```

mod admin;
mod agents;
mod config;
mod gateways;
mod inbound;
mod join;
mod limits;
mod listeners;
mod names;
mod outbound;
mod report;
mod run;
mod socket_user;
mod state;
mod workloads;

pub use config::Config;
pub use run::run;
pub use workloads::Workloads;
