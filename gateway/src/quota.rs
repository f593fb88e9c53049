//! This gateway's shares of the rate limits, which all its workers count by.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use rialto_core::quota::QuotaClient;
use rialto_core::runtime::Runtime;
use rialto_types::id::ClusterName;
use rialto_types::quota::{Demands, QuotaShares};
use rialto_types::snapshot::Snapshot;
use tokio::sync::Notify;
use tokio::time::{MissedTickBehavior, interval};

use crate::limits;

#[derive(Debug)]
pub(crate) struct LocalQuotas {
    cluster: ClusterName,
    holder: Mutex<QuotaClient>,
    /// What the bridge is to be told; only the newest is of use.
    demands: Mutex<Option<Demands>>,
    demands_ready: Notify,
}

impl LocalQuotas {
    pub(crate) fn new(cluster: ClusterName) -> Self {
        Self {
            cluster,
            holder: Mutex::new(QuotaClient::new(Instant::now())),
            demands: Mutex::default(),
            demands_ready: Notify::new(),
        }
    }

    /// Takes up the limits of a snapshot, before any worker serves it.
    pub(crate) fn apply_snapshot(&self, snapshot: &Snapshot, runtime: &Runtime) {
        lock(&self.holder).handle_snapshot(snapshot, runtime, &self.cluster, Instant::now());
    }

    pub(crate) fn apply_shares(&self, shares: &QuotaShares) {
        lock(&self.holder).handle_shares(shares, Instant::now());
    }

    /// Looks every moment at what is asked, and at how long nobody has said anything.
    pub(crate) async fn run(&self) {
        let mut ticks = interval(limits::QUOTA_STEP);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            let mut holder = lock(&self.holder);
            if !holder.is_idle() {
                *lock(&self.demands) = Some(holder.tick(Instant::now()));
                self.demands_ready.notify_one();
            }
        }
    }

    /// The newest demands, once there are any. A future that is dropped takes none.
    pub(crate) async fn next_demands(&self) -> Demands {
        loop {
            let notified = self.demands_ready.notified();
            let newest = lock(&self.demands).take();
            if let Some(demands) = newest {
                return demands;
            }
            notified.await;
        }
    }

    /// For people who debug.
    pub(crate) fn to_json(&self) -> serde_json::Value {
        let holder = lock(&self.holder);
        let shares = holder.shares().map(|(quota, share)| {
            let percent = f64::from(share) * 100.0 / f64::from(rialto_types::quota::WHOLE);
            let limit = format!("{} limits[{}]", quota.service, quota.place);
            serde_json::json!({ "limit": limit, "percent": percent })
        });
        shares.collect()
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
