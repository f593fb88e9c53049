//! Computes the status conditions of ServiceExports and ServiceImports. Pure.

use rialto_types::id::ClusterName;
use rialto_types::resource::import::{ConflictReason, ImportPort};
use rialto_types::snapshot::ImportEntry;

use super::{ExportState, ExportValidity};
use crate::kubernetes::condition::ConditionSpec;

/// Returns the conditions of a ServiceExport of `cluster`. `entry` is the control plane's merge of
/// all exports, and `refusal` is why it does not have this one.
pub(super) fn for_export(
    state: &ExportState,
    entry: Option<&ImportEntry>,
    cluster: &ClusterName,
    refusal: Option<String>,
) -> Vec<ConditionSpec> {
    let invalid = |reason, message: &str| {
        let failed = "see the condition `Valid`".into();
        vec![
            ConditionSpec::new("Valid", false, reason, message.into()),
            ConditionSpec::new("Ready", false, "Failed", failed),
        ]
    };
    match &state.validity {
        ExportValidity::Valid | ExportValidity::ExcessPorts(_) => {}
        ExportValidity::NoService => {
            return invalid("NoService", "there is no Service of this name in the namespace");
        }
        ExportValidity::InvalidServiceType => {
            let message = "a Service of type ExternalName has no endpoints to export";
            return invalid("InvalidServiceType", message);
        }
        ExportValidity::InvalidAnnotation(error) => {
            let message = format!("the annotation {error}");
            return invalid("InvalidAnnotation", &message);
        }
    }
    let valid = ConditionSpec::new("Valid", true, "Valid", String::new());
    let exported = entry.and_then(|entry| Some((entry, entry.clusters.get(cluster)?)));
    let Some((entry, served)) = exported else {
        if let Some(message) = refusal {
            return vec![valid, ConditionSpec::new("Ready", false, "Failed", message)];
        }
        let message = "the control plane has not confirmed the export yet".into();
        return vec![valid, ConditionSpec::new("Ready", false, "Pending", message)];
    };
    let mut ready = ready_condition(entry, served);
    if let ExportValidity::ExcessPorts(ports) = &state.validity {
        let separator = if ready.message.is_empty() { "" } else { "; " };
        ready.message += &format!("{separator}split the Service to export {ports}");
    }
    vec![valid, ready, conflict_condition(entry)]
}

fn ready_condition(entry: &ImportEntry, served: &[ImportPort]) -> ConditionSpec {
    if served.is_empty() && !entry.conflicts.is_empty() {
        let message = "all of it conflicts with older exports: see the condition `Conflict`".into();
        return ConditionSpec::new("Ready", false, "Failed", message);
    }
    ConditionSpec::new("Ready", true, "Exported", unsupported_message(entry).unwrap_or_default())
}

/// The API recommends reporting conflicts to every exporting cluster, and its conformance suite
/// requires it.
fn conflict_condition(entry: &ImportEntry) -> ConditionSpec {
    if entry.conflicts.is_empty() {
        return ConditionSpec::new("Conflict", false, "NoConflicts", String::new());
    }
    let mut reasons: Vec<ConflictReason> = entry.conflicts.iter().map(|it| it.reason).collect();
    reasons.sort_unstable();
    reasons.dedup();
    let reasons: Vec<&str> = reasons.into_iter().map(ConflictReason::as_str).collect();
    let messages: Vec<&str> = entry.conflicts.iter().map(|it| it.message.as_str()).collect();
    ConditionSpec::new("Conflict", true, &reasons.join(","), messages.join("; "))
}

/// Describes the ports that gateways do not support. Pods of a headless service are dialled
/// directly, so it has none.
pub(super) fn unsupported_message(entry: &ImportEntry) -> Option<String> {
    let why = entry.traits.ports.iter().find_map(ImportPort::unsupported_reason)?;
    let left = unsupported_ports(entry);
    if left.is_empty() {
        return None;
    }
    Some(format!("{why}, so these ports are unreachable: {}", left.join(", ")))
}

pub(super) fn unsupported_ports(entry: &ImportEntry) -> Vec<String> {
    let is_left = |port: &&ImportPort| !entry.headless && !port.is_supported();
    entry.traits.ports.iter().filter(is_left).map(ToString::to_string).collect()
}

#[cfg(test)]
mod tests;
