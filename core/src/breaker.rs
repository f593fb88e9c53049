//! How much of a service may be under way at once in one gateway. What goes beyond is refused,
//! unless the policy lets requests wait in line.
//!
//! A call that came by a route counts for the service dialled and for the backend: both must have
//! room.

use std::num::NonZeroU32;
use std::task::{Poll, Waker};
use std::time::Duration;

use rialto_types::error::Code;
use rialto_types::id::ServiceName;
use rialto_types::limits::PENDING_TIME_DEFAULT;
use rialto_types::policy::Breaker;
use rialto_types::snapshot::{Call, InLine, Snapshot, Stated, TrafficEntry, UnderWay};

use crate::adapt;
use crate::authorize::{Caller, Operation};
use crate::choose::Refusal;

/// The room that a call takes for as long as this lives.
#[derive(Debug, Default)]
pub struct Entered {
    under_way: [Option<UnderWay>; 2],
    /// After how long without a byte its connection ends.
    pub idle_max: Option<Duration>,
}

/// What a request found.
#[derive(Debug)]
pub enum Room<'a> {
    Taken(Entered),
    Pending(Box<Pending<'a>>),
}

/// A request that waits for room.
#[derive(Debug)]
pub struct Pending<'a> {
    entering: Entering<'a>,
    /// Where it had to wait first.
    bound: Bound<'a>,
}

/// Counts a call of `service` in that `backend` serves, and that cannot wait.
pub fn enter(
    snapshot: &Snapshot,
    service: &ServiceName,
    backend: &ServiceName,
    call: Call,
) -> Result<Entered, Refusal> {
    match enter_part(snapshot, (service, backend), call, |_| 100)? {
        Room::Taken(entered) => Ok(entered),
        Room::Pending(pending) => Err(pending.refusal()),
    }
}

/// Counts a request in, for which there is as much room as it is important.
pub fn enter_request<'s, 'a>(
    snapshot: &'s Snapshot,
    caller: &Caller,
    operation: &Operation<'_>,
    header: impl Fn(&str) -> Option<&'a [u8]>,
) -> Result<Room<'s>, Refusal> {
    let between = (operation.service, operation.backend);
    let percent = |entry: &TrafficEntry| adapt::percent(entry, caller, operation, &header);
    enter_part(snapshot, between, Call::Request, percent)
}

impl Pending<'_> {
    /// Takes the room if its turn has come; if not, the waker is told when to ask again.
    pub fn poll(&mut self, waker: &Waker) -> Poll<Result<Entered, Refusal>> {
        match self.entering.advance(waker)? {
            Some(_) => Poll::Pending,
            None => Poll::Ready(Ok(std::mem::take(&mut self.entering.entered))),
        }
    }

    /// How long it may wait.
    pub fn time_max(&self) -> Duration {
        self.bound.breaker.says.pending_timeout.unwrap_or(PENDING_TIME_DEFAULT)
    }

    /// What its caller is told after that.
    pub fn refusal(&self) -> Refusal {
        self.bound.refusal()
    }
}

fn enter_part<'a>(
    snapshot: &'a Snapshot,
    (service, backend): (&ServiceName, &ServiceName),
    call: Call,
    percent: impl Fn(&TrafficEntry) -> u32,
) -> Result<Room<'a>, Refusal> {
    let mut entered = Entered::default();
    if snapshot.traffic.is_empty() {
        return Ok(Room::Taken(entered));
    }
    let mut bounds = [Some(backend), (service != backend).then_some(service)].map(|name| {
        let entry = snapshot.traffic.get(name?)?;
        let breaker = entry.breaker.as_ref()?;
        entered.idle_max = entered.idle_max.into_iter().chain(breaker.says.idle_timeout).min();
        let most = match call {
            Call::Request => breaker.says.max_requests?,
            Call::Connection => breaker.says.max_connections?,
        };
        Some(Bound { entry, breaker, call, most, percent: percent(entry) })
    });
    // Who waits in a line holds no place of a breaker that has none.
    bounds.sort_by_key(|bound| bound.and_then(|bound| bound.pending_max()).is_none());
    let mut entering = Entering { bounds, entered, in_line: None };
    Ok(match entering.advance(Waker::noop())? {
        None => Room::Taken(entering.entered),
        Some(bound) => Room::Pending(Box::new(Pending { entering, bound })),
    })
}

#[derive(Debug)]
struct Entering<'a> {
    /// Of backend and service, in the order in which they are passed.
    bounds: [Option<Bound<'a>>; 2],
    entered: Entered,
    in_line: Option<InLine>,
}

impl<'a> Entering<'a> {
    /// Passes the bounds that have room; gives the one at which it waits.
    fn advance(&mut self, waker: &Waker) -> Result<Option<Bound<'a>>, Refusal> {
        for (bound, under_way) in self.bounds.iter().zip(&mut self.entered.under_way) {
            let Some(bound) = bound.filter(|_| under_way.is_none()) else { continue };
            if self.in_line.is_none() && !bound.has_waiting() {
                *under_way = bound.enter();
            }
            if under_way.is_some() {
                continue;
            }
            let in_line = self.in_line.take().or_else(|| bound.line_up());
            let in_line = in_line.ok_or_else(|| bound.refusal())?;
            // Asked again once it stands there: what ended just before has woken nobody.
            *under_way = in_line.is_first(waker).then(|| bound.enter()).flatten();
            if under_way.is_none() {
                self.in_line = Some(in_line);
                return Ok(Some(bound));
            }
        }
        Ok(None)
    }
}

/// A breaker as one call meets it.
#[derive(Debug, Clone, Copy)]
struct Bound<'a> {
    entry: &'a TrafficEntry,
    breaker: &'a Stated<Breaker>,
    call: Call,
    most: NonZeroU32,
    /// How much of it, and of its line, the call may fill.
    percent: u32,
}

impl Bound<'_> {
    fn enter(&self) -> Option<UnderWay> {
        self.entry.load.enter(self.call, self.part_of(self.most))
    }

    fn has_waiting(&self) -> bool {
        self.pending_max().is_some() && self.entry.load.has_waiting(self.percent)
    }

    fn line_up(&self) -> Option<InLine> {
        self.entry.load.line_up(self.percent, self.part_of(self.pending_max()?))
    }

    fn pending_max(&self) -> Option<NonZeroU32> {
        self.breaker.says.max_pending.filter(|_| self.call == Call::Request)
    }

    fn part_of(&self, whole: NonZeroU32) -> u32 {
        (whole.get().saturating_mul(self.percent) / 100).max(1)
    }

    fn refusal(&self) -> Refusal {
        let (service, policy, most) = (&self.entry.service, &self.breaker.policy, self.most);
        let what = match self.call {
            Call::Request => "requests",
            Call::Connection => "connections",
        };
        let text = format!(
            "{most} {what} of `{service}` are under way in this gateway, as many as TrafficPolicy \
             `{}/{policy}` allows; try again later",
            service.namespace
        );
        Refusal::new(Code::Overloaded, text)
    }
}

#[cfg(test)]
mod tests;
