//! Which requests are copied, and where the copies go: to the service that the route names, as
//! calls of that service.

use std::sync::Arc;

use rialto_types::id::ServiceName;
use rialto_types::snapshot::{MirrorEntry, Snapshot};

use super::mix;

/// Draws of one request that are independent of those by which it is placed.
const FIRST_STEP: u64 = 16;

/// Those that get a copy of a request with this draw.
pub(super) fn sampled(mirrors: &[MirrorEntry], draw: u64) -> impl Iterator<Item = &MirrorEntry> {
    mirrors.iter().zip(FIRST_STEP..).filter_map(move |(mirror, step)| {
        let sample = mix(draw, step).checked_rem(mirror.denominator.into())?;
        (sample < mirror.numerator.into()).then_some(mirror)
    })
}

/// The snapshot by which a copy is placed: no route leads it on from the mirror.
pub fn mirror_snapshot(snapshot: &Arc<Snapshot>, mirror: &ServiceName) -> Arc<Snapshot> {
    let mut snapshot = Arc::clone(snapshot);
    if snapshot.routes.contains_key(mirror) {
        Arc::make_mut(&mut snapshot).routes.remove(mirror);
    }
    snapshot
}

#[cfg(test)]
mod tests;
