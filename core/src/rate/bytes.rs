//! Limits of bytes: streams take turns, and datagrams that find no room are dropped.
//!
//! A stream books one short turn at a time. So all get an equal part, one that ends wastes little,
//! and a changed policy counts for streams that are open.

use std::cell::Cell;
use std::time::{Duration, Instant};

use rialto_types::policy::Unit;

use super::{EffectiveRate, RateLimited, matching_limits, rates};
use crate::authorize::Call;
use crate::limits;
use crate::runtime::GatewayView;

/// So many bytes may pass after so long.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ByteGrant {
    pub bytes: usize,
    pub wait: Duration,
}

/// Whether any limit is about the bytes of a call.
pub fn are_limited(view: GatewayView<'_>, call: &Call<'_>) -> bool {
    !view.snapshot.traffic.is_empty() && matching_limits(view, call, Unit::Bytes).next().is_some()
}

/// Books the next turn of a stream that has so many bytes ready.
pub fn reserve(view: GatewayView<'_>, call: &Call<'_>, ready: usize, now: Instant) -> ByteGrant {
    let rates = || rates(view, call, Unit::Bytes, now);
    let max_bytes = |rate: EffectiveRate<'_>| {
        let left_ns = rate.time_ns(rate.burst).saturating_sub(rate.spent_ns());
        rate.amount_in(limits::BYTES_TIME_SLICE.as_nanos().max(left_ns.into())).max(1)
    };
    let bytes = rates().map(max_bytes).fold(ready as u64, u64::min);
    let mut wait = Duration::ZERO;
    for rate in rates() {
        let delay = rate.wait(bytes);
        // Who is held back cannot show how much more it would send.
        rate.record_demand(if delay.is_zero() { bytes } else { 2 * bytes });
        rate.spend(bytes);
        wait = wait.max(delay);
    }
    ByteGrant { bytes: usize::try_from(bytes).unwrap_or(ready), wait }
}

/// Where a datagram goes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Towards {
    Service,
    Caller,
}

/// A flow of datagrams under limits of bytes.
#[derive(Debug, Default)]
pub struct DatagramLimiter {
    /// One for each question that has passed: else questions would take all the room.
    responses_owed: Cell<u16>,
}

impl DatagramLimiter {
    /// Whether a datagram passes, which then counts. It may overdraw a limit, so that one larger
    /// than the burst has its chance.
    pub fn admit(
        &self,
        view: GatewayView<'_>,
        call: &Call<'_>,
        (bytes, towards): (usize, Towards),
        now: Instant,
    ) -> bool {
        let rates = || rates(view, call, Unit::Bytes, now);
        let owed = self.responses_owed.get();
        let is_owed = towards == Towards::Caller && owed > 0;
        let overdraft = if is_owed { limits::BYTES_RESPONSE_OVERDRAFT } else { Duration::ZERO };
        let passes = rates().all(|rate| rate.wait(1) <= overdraft);
        self.responses_owed.set(match towards {
            Towards::Service => (owed + u16::from(passes)).min(limits::BYTES_RESPONSES_OWED_MAX),
            Towards::Caller => owed.saturating_sub(1),
        });
        for rate in rates() {
            rate.record_demand(bytes as u64);
            if passes {
                rate.spend(bytes as u64);
            }
        }
        passes
    }
}

/// New calls are refused while those under way wait long for their turns.
pub(super) fn check_backlog(
    view: GatewayView<'_>,
    call: &Call<'_>,
    now: Instant,
) -> Result<(), RateLimited> {
    let mut rates = rates(view, call, Unit::Bytes, now);
    let full = rates.find(|rate| rate.wait(0) > limits::BYTES_WAIT_MAX);
    full.map_or(Ok(()), |rate| Err(rate.exceeded(rate.wait(0))))
}
