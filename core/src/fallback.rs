//! What stands in for a service while nobody can serve it.

use rialto_types::error::Code;
use rialto_types::snapshot::{FallbackEntry, Snapshot};

use crate::authorize::{CallerInfo, Operation, authorize};

/// What a caller gets instead of the refusal with this code; `None` if that stands. Who may not
/// call the service gets nothing in its place.
pub fn find<'a>(
    snapshot: &'a Snapshot,
    caller: &CallerInfo,
    operation: &Operation<'_>,
    code: Code,
) -> Option<&'a FallbackEntry> {
    if !matches!(code, Code::NoHealthyEndpoint | Code::Draining) {
        return None;
    }
    let fallback = snapshot.traffic.get(operation.service)?.fallback.as_ref()?;
    authorize(snapshot, caller, operation).allowed.then_some(&fallback.says)
}

#[cfg(test)]
mod tests;
