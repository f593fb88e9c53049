//! What the agents that are connected to this node have fetched of their services' APIs.
//!
//! This is soft state. It is too large for every liveness report, so other nodes ask for one
//! service. A cluster's part lives as long as its agent's session.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Instant;

use rialto_control::liveness::StreamId;
use rialto_types::api::catalog::{ApiListing, FetchedApi, FetchedApis, plain_line};
use rialto_types::id::{ClusterName, ServiceName};
use rialto_types::ordered::CollectTree as _;

use crate::limits;
use crate::mutex::lock;

/// One service's results, by the cluster that fetched each.
pub(crate) type ApisByCluster = BTreeMap<ClusterName, FetchedApi>;

#[derive(Debug, Default)]
pub(crate) struct ApiStore {
    clusters: Mutex<BTreeMap<ClusterName, (StreamId, Instant, FetchedApis)>>,
}

impl ApiStore {
    pub(crate) fn set(
        &self,
        cluster: &ClusterName,
        stream: StreamId,
        apis: FetchedApis,
        now: Instant,
    ) {
        lock(&self.clusters).insert(cluster.clone(), (stream, now, apis));
    }

    /// Keeps what a newer session has sent.
    pub(crate) fn remove(&self, cluster: &ClusterName, stream: StreamId) {
        lock(&self.clusters).retain(|name, (own, ..)| name != cluster || *own != stream);
    }

    pub(crate) fn of_service(&self, service: &ServiceName, now: Instant) -> ApisByCluster {
        let clusters = lock(&self.clusters);
        let found = clusters.iter().filter_map(|(cluster, (_, received, apis))| {
            let mut fetched = apis.get(service)?.clone();
            let held = now.saturating_duration_since(*received).as_millis();
            fetched.age_ms = fetched.age_ms.saturating_add(held.try_into().unwrap_or(u64::MAX));
            Some((cluster.clone(), fetched))
        });
        found.collect_tree()
    }
}

/// Reads an agent's message, and applies the limits again, because another team may run the agent.
pub(crate) fn parse(document: &[u8]) -> Option<FetchedApis> {
    // The listings, and as much again for names, sources and errors.
    if document.len() > 2 * limits::API_LISTINGS_BYTES_MAX {
        return None;
    }
    let apis: FetchedApis = serde_json::from_slice(document).ok()?;
    let bounded = apis.into_iter().take(limits::APIS_PER_CLUSTER_MAX).map(|(service, api)| {
        let listing = api.listing.map(ApiListing::bounded);
        let error = api.error.map(|it| plain_line(&it, limits::API_ERROR_CHARS_MAX));
        (service, FetchedApi { listing, error, ..api })
    });
    Some(bounded.collect_tree())
}

/// While an agent moves to another node, both have its results. The newer list wins.
pub(crate) fn merge(all: impl IntoIterator<Item = ApisByCluster>) -> ApisByCluster {
    let rank = |it: &FetchedApi| (it.listing.is_none(), it.age_ms);
    let mut merged = ApisByCluster::new();
    for (cluster, fetched) in all.into_iter().flatten() {
        if merged.get(&cluster).is_none_or(|known| rank(&fetched) < rank(known)) {
            merged.insert(cluster, fetched);
        }
    }
    merged
}
