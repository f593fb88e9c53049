//! One attempt of a request on a local endpoint, at the source or the destination gateway. It also
//! reports the outcome to load balancing and outlier detection.

use std::time::{Duration, Instant};

use rialto_gateway_http::head::RequestHead;
use rialto_gateway_io::clock;
use rialto_routing::detect::{self, UpstreamProtocol};
use rialto_routing::health::HealthEvent;
use rialto_routing::load_report;
use rialto_routing::outcome::{Cause, Outcome, is_overloaded};
use rialto_types::error::Chain;
use rialto_types::resource::service::Transport;

use super::alarm::LazyAlarm;
use super::exchange::{ExchangeError, ExchangeOptions, ProxyRequest, RequestOptions, Response};
use super::transport::{ChunkSink, ChunkSource};
use super::upstream::{self, UpstreamConnection};
use super::{HttpContext, policy};
use crate::call::dial::TlsDialer;
use crate::call::{self, EndpointAttempt};
use crate::limits;
use crate::observe::Observer;
use crate::throttle::Throttle;

/// A request and the endpoint that it is sent to.
pub(super) struct EndpointCall<'a> {
    http: &'a HttpContext,
    attempt: &'a EndpointAttempt<'a>,
    head: &'a RequestHead,
    upstream: UpstreamProtocol,
}

impl<'a> EndpointCall<'a> {
    /// `is_http2` is set if the client used HTTP/2 on a port that does not translate it.
    pub(super) fn new(
        http: &'a HttpContext,
        attempt: &'a EndpointAttempt<'a>,
        head: &'a RequestHead,
        is_http2: bool,
    ) -> Self {
        let backend = attempt.flow.as_call().operation.backend;
        let sent = upstream::client_protocol(head, is_http2);
        let upstream =
            detect::upstream_protocol(&attempt.tables.snapshot, backend, attempt.port, sent);
        Self { http, attempt, head, upstream }
    }

    /// A connection from the pool, or a new one.
    pub(super) async fn connect(&self, time_max: Duration) -> Option<UpstreamConnection> {
        let address = self.attempt.address;
        let key = self.http.upstreams.key(address, &self.attempt.flow.caller);
        let tls = TlsDialer::of(&self.http.shared, self.attempt, true);
        let connected =
            self.http.upstreams.connect(key, tls, self.upstream.protocol, self.head, time_max);
        let connected = connected.await.inspect_err(|error| {
            tracing::debug!(endpoint = %address, error = %Chain(error), "endpoint not connected");
            self.report_health(Outcome::Failed(Cause::ConnectFailure));
        });
        connected.ok()
    }

    /// Sends the request and relays its response.
    pub(super) async fn exchange(
        &self,
        connection: UpstreamConnection,
        request: &mut ProxyRequest<'_, impl ChunkSource>,
        client: &mut impl ChunkSink,
        options: &ExchangeOptions<'_>,
        alarm: &mut LazyAlarm<'_>,
    ) -> Result<Response, ExchangeError> {
        let Self { http, attempt, head, .. } = *self;
        let shared = &http.shared;
        let observer = attempt.flow.observer(Some(attempt.permit.adaptive()));
        let call = call::as_call(attempt.flow, Some(policy::request_view(head)));
        let mut changes = policy::response_changes(attempt.flow, options.request.changes);
        if observer.report_reader().is_some() {
            let of_route = || Box::new(options.request.changes.cloned().unwrap_or_default());
            let reports = [load_report::HEADER, load_report::BINARY_HEADER];
            changes.get_or_insert_with(of_route).remove.extend(reports.map(Into::into));
        }
        let approved = changes
            .as_deref()
            .map(|it| Box::new(RequestOptions { changes: Some(it), ..*options.request }));
        let options = ExchangeOptions {
            request: approved.as_deref().unwrap_or(options.request),
            observer: Some(&observer),
            idle_max: attempt.permit.idle_timeout(),
            throttle: Some(&Throttle { shared, call }),
            ..*options
        };
        let identified = policy::with_identity(shared, head, attempt.flow, call.operation);
        let message = (identified.as_deref().unwrap_or(head), request);
        let pool = &http.upstreams;
        let served =
            upstream::serve(pool, connection, message, client, (&options, alarm), &shared.scratch);
        let result = served.await;
        if result != Err(ExchangeError::NotSent) {
            self.report_outcome(&observer, &result, &options);
        }
        result
    }

    /// Reports the attempt's outcome to load balancing, the adaptive limit and outlier detection.
    fn report_outcome(
        &self,
        observer: &Observer<'_>,
        result: &Result<Response, ExchangeError>,
        options: &ExchangeOptions<'_>,
    ) {
        let EndpointAttempt { address, flow, tables, .. } = *self.attempt;
        let shared = &self.http.shared;
        // A response has its own exact time.
        let is_timed = result.is_ok() && options.deadline.is_none();
        let now = if is_timed { clock::coarse() } else { clock::precise() };
        let outcome = self.outcome(result, options, now);
        // Load balancing must not take a quick rejection for a quick response. It ejects nothing.
        let is_rejected = match result {
            Ok(response) => is_overloaded(response.status, response.grpc_status),
            Err(error) => *error == ExchangeError::RetriableStatus(429),
        };
        let rejected = Outcome::Failed(Cause::ErrorResponse);
        observer.on_end(outcome.map(|it| if is_rejected { rejected } else { it }), now);
        if let Some(took) = flow.timing.response_wait(now) {
            let mut health = shared.health.state.borrow_mut();
            let endpoint = self.attempt.endpoint(Transport::Tcp);
            health.observe(HealthEvent::Latency { endpoint, took }, now);
            if let Some((_, at)) = flow.timing.response()
                && !matches!(outcome, Some(Outcome::Failed(Cause::NoResponse { .. })))
            {
                health.observe(HealthEvent::Responded { address, took }, at);
            }
        }
        let is_success = |it: &Response| it.status < 400 && it.grpc_status.unwrap_or(0) == 0;
        if !result.as_ref().is_ok_and(is_success) {
            tables.runtime.failures().record(flow.id, address);
        }
        match outcome {
            Some(outcome) => self.report_health(outcome),
            None => shared.health.dispatch_notices(),
        }
    }

    /// `None` if the attempt says nothing about the endpoint's health.
    fn outcome(
        &self,
        result: &Result<Response, ExchangeError>,
        options: &ExchangeOptions<'_>,
        now: Instant,
    ) -> Option<Outcome> {
        let timing = &self.attempt.flow.timing;
        if timing.is_client_at_fault.get() {
            return None;
        }
        let outcome = match result {
            Ok(response) => Outcome::from_response(response.status, response.grpc_status),
            Err(ExchangeError::RetriableStatus(status)) => Outcome::from_response(*status, None),
            Err(ExchangeError::NoResponse | ExchangeError::BadResponse(_))
                if self.upstream.is_guess =>
            {
                return None;
            }
            Err(
                ExchangeError::NoResponse
                | ExchangeError::TimedOut
                | ExchangeError::BadResponse(_)
                | ExchangeError::Interrupted { .. },
            ) => Outcome::Failed(Cause::BrokenResponse),
            Err(ExchangeError::ClientGone) if timing.response().is_none() => {
                return Some(Outcome::from_abandoned(timing.response_wait(now)?));
            }
            Err(
                ExchangeError::Refused(_)
                | ExchangeError::AcceptTimedOut
                | ExchangeError::NotSent
                | ExchangeError::NotAccepted
                | ExchangeError::BadRequest(_)
                | ExchangeError::SlowRequest
                | ExchangeError::ClientGone,
            ) => return None,
        };
        let is_over = |end: tokio::time::Instant| end.into_std() <= now + limits::DEADLINE_SKEW;
        if self.head.grpc_timeout().is_none() || !options.deadline.is_some_and(is_over) {
            return Some(outcome);
        }
        Some(outcome.past_callers_deadline(timing.response_wait(now).unwrap_or_default()))
    }

    fn report_health(&self, outcome: Outcome) {
        let shared = &self.http.shared;
        let endpoint = self.attempt.endpoint(Transport::Tcp);
        shared.health.observe(HealthEvent::Call { endpoint, outcome });
        shared.health.dispatch_notices();
    }
}
