//! Compiled rate limits.

use std::num::NonZeroU32;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::CompiledSource;
use crate::duration;
use crate::format::Format;
use crate::id::{NamespaceOwners, ResourceName};
use crate::quota::WHOLE;
use crate::resource::policy::{LimitScope, Unit};
use crate::usage::EndpointUsage;

/// A `policy::RateLimit` with workspaces expanded to namespaces.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct LimitEntry {
    #[serde(rename = "requests")]
    pub amount: NonZeroU32,
    #[serde(default, skip_serializing_if = "Unit::is_requests")]
    pub unit: Unit,
    #[serde(with = "duration")]
    pub per: Duration,
    pub burst: NonZeroU32,
    #[serde(default, skip_serializing_if = "LimitScope::is_cluster")]
    pub scope: LimitScope,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub each: Option<LimitKey>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub from: Vec<CompiledSource>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub paths: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub above: Option<EndpointUsage>,
    /// The Guardrail that sets it; `None` for a limit of the service's TrafficPolicy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub guardrail: Option<ResourceName>,
}

/// The key by which a rate limit is partitioned.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub enum LimitKey {
    Identity,
    Cluster,
    /// The owner of each namespace that has one.
    Workspace(NamespaceOwners),
    /// The header's name.
    Header(String),
    /// One bucket for all callers, multiplied by the number of endpoints.
    Endpoint,
}

impl LimitEntry {
    /// The oldest format that can represent this rate limit.
    pub(super) fn format(&self) -> Format {
        let has_patterns = self.from.iter().any(CompiledSource::has_patterns)
            || matches!(&self.each, Some(LimitKey::Workspace(owners)) if owners.has_patterns());
        if has_patterns || self.guardrail.is_some() {
            return Format::EIGHTH;
        }
        if !self.unit.is_requests() || self.above.is_some() || self.each == Some(LimitKey::Endpoint)
        {
            return Format::SEVENTH;
        }
        if self.scope.is_cluster() { Format::FIFTH } else { Format::SIXTH }
    }

    /// Keeps the rate, without the name of its Guardrail and without namespace patterns.
    pub(super) fn reduce_to_format_7(&mut self) {
        self.guardrail = None;
        self.from.iter_mut().for_each(CompiledSource::drop_patterns);
        if let Some(LimitKey::Workspace(owners)) = &mut self.each {
            owners.drop_patterns();
        }
    }

    /// Whether it applies only to traffic that is parsed as HTTP.
    pub fn needs_http(&self) -> bool {
        let has_header = matches!(self.each, Some(LimitKey::Header(_)));
        self.unit.is_requests() || has_header || !self.paths.is_empty()
    }

    /// Whether the two differ at most in which callers they name, and in who owns a namespace.
    pub fn has_same_rate(&self, other: &Self) -> bool {
        let without_callers = |limit: &Self| {
            let mut limit = Self { from: Vec::new(), ..limit.clone() };
            if let Some(LimitKey::Workspace(owners)) = &mut limit.each {
                owners.clear();
            }
            limit
        };
        without_callers(self) == without_callers(other)
    }

    /// Expresses `amount` per `time` as a share of this limit, in millionths.
    pub fn share_of(&self, amount: u64, time: Duration) -> u32 {
        let demand = u128::from(amount) * self.per.as_nanos() * u128::from(WHOLE);
        let whole = u128::from(self.amount.get()) * time.as_nanos().max(1);
        u32::try_from(demand / whole).unwrap_or(u32::MAX)
    }
}
