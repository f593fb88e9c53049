//! What people are told of the registry and of endpoints that fail their checks. Pure.

use std::collections::BTreeMap;

use rialto_types::finding::{Finding, FindingLevel};
use rialto_types::id::{InstanceId, ServiceName};

use crate::fold::Target;
use crate::limits;

/// Faults of the registry as it stands, and why each endpoint fails; of services one finding each.
pub(super) fn findings(faults: &[String], failing: &BTreeMap<Target, String>) -> Vec<Finding> {
    let mut findings = Vec::new();
    if !faults.is_empty() {
        let text = format!("the last good one stays in service: {}", some_of(faults));
        let finding = Finding::new("registry", FindingLevel::Failed, text);
        findings.push(finding.with_fix("correct it; the agent reads it again by itself"));
    }
    let mut services: BTreeMap<&ServiceName, Vec<String>> = BTreeMap::new();
    for (target, why) in failing {
        services.entry(&target.service).or_default().push(why.clone());
    }
    let told = services.iter().take(limits::FAILING_SERVICES_TOLD_MAX).map(|(service, why)| {
        let about = format!("service {service}");
        Finding::new(&about, FindingLevel::Warning, some_of(why))
    });
    findings.extend(told);
    findings
}

/// Objects that cost themselves and nothing else.
pub(super) fn left_out(objects: &[String]) -> Option<Finding> {
    let text = || format!("left out: {}", some_of(objects));
    let fix = "correct or delete them; all other objects are in service";
    let finding = || Finding::new("objects", FindingLevel::Warning, text()).with_fix(fix);
    (!objects.is_empty()).then(finding)
}

/// Several gateways have the same id.
pub(super) fn shared_id(id: &InstanceId) -> Finding {
    let text = "gateways at several addresses have this id, and only the newest gets calls";
    Finding::new(&format!("gateway {id}"), FindingLevel::Warning, text)
        .with_fix("give each gateway an `id` and a data directory of its own")
}

fn some_of(texts: &[String]) -> String {
    let shown = texts.iter().take(limits::FINDING_ITEMS_MAX).cloned().collect::<Vec<_>>();
    let shown = shown.join("; ");
    match texts.len().saturating_sub(limits::FINDING_ITEMS_MAX) {
        0 => shown,
        more => format!("{shown}; and {more} more"),
    }
}

#[cfg(test)]
mod tests;
