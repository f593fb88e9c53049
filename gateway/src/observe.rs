//! Tracks each flow or request, and writes its access log line, metrics and spans when it ends.

use std::cell::{Cell, OnceCell, RefCell};
use std::net::{IpAddr, SocketAddr};
use std::rc::Rc;

use rialto_gateway_http::authorizer::Approval;
use rialto_gateway_io::clock;
use rialto_gateway_telemetry::access_log::{AccessRecord, EdgeRecord, HttpRecord};
use rialto_gateway_telemetry::tap::CallNotes;
use rialto_gateway_telemetry::trace::{self, RequestTrace};
use rialto_gateway_tunnel::header::OpenHeader;
use rialto_gateway_tunnel::pool::PeerId;
use rialto_routing::admission::adapt::AdaptivePermit;
use rialto_routing::admission::{self, AuditDenial};
use rialto_routing::authorize::{Call, CallerInfo, Operation};
use rialto_routing::choose::{self, LoadGuard};
use rialto_routing::health;
use rialto_routing::outcome::{self, Outcome};
use rialto_types::error::Code;
use rialto_types::id::{ClusterName, InstanceId, ServiceName, Timestamp};
use rialto_types::resource::service::Transport;
use rialto_wire::identity;
use tokio::time::Instant;

use crate::metrics::{FlowLabels, Side};
use crate::shared::{Tables, WorkerState};
use crate::traffic::{self, PendingRequestGuard, TraceExemplar, TrafficCounter, TrafficCounters};

mod tap_notes;

/// Payload bytes of a flow, by direction.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct ByteCounts {
    pub(crate) from_client: u64,
    pub(crate) to_client: u64,
}

/// When the current attempt's request was sent, and when its response began.
#[derive(Debug, Default)]
pub(crate) struct AttemptTiming {
    sent_at: Cell<Option<std::time::Instant>>,
    response: Cell<Option<(u16, std::time::Instant)>>,
    /// Since when the gateway has been waiting for more of a body with a declared length.
    stalled_since: Cell<Option<std::time::Instant>>,
    /// Body bytes relayed so far, for a response that does not complete.
    relayed_bytes: Cell<u64>,
    /// Counts the request as pending until its response starts. Only set at the source gateway.
    pending: RefCell<Option<PendingRequestGuard>>,
    /// Its counter while the request waits for its own client.
    paused: RefCell<Option<Rc<TrafficCounter>>>,
    /// Those waits before the response, which are no part of the service's latency.
    client_wait: Cell<std::time::Duration>,
    /// Whether a slow client has made the attempt fail.
    pub(crate) is_client_at_fault: Cell<bool>,
    /// The status of a response that was discarded for a retry.
    pub(crate) retried_status: Cell<Option<u16>>,
}

impl AttemptTiming {
    /// The status of the response, and when it began.
    pub(crate) fn response(&self) -> Option<(u16, std::time::Instant)> {
        self.response.get()
    }

    /// From the end of the request until the response began, or until now.
    pub(crate) fn response_wait(&self, now: std::time::Instant) -> Option<std::time::Duration> {
        let end = self.response().map_or(now, |(_, began)| began);
        Some(end.saturating_duration_since(self.sent_at.get()?))
    }

    /// Forgets a response that is not forwarded to the caller.
    pub(crate) fn discard_response(&self) {
        self.response.set(None);
    }

    /// Starts the wait at `since`, for a request that the gateway delayed and never sent.
    pub(crate) fn set_waiting_since(&self, since: std::time::Instant) {
        self.sent_at.set(Some(since));
    }
}

/// Reports an attempt's progress to its timing, the adaptive limit and the load balancer.
#[derive(Debug)]
pub(crate) struct Observer<'a> {
    limit_sample: Option<&'a AdaptivePermit>,
    endpoint_load: Option<&'a LoadGuard>,
    timing: &'a AttemptTiming,
    started: Instant,
}

impl Observer<'_> {
    /// The whole request has been sent.
    pub(crate) fn on_request_sent(&self) {
        // Only an attempt at an endpoint is a sample of latency.
        let now = if self.limit_sample.is_some() { clock::precise() } else { clock::coarse() };
        self.timing.sent_at.set(Some(now));
        self.limit_sample.inspect(|sample| sample.record_sent(now));
        self.endpoint_load.inspect(|load| load.record_sent(now));
    }

    pub(crate) fn on_response(&self, status: u16) {
        let now = clock::precise();
        self.timing.response.set(Some((status, now)));
        self.timing.pending.take();
        self.timing.paused.take();
        self.timing.is_client_at_fault.set(false);
        self.endpoint_load.inspect(|load| load.record_response(now));
        match self.limit_sample {
            Some(sample) if status >= 500 || status == 429 => sample.record_failure(now),
            Some(sample) => sample.record_response(now),
            None => {}
        }
    }

    /// Set if the load balancer wants the endpoint's load report.
    pub(crate) fn report_reader(&self) -> Option<&LoadGuard> {
        self.endpoint_load.filter(|load| load.reads_reports())
    }

    pub(crate) fn on_client_wait(&self) {
        if let Some(pending) = self.timing.pending.take() {
            self.timing.paused.replace(Some(pending.into_counter()));
        }
    }

    pub(crate) fn on_client_data(&self, waited: std::time::Duration) {
        if let Some(counter) = self.timing.paused.take() {
            self.timing.pending.replace(Some(PendingRequestGuard::new(counter)));
        }
        if self.timing.response().is_none() {
            self.timing.client_wait.update(|total| total + waited);
        }
    }

    /// Charges the attempt's failure to the client if `delay` explains it, and returns whether so.
    pub(crate) fn blame_client_for(
        &self,
        delay: outcome::ClientDelay,
        has_timed_out: bool,
    ) -> bool {
        let is_at_fault = delay.explains_failure(has_timed_out, self.started.elapsed());
        self.timing.is_client_at_fault.set(is_at_fault);
        is_at_fault
    }

    pub(crate) fn on_body_relayed(&self, total: u64) {
        self.timing.relayed_bytes.set(total);
    }

    pub(crate) fn on_body_wait(&self) {
        self.timing.stalled_since.set(Some(clock::coarse()));
    }

    pub(crate) fn on_body_data(&self) {
        self.timing.stalled_since.set(None);
    }

    /// The attempt has ended. `outcome` is `None` if it says nothing about the endpoint's health.
    pub(crate) fn on_end(&self, outcome: Option<Outcome>, now: std::time::Instant) {
        match (self.limit_sample, outcome) {
            (Some(sample), Some(Outcome::Served)) => sample.record_response(now),
            (Some(sample), _) if !self.timing.is_client_at_fault.get() => {
                sample.record_failure(now)
            }
            (Some(_) | None, _) => {}
        }
        if let (Some(load), Some(outcome)) =
            (self.endpoint_load, outcome.and_then(health::EndpointOutcome::from_call))
        {
            load.record_outcome(outcome, now);
        }
    }
}

/// Everything recorded about one flow or HTTP request, like Envoy's `StreamInfo`.
#[derive(Debug)]
pub(crate) struct FlowInfo {
    side: Side,
    pub(crate) id: u128,
    pub(crate) time: Timestamp,
    pub(crate) started: Instant,
    pub(crate) caller: CallerInfo,
    caller_address: Option<IpAddr>,
    service: ServiceName,
    /// The fallback service, once the call has fallen back to it.
    fallback: Option<ServiceName>,
    pub(crate) port: u16,
    transport: Transport,
    pub(crate) route: Option<String>,
    pub(crate) backend: Option<ServiceName>,
    target: Option<FlowTarget>,
    failure: Option<(Code, &'static str)>,
    /// Why a policy in audit mode would deny the call. Boxed, because it is rare.
    audit_denial: OnceCell<Box<AuditDenial>>,
    /// Whether the caller disconnected before the request ended.
    is_abandoned: bool,
    pub(crate) timing: AttemptTiming,
    pub(crate) attempts: u32,
    pub(crate) bytes: ByteCounts,
    /// Counts the flow towards its endpoint's load while it is active.
    endpoint_load: Option<LoadGuard>,
    /// Only set if tracing is enabled.
    trace: Option<Box<RefCell<RequestTrace>>>,
    /// Only set while a tap is open.
    tap_notes: Option<Box<CallNotes>>,
    /// Only set at an edge.
    pub(crate) edge: Option<Box<EdgeRecord>>,
    pub(crate) approvals: RefCell<Vec<Approval>>,
}

/// Where a flow was served, or last tried.
#[derive(Debug)]
enum FlowTarget {
    Peer(PeerId),
    Endpoint(ClusterName, SocketAddr),
}

impl FlowInfo {
    pub(crate) fn outbound(
        caller: CallerInfo,
        source: IpAddr,
        service: ServiceName,
        port: u16,
        id: u128,
    ) -> Self {
        Self {
            side: Side::Near,
            id,
            time: identity::now(),
            started: clock::for_timer(clock::precise()),
            caller,
            caller_address: Some(source),
            service,
            port,
            transport: Transport::Tcp,
            route: None,
            backend: None,
            target: None,
            fallback: None,
            failure: None,
            audit_denial: OnceCell::new(),
            is_abandoned: false,
            timing: AttemptTiming::default(),
            attempts: 0,
            bytes: ByteCounts::default(),
            endpoint_load: None,
            trace: None,
            tap_notes: None,
            edge: None,
            approvals: RefCell::default(),
        }
    }

    pub(crate) fn inbound(caller: CallerInfo, open: &OpenHeader) -> Self {
        let unspecified = IpAddr::from([0; 4]);
        Self {
            side: Side::Far,
            caller_address: None,
            transport: open.mode.transport(),
            backend: open.backend.as_ref().map(|backend| backend.service.clone()),
            ..Self::outbound(caller, unspecified, open.service.clone(), open.port, open.flow)
        }
    }

    /// Marks the flow as UDP.
    #[must_use]
    pub(crate) fn with_udp(self) -> Self {
        Self { transport: Transport::Udp, ..self }
    }

    /// Sets the address of a client that is behind a trusted proxy.
    pub(crate) fn set_client_address(&mut self, address: IpAddr) {
        self.caller_address = Some(address);
        self.caller.address = Some(address);
    }

    /// Makes this a call to the service that a stage has selected.
    pub(crate) fn set_service(&mut self, service: ServiceName, port: u16) {
        self.service = service;
        self.port = port;
    }

    /// Makes this a call to the fallback `service`. Metrics still count it for the original
    /// service.
    pub(crate) fn set_fallback(&mut self, service: ServiceName) {
        self.fallback = Some(service);
        self.backend = None;
    }

    pub(crate) fn has_fallen_back(&self) -> bool {
        self.fallback.is_some()
    }

    /// The services that have had the call: the one dialled, its fallback, and the backend.
    pub(crate) fn services(&self) -> impl Iterator<Item = &ServiceName> {
        [&self.service].into_iter().chain(&self.fallback).chain(&self.backend)
    }

    /// The service whose routes and policies apply.
    pub(crate) fn effective_service(&self) -> &ServiceName {
        self.fallback.as_ref().unwrap_or(&self.service)
    }

    pub(crate) fn begin_trace(&mut self, trace: RequestTrace) {
        self.trace = Some(Box::new(RefCell::new(trace)));
    }

    pub(crate) fn is_traced(&self) -> bool {
        self.trace.is_some()
    }

    /// Does nothing unless tracing is enabled.
    pub(crate) fn with_trace(&self, change: impl FnOnce(&mut RequestTrace)) {
        if let Some(trace) = &self.trace {
            change(&mut trace.borrow_mut());
        }
    }

    /// The input for policy checks, without HTTP details.
    pub(crate) fn as_call(&self) -> Call<'_> {
        let service = self.effective_service();
        let backend = self.backend.as_ref().unwrap_or(service);
        let operation = Operation { service, backend, http: None };
        Call { caller: &self.caller, operation, headers: None }
    }

    /// Counts the call if a policy in audit mode would deny it, once for all of its attempts.
    pub(crate) fn audit_access(&self, call: &Call<'_>, shared: &WorkerState) {
        let denial = shared.tables.with(|it| admission::audit_access(&it.snapshot, call));
        if let Some(denial) = denial {
            self.audit_denial.get_or_init(|| {
                shared.metrics.count_audit_denial(&denial);
                Box::new(denial)
            });
        }
    }

    pub(crate) fn start_peer_attempt(&mut self, peer: &PeerId) {
        self.attempts += 1;
        self.endpoint_load = None;
        self.target = Some(FlowTarget::Peer(peer.clone()));
        self.timing = AttemptTiming::default();
        self.with_trace(|it| {
            it.begin_attempt(trace::peer_attributes(&peer.cluster, &peer.gateway))
        });
    }

    /// `port` is the backend's.
    pub(crate) fn start_endpoint_attempt(
        &mut self,
        tables: &Tables,
        port: u16,
        endpoint: SocketAddr,
    ) {
        self.attempts += 1;
        let cluster = &tables.local.cluster;
        self.target = Some(FlowTarget::Endpoint(cluster.clone(), endpoint));
        // The destination gateway has no attempt spans; its request span covers the endpoint.
        if self.side == Side::Near {
            self.with_trace(|trace| {
                trace.begin_attempt(trace::endpoint_attributes(cluster, endpoint))
            });
        }
        self.timing = AttemptTiming::default();
        if self.transport == Transport::Tcp {
            let now = clock::coarse();
            // Release the previous endpoint before counting towards the next.
            self.endpoint_load = None;
            let Operation { service, backend, .. } = self.as_call().operation;
            self.endpoint_load =
                choose::track_load(tables.view(), (service, backend), (port, endpoint), now);
        }
    }

    /// Measures the current attempt.
    pub(crate) fn observer<'a>(&'a self, sample: Option<&'a AdaptivePermit>) -> Observer<'a> {
        Observer {
            limit_sample: sample,
            endpoint_load: self.endpoint_load.as_ref(),
            timing: &self.timing,
            started: self.started,
        }
    }

    /// Records a failure. Only the first is kept, because later ones are its consequences.
    pub(crate) fn record_failure(&mut self, code: Code, reason: &'static str) {
        self.failure.get_or_insert((code, reason));
    }

    /// Records that the caller disconnected before the request ended.
    pub(crate) fn mark_abandoned(&mut self) {
        self.is_abandoned = self.failure.is_none();
        self.record_failure(Code::RequestMalformed, "client_gone");
    }

    /// Records that a response ended before it was complete.
    pub(crate) fn mark_interrupted(&mut self, timed_out: bool) {
        let code = if timed_out { Code::UpstreamTimeout } else { Code::UpstreamFailed };
        self.record_failure(code, "interrupted");
    }

    /// Ends a TCP or UDP flow and records it.
    pub(crate) fn end(self, shared: &WorkerState) {
        self.emit_telemetry(None, shared);
    }

    pub(crate) fn end_http(mut self, mut http: HttpRecord<'_>, shared: &WorkerState) {
        // An interrupted response still has a status and a byte count.
        http.status = http.status.or(self.timing.response().map(|(status, _)| status));
        self.bytes.to_client = self.bytes.to_client.max(self.timing.relayed_bytes.get());
        self.emit_telemetry(Some(http), shared);
    }

    /// Counts a request of the gateway itself. The access log has only its client's.
    pub(crate) fn end_side_request(self, http: &HttpRecord<'_>, shared: &WorkerState) {
        self.count_traffic(self.outcome(Some(http)), Some(http), &shared.telemetry.traffic);
    }

    fn emit_telemetry(mut self, http: Option<HttpRecord<'_>>, shared: &WorkerState) {
        let trace = self.trace.take().map(|trace| trace.into_inner());
        let outcome = self.outcome(http.as_ref());
        if self.is_abandoned && matches!(outcome, Outcome::Failed(_)) {
            self.failure = Some((Code::UpstreamTimeout, "client_gone"));
        }
        let side = self.side;
        let telemetry = &shared.telemetry;
        shared.flows.activity.mark();
        let has_service = self.edge.as_ref().is_none_or(|edge| edge.is_forwarded);
        let counted = (side == Side::Near && has_service)
            .then(|| self.count_traffic(outcome, http.as_ref(), &telemetry.traffic));
        self.count_flow(outcome, http.as_ref(), shared);
        if trace.is_none() && !telemetry.access_log.is_enabled() && !telemetry.taps.is_active() {
            return;
        }
        let traceparent = trace.as_ref().map(|trace| trace.traceparent());
        let http = http.map(|http| HttpRecord {
            traceparent: traceparent.as_deref().or(http.traceparent),
            ..http
        });
        let (cluster, gateway, endpoint) = self.destination();
        let record = AccessRecord {
            time: self.time,
            side,
            flow: self.id,
            caller: self.caller.identity.as_ref(),
            caller_cluster: &self.caller.cluster,
            caller_address: self.caller_address,
            service: &self.service,
            port: self.port,
            transport: self.transport,
            route: self.route.as_deref(),
            backend: self.backend.as_ref(),
            cluster,
            gateway,
            endpoint,
            http,
            code: self.failure.map(|(code, _)| code),
            reason: self.failure.map(|(_, reason)| reason),
            would_deny: self.audit_denial.get().map(Box::as_ref),
            edge: self.edge.as_deref(),
            attempts: self.attempts,
            duration_us: u64::try_from(self.started.elapsed().as_micros()).unwrap_or(u64::MAX),
            bytes_from_client: self.bytes.from_client,
            bytes_to_client: self.bytes.to_client,
        };
        telemetry.access_log.write(&record);
        if telemetry.taps.is_active() {
            telemetry.taps.handle_call(&record, outcome, self.tap_notes.as_deref());
        }
        let Some((tracer, trace)) = telemetry.tracer.as_ref().zip(trace) else { return };
        if let (Some(id), Some(counter)) = (tracer.end(trace, &record), counted) {
            counter.set_exemplar(outcome, TraceExemplar { id, latency: self.latency() });
        }
    }

    fn count_flow(&self, outcome: Outcome, http: Option<&HttpRecord<'_>>, shared: &WorkerState) {
        let (WorkerState { metrics, telemetry, .. }, side) = (shared, self.side);
        let common = &telemetry.counters[side as usize];
        common.bytes_to_service.inc_by(self.bytes.from_client);
        common.bytes_to_caller.inc_by(self.bytes.to_client);
        // A cancelled streaming response counts as served; only the access log shows that.
        match self.failure.filter(|_| outcome != Outcome::Served) {
            None if http.is_some() => common.http_served.inc(),
            None if self.transport == Transport::Udp => common.udp_served.inc(),
            None => common.tcp_served.inc(),
            Some((code, reason)) => {
                let protocol = match self.transport {
                    Transport::Tcp if http.is_some() => "http",
                    Transport::Tcp => "tcp",
                    Transport::Udp => "udp",
                };
                let labels = FlowLabels { side, protocol, code: code.to_string() };
                metrics.flows.get_or_create(&labels).inc();
                metrics.count_refusal(side, reason);
            }
        }
    }

    /// The cluster of the current target, and its gateway or endpoint.
    fn destination(&self) -> (Option<&ClusterName>, Option<&InstanceId>, Option<SocketAddr>) {
        match &self.target {
            Some(FlowTarget::Peer(peer)) => (Some(&peer.cluster), Some(&peer.gateway), None),
            Some(FlowTarget::Endpoint(cluster, endpoint)) => (Some(cluster), None, Some(*endpoint)),
            None => (None, None, None),
        }
    }

    /// The traffic counter for this flow's caller, service and current target.
    pub(crate) fn traffic_counter(&self, traffic: &TrafficCounters) -> Rc<TrafficCounter> {
        let (cluster, _, _) = self.destination();
        traffic.counter(&traffic::TrafficKeyRef {
            service: &self.service,
            backend: self.backend.as_ref(),
            cluster,
            caller: self.caller.identity.as_ref(),
        })
    }

    /// Counts the request as pending on its current target until a response starts.
    pub(crate) fn mark_pending(&self, traffic: &TrafficCounters) {
        self.timing.pending.replace(Some(PendingRequestGuard::new(self.traffic_counter(traffic))));
    }

    /// How the call ended for its caller.
    fn outcome(&self, http: Option<&HttpRecord<'_>>) -> Outcome {
        if self.is_abandoned && http.is_none() {
            // Many clients close their connections with a reset.
            return Outcome::Served;
        }
        if self.is_abandoned {
            let waited =
                || self.timing.response_wait(std::time::Instant::now()).unwrap_or_default();
            return match self.timing.response() {
                Some((status, _)) => {
                    let stalled = self.timing.stalled_since.get().map(|since| since.elapsed());
                    Outcome::from_abandoned_response(status, stalled.unwrap_or_default())
                }
                None => Outcome::from_abandoned(waited()),
            };
        }
        match (self.failure, http.and_then(|http| Some((http.status?, http.grpc_status)))) {
            // A configuration change ended the call, which says nothing about the service.
            (Some((code, "revoked")), _) => Outcome::Refused(code),
            (Some(_), _) if self.timing.is_client_at_fault.get() => {
                Outcome::Refused(Code::RequestMalformed)
            }
            (Some((code, _)), _) => Outcome::from_error(code),
            (None, Some((status, grpc_status))) => Outcome::from_response(status, grpc_status),
            (None, None) => Outcome::Served,
        }
    }

    /// Updates the traffic counters. Only the source gateway does, so that a call is not counted
    /// twice.
    fn count_traffic(
        &self,
        outcome: Outcome,
        http: Option<&HttpRecord<'_>>,
        traffic: &TrafficCounters,
    ) -> Rc<TrafficCounter> {
        let counter = self.traffic_counter(traffic);
        let response = http.and_then(|http| Some((http.status?, http.grpc_status)));
        if let Some(status) = outcome.status(self.failure.map(|(code, _)| code), response) {
            counter.statuses.borrow_mut().add(status, 1);
        }
        if let Some(http) = http {
            let is_rejected = |status| outcome::is_client_error(status, http.grpc_status);
            if outcome == Outcome::Served && http.status.is_some_and(is_rejected) {
                counter.record_client_error();
            }
            counter.record_request(outcome, self.latency());
            counter.add_bytes(self.bytes.from_client, self.bytes.to_client);
        } else {
            // The relay has already counted its bytes.
            counter.record_flow(outcome);
        }
        counter
    }

    /// The time until the response started. The duration of a stream says nothing about the
    /// service.
    fn latency(&self) -> std::time::Duration {
        let total = match self.timing.response() {
            Some((_, began)) => began.saturating_duration_since(self.started.into_std()),
            None => self.started.elapsed(),
        };
        total.saturating_sub(self.timing.client_wait.get())
    }
}
