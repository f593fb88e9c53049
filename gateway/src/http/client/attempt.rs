//! HTTP's part in the outbound loop: one attempt at a request, at an endpoint or through a peer.

use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use rialto_core::choose::Session;
use rialto_core::choose::affinity::Key;
use rialto_core::refusal::{RefusalCode, Rejection};
use rialto_core::{detect, retry};
use rialto_types::error::Code;
use rialto_types::format::Format;
use tokio::time::Instant;

use super::Dialler;
use super::changes::OwnAnswer;
use crate::call::outbound::{self, Forward, Plan, ToPeer};
use crate::call::{Failed, Hold, Protocol, Stopped, ToEndpoint};
use crate::http::alarm::Alarm;
use crate::http::answer::Answer;
use crate::http::endpoint::EndpointCall;
use crate::http::exchange::{self, Failure, Gap, Request, Response, Silence, Terms};
use crate::http::head::RequestHead;
use crate::http::kept::{Lane, Way};
use crate::http::session::SessionHeaders;
use crate::http::side::{Sink, Source, TunnelSink, TunnelSource};
use crate::http::{Http, origin, traced};
use crate::observe::Flow;
use crate::tunnel::header::{Mode, Next, Open, Refusal};
use crate::tunnel::pool::Opened;

/// Why a request ends without a whole response of the service.
pub(super) enum Ended {
    /// The gateway responds with an error.
    Answer(Answer),
    /// The route has the gateway respond, with a redirect for example.
    Own(OwnAnswer),
    Interrupted {
        status: u16,
        gap: Gap,
    },
    /// A new snapshot has ended it in the middle of its response.
    Revoked(Rejection),
    ClientGone,
    /// An injected fault resets it.
    Reset,
}

impl Ended {
    pub(super) fn of(stopped: Stopped, flow: &Flow) -> Self {
        match stopped {
            Stopped::Revoked(rejection) if flow.timing().response().is_some() => {
                Self::Revoked(rejection)
            }
            Stopped::Rejected(rejection) | Stopped::Revoked(rejection) => {
                Self::Answer(rejection.into())
            }
            Stopped::FaultResponse { status, text } => {
                Self::Answer(Answer { status, ..Answer::new(Code::FaultOnDemand, "fault", text) })
            }
            Stopped::FaultReset => Self::Reset,
            Stopped::CallerLeft => {
                flow.timing().held_since(flow.started().into_std());
                Self::ClientGone
            }
        }
    }
}

/// What all attempts at a request read from and write to, whichever service they go to.
pub(super) struct Ends<'a, 'r, 't, R, W> {
    pub(super) request: &'a mut Request<'r, R>,
    pub(super) client: &'a mut W,
    pub(super) alarm: &'a mut Alarm<'t>,
    /// The pool of streams that the client's last request to a peer took.
    pub(super) lane: &'a mut Option<Rc<Lane>>,
}

/// A request on its way to one service.
pub(super) struct Sending<'s, 'a, 'r, 't, R, W> {
    pub(super) http: &'s Http,
    pub(super) dialler: Dialler<'s>,
    /// As the service gets it.
    pub(super) head: &'s RequestHead,
    pub(super) terms: Terms<'s>,
    pub(super) session: Option<&'s Session<'s>>,
    /// The route's limit for each attempt.
    pub(super) attempt_time_max: Option<Duration>,
    pub(super) ends: &'s mut Ends<'a, 'r, 't, R, W>,
}

impl<R: Source, W: Sink> Protocol for Sending<'_, '_, '_, '_, R, W> {
    type Done = Result<Response, Ended>;

    async fn to_endpoint(&mut self, attempt: &ToEndpoint<'_>) -> Result<Self::Done, Failed> {
        let plan = attempt.plan.expect("the outbound loop has a plan");
        let leaves = |status| plan.retries.retries_status(status, Instant::now().into_std());
        let session =
            self.session.map(|it| SessionHeaders::for_endpoint(it, self.dialler.port, attempt));
        let terms = Terms {
            session: session.as_ref(),
            leaves: Some(&leaves),
            deadline: self.deadline(plan),
            ..self.terms
        };
        let Ends { request, client, alarm, .. } = &mut *self.ends;
        traced::tell_attempt(attempt.flow, request);
        let call = EndpointCall::new(self.http, attempt, self.head, self.dialler.is_http2);
        let result = match call.connect(terms.limits.connect).await {
            Some(connection) => call.exchange(connection, request, *client, &terms, alarm).await,
            None => Err(Failure::NotSent),
        };
        self.conclude(attempt.flow, result)
    }

    async fn hold(&mut self, _: Hold) -> Stopped {
        self.ends.request.given_up(self.ends.client).await;
        Stopped::CallerLeft
    }
}

impl<R: Source, W: Sink> Forward for Sending<'_, '_, '_, '_, R, W> {
    async fn to_peer(&mut self, attempt: &ToPeer<'_>) -> Result<Self::Done, Failed> {
        let mut is_revoked = false;
        let result = self.exchange_with_peer(attempt, &mut is_revoked).await;
        if is_revoked {
            return Ok(Err(Ended::of(Stopped::Revoked(outbound::revoked_by_peer()), attempt.flow)));
        }
        self.conclude(attempt.flow, result)
    }
}

impl<R: Source, W: Sink> Sending<'_, '_, '_, '_, R, W> {
    async fn exchange_with_peer(
        &mut self,
        attempt: &ToPeer<'_>,
        is_revoked: &mut bool,
    ) -> Result<Response, Failure> {
        let ToPeer { flow, plan, .. } = *attempt;
        self.check_release(attempt)?;
        traced::tell_attempt(flow, self.ends.request);
        let deadline = self.deadline(plan);
        let streams = &self.http.streams;
        let lane = self.lane(attempt);
        let deadline_ms = plan.deadline.map(milliseconds_until);
        let (opened, since, next) = match streams.take(&lane) {
            Some((opened, since)) => {
                (opened, since, Next { flow: flow.id(), deadline_ms }.encode())
            }
            None => (self.open(attempt, deadline_ms).await?, Instant::now(), Bytes::new()),
        };
        let Opened { send, recv, connection } = opened;
        let silence = Silence {
            answer_time_max: connection.answer_time_max(),
            heard: &|| connection.stats().bytes_received,
            leaves: &|| attempt.leaves_silence(),
        };
        let session = SessionHeaders::for_peer(self.session, self.dialler.port, attempt);
        let terms = Terms {
            session: session.as_ref(),
            silence: Some(silence),
            leaves: Some(&|status| plan.retries.retries_status(status, Instant::now().into_std())),
            observer: Some(&flow.observer(None)),
            deadline,
            ..self.terms
        };
        let mut source = TunnelSource::new(recv);
        let mut sink = TunnelSink::new(send);
        sink.allow_neutral(self.http.shared.pool().reads(attempt.peer, Format::EIGHTH));
        sink.hold(next);
        let Ends { request, client, alarm, .. } = &mut *self.ends;
        let result = exchange::run(request, (&mut source, &mut sink), *client, &terms, alarm).await;
        let response = result.inspect_err(|_| *is_revoked = source.is_revoked())?;
        if response.upstream_is_clean && source.is_kept() {
            let opened =
                Opened { send: sink.into_stream(), recv: source.into_stream(), connection };
            streams.put(&lane, opened, since);
        } else {
            sink.finish();
        }
        Ok(response)
    }

    /// When this attempt must have ended.
    fn deadline(&self, plan: Plan<'_>) -> Option<Instant> {
        let of_attempt = self.attempt_time_max.map(|time_max| Instant::now() + time_max);
        plan.deadline.into_iter().chain(of_attempt).min()
    }

    /// A gateway of an earlier release would ask the endpoint in another version of HTTP.
    fn check_release(&self, attempt: &ToPeer<'_>) -> Result<(), Failure> {
        let ToPeer { peer, chosen, tables, .. } = attempt;
        let pool = self.http.shared.pool();
        let sent = origin::sent(self.head, self.dialler.is_http2);
        let spoken = || detect::spoken(&tables.snapshot, &chosen.backend, chosen.port, sent);
        if pool.reads(peer, Format::OWN) || pool.reads(peer, spoken().format()) {
            return Ok(());
        }
        let text = format!("{peer} runs an earlier release; connect anew, or upgrade it");
        Err(Failure::Refused(Refusal::new(RefusalCode::NotUnderstood, text)))
    }

    /// Where streams wait that requests like this one have left.
    fn lane(&mut self, attempt: &ToPeer<'_>) -> Rc<Lane> {
        let ToPeer { peer, chosen, flow, .. } = *attempt;
        let caller = &flow.caller().identity;
        let affinity = chosen.affinity.map(Key::number);
        let Dialler { service, port, is_http2, .. } = self.dialler;
        // Compared in place: most requests of a client go where its last one went.
        let is_same = |way: &Way| {
            (&way.peer, &way.service, &way.backend, &way.caller)
                == (peer, service, &chosen.backend, caller)
                && (way.port, way.backend_port, way.affinity, way.is_http2)
                    == (port, chosen.port, affinity, is_http2)
        };
        if let Some(lane) = self.ends.lane.as_ref().filter(|lane| is_same(lane.way())) {
            return Rc::clone(lane);
        }
        let way = Way {
            peer: peer.clone(),
            service: service.clone(),
            port,
            backend: chosen.backend.clone(),
            backend_port: chosen.port,
            caller: caller.clone(),
            affinity,
            is_http2,
        };
        Rc::clone(self.ends.lane.insert(self.http.streams.lane(way)))
    }

    async fn open(
        &self,
        attempt: &ToPeer<'_>,
        deadline_ms: Option<u32>,
    ) -> Result<Opened, Failure> {
        let trace = self.head.trace_parent().map(str::to_owned);
        let mode = if self.dialler.is_http2 { Mode::Http2Kept } else { Mode::HttpKept };
        let header = Open { trace, deadline_ms, ..attempt.flow.header(mode, attempt.chosen) };
        attempt.open(&header).await.map_err(|_| Failure::NotSent)
    }

    /// Separates what ends the request from what `core::retry` has to decide on.
    fn conclude(
        &self,
        flow: &Flow,
        result: Result<Response, Failure>,
    ) -> Result<Result<Response, Ended>, Failed> {
        traced::end_attempt(flow, &result);
        let failure = match result {
            Ok(response) => return Ok(Ok(response)),
            Err(failure) => failure,
        };
        let broken = |failure, reason, text: &str| {
            Failed::with(failure, Rejection::new(Code::UpstreamFailed, reason, text))
        };
        let failed = match failure {
            Failure::Refused(refusal) => Failed::refused(refusal),
            Failure::NotSent => Failed::new(retry::Failure::NotConnected, "not_connected"),
            Failure::Silent => outbound::silent(),
            Failure::NotAccepted => {
                let text = "the connection to a gateway of the service's cluster broke before it \
                            answered; the request may have been processed";
                broken(retry::Failure::NotAccepted, "not_accepted", text)
            }
            Failure::Unanswered => {
                let text = "the connection broke before an answer came; the request may have been \
                            processed";
                broken(retry::Failure::Reset, "unanswered", text)
            }
            Failure::Left(status) => {
                let text = format!("the service answered {status}, and then nobody did");
                broken(retry::Failure::Status, "status", &text)
            }
            Failure::TimedOut => {
                let text = "the service did not answer in time; is it overloaded, or the route's \
                            timeout too short?";
                let rejection = Rejection::new(Code::UpstreamTimeout, "timed_out", text);
                Failed::with(retry::Failure::TimedOut, rejection)
            }
            Failure::BadResponse(defect) => {
                let text = format!("the service's answer is not valid: {defect}");
                let answer = Answer::new(Code::UpstreamFailed, defect.label(), text);
                return Ok(Err(Ended::Answer(answer)));
            }
            Failure::BadRequest(defect) => {
                return Ok(Err(Ended::Answer(Answer::of_defect(defect))));
            }
            Failure::SlowRequest => return Ok(Err(Ended::Answer(Answer::of_slow_request()))),
            Failure::ClientGone => return Ok(Err(Ended::ClientGone)),
            Failure::Interrupted { status, gap } => {
                return Ok(Err(Ended::Interrupted { status, gap }));
            }
        };
        flow.timing().discard_response();
        Err(Failed { can_replay: self.ends.request.can_repeat(), ..failed })
    }
}

/// Rounded up: the destination gateway must not break off before the time is over here.
fn milliseconds_until(deadline: Instant) -> u32 {
    let left = deadline.saturating_duration_since(Instant::now());
    u32::try_from(left.as_nanos().div_ceil(1_000_000)).unwrap_or(u32::MAX)
}
