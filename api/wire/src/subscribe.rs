//! The receiving side of the snapshot and local table streams.
//!
//! ```text
//! control plane ──delta chunks──▶ Assembler ──verified──▶ ConfigHandler::apply ──▶ ack | refused
//!                                    │
//!                                    └─▶ last good snapshot and later deltas on disk, for restarts
//! ```
//!
//! A broken stream reconnects with backoff. An older revision is never accepted.

mod advertise;
mod assembly;
mod backoff;
mod component;
mod disk;
mod error;
mod imports;
mod journal;
mod snapshot;
mod table;

use std::sync::Arc;

use async_trait::async_trait;
use rialto_types::api::tap::{TapBatch, TapPoll};
use rialto_types::api::{ExplainRequest, Explanation};
use rialto_types::edge::{EdgeExplainRequest, EdgeExplanation, EdgeTable};
use rialto_types::error::{Code, Problem};
use rialto_types::finding::Finding;
use rialto_types::inventory::{CertificateSummary, EndpointList, EndpointsRequest};
use rialto_types::local::LocalTable;
use rialto_types::snapshot::Snapshot;
use rialto_types::{quota, traffic};
use tokio::sync::watch;

use crate::grpc::Routing;

pub use advertise::{AdvertisedAddress, InvalidAdvertisedAddress};
pub use assembly::{AssembledSnapshot, Assembler, DeltaError, EncodedSnapshot};
pub use backoff::Backoff;
pub use component::JoinedComponent;
pub use disk::{DiskCache, Error as DiskError};
pub use imports::{UsedImports, request_import};
pub use snapshot::{Config, SubscriptionStatus, watch_snapshot};
pub use table::{AgentLink, TableConfig, restore_table, watch_table};

/// Why a component cannot serve a snapshot. Each component has its own error types.
pub type HandlerError = Box<dyn std::error::Error + Send + Sync>;

/// The callbacks through which a gateway or DNS proxy receives configuration and sends reports.
#[async_trait]
pub trait ConfigHandler: Send + Sync + 'static {
    /// Applies the snapshot and returns when every worker serves it. An error is sent to the
    /// control plane as a rejection, and the previous snapshot stays in use.
    async fn apply(&self, snapshot: Arc<Snapshot>) -> Result<(), HandlerError>;

    async fn apply_table(&self, table: Arc<LocalTable>);

    /// Whether the regular expressions of routes must be compiled.
    fn matches_requests(&self) -> bool {
        true
    }

    /// Receives the listeners and routes of an edge's Gateway. Other components get none.
    async fn apply_edge_table(&self, _table: Arc<EdgeTable>) {}

    /// Explains a hypothetical request, using this component's own view of health.
    async fn explain(&self, request: ExplainRequest) -> Result<Explanation, Problem>;

    /// Explains a hypothetical request from outside. Only an edge can.
    async fn explain_edge(&self, _request: EdgeExplainRequest) -> Result<EdgeExplanation, Problem> {
        Err(Problem::new(Code::NotFound, "this component is not an edge"))
    }

    /// Lists the cluster's endpoints with this component's view of their health.
    async fn endpoints(&self, _request: EndpointsRequest) -> Result<EndpointList, Problem> {
        Err(Problem::new(Code::NotFound, "this component is not a gateway"))
    }

    /// Starts or renews a tap, and returns its calls since the previous poll.
    async fn poll_tap(&self, _poll: TapPoll) -> Result<TapBatch, Problem> {
        Err(Problem::new(Code::NotFound, "this component carries no calls"))
    }

    /// Waits for the next traffic report. Cancel-safe. Never resolves for a component that carries
    /// no traffic.
    async fn next_traffic(&self) -> traffic::TrafficReport {
        std::future::pending().await
    }

    /// Waits for the next report of demand on global rate limits. Cancel-safe.
    async fn next_demands(&self) -> quota::Demands {
        std::future::pending().await
    }

    /// Receives this gateway's shares of the global rate limits.
    fn apply_shares(&self, _shares: &quota::QuotaShares) {}

    /// `None` unless the cluster imports on request.
    async fn take_used_imports(&self) -> Option<UsedImports> {
        None
    }

    /// Problems on this component's machine, which reach `rialto check` through the agent.
    fn findings(&self) -> Option<watch::Receiver<Vec<Finding>>> {
        None
    }

    /// The certificates in use besides the component's own, for `rialto get certificates`.
    fn certificates(&self) -> Vec<CertificateSummary> {
        Vec::new()
    }

    /// Receives the agent's view of whether the platform still routes connections here.
    fn apply_routing(&self, _routing: Routing) {}

    /// Called every few seconds while an agent keeps the applied local table current.
    fn confirm_table(&self) {}
}
