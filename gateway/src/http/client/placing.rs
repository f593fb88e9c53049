//! One request on its way to whoever serves it, here or through a peer gateway.

use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use crate::limits;
use bytes::Bytes;
use rialto_core::budget::Budget;
use rialto_core::choose::{Changes, Flow as Asked, Repeats, affinity::Key};
use rialto_core::detect;
use rialto_core::health::Outcome;
use rialto_types::error::{Chain, Code};
use rialto_types::format::Format;
use rialto_types::service::Transport;
use tokio::time::Instant;

use super::{Dialler, http_request};
use crate::http::Http;
use crate::http::admission::{self, Entered};
use crate::http::alarm::Alarm;
use crate::http::answer::Answer;
use crate::http::exchange::{self, Failure, Gap, Request, Response, Silence, Terms};
use crate::http::head::RequestHead;
use crate::http::kept::{Lane, Way};
use crate::http::origin;
use crate::http::side::{Sink, Source, TunnelSink, TunnelSource};
use crate::http::traced;
use crate::observe::Flow;
use crate::shared::{Ask, Attempts, Chosen, Shared, Tables, Target, Tried};
use crate::throttle::Throttle;
use crate::tunnel::header::{Mode, Next, Open, Refusal, RefusalCode, Retry};
use crate::tunnel::pool::{Opened, PeerId};

mod held;

/// Why a request ends without a whole response of the service.
pub(super) enum Ended {
    Answer(Answer),
    Interrupted {
        status: u16,
        gap: Gap,
    },
    ClientGone,
    /// As somebody wants it, to see how the client bears it.
    Reset,
}

impl Ended {
    fn answer(code: Code, reason: &'static str, text: impl Into<String>) -> Self {
        Self::Answer(Answer::new(code, reason, text))
    }
}

/// How long attempts may take, and how they follow each other.
#[derive(Default)]
pub(super) struct Pace<'a> {
    repeats: Repeats<'a>,
    attempt_time_max: Option<Duration>,
    /// Before the next attempt.
    pause: Duration,
    /// When the answer must be whole, whoever gives it.
    deadline: Option<Instant>,
}

impl<'a> Pace<'a> {
    /// As the route says.
    pub(super) fn of(changes: Option<&Changes<'a>>) -> Self {
        let Some(changes) = changes else { return Self::default() };
        let (repeats, attempt_time_max) = (changes.repeats(), changes.attempt_timeout());
        Self { repeats, attempt_time_max, ..Self::default() }
    }

    /// Of what may have been delivered nothing is sent again.
    pub(super) fn once() -> Self {
        Self { repeats: Repeats::none(), ..Self::default() }
    }
}

/// A request on its way to whoever serves it.
pub(super) struct Placing<'a> {
    pub(super) http: &'a Http,
    pub(super) tables: &'a Tables,
    pub(super) dialler: Dialler<'a>,
    /// As the client sent it: by this a route is found.
    pub(super) asked: &'a RequestHead,
    /// As the service gets it: this is what policies judge.
    pub(super) head: &'a RequestHead,
    pub(super) headers: &'a [(&'a str, &'a [u8])],
    /// The same for all attempts, so that the backend stays the same.
    pub(super) draw: u64,
    pub(super) attempts: Attempts,
    /// What the client is told if nobody else can be tried.
    pub(super) last: Option<Answer>,
    pub(super) flow: &'a mut Flow,
    pub(super) lane: &'a mut Option<Rc<Lane>>,
    pub(super) started: Instant,
    pub(super) pace: Pace<'a>,
    pub(super) terms: Terms<'a>,
    /// What it takes of the service's room here.
    pub(super) entered: Option<Entered>,
    /// Whether faults on demand have had their turn.
    pub(super) is_disturbed: bool,
}

impl Placing<'_> {
    pub(super) async fn run(
        &mut self,
        request: &mut Request<'_, impl Source>,
        client: &mut impl Sink,
        alarm: &mut Alarm<'_>,
    ) -> Result<Response, Ended> {
        for _ in 0..limits::HTTP_ATTEMPTS_MAX {
            let mut chosen = self.choose().await?;
            self.flow.route.clone_from(&chosen.route);
            self.flow.backend = Some(chosen.backend.clone());
            self.bound(chosen.timeout);
            if !std::mem::replace(&mut self.is_disturbed, true) {
                self.disturb(&chosen, request, client, alarm).await?;
            }
            let admitted = match chosen.target {
                Target::Local(_) => self.admit(&mut chosen, request, client).await?,
                Target::Remote(_) => Ok(()),
            };
            let result = match &chosen.target {
                Target::Local(endpoint) => match admitted {
                    Ok(()) => self.try_endpoint(&chosen, *endpoint, request, client, alarm).await,
                    Err(refusal) => Err(Failure::Refused(refusal)),
                },
                Target::Remote(peer) => {
                    self.entered.iter_mut().for_each(Entered::leave);
                    self.try_peer(&chosen, peer, request, client, alarm).await
                }
            };
            traced::end_attempt(self.flow, &result);
            match result {
                Ok(response) => return Ok(response),
                Err(failure) => self.after(failure, &chosen.target, request.can_repeat())?,
            }
            self.pause(alarm).await?;
        }
        let text = format!(
            "`{}` was tried {} times without success; look at its endpoints and gateways",
            self.dialler.service,
            limits::HTTP_ATTEMPTS_MAX
        );
        Err(self.nobody(Code::NoHealthyEndpoint, text))
    }

    /// Before the next attempt, if there is time for one.
    async fn pause(&mut self, alarm: &mut Alarm<'_>) -> Result<(), Ended> {
        let pause = std::mem::take(&mut self.pace.pause);
        if pause.is_zero() {
            return Ok(());
        }
        let end = Instant::now() + pause;
        if self.pace.deadline.is_some_and(|deadline| deadline <= end)
            && let Some(answer) = self.last.take()
        {
            return Err(Ended::Answer(answer));
        }
        alarm.until(end).await;
        Ok(())
    }

    /// Sets the end of the next attempt.
    fn bound(&mut self, time_max: Option<Duration>) {
        let time_max = time_max.into_iter().chain(self.head.time_max()).min();
        self.pace.deadline = time_max.map(|time_max| self.started + time_max);
        let of_attempt = self.pace.attempt_time_max.map(|time_max| Instant::now() + time_max);
        self.terms.deadline = self.pace.deadline.into_iter().chain(of_attempt).min();
    }

    async fn choose(&mut self) -> Result<Chosen, Ended> {
        let mut attempts = std::mem::take(&mut self.attempts);
        let chosen =
            self.http.shared.choose_patiently(self.tables, &self.ask(), &mut attempts).await;
        self.attempts = attempts;
        chosen.map_err(|refusal| {
            let wanted = Shared::wanted(self.tables, &self.ask());
            self.flow.backend = wanted;
            self.nobody(refusal.code, refusal.text)
        })
    }

    /// Nobody is left to try. How the last attempt failed says more than that.
    fn nobody(&mut self, code: Code, text: String) -> Ended {
        let reason = if self.attempts.tried().is_empty() { "no_choice" } else { "all_tried" };
        Ended::Answer(self.last.take().unwrap_or_else(|| Answer::new(code, reason, text)))
    }

    fn ask(&self) -> Ask<'_> {
        Ask {
            service: self.dialler.service,
            port: self.dialler.port,
            flow: Asked::Http(http_request(self.asked, self.headers)),
            caller: self.dialler.address,
            draw: self.draw,
        }
    }

    async fn try_endpoint(
        &mut self,
        chosen: &Chosen,
        endpoint: SocketAddr,
        request: &mut Request<'_, impl Source>,
        client: &mut impl Sink,
        alarm: &mut Alarm<'_>,
    ) -> Result<Response, Failure> {
        self.flow.tries_endpoint(self.tables, chosen.port, endpoint);
        self.tell_trace(request);
        let origins = &self.http.origins;
        let spoken = self.spoken(chosen);
        let connect_time_max = self.terms.timeouts.connect;
        let connected = origins.connect(endpoint, spoken.protocol, self.head, connect_time_max);
        let Ok(connection) = connected.await else {
            self.http.shared.observe_endpoint(Transport::Tcp, endpoint, Outcome::ConnectFailure);
            return Err(Failure::NotSent);
        };
        let leaves = self.leaves();
        let observer = self.flow.observer(self.entered.as_ref().map(|entered| &entered.awaited));
        let idle_max = self.entered.as_ref().and_then(Entered::idle_max);
        let (leaves, observed) = (Some(&leaves as &dyn Fn(u16) -> bool), Some(&observer));
        let call = admission::metered(self.flow, self.head);
        let throttle = Some(&Throttle { shared: &self.http.shared, call });
        let terms = Terms { leaves, observer: observed, idle_max, throttle, ..self.terms };
        let (terms, scratch) = ((&terms, alarm), self.http.shared.scratch());
        let request = (self.head, request);
        let served = origin::serve(origins, connection, request, client, terms, scratch);
        let result = served.await;
        let outcome = origin::outcome_of(&result, self.head, spoken, self.terms.deadline);
        origin::learn(&self.http.shared, &observer, endpoint, &result, outcome);
        result
    }

    async fn try_peer(
        &mut self,
        chosen: &Chosen,
        peer: &PeerId,
        request: &mut Request<'_, impl Source>,
        client: &mut impl Sink,
        alarm: &mut Alarm<'_>,
    ) -> Result<Response, Failure> {
        self.flow.tries_peer(peer);
        self.check_release(chosen, peer)?;
        self.tell_trace(request);
        let streams = &self.http.streams;
        let lane = self.lane(chosen, peer);
        let (opened, since, next) = match streams.take(&lane) {
            Some((opened, since)) => (opened, since, self.next().encode()),
            None => (self.open(chosen, peer).await?, Instant::now(), Bytes::new()),
        };
        let Opened { send, recv, connection } = opened;
        let can_go_elsewhere = self.head.is_idempotent();
        let leaves = || {
            // Other requests need not wait as this one did.
            self.http.shared.suspect(peer);
            let asked = [Tried::Gateway(peer.clone())];
            let tried: Vec<Tried> = self.attempts.all().cloned().chain(asked).collect();
            can_go_elsewhere && self.http.shared.choose(self.tables, &self.ask(), &tried).is_ok()
        };
        let heard = || connection.stats().bytes_received;
        let answer_time_max = connection.answer_time_max();
        let silence = Silence { answer_time_max, heard: &heard, leaves: &leaves };
        let leaves_answer = self.leaves();
        let terms = Terms { silence: Some(silence), leaves: Some(&leaves_answer), ..self.terms };
        let (mut source, mut sink) = (TunnelSource::new(recv), TunnelSink::new(send));
        sink.hold(next);
        let upstream = (&mut source, &mut sink);
        let response = exchange::run(request, upstream, client, &terms, alarm).await?;
        if response.upstream_is_clean && source.is_kept() {
            let (send, recv) = (sink.into_stream(), source.into_stream());
            streams.put(&lane, Opened { send, recv, connection }, since);
        } else {
            sink.finish();
        }
        Ok(response)
    }

    fn spoken(&self, chosen: &Chosen) -> detect::Spoken {
        let sent = origin::sent(self.head, self.dialler.is_http2);
        detect::spoken(&self.tables.snapshot, &chosen.backend, chosen.port, sent)
    }

    /// A gateway of an earlier release would ask the endpoint in another version of HTTP.
    fn check_release(&self, chosen: &Chosen, peer: &PeerId) -> Result<(), Failure> {
        let pool = self.http.shared.pool();
        if pool.reads(peer, Format::OWN) || pool.reads(peer, self.spoken(chosen).format()) {
            return Ok(());
        }
        let text = format!("{peer} runs an earlier release; connect anew, or upgrade it");
        Err(Failure::Refused(Refusal::new(RefusalCode::NotUnderstood, text)))
    }

    /// Has whoever gets the request know this attempt as what it belongs to.
    fn tell_trace(&mut self, request: &mut Request<'_, impl Source>) {
        let Some(trace) = &self.flow.trace else { return };
        let (shared, tried) = (&self.http.shared, self.attempts.tried());
        let reasons = trace.is_sampled().then(|| shared.reasons(self.tables, &self.ask(), tried));
        let Some(trace) = &mut self.flow.trace else { return };
        reasons.into_iter().for_each(|reasons| trace.explain(reasons));
        request.replace_head(trace.head());
    }

    /// Where streams wait that requests like this one have left.
    fn lane(&mut self, chosen: &Chosen, peer: &PeerId) -> Rc<Lane> {
        let way = Way {
            peer: peer.clone(),
            service: self.dialler.service.clone(),
            port: self.dialler.port,
            backend: chosen.backend.clone(),
            backend_port: chosen.port,
            caller: self.flow.caller().identity.clone(),
            affinity: chosen.affinity.map(Key::number),
            is_http2: self.dialler.is_http2,
        };
        match &self.lane {
            Some(lane) if lane.is_for(&way) => Rc::clone(lane),
            Some(_) | None => {
                let lane = self.http.streams.lane(way);
                *self.lane = Some(Rc::clone(&lane));
                lane
            }
        }
    }

    async fn open(&self, chosen: &Chosen, peer: &PeerId) -> Result<Opened, Failure> {
        let trace = self.head.trace_parent().map(str::to_owned);
        let deadline_ms = self.deadline_ms();
        let mode = if self.dialler.is_http2 { Mode::Http2Kept } else { Mode::HttpKept };
        let header = Open { trace, deadline_ms, ..self.flow.header(mode, chosen) };
        self.http.shared.open(peer, &header).await.map_err(|error| {
            tracing::debug!(%peer, error = %Chain(&error), "stream not opened");
            Failure::NotSent
        })
    }

    fn next(&self) -> Next {
        Next { flow: self.flow.id(), deadline_ms: self.deadline_ms() }
    }

    fn deadline_ms(&self) -> Option<u32> {
        let left = self.pace.deadline?.saturating_duration_since(Instant::now());
        // Rounded up: the far gateway must not break off before the time is over here.
        Some(u32::try_from(left.as_nanos().div_ceil(1_000_000)).unwrap_or(u32::MAX))
    }

    /// Whether an answer with this status is left for another attempt, for which there must be
    /// time. It counts, because the service had its work.
    fn leaves(&self) -> impl Fn(u16) -> bool + use<'_> {
        let (repeats, deadline) = (self.pace.repeats, self.pace.deadline);
        let pause = repeats.pause(self.draw);
        let is_last = self.flow.attempts >= limits::HTTP_ATTEMPTS_MAX;
        move |status| {
            !is_last
                && repeats.follows(status)
                && deadline.is_none_or(|deadline| Instant::now() + pause < deadline)
                && self.budget().withdraw()
        }
    }

    /// Whether to try again, and without whom.
    ///
    /// What was refused or not sent was not delivered. What met silence or a break may have been,
    /// even before the far gateway's `Accepted` has come: its word may be late or lost. It is
    /// repeated only if that does no harm and no byte of a response has come, and, once it was
    /// accepted, if the budget allows.
    fn after(&mut self, failure: Failure, target: &Target, can_repeat: bool) -> Result<(), Ended> {
        let is_safe = can_repeat && self.head.is_idempotent();
        match failure {
            Failure::Refused(refusal) => {
                match refusal.code.retry() {
                    Retry::OtherCluster => self.attempts.exclude(self.cluster_of(target)),
                    Retry::OtherGateway => self.attempts.exclude(target.as_tried()),
                    Retry::Never => {
                        let (code, reason) = (refusal.code.code(), refusal.code.label());
                        return Err(Ended::answer(code, reason, refusal.reason));
                    }
                }
                let (code, reason) = (refusal.code.code(), refusal.code.label());
                self.http.shared.count_retry(reason);
                if matches!(refusal.code, RefusalCode::AtCapacity | RefusalCode::Overloaded) {
                    self.attempts.hurry();
                }
                self.last = Some(Answer::new(code, reason, refusal.reason));
            }
            Failure::Silent => {
                let text = "a gateway of the service's cluster was silent, and the request may \
                            have been processed; is that cluster in reach?";
                let answer = Answer::new(Code::UpstreamTimeout, "silence", text);
                self.again(answer, target, is_safe)?;
            }
            Failure::NotSent => {
                self.leave_out(target);
                self.http.shared.count_retry("not_connected");
            }
            Failure::NotAccepted => {
                let text = "the connection to a gateway of the service's cluster broke before it \
                            answered; the request may have been processed";
                let answer = Answer::new(Code::UpstreamFailed, "not_accepted", text);
                self.again(answer, target, is_safe)?;
            }
            Failure::Unanswered => {
                let text = "the connection broke before an answer came; the request may have been \
                            processed";
                let answer = Answer::new(Code::UpstreamFailed, "unanswered", text);
                let is_safe = is_safe && self.may_follow();
                self.again(answer, target, is_safe)?;
            }
            Failure::Left(status) => {
                let text = format!("the service answered {status}, and then nobody did");
                self.again(Answer::new(Code::UpstreamFailed, "status", text), target, true)?;
            }
            Failure::TimedOut => {
                let text = "the service did not answer in time; is it overloaded, or the route's \
                            timeout too short?";
                let answer = Answer::new(Code::UpstreamTimeout, "timed_out", text);
                let is_safe = is_safe && self.may_follow_timeout();
                self.again(answer, target, is_safe)?;
            }
            Failure::BadResponse(defect) => {
                let text = format!("the service's answer is not valid: {defect}");
                return Err(Ended::answer(Code::UpstreamFailed, defect.label(), text));
            }
            Failure::BadRequest(defect) => return Err(Ended::Answer(Answer::of_defect(defect))),
            Failure::SlowRequest => return Err(Ended::Answer(Answer::of_slow_request())),
            Failure::ClientGone => return Err(Ended::ClientGone),
            Failure::Interrupted { status, gap } => {
                return Err(Ended::Interrupted { status, gap });
            }
        }
        Ok(())
    }

    fn budget(&self) -> Budget<'_> {
        self.http.budget.of(&self.tables.snapshot, self.flow.service())
    }

    fn cluster_of(&self, target: &Target) -> Tried {
        Tried::Cluster(match target {
            Target::Remote(peer) => peer.cluster.clone(),
            Target::Local(_) => self.tables.local.cluster.clone(),
        })
    }

    /// Whether the route and the budget allow another attempt, which then counts.
    fn may_follow(&self) -> bool {
        self.pace.repeats.has_left() && self.budget().withdraw()
    }

    /// The same behind an attempt whose time was up: only a route that says so has others.
    fn may_follow_timeout(&self) -> bool {
        let is_over = self.pace.deadline.is_some_and(|deadline| Instant::now() >= deadline);
        !is_over && self.pace.repeats.is_stated() && self.may_follow()
    }

    /// Repeats what may have been delivered, or ends with the answer that says so.
    fn again(&mut self, answer: Answer, target: &Target, is_safe: bool) -> Result<(), Ended> {
        if !is_safe || !self.pace.repeats.has_left() {
            return Err(Ended::Answer(answer));
        }
        self.http.shared.count_retry(answer.reason);
        self.last = Some(answer);
        if self.pace.repeats.is_stated() {
            self.pace.pause = self.pace.repeats.pause(self.draw);
            // Where there is no other, it is asked again.
            self.attempts.doubt(target.as_tried());
        } else {
            self.leave_out(target);
        }
        self.pace.repeats.count();
        Ok(())
    }

    /// A gateway that did not answer may do so later; an endpoint is not tried twice.
    fn leave_out(&mut self, target: &Target) {
        match target {
            Target::Local(_) => self.attempts.exclude(target.as_tried()),
            Target::Remote(_) => self.attempts.doubt(target.as_tried()),
        }
    }
}
