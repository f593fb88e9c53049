//! Parses a [`TrafficRecord`] in one pass. `#[serde(flatten)]` would first copy all its fields into
//! a tree, and a node parses tens of thousands of records a second.

use std::collections::BTreeMap;

use serde::Deserialize;

use super::{Histogram, StatusCounts, TrafficCounts, TrafficKey, TrafficRecord, known_codes};
use crate::error::Code;
use crate::id::{ClusterName, ServiceName, SpiffeId};

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct FlatRecord {
    service: ServiceName,
    backend: Option<ServiceName>,
    cluster: Option<ClusterName>,
    caller: Option<SpiffeId>,
    #[serde(default)]
    requests: u64,
    #[serde(default)]
    errors: u64,
    #[serde(default)]
    refused: u64,
    #[serde(default, deserialize_with = "known_codes")]
    refused_by: BTreeMap<Code, u64>,
    #[serde(default)]
    client_errors: u64,
    #[serde(default)]
    statuses: StatusCounts,
    #[serde(default)]
    bytes_from_client: u64,
    #[serde(default)]
    bytes_to_client: u64,
    #[serde(default)]
    latency: Histogram,
    #[serde(default)]
    unanswered: Histogram,
}

impl From<FlatRecord> for TrafficRecord {
    fn from(flat: FlatRecord) -> Self {
        let FlatRecord { service, backend, cluster, caller, .. } = flat;
        let counts = TrafficCounts {
            requests: flat.requests,
            errors: flat.errors,
            refused: flat.refused,
            refused_by: flat.refused_by,
            client_errors: flat.client_errors,
            statuses: flat.statuses,
            bytes_from_client: flat.bytes_from_client,
            bytes_to_client: flat.bytes_to_client,
            latency: flat.latency,
            unanswered: flat.unanswered,
        };
        Self { key: TrafficKey { service, backend, cluster, caller }, counts }
    }
}
