//! Publishes findings as Kubernetes Events when they change.

use rialto_types::finding::{Finding, FindingLevel};
use rialto_types::id::Timestamp;
use serde_json::{Value, json};

use crate::kubernetes::object::event_manifest;

/// Returns the findings that deserve an Event: new problems and resolved ones.
pub(super) fn changed_findings<'a>(before: &[Finding], after: &'a [Finding]) -> Vec<&'a Finding> {
    let previous = |about: &str| before.iter().find(|finding| finding.about == about);
    let is_news = |finding: &&Finding| match finding.level {
        FindingLevel::Failed | FindingLevel::Warning => !before.contains(finding),
        FindingLevel::Good => {
            previous(&finding.about).is_some_and(|previous| is_problem(previous.level))
        }
        // It may be unchanged.
        FindingLevel::Unknown => false,
    };
    after.iter().filter(is_news).collect()
}

/// Returns the baseline for the next comparison. An `Unknown` finding keeps its previous value.
pub(super) fn next_baseline(before: Vec<Finding>, after: &[Finding]) -> Vec<Finding> {
    let known = |finding: &Finding| match finding.level {
        FindingLevel::Unknown => {
            before.iter().find(|previous| previous.about == finding.about).cloned()
        }
        FindingLevel::Good | FindingLevel::Warning | FindingLevel::Failed => Some(finding.clone()),
    };
    after.iter().filter_map(known).collect()
}

fn is_problem(level: FindingLevel) -> bool {
    matches!(level, FindingLevel::Failed | FindingLevel::Warning)
}

/// Builds an Event on the Lease, the one object that the agent has for as long as it is installed.
pub(super) fn manifest(finding: &Finding, namespace: &str, lease: &str, now: Timestamp) -> Value {
    let message = match &finding.fix {
        Some(fix) => format!("{}; {fix}", finding.text),
        None => finding.text.clone(),
    };
    let subject = json!({
        "apiVersion": "coordination.k8s.io/v1",
        "kind": "Lease",
        "namespace": namespace,
        "name": lease,
    });
    event_manifest(&subject, is_problem(finding.level), &reason(&finding.about), &message, now)
}

/// Converts `source addresses` to a Kubernetes reason: `SourceAddresses`.
fn reason(about: &str) -> String {
    let capital = |word: &str| {
        let mut letters = word.chars();
        let first = letters.next().map(|first| first.to_ascii_uppercase());
        first.into_iter().chain(letters).collect::<String>()
    };
    about.split(' ').map(capital).collect()
}

#[cfg(test)]
mod tests;
