//! The global control plane: Raft-replicated desired state, certificate authority, snapshot
//! publishing and the REST API.
//!
//! ```text
//!  REST ──▶ service ──propose──▶ raft ──apply──▶ store ──▶ publish ──▶ gateways, DNS proxies
//!  gRPC ──▶    │                                   │
//!              └── liveness (soft state) ◀─────────┴── agents, subscribers, other nodes
//! ```
//!
//! - [`run`]: runs a node; [`config`]: its configuration
//! - `start`: bootstrap, join or restart; `member_file`: what they persist
//! - `announce`: publishes this node's address
//! - `group`: automatic joining of peers; `dismiss`: stops nodes that a recovery excluded
//! - `trust`: the CAs that this node trusts; `admin`: its health and metrics endpoints
//! - [`raft`]: the replicated log and its transport
//! - [`store`]: the applied state; [`replay`]: replays the log in a data directory
//! - `state_hash`: hashes the state, so that nodes can compare it
//! - [`recovery`]: backup, restore, and recovery from a single node
//! - [`publish`]: snapshots and deltas
//! - [`liveness`]: the components connected to this node; [`members`]: calls to other nodes
//! - `hedge`: asks the next gateway while one is slow
//! - `traffic`: gateway traffic statistics from all nodes
//! - `prometheus`: older traffic statistics from a Prometheus server
//! - `quota`: divides federation-wide rate limits between gateways
//! - [`authority`]: issues certificates, seals CA keys, generates token secrets
//! - `node`: commits, linearizable reads and liveness reports, for all services
//! - `service`: the REST backends and gRPC services; `problem`: their errors
//! - `views`: the data for the web UI
//! - `ui`: the embedded web UI
//! - `session`: authentication, sessions and single sign-on
//! - `metrics`: all metrics
//! - `blocking`: runs CPU-heavy work off the async runtime

mod admin;
mod announce;
mod apis;
mod audit;
pub mod authority;
mod blocking;
mod callers;
mod config;
mod dismiss;
mod group;
mod hedge;
mod limits;
pub mod liveness;
mod member_file;
pub mod members;
mod metrics;
mod mutex;
mod node;
mod problem;
mod prometheus;
pub mod publish;
mod quota;
pub mod raft;
pub mod recovery;
pub mod replay;
mod run;
mod service;
mod session;
mod start;
mod state_hash;
pub mod store;
mod traffic;
mod trust;
mod ui;
mod views;
mod watch_permits;

pub use config::Config;
pub use run::run;
pub use start::is_removed;
pub use ui::has_web_ui;
