//! An attempt at a request at an endpoint of the own cluster, for the source and the destination
//! gateway alike, and what it shows of that endpoint.

use std::time::{Duration, Instant};

use rialto_core::detect::{self, Spoken};
use rialto_core::health::Event;
use rialto_core::outcome::{Cause, Outcome};
use rialto_types::error::Chain;

use super::alarm::Alarm;
use super::exchange::{Failure, Request, Response, Terms};
use super::head::RequestHead;
use super::origin::{self, Connection};
use super::side::{Sink, Source};
use super::{Http, policy};
use crate::call::{self, ToEndpoint};
use crate::limits;
use crate::observe::Observer;
use crate::throttle::Throttle;

/// A request with the endpoint that it is to reach.
pub(super) struct EndpointCall<'a> {
    http: &'a Http,
    attempt: &'a ToEndpoint<'a>,
    head: &'a RequestHead,
    spoken: Spoken,
}

impl<'a> EndpointCall<'a> {
    /// `is_http2` says whether the client sent it so, on a port that does not translate.
    pub(super) fn new(
        http: &'a Http,
        attempt: &'a ToEndpoint<'a>,
        head: &'a RequestHead,
        is_http2: bool,
    ) -> Self {
        let backend = attempt.flow.as_call().operation.backend;
        let sent = origin::sent(head, is_http2);
        let spoken = detect::spoken(&attempt.tables.snapshot, backend, attempt.port, sent);
        Self { http, attempt, head, spoken }
    }

    /// A connection from the pool, or a new one.
    pub(super) async fn connect(&self, time_max: Duration) -> Option<Connection> {
        let address = self.attempt.address;
        let connected =
            self.http.origins.connect(address, self.spoken.protocol, self.head, time_max);
        let connected = connected.await.inspect_err(|error| {
            tracing::debug!(endpoint = %address, error = %Chain(error), "endpoint not connected");
            self.observe(Outcome::Failed(Cause::ConnectFailure));
        });
        connected.ok()
    }

    /// Sends the request and relays its response.
    pub(super) async fn exchange(
        &self,
        connection: Connection,
        request: &mut Request<'_, impl Source>,
        client: &mut impl Sink,
        terms: &Terms<'_>,
        alarm: &mut Alarm<'_>,
    ) -> Result<Response, Failure> {
        let Self { http, attempt, head, .. } = *self;
        let shared = &http.shared;
        let observer = attempt.flow.observer(Some(attempt.permit.awaited()));
        let call = call::as_call(attempt.flow, Some(policy::view(head)));
        let terms = Terms {
            observer: Some(&observer),
            idle_max: attempt.permit.idle_max(),
            throttle: Some(&Throttle { shared, call }),
            ..*terms
        };
        let asked = (head, request);
        let scratch = shared.scratch();
        let served =
            origin::serve(&http.origins, connection, asked, client, (&terms, alarm), scratch);
        let result = served.await;
        if result != Err(Failure::NotSent) {
            self.learn(&observer, &result, &terms);
        }
        result
    }

    /// Tells load balancing, the adaptive limit and outlier detection how the attempt went.
    fn learn(
        &self,
        observer: &Observer<'_>,
        result: &Result<Response, Failure>,
        terms: &Terms<'_>,
    ) {
        let ToEndpoint { address, flow, tables, .. } = *self.attempt;
        let shared = &self.http.shared;
        let now = Instant::now();
        let outcome = self.outcome(result, terms, now);
        observer.ended(outcome, now);
        if let Some(took) = flow.timing().waited(now) {
            let mut health = shared.health().borrow_mut();
            health.observe(Event::Answered { address, took }, now);
            if let Some((_, at)) = flow.timing().response()
                && !matches!(outcome, Some(Outcome::Failed(Cause::Unanswered { .. })))
            {
                health.observe(Event::Responded { address, took }, at);
            }
        }
        let is_success = |it: &Response| it.status < 400 && it.grpc_status.unwrap_or(0) == 0;
        if !result.as_ref().is_ok_and(is_success) {
            tables.runtime.failures().record(flow.id(), address);
        }
        match outcome {
            Some(outcome) => self.observe(outcome),
            None => shared.tell_notices(),
        }
    }

    /// `None` if the attempt shows nothing of the endpoint.
    fn outcome(
        &self,
        result: &Result<Response, Failure>,
        terms: &Terms<'_>,
        now: Instant,
    ) -> Option<Outcome> {
        let timing = self.attempt.flow.timing();
        let outcome = match result {
            Ok(response) => Outcome::of_response(response.status, response.grpc_status),
            Err(Failure::Left(status)) => Outcome::of_response(*status, None),
            Err(Failure::Unanswered | Failure::BadResponse(_)) if self.spoken.is_guess => {
                return None;
            }
            Err(
                Failure::Unanswered
                | Failure::TimedOut
                | Failure::BadResponse(_)
                | Failure::Interrupted { .. },
            ) => Outcome::Failed(Cause::BrokenResponse),
            Err(Failure::ClientGone) if timing.response().is_none() => {
                return Some(Outcome::of_abandoned(timing.waited(now)?));
            }
            Err(
                Failure::Refused(_)
                | Failure::Silent
                | Failure::NotSent
                | Failure::NotAccepted
                | Failure::BadRequest(_)
                | Failure::SlowRequest
                | Failure::ClientGone,
            ) => return None,
        };
        let is_over = |end: tokio::time::Instant| end.into_std() <= now + limits::DEADLINE_SKEW;
        if self.head.time_max().is_none() || !terms.deadline.is_some_and(is_over) {
            return Some(outcome);
        }
        Some(outcome.past_callers_deadline(timing.waited(now).unwrap_or_default()))
    }

    fn observe(&self, outcome: Outcome) {
        let shared = &self.http.shared;
        shared.observe(Event::Call { address: self.attempt.address, outcome });
        shared.tell_notices();
    }
}
