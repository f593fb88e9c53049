//! Historical traffic metrics. The control plane does not retain them, so it queries Prometheus.

use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Series, check_over};
use crate::duration;
use crate::error::Problem;
use crate::id::{ClusterName, ServiceName};
use crate::limits;

/// Selects traffic and a period. Absent fields match everything.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct TrafficHistoryQuery {
    /// Only calls to this service, `NAMESPACE/NAME`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service: Option<ServiceName>,
    /// Only calls served by this cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<ClusterName>,
    /// How far back to look, 5m to 744h.
    #[serde(with = "duration")]
    #[schemars(with = "duration::LongWindow")]
    pub over: Duration,
}

impl TrafficHistoryQuery {
    pub fn check(&self) -> Result<(), Problem> {
        check_over(self.over, limits::TRAFFIC_WINDOW_MAX..=limits::TRAFFIC_HISTORY_MAX).map(drop)
    }
}

/// Historical traffic from the configured Prometheus.
#[derive(Debug, Clone, PartialEq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "Past")]
pub struct TrafficHistory {
    pub over_ms: u64,
    /// Null where Prometheus has no data.
    pub series: Series,
}
