//! Stores the gateways' traffic metrics for five minutes, merges them across nodes, and queries
//! them.
//!
//! ```text
//!   gateway's report ──> MetricsStore of the node it uses ──┐
//!   mirrors of the other nodes' stores ─────────────────────┼──> MetricsWindow ──> rates, series,
//!   expected gateways, unreachable nodes ───────────────────┘                      links, gaps
//! ```
//!
//! Missing data is never shown as zero. A gateway that does not report and a node that does not
//! respond are named as gaps, and a step has no value if none of the gateways that carry the
//! traffic reported. Memory is limited: when the store is full, it drops the oldest data.

mod interval;
mod packed;
mod polling;
mod prometheus;
mod ring;
mod tally;
mod window;

use rialto_types::id::{ClusterName, InstanceId, ServiceName, SpiffeId};

pub use polling::poll_interval;
pub use prometheus::{Point, RangeQueries};
pub use rialto_routing::admission::quota::GatewayKey;
pub use ring::{ForwardedReport, MetricsStore, ReportPage, ReportRejected};
pub use tally::{FlowCounts, RateGroups, to_thousandths};
pub use window::{MetricsWindow, UnreachableNode, WindowCursor, WindowSources};

/// The labels by which a query selects and groups traffic.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FlowSelector<'a> {
    /// The caller's cluster.
    pub from: &'a ClusterName,
    /// The source gateway, which counted the traffic.
    pub gateway: &'a InstanceId,
    /// The service that was called; `None` for the gateway's unlabelled overflow bucket.
    pub service: Option<&'a ServiceName>,
    /// The backend that the route chose; `None` if it chose none.
    pub backend: Option<&'a ServiceName>,
    /// The cluster that served, or was tried last; `None` if none was tried.
    pub to: Option<&'a ClusterName>,
    /// `None` if the agent does not know the caller.
    pub caller: Option<&'a SpiffeId>,
}

#[cfg(test)]
mod tests;
