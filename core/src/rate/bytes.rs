//! Limits of bytes: streams take turns, and datagrams that find no room are dropped.
//!
//! A stream books one short turn at a time. So all get an equal part, one that ends wastes little,
//! and a changed policy counts for streams that are open.

use std::cell::Cell;
use std::time::{Duration, Instant};

use rialto_types::policy::Unit;

use super::{Exceeded, Rate, fitting, rates};
use crate::authorize::Call;
use crate::limits;
use crate::runtime::GatewayView;

/// So many bytes may pass after so long.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Turn {
    pub bytes: usize,
    pub wait: Duration,
}

/// Whether any limit is about the bytes of a call.
pub fn are_limited(view: GatewayView<'_>, call: &Call<'_>) -> bool {
    !view.snapshot.traffic.is_empty() && fitting(view, call, Unit::Bytes).next().is_some()
}

/// Books the next turn of a stream that has so many bytes ready.
pub fn turn(view: GatewayView<'_>, call: &Call<'_>, ready: usize, now: Instant) -> Turn {
    let rates = || rates(view, call, Unit::Bytes, now);
    let most = |rate: Rate<'_>| {
        let left_ns = rate.time_ns(rate.burst).saturating_sub(rate.spent_ns());
        rate.amount_in(limits::BYTES_TURN.as_nanos().max(left_ns.into())).max(1)
    };
    let bytes = rates().map(most).fold(ready as u64, u64::min);
    let mut wait = Duration::ZERO;
    for rate in rates() {
        let own = rate.wait(bytes);
        // Who is held back cannot show how much more it would send.
        rate.ask(if own.is_zero() { bytes } else { 2 * bytes });
        rate.spend(bytes);
        wait = wait.max(own);
    }
    Turn { bytes: usize::try_from(bytes).unwrap_or(ready), wait }
}

/// Where a datagram goes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Towards {
    Service,
    Caller,
}

/// A flow of datagrams under limits of bytes.
#[derive(Debug, Default)]
pub struct Datagrams {
    /// One for each question that has passed: else questions would take all the room.
    answers_owed: Cell<u16>,
}

impl Datagrams {
    /// Whether a datagram passes, which then counts. It may overdraw a limit, so that one larger
    /// than the burst has its chance.
    pub fn pass(
        &self,
        view: GatewayView<'_>,
        call: &Call<'_>,
        (bytes, towards): (usize, Towards),
        now: Instant,
    ) -> bool {
        let rates = || rates(view, call, Unit::Bytes, now);
        let owed = self.answers_owed.get();
        let is_owed = towards == Towards::Caller && owed > 0;
        let lead = if is_owed { limits::BYTES_ANSWER_LEAD } else { Duration::ZERO };
        let passes = rates().all(|rate| rate.wait(1) <= lead);
        self.answers_owed.set(match towards {
            Towards::Service => (owed + u16::from(passes)).min(limits::BYTES_ANSWERS_OWED_MAX),
            Towards::Caller => owed.saturating_sub(1),
        });
        for rate in rates() {
            rate.ask(bytes as u64);
            if passes {
                rate.spend(bytes as u64);
            }
        }
        passes
    }
}

/// New calls are refused while those under way wait long for their turns.
pub(super) fn has_room(
    view: GatewayView<'_>,
    call: &Call<'_>,
    now: Instant,
) -> Result<(), Exceeded> {
    let mut rates = rates(view, call, Unit::Bytes, now);
    let full = rates.find(|rate| rate.wait(0) > limits::BYTES_WAIT_MAX);
    full.map_or(Ok(()), |rate| Err(rate.exceeded(rate.wait(0))))
}
