//! Decides which of an agent's probe results still count.

use rialto_types::finding::AgentDiagnostics;
use rialto_types::id::{ServiceName, Timestamp};
use rialto_types::ordered::CollectTree as _;
use rialto_types::resource::cluster::{ComponentContact, ContactState};
use rialto_types::resource::direct_access::DirectAccessResults;
use rialto_types::resource::service::ServiceInCluster;

use crate::limits;
use crate::saturate::millis;

/// An agent whose probes are stuck keeps sending their last results. `sent_at` is by its clock.
pub(super) fn recent(results: DirectAccessResults, sent_at: Timestamp) -> DirectAccessResults {
    let age_max_ms = millis(limits::DIRECT_ACCESS_RESULT_AGE_MAX);
    let recent =
        results.into_iter().filter(|(_, it)| it.at.unix_ms.abs_diff(sent_at.unix_ms) <= age_max_ms);
    let mut recent: DirectAccessResults = recent.take(limits::PROBE_ADDRESSES_MAX).collect_tree();
    for reason in recent.values_mut().map(|it| &mut it.status.reason) {
        reason.truncate(reason.floor_char_boundary(limits::FINDING_TEXT_CHARS_MAX));
    }
    recent
}

/// A result counts while its agent reports it, and only for the exceptions that it was tested with.
pub fn add_direct_access(
    contact: &ComponentContact,
    diagnostics: Option<&AgentDiagnostics>,
    service: &ServiceName,
    inside: &mut ServiceInCluster,
) {
    if let Some(status) = &mut inside.direct_access
        && contact.state == ContactState::Connected
        && let Some(diagnostics) = diagnostics
        && diagnostics.age_ms <= millis(limits::DIRECT_ACCESS_REPORT_AGE_MAX)
        && let Some(result) = diagnostics.direct_access.get(service)
        && result.exceptions == inside.direct_access_exceptions
    {
        status.clone_from(&result.status);
    }
}

#[cfg(test)]
mod tests;
