//! The callers that services have served in the last 30 days. Traffic statistics cover only
//! minutes, so a policy that is made or checked with them alone would lock out a nightly job.

use std::collections::{BTreeMap, BTreeSet};

use rialto_routing::authorize::CallerInfo;
use rialto_types::id::{ClusterName, ServiceName, SpiffeId, Timestamp};
use serde::{Deserialize, Serialize};

/// What a [`crate::view::CallerHistory`] remembers, as nodes store and exchange it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PastCallers {
    /// Callers that were last served before this time may be missing.
    pub since: Option<Timestamp>,
    /// By the service that they dialled.
    pub services: BTreeMap<ServiceName, Vec<PastCaller>>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PastCaller {
    pub cluster: ClusterName,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub identity: Option<SpiffeId>,
    pub last_served: Timestamp,
    /// The other services to which a route has sent its calls.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub backends: BTreeSet<ServiceName>,
}

impl PastCallers {
    pub(crate) fn of(&self, service: &ServiceName) -> &[PastCaller] {
        self.services.get(service).map_or(&[], Vec::as_slice)
    }

    /// Those that called one of the services, directly or through a route. A caller may repeat.
    pub(crate) fn involving(&self, names: &[ServiceName]) -> impl Iterator<Item = &PastCaller> {
        self.services.iter().flat_map(move |(dialled, callers)| {
            let is_dialled = names.contains(dialled);
            let is_routed = move |it: &PastCaller| it.backends.iter().any(|to| names.contains(to));
            callers.iter().filter(move |caller| is_dialled || is_routed(caller))
        })
    }
}

impl PastCaller {
    pub(crate) fn info(&self) -> CallerInfo {
        let (identity, cluster) = (self.identity.clone(), self.cluster.clone());
        CallerInfo { identity, cluster, address: None, has_certificate: true }
    }
}
