//! Bandwidth limits: streams are throttled, and datagrams over the limit are dropped.
//!
//! A stream reserves one short time slice at a time. Streams therefore get equal shares, a stream
//! that ends wastes little, and policy changes apply to open streams.

use std::cell::Cell;
use std::time::{Duration, Instant};

use rialto_types::resource::policy::Unit;

use super::{EffectiveRate, RateLimited, effective_rates, matching_limits};
use crate::authorize::Call;
use crate::limits;
use crate::runtime::GatewayView;

/// Permission to send `bytes` after `wait`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ByteGrant {
    pub bytes: usize,
    pub wait: Duration,
}

/// Whether any bandwidth limit matches a call.
pub fn is_limited(view: GatewayView<'_>, call: &Call<'_>) -> bool {
    !view.snapshot.traffic.is_empty() && matching_limits(view, call, Unit::Bytes).next().is_some()
}

/// Reserves the next time slice for a stream that has `ready` bytes to send.
pub fn reserve(view: GatewayView<'_>, call: &Call<'_>, ready: usize, now: Instant) -> ByteGrant {
    let rates = || effective_rates(view, call, Unit::Bytes, now);
    let max_bytes = |rate: EffectiveRate<'_>| {
        let left_ns = rate.time_ns(rate.burst).saturating_sub(rate.spent_ns());
        rate.amount_in(limits::BYTES_TIME_SLICE.as_nanos().max(left_ns.into())).max(1)
    };
    let bytes = rates().map(max_bytes).fold(ready as u64, u64::min);
    let mut wait = Duration::ZERO;
    for rate in rates() {
        let delay = rate.wait_time(bytes);
        // A throttled stream cannot show its full demand, so report double.
        rate.record_demand(if delay.is_zero() { bytes } else { 2 * bytes });
        rate.spend(bytes);
        wait = wait.max(delay);
    }
    ByteGrant { bytes: usize::try_from(bytes).unwrap_or(ready), wait }
}

/// The direction of a datagram.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DatagramDirection {
    Service,
    Caller,
}

/// The bandwidth limit state of one UDP flow.
#[derive(Debug, Default)]
pub struct DatagramLimiter {
    /// One for each admitted request; otherwise requests would use up the limit and starve
    /// responses.
    responses_owed: Cell<u16>,
}

impl DatagramLimiter {
    /// Admits and charges a datagram, or returns `false`. A datagram may overdraw a limit, so that
    /// one larger than the burst can still pass.
    pub fn admit(
        &self,
        view: GatewayView<'_>,
        call: &Call<'_>,
        (bytes, towards): (usize, DatagramDirection),
        now: Instant,
    ) -> bool {
        let rates = || effective_rates(view, call, Unit::Bytes, now);
        let owed = self.responses_owed.get();
        let is_owed = towards == DatagramDirection::Caller && owed > 0;
        let overdraft = if is_owed { limits::BYTES_RESPONSE_OVERDRAFT } else { Duration::ZERO };
        let passes = rates().all(|rate| rate.wait_time(1) <= overdraft);
        self.responses_owed.set(match towards {
            DatagramDirection::Service => {
                (owed + u16::from(passes)).min(limits::BYTES_RESPONSES_OWED_MAX)
            }
            DatagramDirection::Caller => owed.saturating_sub(1),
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

/// Rejects new calls while existing streams already wait long for bandwidth.
pub(super) fn check_backlog(
    view: GatewayView<'_>,
    call: &Call<'_>,
    now: Instant,
) -> Result<(), RateLimited> {
    let mut rates = effective_rates(view, call, Unit::Bytes, now);
    let full = rates.find(|rate| rate.wait_time(0) > limits::BYTES_WAIT_MAX);
    full.map_or(Ok(()), |rate| Err(rate.rejection(call, rate.wait_time(0))))
}
