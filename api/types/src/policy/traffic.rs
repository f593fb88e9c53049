//! How the calls of a service are treated.

use std::collections::BTreeMap;
use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    AccessSource, Adaptive, Balancing, Breaker, Capacity, Ejection, Fallback, Fault, FaultOnDemand,
    Importance, RateLimit, RetryBudget, TargetRef, balancing,
};
use crate::format::Format;
use crate::id::{ClusterName, ResourceName};
use crate::route::{RefGroup, RefKind, check_count};
use crate::{duration, limits};

/// How the calls of a service are treated. What a policy does not state stays as it is; of several
/// policies that state the same part for one service, the oldest counts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct TrafficPolicySpec {
    pub target_refs: Vec<TargetRef>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub breaker: Option<Breaker>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ejection: Option<Ejection>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retry_budget: Option<RetryBudget>,
    /// A call must be within all of them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub limits: Vec<RateLimit>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub adaptive: Option<Adaptive>,
    /// The first that fits a request counts.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub importance: Vec<Importance>,
    /// Each call meets the first that it draws.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub faults: Vec<FaultOnDemand>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fallback: Option<Fallback>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub balancing: Option<Box<Balancing>>,
    /// What clusters take; no bound for those that are not named.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub capacity: BTreeMap<ClusterName, Capacity>,
}

impl TrafficPolicySpec {
    /// States nothing yet of one service.
    pub fn of(service: &ResourceName) -> Self {
        let (group, kind) = (RefGroup::Multicluster, RefKind::ServiceImport);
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

    /// The least format that reads it.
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
        of_parts.chain(self.breaker.iter().map(Breaker::format)).fold(least, Format::max)
    }

    pub(crate) fn check(&self) -> Result<(), Fault> {
        check_count("spec.targetRefs", self.target_refs.len(), 1, limits::POLICY_TARGETS_MAX)?;
        self.breaker.as_ref().map_or(Ok(()), Breaker::check)?;
        self.ejection.as_ref().map_or(Ok(()), Ejection::check)?;
        self.retry_budget.as_ref().map_or(Ok(()), RetryBudget::check)?;
        check_count("spec.limits", self.limits.len(), 0, limits::RATE_LIMITS_MAX)?;
        let mut limits = self.limits.iter().enumerate();
        limits.try_for_each(|(at, limit)| limit.check(&format!("spec.limits[{at}]")))?;
        self.adaptive.as_ref().map_or(Ok(()), Adaptive::check)?;
        check_count("spec.importance", self.importance.len(), 0, limits::POLICY_RULES_MAX)?;
        let mut importance = self.importance.iter().enumerate();
        importance.try_for_each(|(at, rule)| rule.check(&format!("spec.importance[{at}]")))?;
        check_count("spec.faults", self.faults.len(), 0, limits::FAULTS_MAX)?;
        let mut faults = self.faults.iter().enumerate();
        faults.try_for_each(|(at, fault)| fault.check(&format!("spec.faults[{at}]")))?;
        self.balancing.as_ref().map_or(Ok(()), |balancing| balancing.check())?;
        balancing::check_capacity(&self.capacity)?;
        self.fallback.as_ref().map_or(Ok(()), |fallback| fallback.check(&self.target_refs))
    }

    /// Whom its parts are about, each with the field that says so.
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

pub(super) fn check_number(field: &str, number: u32, least: u32, most: u32) -> Result<(), Fault> {
    if (least..=most).contains(&number) {
        return Ok(());
    }
    Err((field.into(), format!("{number} is not between {least} and {most}")))
}

pub(super) fn check_duration(field: &str, stated: Duration, most: Duration) -> Result<(), Fault> {
    if !stated.is_zero() && stated <= most {
        return Ok(());
    }
    let (stated, most) = (duration::format(stated), duration::format(most));
    Err((field.into(), format!("{stated} is not between 1ms and {most}")))
}

#[cfg(test)]
mod tests;
