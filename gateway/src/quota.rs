//! This gateway's shares of the rate limits. All workers use the same shares.

use std::time::Instant;

use parking_lot::Mutex;
use rialto_gateway_io::notify::wait_until;
use rialto_routing::admission::quota::QuotaClient;
use rialto_routing::runtime::Runtime;
use rialto_types::id::ClusterName;
use rialto_types::quota::{Demands, Quota, QuotaShares};
use rialto_types::snapshot::Snapshot;
use rialto_wire::ticks::tick;
use tokio::sync::Notify;

use crate::limits;
use crate::outbox::Outbox;

#[derive(Debug)]
pub(crate) struct LocalQuotas {
    cluster: ClusterName,
    client: Mutex<QuotaClient>,
    snapshot_applied: Notify,
    /// The demand to report to the control plane. Only the latest value matters.
    pub(crate) demands: Outbox<Demands>,
}

impl LocalQuotas {
    pub(crate) fn new(cluster: ClusterName) -> Self {
        let client = Mutex::new(QuotaClient::new(Instant::now()));
        Self { cluster, client, snapshot_applied: Notify::new(), demands: Outbox::new(1) }
    }

    /// Applies the rate limits of a snapshot. Call it before any worker uses the snapshot.
    pub(crate) fn apply_snapshot(&self, snapshot: &Snapshot, runtime: &Runtime) {
        self.client.lock().handle_snapshot(snapshot, runtime, &self.cluster, Instant::now());
        self.snapshot_applied.notify_waiters();
    }

    pub(crate) fn apply_shares(&self, shares: &QuotaShares) {
        self.client.lock().handle_shares(shares, Instant::now());
    }

    /// While there are shared limits, measures demand and checks how old the shares are.
    /// Never returns.
    pub(crate) async fn run(&self) {
        loop {
            wait_until(&self.snapshot_applied, || !self.client.lock().is_idle()).await;
            tick(limits::QUOTA_INTERVAL).await;
            let mut client = self.client.lock();
            if !client.is_idle() {
                self.demands.put(client.tick(Instant::now()));
            }
        }
    }

    /// The current shares, for debugging.
    pub(crate) fn to_json(&self) -> serde_json::Value {
        let client = self.client.lock();
        let shares = client.shares().map(|(quota, share)| {
            let percent = f64::from(share) * 100.0 / f64::from(rialto_types::quota::WHOLE);
            let limit = match quota.place {
                Quota::CAPACITY => format!("{} capacity", quota.service),
                place => format!("{} limits[{place}]", quota.service),
            };
            serde_json::json!({ "limit": limit, "percent": percent })
        });
        shares.collect()
    }
}
