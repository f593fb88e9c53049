//! Builds findings about registry errors and failing endpoints. Pure.

use std::collections::BTreeMap;

use rialto_types::finding::{Finding, FindingLevel, FindingOwner};
use rialto_types::id::{InstanceId, ServiceName};

use crate::aggregate::CheckTarget;
use crate::discovery::state::summarize;
use crate::limits;

/// Returns one finding for the registry errors and one for each service with failing endpoints.
pub(super) fn collect(
    errors: &[String],
    has_registry: bool,
    failing: &BTreeMap<CheckTarget, String>,
) -> Vec<Finding> {
    let mut findings = Vec::new();
    if !errors.is_empty() {
        let effect = match has_registry {
            true => "the last good one stays in service",
            false => "the agent has not read a valid one since its start",
        };
        let text = format!("{effect}: {}", summarize(errors));
        let finding = Finding::new("registry", FindingLevel::Failed, text);
        findings.push(finding.with_fix("correct it; the agent reloads it automatically"));
    }
    let mut services: BTreeMap<&ServiceName, Vec<String>> = BTreeMap::new();
    for (target, why) in failing {
        services.entry(&target.service).or_default().push(why.clone());
    }
    let warnings =
        services.iter().take(limits::FAILING_SERVICES_SHOWN_MAX).map(|(service, why)| {
            let about = format!("service {service}");
            Finding::new(&about, FindingLevel::Warning, summarize(why))
                .with_owner(FindingOwner::Service((*service).clone()))
        });
    findings.extend(warnings);
    findings
}

/// Reports skipped objects, which do not affect any others.
pub(super) fn skipped_objects(objects: &[String]) -> Option<Finding> {
    let text = || format!("left out: {}", summarize(objects));
    let fix = "correct or delete them; all other objects are in service";
    let finding = || Finding::new("objects", FindingLevel::Warning, text()).with_fix(fix);
    (!objects.is_empty()).then(finding)
}

/// Several gateways have the same id.
pub(super) fn duplicate_id(id: &InstanceId) -> Finding {
    let text = "gateways at several addresses have this id, and only the newest gets calls";
    Finding::new(&format!("gateway {id}"), FindingLevel::Warning, text)
        .with_fix("give each gateway an `id` and a data directory of its own")
}

#[cfg(test)]
mod tests;
