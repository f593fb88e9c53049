//! The receiving side of the snapshot stream and of the local table.
//!
//! ```text
//! bridge ──Delta(parts)──▶ Assembly ──whole, hashes checked──▶ Receiver::apply ──▶ ack | refused
//!                             │
//!                             └─▶ last good on disk, and the deltas since; served after a restart
//! ```
//!
//! A stream that breaks is dialled again with backoff; an older revision is never taken.

mod assembly;
mod backoff;
mod component;
mod disk;
mod journal;
mod snapshot;
mod table;

use std::future::Future;
use std::sync::Arc;

use rialto_types::api::{ExplainRequest, Explanation};
use rialto_types::error::Problem;
use rialto_types::finding::Finding;
use rialto_types::local::LocalTable;
use rialto_types::snapshot::Snapshot;
use rialto_types::{quota, traffic};
use tokio::sync::watch;

use crate::grpc::Routing;

pub use assembly::{AssembledSnapshot, Assembler, DeltaError, EncodedSnapshot};
pub use backoff::Backoff;
pub use component::JoinedComponent;
pub use disk::{DiskCache, Error as DiskError};
pub use snapshot::{Config, Dial, SubscriptionStatus, watch_snapshot};
pub use table::{AgentLink, TableConfig, restore_table, watch_table};

/// What a gateway or DNS proxy does with what it receives.
pub trait ConfigHandler: Send + Sync + 'static {
    /// Puts the snapshot into service; returns when every worker serves it. An error is sent to
    /// the bridge as a refusal, and the one before stays in service.
    fn apply(&self, snapshot: Arc<Snapshot>) -> impl Future<Output = Result<(), String>> + Send;

    /// Puts the local table into service.
    fn apply_table(&self, table: Arc<LocalTable>) -> impl Future<Output = ()> + Send;

    /// Explains a made-up request with the health that this part itself sees.
    fn explain(
        &self,
        request: ExplainRequest,
    ) -> impl Future<Output = Result<Explanation, Problem>> + Send;

    /// What to tell the bridge of traffic next, once there is something. A future that is dropped
    /// takes nothing with it. A part that carries no traffic has nothing to tell.
    fn next_traffic(&self) -> impl Future<Output = traffic::TrafficReport> + Send {
        std::future::pending()
    }

    /// What to tell the bridge of the federation's limits next; as above.
    fn next_demands(&self) -> impl Future<Output = quota::Demands> + Send {
        std::future::pending()
    }

    /// Takes its shares of them.
    fn apply_shares(&self, _shares: &quota::QuotaShares) {}

    /// What people have to put right on this part's machine; `rialto check` gets it by way of the
    /// agent.
    fn findings(&self) -> Option<watch::Receiver<Vec<Finding>>> {
        None
    }

    /// Takes the agent's answer to whether the platform still sends connections here.
    fn apply_routing(&self, _routing: Routing) {}
}
