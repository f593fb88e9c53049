//! The source gateway's loop: forwards a local workload's call to a local endpoint or a peer
//! gateway, and retries elsewhere on failure.

use std::net::SocketAddr;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use rialto_gateway_tunnel::header::{self, Backend, OpenHeader, OpenResponse, StreamMode};
use rialto_gateway_tunnel::pool::{OpenedStream, PeerId};
use rialto_gateway_tunnel::{RecvStream, TunnelConnection};
use rialto_routing::admission::{self, RateLimitCharge};
use rialto_routing::authorize::Call;
use rialto_routing::choose::affinity::AffinityKey;
use rialto_routing::failure::fault::{self, FaultAction, InjectedFault};
use rialto_routing::failure::refusal::{RefusalCode, Rejection};
use rialto_routing::failure::retry::{
    AttemptFailure, FailedAttempt, GiveUpReason, Retries, RetryDecision, RetryKind, TriedTarget,
};
use rialto_types::error::{Chain, Code};
use rialto_types::resource::service::Transport;
use rialto_wire::identity;
use tokio::time::{Instant, sleep};

use super::caller_grant::CallerGrant;
use super::permit::{AdmissionRequest, CheckedPermit, Grant, ServedBy, hold, until_revoked};
use super::select::{CallTarget, SelectedTarget, TargetQuery, TargetSelector};
use super::{
    AttemptError, CallAbort, CallProtocol, EndpointAttempt, HoldReason, RequestView, as_call,
    check_loop, token_without_key,
};
use crate::limits;
use crate::observe::FlowInfo;
use crate::shared::{Tables, WorkerState};

/// The additional step that the outbound loop needs from a [`CallProtocol`].
pub(crate) trait PeerProtocol: CallProtocol {
    /// Sends the call to a peer gateway and proxies it until it ends.
    async fn proxy_to_peer(
        &mut self,
        attempt: &PeerAttempt<'_>,
    ) -> Result<Self::Done, AttemptError>;
}

/// A call from a local workload.
pub(crate) struct Outbound<'a> {
    pub(crate) shared: &'a WorkerState,
    pub(crate) flow: &'a mut FlowInfo,
    pub(crate) query: TargetQuery<'a>,
    pub(crate) request: Option<RequestView<'a>>,
    /// The tables whose route filters were applied to the request; the backend must come from the
    /// same tables. With `None`, each attempt uses the current tables. Admission always does.
    pub(crate) routed_by: Option<&'a Rc<Tables>>,
    /// The call's own timeout, in addition to the route's.
    pub(crate) timeout: Option<Duration>,
    pub(crate) retries: Retries<'a>,
    /// Whether this gateway has charged the call to the rate limits of its current backend.
    pub(crate) rate_charge: RateLimitCharge,
}

/// The retry state and deadline that an attempt needs.
#[derive(Clone, Copy)]
pub(crate) struct RetryContext<'a> {
    pub(crate) retries: &'a Retries<'a>,
    /// The overall deadline. Only HTTP requests have one.
    pub(crate) deadline: Option<Instant>,
}

pub(crate) struct PeerAttempt<'a> {
    pub(crate) shared: &'a WorkerState,
    pub(crate) peer: &'a PeerId,
    pub(crate) chosen: &'a SelectedTarget,
    pub(crate) flow: &'a FlowInfo,
    pub(crate) tables: &'a Tables,
    pub(crate) retry: RetryContext<'a>,
    query: &'a TargetQuery<'a>,
}

/// State that is carried from one attempt to the next.
struct OutboundState {
    deadline: Option<Instant>,
    /// Reused while attempts stay in the local cluster.
    admitted: Option<CheckedPermit>,
    /// The error for the caller if no other target is left.
    last_error: Option<Rejection>,
}

/// Runs the loop for a connection or UDP flow, and ends it when its `grant` is revoked.
pub(crate) async fn run_flow<P: PeerProtocol>(
    shared: &WorkerState,
    flow: &mut FlowInfo,
    query: TargetQuery<'_>,
    grant: Option<&dyn Grant>,
    protocol: &mut P,
) -> Result<P::Done, CallAbort> {
    let by_identity = CallerGrant::of(&shared.tables, flow, query.service);
    let grant = grant.or(by_identity.as_ref().map(|it| it as &dyn Grant));
    grant.inspect(|grant| grant.on_start(flow));
    let timeout = (query.flow.transport() == Transport::Tcp).then_some(limits::FLOW_OPEN_TIME_MAX);
    let retries = Retries::new(RetryKind::Flow, query.draw);
    let mut outbound = Outbound {
        shared,
        flow,
        query,
        request: None,
        routed_by: None,
        timeout,
        retries,
        rate_charge: RateLimitCharge::Due,
    };
    let running = pin!(outbound.run(protocol));
    let Some(grant) = grant else { return running.await };
    // The grant may be older than the client's handshake, so the first check is due now.
    let outdated = shared.tables.snapshots.count().wrapping_sub(1);
    until_revoked(shared, outdated, None, |tables| grant.recheck(tables), running).await?
}

impl Outbound<'_> {
    pub(crate) async fn run<P: PeerProtocol>(
        &mut self,
        protocol: &mut P,
    ) -> Result<P::Done, CallAbort> {
        let mut state = OutboundState { deadline: None, admitted: None, last_error: None };
        let _call = self.shared.begin_call(self.query.service);
        let mut is_first = true;
        loop {
            let tables = &self.attempt_tables(is_first);
            let chosen = &self.choose(tables, &mut state).await?;
            if std::mem::take(&mut is_first) {
                self.set_deadline_and_fault(protocol, tables, chosen, &mut state).await?;
            }
            let result = match &chosen.target {
                CallTarget::Local(address) => match self.admit_or_queue(protocol, &mut state).await
                {
                    Ok(true) => continue,
                    Ok(false) => {
                        let endpoint = (*address, chosen.port);
                        self.try_endpoint(protocol, tables, endpoint, &state).await?
                    }
                    // Another cluster may have capacity.
                    Err(CallAbort::Rejected(full)) if full.refusal == RefusalCode::AtCapacity => {
                        let failure = AttemptFailure::Refused(full.refusal);
                        Err(AttemptError::with_rejection(failure, full))
                    }
                    Err(abort) => return Err(abort),
                },
                CallTarget::Remote(peer)
                    if let Some(text) =
                        self.shared.forbidden_relay(tables, self.flow.services(), peer) =>
                {
                    let rejection = Rejection::new(Code::NoHealthyEndpoint, "boundary", text);
                    Err(AttemptError::with_rejection(AttemptFailure::NotConnected, rejection))
                }
                CallTarget::Remote(peer) => {
                    state.admitted = None;
                    self.flow.start_peer_attempt(peer);
                    self.observe_attempt(tables);
                    let Self { shared, flow, query, retries, .. } = &self;
                    let retry = RetryContext { retries, deadline: state.deadline };
                    let attempt = PeerAttempt { shared, peer, chosen, flow, tables, retry, query };
                    protocol.proxy_to_peer(&attempt).await
                }
            };
            match result {
                Ok(done) => return Ok(done),
                Err(failed) => self.back_off(failed, tables, chosen, &mut state).await?,
            }
        }
    }

    fn attempt_tables(&self, is_first: bool) -> Rc<Tables> {
        let current = self.shared.tables.current();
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
        state: &mut OutboundState,
    ) -> Result<SelectedTarget, CallAbort> {
        let selector = TargetSelector { shared: self.shared, tables, query: &self.query };
        match selector.choose_or_wait(&mut self.retries).await {
            Ok(chosen) => {
                if self.flow.backend.as_ref() != Some(&chosen.backend) {
                    // A permit is valid for one backend only.
                    state.admitted = None;
                    self.rate_charge = RateLimitCharge::Due;
                    self.flow.backend = Some(chosen.backend.clone());
                }
                self.flow.route.clone_from(&chosen.route);
                Ok(chosen)
            }
            Err(refusal) => {
                self.flow.backend = selector.intended_backend();
                let has_tried = self.retries.tried().next().is_some();
                let reason = if has_tried { "all_tried" } else { "no_choice" };
                // The last attempt's error is more useful than "no target left".
                let prefers_fallback =
                    |last: &Rejection| last.reason == SILENCE && self.query.has_fallback(tables);
                let last = state.last_error.take().filter(|last| !prefers_fallback(last));
                let rejection = last.unwrap_or_else(|| Rejection::from_error(refusal, reason));
                let mut denial = self.access_denial(tables, &rejection);
                let token = self.request.and_then(|request| request.token);
                if let Some(token) = denial.as_ref().and_then(|it| token_without_key(token, it)) {
                    Box::pin(token.wait_for_keys()).await;
                    denial = self.access_denial(tables, &rejection);
                }
                Err(CallAbort::Rejected(denial.unwrap_or(rejection)))
            }
        }
    }

    /// An unauthorized caller gets an access error, whether or not the service has a healthy
    /// endpoint.
    fn access_denial(&self, tables: &Tables, rejection: &Rejection) -> Option<Rejection> {
        let call = as_call(self.flow, self.request);
        let is_unavailable = rejection.code == Code::NoHealthyEndpoint;
        let denial = is_unavailable.then(|| admission::check_access(&tables.snapshot, &call).err());
        denial.flatten().filter(|it| matches!(it.code, Code::AccessDenied | Code::JwtRequired))
    }

    /// Sets the deadline and injects a fault, once for all attempts.
    async fn set_deadline_and_fault(
        &mut self,
        protocol: &mut impl CallProtocol,
        tables: &Tables,
        chosen: &SelectedTarget,
        state: &mut OutboundState,
    ) -> Result<(), CallAbort> {
        let timeout = chosen.timeout.into_iter().chain(self.timeout).min();
        let mut deadline = timeout.map(|timeout| self.flow.started + timeout);
        state.deadline = deadline.filter(|_| self.request.is_some());
        if let Some(InjectedFault { delay, action: end }) = self.sample_fault(tables, chosen) {
            if !delay.is_zero() {
                let reason = if end == Some(FaultAction::Lost) {
                    HoldReason::Loss
                } else {
                    HoldReason::Delay
                };
                match Box::pin(hold(protocol, reason, state.deadline, sleep(delay))).await {
                    // The injected fault made the caller disconnect, so this counts as a failure.
                    Err(CallAbort::CallerClosed) => return Err(CallAbort::FaultReset),
                    result => result?,
                }
            }
            match end {
                None => {}
                Some(FaultAction::Reset | FaultAction::Lost) => return Err(CallAbort::FaultReset),
                Some(FaultAction::Abort { status, text }) => {
                    return Err(CallAbort::FaultResponse { status, text });
                }
            }
            // A connection's connect timeout starts after the delay.
            deadline = state.deadline.or(deadline.map(|deadline| deadline + delay));
        }
        self.retries.set_deadline(deadline.map(Instant::into_std));
        Ok(())
    }

    /// Skips UDP, where faults are injected per datagram.
    fn sample_fault(&self, tables: &Tables, chosen: &SelectedTarget) -> Option<InjectedFault> {
        let snapshot = &tables.snapshot;
        if snapshot.traffic.is_empty() || self.query.flow.transport() == Transport::Udp {
            return None;
        }
        let caller = (&self.flow.caller, as_call(self.flow, self.request).headers);
        let now = identity::now();
        fault::sample(snapshot, self.query.service, &chosen.backend, caller, now, rand::random())
    }

    /// Acquires a permit unless the call has one. Returns `true` if the call was queued, in which
    /// case the target must be chosen again.
    async fn admit_or_queue(
        &mut self,
        protocol: &mut impl CallProtocol,
        state: &mut OutboundState,
    ) -> Result<bool, CallAbort> {
        if state.admitted.is_some() {
            return Ok(false);
        }
        let call = &as_call(self.flow, self.request);
        let request = self.admission_request(call);
        let served_by = ServedBy::Endpoint(self.rate_charge);
        let admitted = request.admit(protocol, self.flow, served_by, state.deadline).await?;
        self.rate_charge = RateLimitCharge::Paid;
        Ok(state.admitted.insert(admitted).has_waited)
    }

    fn admission_request<'c>(&'c self, call: &'c Call<'c>) -> AdmissionRequest<'c> {
        let token = self.request.and_then(|request| request.token);
        AdmissionRequest {
            shared: self.shared,
            call,
            transport: self.query.flow.transport(),
            token,
        }
    }

    async fn try_endpoint<P: CallProtocol>(
        &mut self,
        protocol: &mut P,
        tables: &Tables,
        (address, port): (SocketAddr, u16),
        state: &OutboundState,
    ) -> Result<Result<P::Done, AttemptError>, CallAbort> {
        let CheckedPermit { permit, checked_version, .. } =
            state.admitted.as_ref().expect("admitted before");
        self.flow.start_endpoint_attempt(tables, port, address);
        self.observe_attempt(tables);
        let retry = Some(RetryContext { retries: &self.retries, deadline: state.deadline });
        let attempt = EndpointAttempt { address, port, flow: self.flow, permit, tables, retry };
        let call = &as_call(self.flow, self.request);
        let request = self.admission_request(call);
        if let Err(failed) = check_loop(self.shared, call, (request.transport, address)) {
            return Ok(Err(failed));
        }
        let served = pin!(protocol.proxy_to_endpoint(&attempt));
        request.while_permitted(*checked_version, &attempt, served).await
    }

    /// Counts an HTTP request as pending, and adds the routing decision to a sampled trace.
    fn observe_attempt(&self, tables: &Tables) {
        if matches!(self.query.flow, rialto_routing::choose::FlowKind::Http(_)) {
            self.flow.mark_pending(&self.shared.telemetry.traffic);
        }
        self.flow.with_trace(|trace| {
            if trace.is_sampled() {
                let selector = TargetSelector { shared: self.shared, tables, query: &self.query };
                trace.record_decision(selector.explain_choice(self.retries.excluded()));
            }
        });
    }

    /// Sleeps until the next attempt is due, or returns the final error.
    async fn back_off(
        &mut self,
        failed: AttemptError,
        tables: &Tables,
        chosen: &SelectedTarget,
        state: &mut OutboundState,
    ) -> Result<(), CallAbort> {
        let AttemptError { failure, reason, rejection, can_replay } = failed;
        let rejection = rejection.map(|it| admission::add_caller_address(it, &self.flow.caller));
        state.last_error = rejection.or(state.last_error.take());
        let (cluster, target): (_, &dyn std::fmt::Display) = match &chosen.target {
            CallTarget::Local(address) => (&tables.local.cluster, address),
            CallTarget::Remote(peer) => (&peer.cluster, &peer.gateway),
        };
        self.flow.note_failed_attempt((cluster, target), reason, self.shared);
        let attempt =
            FailedAttempt { target: chosen.target.as_tried(), cluster, failure, can_replay };
        match self.retries.handle_failure(attempt, Instant::now().into_std()) {
            RetryDecision::Retry { backoff } => {
                self.shared.metrics.count_retry(reason);
                if !backoff.is_zero() {
                    Box::pin(sleep(backoff)).await;
                }
                Ok(())
            }
            RetryDecision::GiveUp(obstacle) => {
                tracing::debug!(%obstacle, reason, "call not retried");
                let last = state.last_error.take();
                Err(CallAbort::Rejected(last.unwrap_or_else(|| self.give_up_error(obstacle))))
            }
        }
    }

    /// The error for a call whose attempts all failed without a more specific one.
    fn give_up_error(&self, obstacle: GiveUpReason) -> Rejection {
        let text = format!(
            "could not connect to any endpoint or gateway of `{}`, and {obstacle}; `rialto \
             explain` shows their state",
            self.query.service
        );
        let is_late = obstacle == GiveUpReason::Deadline && self.request.is_some();
        let code = if is_late { Code::UpstreamTimeout } else { Code::NoHealthyEndpoint };
        let reason = if self.request.is_some() { "all_tried" } else { "attempts_used_up" };
        Rejection::new(code, reason, text)
    }
}

impl PeerAttempt<'_> {
    /// Opens a stream to the peer and writes the header that describes the call.
    pub(crate) async fn open(
        &self,
        mode: StreamMode,
        deadline_ms: Option<u32>,
    ) -> Result<OpenedStream, AttemptError> {
        let Self { chosen, flow, .. } = *self;
        let service = flow.effective_service();
        let is_routed = chosen.backend != *service || chosen.port != flow.port;
        let header = OpenHeader {
            mode,
            service: service.clone(),
            port: flow.port,
            backend: is_routed
                .then(|| Backend { service: chosen.backend.clone(), port: chosen.port }),
            caller: flow.caller.identity.clone(),
            has_certificate: flow.caller.has_certificate,
            hops: 1,
            flow: flow.id,
            deadline_ms,
            affinity: chosen.affinity.map(AffinityKey::number),
            hostname: self.query.endpoint.map(|endpoint| endpoint.hostname.clone()),
        };
        self.shared.pool.open_flow(self.peer, &header).await.map_err(|error| {
            tracing::debug!(peer = %self.peer, error = %Chain(&error), "stream not opened");
            AttemptError::new(AttemptFailure::NotConnected, "not_connected")
        })
    }

    /// Handles a peer that missed its accept timeout. Returns whether to fail over. If no other
    /// target can serve the call, it keeps waiting, because the peer may only be slow.
    pub(crate) fn on_accept_timeout(&self, connection: &TunnelConnection) -> bool {
        let pool = &self.shared.pool;
        // Other calls then avoid this peer. They already avoid an unresponsive connection.
        if !connection.is_unresponsive() {
            pool.mark_suspect(self.peer);
        }
        let has_other_way =
            || pool.has_replacement(self.peer, connection) || self.query.has_fallback(self.tables);
        self.retry.retries.may_abandon_gateway()
            && (self.has_other_target() || (connection.is_stalled() && has_other_way()))
    }

    /// Whether the peer still responds. One that has had no calls for a while is probed rarely, and
    /// a request that cannot be sent twice must not be the one that finds it gone.
    pub(crate) async fn confirm_peer(&self, connection: &TunnelConnection) -> bool {
        while !connection.confirm().await {
            self.shared.pool.mark_suspect(self.peer);
            if connection.is_closed() || connection.is_stalled() || self.has_other_target() {
                return false;
            }
        }
        true
    }

    fn has_other_target(&self) -> bool {
        let peer = TriedTarget::Gateway(self.peer.clone());
        let tried: Vec<TriedTarget> = self.retry.retries.tried().cloned().chain([peer]).collect();
        let Self { shared, tables, query, .. } = *self;
        TargetSelector { shared, tables, query }.choose(&tried).is_ok()
    }

    /// How long a call that can go nowhere else waits for the peer's acceptance. A dead peer's
    /// tunnel closes before that, so that its calls all get the same error.
    pub(crate) fn accept_time_max(&self) -> Duration {
        self.shared.pool.endpoint().outage_max + limits::FLOW_OPEN_TIME_MAX
    }

    /// Waits until the peer accepts a TCP connection or a UDP flow. A flow keeps waiting for a slow
    /// peer unless it `may_fail_over`.
    pub(crate) async fn wait_accepted(
        &self,
        recv: &mut RecvStream,
        connection: &TunnelConnection,
        may_fail_over: impl Fn() -> bool,
    ) -> Result<(), AttemptError> {
        let timed_out = async {
            let started = Instant::now();
            loop {
                connection.response_overdue().await;
                // After the flow's own deadline there would be no further attempt.
                let fails_over = self.on_accept_timeout(connection)
                    && started.elapsed() < limits::FLOW_OPEN_TIME_MAX
                    && may_fail_over();
                if fails_over || started.elapsed() >= self.accept_time_max() {
                    return;
                }
            }
        };
        let reply = tokio::select! {
            biased;
            reply = header::read_response(recv) => reply,
            () = timed_out => return Err(peer_timed_out()),
        };
        match reply {
            Ok(OpenResponse::Accepted | OpenResponse::Reusable) => Ok(()),
            Ok(OpenResponse::Refused(refusal)) => {
                tracing::debug!(peer = %self.peer, %refusal, "call refused by peer gateway");
                Err(AttemptError::refused(refusal))
            }
            Err(error) => {
                let error = Chain(&error);
                tracing::debug!(peer = %self.peer, %error, "stream failed before the peer \
                     accepted it");
                Err(AttemptError::new(AttemptFailure::NotAccepted, "broken"))
            }
        }
    }
}

const SILENCE: &str = "silence";

/// The error for a peer gateway that neither accepted nor refused in time.
pub(crate) fn peer_timed_out() -> AttemptError {
    let text = "a gateway of the service's cluster did not respond, and the request may have been \
         processed; check that the cluster is reachable";
    let rejection = Rejection::new(Code::UpstreamTimeout, SILENCE, text);
    AttemptError::with_rejection(AttemptFailure::NotAccepted, rejection)
}

/// The destination gateway has reset a call that a configuration change forbids.
pub(crate) fn revoked_by_peer() -> Rejection {
    let text = "a policy or export change ended the call; `rialto explain` shows which";
    Rejection::new(Code::AccessDenied, "revoked", text)
}
