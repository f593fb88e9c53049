//! Health levels, which the command line and the checks share, and the view models of the web UI.
//!
//! ```text
//!  State ────────── Catalog ──┐
//!  liveness of all nodes ─────┼──▶ FederationView ──▶ overview, services, clusters, the map
//!  gateways' metrics ─────────┘       └── and the State ──▶ one service, one cluster
//! ```
//!
//! A catalog is built once per revision, a federation view once per refresh, and each page is
//! derived cheaply from those. Nothing is shown as healthy unless it was reported healthy.
//! Proportions are counts, never the worst element. Every list has a limit and says how much it
//! omits.

mod access;
mod attention;
mod caller_history;
mod calls;
mod card;
mod catalog;
pub mod changes;
mod cluster;
mod diagnosis;
mod failover;
mod faults;
mod federation;
mod findings;
mod level;
mod level_history;
mod links;
mod map;
mod overview;
mod policies;
mod route_settings;
mod service;
mod services;
pub(crate) mod stats;
mod statuses;
pub(crate) mod subsets;
mod text;
mod topology;

use rialto_control::liveness::{AgentReport, SubscriberKey};
use rialto_types::api::MemberStatus;
use rialto_types::id::InstanceId;
use rialto_types::resource::cluster::SubscriberStatus;
use rialto_types::traffic::ReportingGap;

pub(crate) use access::{
    ISOLATED, NEEDS_TOKEN, describe_operation, describe_requirements, describe_source,
    describe_token,
};
pub(crate) use caller_history::export_fix;
pub use caller_history::{CallerHistory, RefusedCallers};
pub use catalog::Catalog;
pub use changes::changes;
pub use cluster::ClusterPageQuery;
pub use federation::FederationView;
pub use findings::clock_skew;
pub(crate) use level::needs_attention;
pub use level_history::LevelHistory;
pub use overview::add_checks;
pub use stats::ViewMetrics;
pub use subsets::subsets_confined_to;

/// The merged liveness data of all control plane nodes, with ages.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct ViewLiveness {
    pub agents: Vec<AgentReport>,
    pub subscribers: Vec<SubscriberStatus>,
    pub members: Vec<MemberStatus>,
    /// The components and the control plane nodes that are starved of CPU.
    pub starved: Vec<SubscriberKey>,
    pub starved_members: Vec<InstanceId>,
    /// Control plane nodes that do not respond.
    pub gaps: Vec<ReportingGap>,
}

#[cfg(test)]
mod tests;
