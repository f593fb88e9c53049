//! The source gateway's loop: a local workload's call goes to an endpoint here or to a peer
//! gateway, and elsewhere if that fails.

use std::net::SocketAddr;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use rialto_core::admission::{self, Tokens};
use rialto_core::fault::{self, Drawn, End};
use rialto_core::refusal::{RefusalCode, Rejection};
use rialto_core::retry::{Attempt, Decision, Failure, Obstacle, Retries, Tried};
use rialto_types::error::{Chain, Code};
use rialto_types::service::Transport;
use rialto_wire::identity;
use tokio::time::{Instant, sleep};

use super::permit::{Admitted, Applicant, hold};
use super::{Failed, Hold, Protocol, RequestView, Stopped, ToEndpoint, as_call};
use crate::limits;
use crate::observe::Flow;
use crate::shared::{Ask, Chosen, Shared, Tables, Target};
use crate::tunnel::header::{self, Answer, Open};
use crate::tunnel::pool::{Opened, PeerId};
use crate::tunnel::{Connection, RecvStream};

/// What a protocol supplies to the outbound loop besides [`Protocol`].
pub(crate) trait Forward: Protocol {
    /// Sends the call to a peer gateway and carries it to its end.
    async fn to_peer(&mut self, attempt: &ToPeer<'_>) -> Result<Self::Done, Failed>;
}

/// A call of a local workload.
pub(crate) struct Outbound<'a> {
    pub(crate) shared: &'a Shared,
    pub(crate) flow: &'a mut Flow,
    pub(crate) ask: Ask<'a>,
    pub(crate) request: Option<RequestView<'a>>,
    /// The tables whose route has already changed the request: its backend must come from the
    /// same. Other calls go by the current ones at each attempt, and so does admission.
    pub(crate) routed_by: Option<&'a Rc<Tables>>,
    /// The call's own limit, beside its route's timeout.
    pub(crate) time_max: Option<Duration>,
    pub(crate) retries: Retries<'a>,
}

/// What an attempt has to know of those that may follow it.
#[derive(Clone, Copy)]
pub(crate) struct Plan<'a> {
    pub(crate) retries: &'a Retries<'a>,
    /// When the call must have ended, if it is a request.
    pub(crate) deadline: Option<Instant>,
}

/// An attempt at a peer gateway.
pub(crate) struct ToPeer<'a> {
    pub(crate) shared: &'a Shared,
    pub(crate) peer: &'a PeerId,
    pub(crate) chosen: &'a Chosen,
    pub(crate) flow: &'a Flow,
    pub(crate) tables: &'a Tables,
    pub(crate) plan: Plan<'a>,
    ask: &'a Ask<'a>,
}

/// What lasts from one attempt to the next.
struct Progress {
    deadline: Option<Instant>,
    /// Kept while attempts stay in the own cluster.
    admitted: Option<Admitted>,
    tokens: Tokens,
    /// What the caller gets if no other target is left.
    last: Option<Rejection>,
}

impl Outbound<'_> {
    pub(crate) async fn run<P: Forward>(mut self, protocol: &mut P) -> Result<P::Done, Stopped> {
        let mut progress =
            Progress { deadline: None, admitted: None, tokens: Tokens::Due, last: None };
        let mut is_first = true;
        loop {
            let tables = self.tables(is_first);
            let chosen = self.choose(&tables, &mut progress).await?;
            if std::mem::take(&mut is_first) {
                self.begin(protocol, &tables, &chosen, &mut progress).await?;
            }
            let result = match &chosen.target {
                Target::Local(address) => {
                    let is_stale = self.admit(protocol, &mut progress).await;
                    match is_stale {
                        Ok(true) => continue,
                        Ok(false) => {
                            self.try_endpoint(protocol, &tables, (*address, chosen.port), &progress)
                                .await?
                        }
                        // Another cluster may have room.
                        Err(Stopped::Rejected(rejection))
                            if rejection.refusal == RefusalCode::AtCapacity =>
                        {
                            Err(Failed::with(Failure::Refused(rejection.refusal), rejection))
                        }
                        Err(stopped) => return Err(stopped),
                    }
                }
                Target::Remote(peer) => {
                    progress.admitted = None;
                    self.flow.tries_peer(peer);
                    self.await_response();
                    self.explain_in_trace(&tables);
                    let Self { shared, flow, ask, retries, .. } = &self;
                    let plan = Plan { retries, deadline: progress.deadline };
                    let attempt =
                        ToPeer { shared, peer, chosen: &chosen, flow, tables: &tables, plan, ask };
                    protocol.to_peer(&attempt).await
                }
            };
            match result {
                Ok(done) => return Ok(done),
                Err(failed) => self.back_off(failed, &tables, &chosen, &mut progress).await?,
            }
        }
    }

    fn tables(&self, is_first: bool) -> Rc<Tables> {
        let current = self.shared.tables();
        match self.routed_by {
            Some(routed_by) if is_first => Rc::clone(routed_by),
            Some(routed_by) if !routed_by.is_same(&current) => {
                Rc::new(Tables { local: current.local.clone(), ..Tables::clone(routed_by) })
            }
            Some(_) | None => current,
        }
    }

    async fn choose(
        &mut self,
        tables: &Tables,
        progress: &mut Progress,
    ) -> Result<Chosen, Stopped> {
        match self.shared.choose_patiently(tables, &self.ask, &mut self.retries).await {
            Ok(chosen) => {
                if self.flow.backend.as_ref() != Some(&chosen.backend) {
                    // A permit holds for one backend.
                    progress.admitted = None;
                    progress.tokens = Tokens::Due;
                    self.flow.backend = Some(chosen.backend.clone());
                }
                self.flow.route.clone_from(&chosen.route);
                Ok(chosen)
            }
            Err(refusal) => {
                self.flow.backend = Shared::wanted(tables, &self.ask);
                let has_tried = self.retries.tried().next().is_some();
                let reason = if has_tried { "all_tried" } else { "no_choice" };
                // How the last attempt failed says more than that nobody is left.
                let last = progress.last.take();
                let rejection = last.unwrap_or_else(|| Rejection::of(refusal, reason));
                Err(Stopped::Rejected(self.denied_anyway(tables, &rejection).unwrap_or(rejection)))
            }
        }
    }

    /// A caller without access is told so, whether or not the service has a healthy endpoint.
    fn denied_anyway(&self, tables: &Tables, rejection: &Rejection) -> Option<Rejection> {
        let call = as_call(self.flow, self.request);
        let is_unavailable = rejection.code == Code::NoHealthyEndpoint;
        let denial = is_unavailable.then(|| admission::check_access(&tables.snapshot, &call).err());
        denial.flatten().filter(|denial| denial.code == Code::AccessDenied)
    }

    /// Sets the deadline and injects a fault, once for all attempts.
    async fn begin(
        &mut self,
        protocol: &mut impl Protocol,
        tables: &Tables,
        chosen: &Chosen,
        progress: &mut Progress,
    ) -> Result<(), Stopped> {
        let time_max = chosen.timeout.into_iter().chain(self.time_max).min();
        let mut deadline = time_max.map(|time_max| self.flow.started() + time_max);
        progress.deadline = deadline.filter(|_| self.request.is_some());
        if let Some(Drawn { delay, end }) = self.draw_fault(tables, chosen) {
            if !delay.is_zero() {
                let why = if end == Some(End::Lost) { Hold::Loss } else { Hold::Delay };
                match Box::pin(hold(protocol, why, progress.deadline, sleep(delay))).await {
                    // That is the fault's doing, and counts as a failure.
                    Err(Stopped::CallerLeft) => return Err(Stopped::FaultReset),
                    held => held?,
                }
            }
            match end {
                None => {}
                Some(End::Reset | End::Lost) => return Err(Stopped::FaultReset),
                Some(End::Answer { status, text }) => {
                    return Err(Stopped::FaultResponse { status, text });
                }
            }
            // A connection's time to open begins after the delay.
            deadline = progress.deadline.or(deadline.map(|deadline| deadline + delay));
        }
        self.retries.handle_deadline(deadline.map(Instant::into_std));
        Ok(())
    }

    /// Datagrams meet their faults one by one instead.
    fn draw_fault(&self, tables: &Tables, chosen: &Chosen) -> Option<Drawn> {
        let snapshot = &tables.snapshot;
        if snapshot.traffic.is_empty() || self.ask.flow.transport() == Transport::Udp {
            return None;
        }
        let caller = self.flow.caller();
        let now = identity::now();
        fault::drawn(snapshot, self.ask.service, &chosen.backend, caller, now, rand::random())
    }

    /// Gets a permit unless the call has one. Returns whether that took so long that the choice
    /// has to be made again.
    async fn admit(
        &self,
        protocol: &mut impl Protocol,
        progress: &mut Progress,
    ) -> Result<bool, Stopped> {
        if progress.admitted.is_some() {
            return Ok(false);
        }
        let call = &as_call(self.flow, self.request);
        let applicant =
            Applicant { shared: self.shared, call, transport: self.ask.flow.transport() };
        let admitted = applicant.admit(protocol, progress.tokens, progress.deadline).await?;
        progress.tokens = Tokens::Paid;
        Ok(progress.admitted.insert(admitted).has_waited)
    }

    async fn try_endpoint<P: Protocol>(
        &mut self,
        protocol: &mut P,
        tables: &Tables,
        (address, port): (SocketAddr, u16),
        progress: &Progress,
    ) -> Result<Result<P::Done, Failed>, Stopped> {
        let Admitted { permit, checked, .. } = progress.admitted.as_ref().expect("admitted before");
        self.flow.tries_endpoint(tables, port, address);
        self.await_response();
        self.explain_in_trace(tables);
        let plan = Some(Plan { retries: &self.retries, deadline: progress.deadline });
        let attempt = ToEndpoint { address, port, flow: self.flow, permit, tables, plan };
        let call = &as_call(self.flow, self.request);
        let applicant =
            Applicant { shared: self.shared, call, transport: self.ask.flow.transport() };
        let served = pin!(protocol.to_endpoint(&attempt));
        applicant.while_permitted(*checked, port, served).await
    }

    fn await_response(&self) {
        if matches!(self.ask.flow, rialto_core::choose::Flow::Http(_)) {
            self.flow.await_response(self.shared.traffic());
        }
    }

    fn explain_in_trace(&self, tables: &Tables) {
        self.flow.with_trace(|trace| {
            if trace.is_sampled() {
                trace.explain(self.shared.reasons(tables, &self.ask, self.retries.excluded()));
            }
        });
    }

    /// Returns when the next attempt is due, or says why there is none.
    async fn back_off(
        &mut self,
        failed: Failed,
        tables: &Tables,
        chosen: &Chosen,
        progress: &mut Progress,
    ) -> Result<(), Stopped> {
        let Failed { failure, reason, rejection, can_replay } = failed;
        let rejection = rejection.map(|it| admission::name_caller(it, self.flow.caller()));
        progress.last = rejection.or(progress.last.take());
        let cluster = match &chosen.target {
            Target::Local(_) => &tables.local.cluster,
            Target::Remote(peer) => &peer.cluster,
        };
        let attempt = Attempt { target: chosen.target.as_tried(), cluster, failure, can_replay };
        match self.retries.handle_failure(attempt, Instant::now().into_std()) {
            Decision::Retry { backoff } => {
                self.shared.count_retry(reason);
                if !backoff.is_zero() {
                    Box::pin(sleep(backoff)).await;
                }
                Ok(())
            }
            Decision::GiveUp(obstacle) => {
                tracing::debug!(%obstacle, reason, "call not retried");
                let last = progress.last.take();
                Err(Stopped::Rejected(last.unwrap_or_else(|| self.unreachable(obstacle))))
            }
        }
    }

    /// No attempt has reached anybody who could say more.
    fn unreachable(&self, obstacle: Obstacle) -> Rejection {
        let text = format!(
            "no endpoint or gateway of `{}` could be connected, and {obstacle}; `rialto explain` \
             shows their state",
            self.ask.service
        );
        let is_late = obstacle == Obstacle::Deadline && self.request.is_some();
        let code = if is_late { Code::UpstreamTimeout } else { Code::NoHealthyEndpoint };
        let reason = if self.request.is_some() { "all_tried" } else { "attempts_used_up" };
        Rejection::new(code, reason, text)
    }
}

impl ToPeer<'_> {
    /// Opens a stream to the peer and writes the header.
    pub(crate) async fn open(&self, header: &Open) -> Result<Opened, Failed> {
        self.shared.open(self.peer, header).await.map_err(|error| {
            tracing::debug!(peer = %self.peer, error = %Chain(&error), "stream not opened");
            Failed::new(Failure::NotConnected, "not_connected")
        })
    }

    /// The peer has not answered in its time. Returns whether the call should go elsewhere; if
    /// nobody else can serve it, the peer may only be slow.
    pub(crate) fn leaves_silence(&self) -> bool {
        // Other calls need not wait as this one did.
        self.shared.suspect(self.peer);
        let retries = self.plan.retries;
        let silent = Tried::Gateway(self.peer.clone());
        let tried: Vec<Tried> = retries.tried().cloned().chain([silent]).collect();
        retries.may_leave_silence() && self.shared.choose(self.tables, self.ask, &tried).is_ok()
    }

    /// Waits until the peer accepts a connection or a flow of datagrams.
    pub(crate) async fn accepted(
        &self,
        recv: &mut RecvStream,
        connection: &Connection,
    ) -> Result<(), Failed> {
        let silence = async {
            let asked = Instant::now();
            loop {
                connection.unanswered().await;
                if self.leaves_silence() || asked.elapsed() >= limits::FLOW_OPEN_TIME_MAX {
                    return;
                }
            }
        };
        let answer = tokio::select! {
            biased;
            answer = header::read_answer(recv) => answer,
            () = silence => return Err(silent()),
        };
        match answer {
            Ok(Answer::Accepted | Answer::Kept) => Ok(()),
            Ok(Answer::Refused(refusal)) => {
                tracing::debug!(peer = %self.peer, %refusal, "call refused by peer gateway");
                Err(Failed::refused(refusal))
            }
            Err(error) => {
                let error = Chain(&error);
                tracing::debug!(peer = %self.peer, %error, "stream broke before its answer");
                Err(Failed::new(Failure::NotAccepted, "broken"))
            }
        }
    }
}

/// A peer gateway neither accepted nor refused in time.
pub(crate) fn silent() -> Failed {
    let text = "a gateway of the service's cluster was silent, and the request may have been \
                processed; is that cluster in reach?";
    Failed::with(Failure::NotAccepted, Rejection::new(Code::UpstreamTimeout, "silence", text))
}

/// The destination gateway has reset a call that a configuration change forbids.
pub(crate) fn revoked_by_peer() -> Rejection {
    let text = "a changed policy or export has ended the call; `rialto explain` says which";
    Rejection::new(Code::AccessDenied, "revoked", text)
}
