//! The global control plane: Raft-replicated intent, certificate authority, publishing, REST.
//!
//! ```text
//!  REST ──▶ service ──propose──▶ raft ──apply──▶ store ──▶ publish ──▶ gateways, DNS proxies
//!  gRPC ──▶    │                                   │
//!              └── observed (soft state) ◀─────────┴── agents, subscribers, other members
//! ```
//!
//! - [`run`]: starts a member; [`config`]: its settings
//! - `start`: first, joining or again; `announce`: where this member is reached
//! - `group`: nodes that join each other by themselves; `dismiss`: nodes that a recovery left out
//! - `trust`: the CAs that this node trusts; `admin`: its health and metrics endpoints
//! - [`raft`]: the replicated log, from the node to its peers
//! - [`store`]: the applied state; [`replay`]: how it came about, from a member's folder
//! - [`refound`]: backups, and a control plane that begins anew with one member
//! - [`publish`]: snapshots and deltas
//! - [`observed`]: who is heard; [`members`]: what the other members hear
//! - `traffic`: what gateways count, from all members
//! - `past`: the same of longer times, from a Prometheus
//! - `quota`: limits of the whole federation, divided between gateways
//! - [`authority`]: issues certificates, seals issuer keys, makes the secrets of tokens
//! - `service`: what a member does for others
//! - `views`: what the page is shown
//! - `ui`: the page that this binary carries
//! - `session`: browsers that are signed in
//! - `metrics`: every metric
//! - `long`: work that nobody who accepts or answers may wait for

mod admin;
mod announce;
mod audit;
pub mod authority;
mod blocking;
mod config;
mod dismiss;
mod group;
mod limits;
pub mod liveness;
pub mod members;
mod metrics;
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
pub mod store;
mod traffic;
mod trust;
mod ui;
mod views;

pub use config::Config;
pub use run::run;
pub use start::is_removed;
pub use ui::has_web_ui;
