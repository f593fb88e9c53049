//! What the policies of a service have requests pass that this gateway takes to an endpoint.

use std::future::poll_fn;
use std::time::{Duration, Instant};

use rialto_core::adapt::Awaited;
use rialto_core::authorize::Operation;
use rialto_core::breaker::{Pending, Room};
use rialto_core::capacity::{self, Rooms};
use rialto_core::choose::HttpRequest;
use rialto_core::normalize::MethodOverride;
use rialto_core::rate::{self, Exceeded, Headers, Metered};
use rialto_core::{adapt, breaker, choose};
use tokio::time::timeout;

use super::answer::Answer;
use super::head::RequestHead;
use crate::observe::Flow;
use crate::shared::Tables;
use crate::tunnel::header::{Refusal, RefusalCode};

/// The room that a request takes of its service for as long as this lives.
#[derive(Debug, Default)]
pub(super) struct Entered {
    under_way: breaker::Entered,
    pub(super) awaited: Awaited,
    _rooms: Rooms,
    has_left: bool,
}

/// Why a request is not counted in.
pub(super) enum Denied {
    /// Nobody else would say anything else.
    Answered(Answer),
    /// Another cluster may have room.
    AtCapacity(Refusal),
}

impl From<Exceeded> for Denied {
    fn from(exceeded: Exceeded) -> Self {
        Self::Answered(Answer::of_exceeded(exceeded))
    }
}

impl Entered {
    /// Gives its room back; its limits are spent.
    pub(super) fn leave(&mut self) {
        *self = Self { has_left: true, ..Self::default() };
    }

    pub(super) fn has_left(&self) -> bool {
        self.has_left
    }

    /// After how long without a byte a WebSocket ends.
    pub(super) fn idle_max(&self) -> Option<Duration> {
        self.under_way.idle_max
    }
}

/// Asks the breakers for room for a request that is allowed.
pub(super) fn ask_room<'a>(tables: &'a Tables, call: &Metered<'_>) -> Result<Room<'a>, Answer> {
    let header = |name: &str| call.headers?.value(name);
    let room = breaker::enter_request(&tables.snapshot, call.caller, &call.operation, header);
    room.map_err(|refusal| answer(refusal, "breaker"))
}

/// Waits in line, for as long as the policy allows.
pub(super) async fn wait(mut pending: Box<Pending<'_>>) -> Result<breaker::Entered, Answer> {
    let time_max = pending.time_max();
    match timeout(time_max, poll_fn(|context| pending.poll(context.waker()))).await {
        Ok(entered) => entered.map_err(|refusal| answer(refusal, "breaker")),
        Err(_) => Err(answer(pending.refusal(), "pending")),
    }
}

/// Counts a request in for which the breakers have room, or says why not. One that comes `again`
/// has spent what it takes of limits.
pub(super) fn enter_request(
    again: bool,
    Tables { snapshot, local }: &Tables,
    call: &Metered<'_>,
    under_way: breaker::Entered,
) -> Result<Entered, Denied> {
    let (caller, operation, now) = (call.caller, &call.operation, Instant::now());
    let awaited = adapt::enter(snapshot, caller, operation, |name| call.headers?.value(name), now);
    let awaited = awaited.map_err(|refusal| Denied::Answered(answer(refusal, "adaptive")))?;
    let (between, clusters) =
        ((operation.service, operation.backend), (&local.cluster, &caller.cluster));
    let enter = || {
        let entered = capacity::enter(snapshot, between, clusters, now);
        entered.map_err(|it| Denied::AtCapacity(Refusal::new(RefusalCode::AtCapacity, it.text)))
    };
    let rooms = match again {
        true => enter()?,
        false => rate::take(snapshot, local, call, now, enter)?,
    };
    Ok(Entered { under_way, awaited, _rooms: rooms, has_left: false })
}

fn answer(refusal: choose::Refusal, reason: &'static str) -> Answer {
    Answer::new(refusal.code, reason, refusal.text)
}

/// A request as policies see it.
pub(super) fn metered<'a>(flow: &'a Flow, head: &'a RequestHead) -> Metered<'a> {
    let Metered { caller, operation, .. } = flow.metered();
    let operation = Operation { http: Some(http_request(head, &[])), ..operation };
    Metered { caller, operation, headers: Some(head) }
}

impl Headers for RequestHead {
    fn value(&self, wanted: &str) -> Option<&[u8]> {
        let mut fields = self.fields().end_to_end();
        fields.find(|(name, _)| name.eq_ignore_ascii_case(wanted)).map(|(_, value)| value)
    }
}

/// A head as `core` looks at it.
pub(super) fn http_request<'a>(
    head: &'a RequestHead,
    headers: &'a [(&'a str, &'a [u8])],
) -> HttpRequest<'a> {
    let method_override = MethodOverride::from_headers(head.fields().end_to_end());
    HttpRequest {
        method: head.method(),
        path: head.path(),
        query: head.query(),
        headers,
        method_override,
    }
}
