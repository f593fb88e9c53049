//! What the agents of fleets see of their machines.

use rialto_types::fleet::Sightings;
use rialto_types::id::{ClusterName, InstanceId};
use rialto_types::resource::host::HostStatus;
use serde::{Deserialize, Serialize};

/// One agent's sightings, no older than a lease.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct FleetReport {
    pub cluster: ClusterName,
    pub agent: InstanceId,
    pub sightings: Sightings,
    pub age_ms: u64,
}

/// A machine is connected if any agent of its fleet sees it.
pub fn host_status(reports: &[FleetReport], cluster: &ClusterName, name: &str) -> HostStatus {
    let own = reports.iter().filter(|report| report.cluster == *cluster);
    let seen = own.filter_map(|report| report.sightings.machines.get(name));
    seen.min_by_key(|status| status.state).copied().unwrap_or_default()
}
