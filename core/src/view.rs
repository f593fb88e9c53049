//! What the page shows: levels, sentences, ranks and groups, decided from what one member knows.
//!
//! ```text
//!  State ────────── Catalog ──┐
//!  heard by all members ──────┼──▶ Picture ──▶ overview, services, clusters, topology
//!  gateways' figures ─────────┘       └── and the State ──▶ one service, one cluster
//! ```
//!
//! A catalog is made once per revision, a picture once per look; the views are small steps from
//! there. What must hold: nothing is healthy that nobody said is; proportions are counts, never
//! the worst member; every list has a bound and says what it left out.

mod access;
mod attention;
mod calls;
mod card;
mod catalog;
mod changes;
mod cluster;
mod failover;
mod faults;
mod federation;
mod findings;
mod level;
mod level_history;
mod links;
mod overview;
mod service;
mod services;
pub(crate) mod stats;
mod text;
mod topology;

use rialto_types::api::MemberStatus;
use rialto_types::cluster::SubscriberStatus;
use rialto_types::traffic::ReportingGap;

use crate::liveness::AgentReport;

pub use catalog::Catalog;
pub use changes::changes;
pub use cluster::ClusterPageQuery;
pub use federation::FederationView;
pub use findings::clock_skew;
pub use level_history::LevelHistory;
pub use stats::ViewMetrics;

/// What all members together hear, with ages.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct ViewLiveness {
    pub agents: Vec<AgentReport>,
    pub subscribers: Vec<SubscriberStatus>,
    pub members: Vec<MemberStatus>,
    /// Members that do not answer.
    pub gaps: Vec<ReportingGap>,
}

#[cfg(test)]
mod tests;
