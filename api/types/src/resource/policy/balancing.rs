//! Load balancing between endpoints, and per-cluster capacity.

use std::collections::BTreeMap;
use std::fmt;
use std::num::NonZeroU32;
use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::is_header_name;
use crate::id::ClusterName;
use crate::resource::validate::{FieldError, check_count, check_max_duration, invalid};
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
    };

    /// Whether it balances per request, and so needs HTTP parsing.
    pub fn needs_http(&self) -> bool {
        match self.algorithm {
            Algorithm::Random => false,
            Algorithm::RoundRobin | Algorithm::LeastRequest | Algorithm::PeakEwma => true,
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
