//! Request mirroring: samples the requests to copy. A copy is sent as a call to the mirror service.

use std::sync::Arc;

use rialto_types::id::ServiceName;
use rialto_types::snapshot::{MirrorEntry, Snapshot};

use super::mix;

/// The first `mix` step for mirrors, so that sampling is independent of routing.
const FIRST_STEP: u64 = 16;

/// The mirrors that get a copy of the request with this `draw`.
pub(super) fn sampled(mirrors: &[MirrorEntry], draw: u64) -> impl Iterator<Item = &MirrorEntry> {
    mirrors.iter().zip(FIRST_STEP..).filter_map(move |(mirror, step)| {
        let sample = mix(draw, step).checked_rem(mirror.denominator.into())?;
        (sample < mirror.numerator.into()).then_some(mirror)
    })
}

/// The snapshot for routing a mirrored request: the mirror service's own routes are removed.
pub fn mirror_snapshot(snapshot: &Arc<Snapshot>, mirror: &ServiceName) -> Arc<Snapshot> {
    let mut snapshot = Arc::clone(snapshot);
    if snapshot.routes.contains_key(mirror) {
        Arc::make_mut(&mut snapshot).routes.remove(mirror);
    }
    snapshot
}

#[cfg(test)]
mod tests;
