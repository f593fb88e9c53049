//! Random choice between targets of different weights.

use rialto_types::id::ZoneName;

/// An endpoint or a gateway that may get a call.
#[derive(Debug, Clone, Copy)]
pub(super) struct Weighted<'a, T> {
    pub(super) target: T,
    pub(super) zone: Option<&'a ZoneName>,
    /// Above zero.
    pub(super) weight: f64,
}

/// The target at `position`, where each has a range of all numbers in proportion to its weight.
pub(super) fn pick<'t, 'a, T>(
    targets: &'t [Weighted<'a, T>],
    position: u64,
) -> &'t Weighted<'a, T> {
    let mut rest = fraction(position) * targets.iter().map(|it| it.weight).sum::<f64>();
    let found = targets.iter().find(|it| {
        rest -= it.weight;
        rest < 0.0
    });
    found.or(targets.last()).expect("there is a target")
}

/// Maps a random number to at least 0 and less than 1.
pub(super) fn fraction(draw: u64) -> f64 {
    (draw >> 11) as f64 / (1_u64 << 53) as f64
}
