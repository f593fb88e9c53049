//! CPU and memory utilization of endpoints.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Utilization as a percentage of an endpoint's allocation. Burstable endpoints can exceed 100.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[schemars(rename = "Usage")]
pub struct EndpointUsage {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cpu_percent: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub memory_percent: Option<u32>,
}

impl EndpointUsage {
    /// The mean over the endpoints that report a value; `None` if none does.
    pub fn mean(endpoints: &[Self]) -> Option<Self> {
        let mean = |part: fn(&Self) -> Option<u32>| {
            let reported = endpoints.iter().filter_map(part);
            let (count, sum) = reported
                .fold((0, 0), |(count, sum), percent| (count + 1, sum + u64::from(percent)));
            let mean = u64::checked_div(sum, count)?;
            Some(u32::try_from(mean).unwrap_or(u32::MAX))
        };
        let mean = Self {
            cpu_percent: mean(|endpoint| endpoint.cpu_percent),
            memory_percent: mean(|endpoint| endpoint.memory_percent),
        };
        (mean != Self::default()).then_some(mean)
    }
}
