//! The TrafficPolicy resource.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    AccessSource, AdaptiveConcurrency, Capacity, CircuitBreakerSpec, Fallback, FaultInjection,
    Importance, LoadBalancing, OutlierDetection, RateLimit, RetryBudget, TargetRef, balancing,
};
use crate::format::Format;
use crate::id::{ClusterName, ResourceName};
use crate::limits;
use crate::route::{RefGroup, RefKind};
use crate::validate::{FieldError, check_count, check_list};

/// Resilience and load balancing for a service. Unset fields keep their defaults. If several
/// policies set the same field for one service, the oldest wins.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct TrafficPolicySpec {
    pub target_refs: Vec<TargetRef>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub breaker: Option<CircuitBreakerSpec>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ejection: Option<OutlierDetection>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retry_budget: Option<RetryBudget>,
    /// Rate limits. A call must pass all of them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub limits: Vec<RateLimit>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub adaptive: Option<AdaptiveConcurrency>,
    /// Request priorities. The first matching rule wins.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub importance: Vec<Importance>,
    /// Injected faults. A call gets the first one that selects it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub faults: Vec<FaultInjection>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fallback: Option<Fallback>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub balancing: Option<Box<LoadBalancing>>,
    /// Capacity by cluster; clusters that are not listed are unlimited.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub capacity: BTreeMap<ClusterName, Capacity>,
}

impl TrafficPolicySpec {
    /// An empty policy that targets one service.
    pub fn for_service(service: &ResourceName) -> Self {
        let group = RefGroup::Multicluster;
        let kind = RefKind::ServiceImport;
        let target = TargetRef { group, kind, name: service.clone() };
        Self {
            target_refs: vec![target],
            breaker: None,
            ejection: None,
            retry_budget: None,
            limits: Vec::new(),
            adaptive: None,
            importance: Vec::new(),
            faults: Vec::new(),
            fallback: None,
            balancing: None,
            capacity: BTreeMap::new(),
        }
    }

    /// The oldest format that can represent this policy.
    pub fn format(&self) -> Format {
        if self.retry_budget.is_some()
            || self.ejection.is_some_and(|ejection| ejection.takes_samples())
            || self.faults.iter().any(|fault| fault.loss)
        {
            return Format::SEVENTH;
        }
        let is_new = self.adaptive.is_some()
            || !self.importance.is_empty()
            || self.balancing.is_some()
            || !self.capacity.is_empty();
        let of_limits = self.limits.iter().map(RateLimit::format);
        let of_parts = of_limits.chain(self.importance.iter().map(Importance::format));
        let least = if is_new { Format::SIXTH } else { Format::FIFTH };
        of_parts.chain(self.breaker.iter().map(CircuitBreakerSpec::format)).fold(least, Format::max)
    }

    pub(crate) fn check(&self) -> Result<(), FieldError> {
        check_count("spec.targetRefs", self.target_refs.len(), 1, limits::POLICY_TARGETS_MAX)?;
        self.breaker.as_ref().map_or(Ok(()), CircuitBreakerSpec::check)?;
        self.ejection.as_ref().map_or(Ok(()), OutlierDetection::check)?;
        self.retry_budget.as_ref().map_or(Ok(()), RetryBudget::check)?;
        check_list("spec.limits", &self.limits, limits::RATE_LIMITS_MAX, RateLimit::check)?;
        self.adaptive.as_ref().map_or(Ok(()), AdaptiveConcurrency::check)?;
        let max = limits::POLICY_RULES_MAX;
        check_list("spec.importance", &self.importance, max, Importance::check)?;
        check_list("spec.faults", &self.faults, limits::FAULTS_MAX, FaultInjection::check)?;
        self.balancing.as_ref().map_or(Ok(()), |balancing| balancing.check())?;
        balancing::check_capacity(&self.capacity)?;
        self.fallback.as_ref().map_or(Ok(()), |fallback| fallback.check(&self.target_refs))
    }

    /// All caller selectors in the policy, each with its field path.
    pub fn sources(&self) -> Vec<(String, &AccessSource)> {
        let limits = self.limits.iter().enumerate();
        let limits = limits.map(|(at, limit)| (format!("spec.limits[{at}].from"), &limit.from));
        let faults = self.faults.iter().enumerate();
        let faults = faults.map(|(at, fault)| (format!("spec.faults[{at}].from"), &fault.from));
        let importance = self.importance.iter().enumerate();
        let importance =
            importance.map(|(at, rule)| (format!("spec.importance[{at}].from"), &rule.from));
        let sources = limits.chain(importance).chain(faults).flat_map(|(field, from)| {
            let from = from.iter().enumerate();
            from.map(move |(at, source)| (format!("{field}[{at}]"), source))
        });
        sources.collect()
    }
}

#[cfg(test)]
mod tests;
