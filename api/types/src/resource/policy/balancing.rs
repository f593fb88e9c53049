//! Load balancing between endpoints, and per-cluster capacity.

use std::collections::BTreeMap;
use std::fmt;
use std::num::NonZeroU32;
use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::is_header_name;
use crate::format::Format;
use crate::id::ClusterName;
use crate::resource::validate::{
    FieldError, check_count, check_max_duration, check_number, invalid,
};
use crate::{duration, limits};

/// How calls are balanced over a service's endpoints in one cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[schemars(rename = "Balancing")]
pub struct LoadBalancing {
    pub algorithm: Algorithm,
    /// With `algorithm: ConsistentHash`, the header to hash. By default the caller's address is
    /// hashed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub header: Option<String>,
    /// With `algorithm: ConsistentHash`, the cookie to hash.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cookie: Option<String>,
    /// The time over which a new endpoint ramps up to its full share; no ramp by default.
    #[serde(with = "duration")]
    #[schemars(with = "duration::Text")]
    pub slow_start: Duration,
    /// The time over which a recovered cluster ramps up to its full share.
    #[serde(with = "duration")]
    #[schemars(with = "duration::Text")]
    pub failback: Duration,
    /// Whether calls stay in their zone. By default the Service's `trafficDistribution` decides;
    /// without one, it is `Balanced` for `algorithm: Random` over TCP, and otherwise `Ignore`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub zones: Option<ZonePreference>,
    /// With `algorithm: BackendUtilization`, the mean utilization above which a cluster's requests
    /// spill over to other clusters; 80 by default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub spillover_percent: Option<u32>,
}

/// How much a gateway prefers endpoints and gateways in its own zone.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum ZonePreference {
    /// Up to the zone's share of the usable endpoints.
    Balanced,
    /// For all calls, while the zone has a usable endpoint.
    Strict,
    /// Not at all.
    Ignore,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Algorithm {
    /// A uniformly random endpoint.
    #[default]
    Random,
    /// Each endpoint in turn.
    RoundRobin,
    /// Of two random endpoints, the one with fewer calls in flight from this gateway.
    LeastRequest,
    /// Of two random endpoints, the one with the lower product of latency and calls in flight.
    PeakEwma,
    /// The same endpoint for the same hash key.
    ConsistentHash,
    /// In proportion to the capacity that endpoints report in their responses (ORCA).
    BackendUtilization,
}

impl Default for LoadBalancing {
    fn default() -> Self {
        Self::DEFAULT
    }
}

impl LoadBalancing {
    pub const DEFAULT: Self = Self {
        algorithm: Algorithm::Random,
        header: None,
        cookie: None,
        slow_start: Duration::ZERO,
        failback: limits::FAILBACK_DEFAULT,
        zones: None,
        spillover_percent: None,
    };

    /// The utilization in percent above which requests spill over; `None` if they never do.
    pub fn spillover_above(&self) -> Option<u32> {
        let percent = self.spillover_percent.unwrap_or(limits::SPILLOVER_PERCENT_DEFAULT);
        (self.algorithm == Algorithm::BackendUtilization).then_some(percent)
    }

    pub(crate) fn format(&self) -> Format {
        let is_ninth = self.zones.is_some() || self.algorithm == Algorithm::BackendUtilization;
        if is_ninth { Format::NINTH } else { Format::SIXTH }
    }

    /// `LeastRequest` also sends more to faster endpoints.
    pub(crate) fn reduce_to_format_8(&mut self) {
        (self.zones, self.spillover_percent) = (None, None);
        if self.algorithm == Algorithm::BackendUtilization {
            self.algorithm = Algorithm::LeastRequest;
        }
    }

    /// Whether it balances per request, and so needs HTTP parsing.
    pub fn needs_http(&self) -> bool {
        match self.algorithm {
            Algorithm::Random => false,
            Algorithm::RoundRobin
            | Algorithm::LeastRequest
            | Algorithm::PeakEwma
            | Algorithm::BackendUtilization => true,
            Algorithm::ConsistentHash => self.header.is_some() || self.cookie.is_some(),
        }
    }

    pub(super) fn check(&self) -> Result<(), FieldError> {
        let is_hash = self.algorithm == Algorithm::ConsistentHash;
        for (field, name) in [("header", &self.header), ("cookie", &self.cookie)] {
            let Some(name) = name else { continue };
            let field = format!("spec.balancing.{field}");
            if !is_hash {
                return invalid(field, "does nothing without `algorithm: ConsistentHash`");
            }
            if !is_header_name(name) {
                return invalid(field, format!("`{name}` is not the name of a header or cookie"));
            }
        }
        if self.header.is_some() && self.cookie.is_some() {
            let reason = "cannot be combined with `header`; remove one of them";
            return invalid("spec.balancing.cookie", reason);
        }
        if is_hash && self.zones.is_some_and(|zones| zones != ZonePreference::Ignore) {
            let reason = "does nothing with `algorithm: ConsistentHash`; remove one of them";
            return invalid("spec.balancing.zones", reason);
        }
        if let Some(percent) = self.spillover_percent {
            let field = "spec.balancing.spilloverPercent";
            if self.algorithm != Algorithm::BackendUtilization {
                return invalid(field, "does nothing without `algorithm: BackendUtilization`");
            }
            check_number(field, percent, 1, 1_000)?;
        }
        check_max_duration("spec.balancing.slowStart", self.slow_start, limits::RAMP_MAX)?;
        check_max_duration("spec.balancing.failback", self.failback, limits::RAMP_MAX)
    }
}

/// The load that a service's endpoints in one cluster accept, from all callers together.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct Capacity {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub requests_per_second: Option<NonZeroU32>,
    /// Counted from the request headers to the end of the response.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub requests_in_flight: Option<NonZeroU32>,
}

impl fmt::Display for Capacity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.requests_per_second, self.requests_in_flight) {
            (Some(rate), Some(max)) => write!(f, "{rate} requests a second and {max} at a time"),
            (Some(rate), None) => write!(f, "{rate} requests a second"),
            (None, Some(max)) => write!(f, "{max} requests at a time"),
            (None, None) => f.write_str("any number of requests"),
        }
    }
}

pub(super) fn check_capacity(
    capacities: &BTreeMap<ClusterName, Capacity>,
) -> Result<(), FieldError> {
    check_count("spec.capacity", capacities.len(), 0, limits::CLUSTERS_MAX)?;
    let nothing = capacities.iter().find(|(_, capacity)| **capacity == Capacity::default());
    nothing.map_or(Ok(()), |(cluster, _)| {
        let reason = "sets no limit; set `requestsPerSecond` or `requestsInFlight`";
        invalid(format!("spec.capacity.{cluster}"), reason)
    })
}
