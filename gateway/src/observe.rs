//! What a flow or request showed: its line in the access log and its counters, when it ends.

use std::cell::Cell;
use std::net::{IpAddr, SocketAddr};
use std::rc::Rc;

use rialto_core::adapt::Awaited;
use rialto_core::authorize::{Caller, Operation};
use rialto_core::choose::{self, Serving, affinity};
use rialto_core::health::Outcome;
use rialto_core::rate::Metered;
use rialto_types::error::Code;
use rialto_types::id::{ClusterName, ServiceName, Timestamp};
use rialto_types::service::Transport;
use rialto_wire::identity;
use tokio::time::Instant;

use crate::access_log::{HttpRecord, Record};
use crate::grpc::is_failure;
use crate::metrics::{FlowLabels, Side, SideReason};
use crate::shared::{Chosen, Shared, Tables, Tried};
use crate::trace::{self, Trace};
use crate::traffic::{self, Counter, Traced, Traffic};
use crate::tunnel::header::{Backend, Mode, Open};
use crate::tunnel::pool::PeerId;

/// Payload bytes of a flow, by direction.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Bytes {
    pub(crate) from_client: u64,
    pub(crate) to_client: u64,
}

/// Who measures how long an endpoint takes.
#[derive(Debug)]
pub(crate) struct Observer<'a> {
    awaited: Option<&'a Awaited>,
    serving: Option<&'a Serving>,
    sent: Cell<Option<std::time::Instant>>,
    answered: Cell<Option<std::time::Instant>>,
}

impl Observer<'_> {
    /// The endpoint has the whole request.
    pub(crate) fn sent(&self) {
        let now = std::time::Instant::now();
        self.sent.set(Some(now));
        self.awaited.inspect(|awaited| awaited.sent(now));
        self.serving.inspect(|serving| serving.sent(now));
    }

    pub(crate) fn answered(&self, status: u16) {
        let now = std::time::Instant::now();
        self.answered.set(Some(now));
        self.serving.inspect(|serving| serving.answered(now));
        match self.awaited {
            Some(awaited) if status >= 500 => awaited.failed(now),
            Some(awaited) => awaited.answered(now),
            None => {}
        }
    }

    /// From the end of the request until the answer began, or until now.
    pub(crate) fn waited(&self, now: std::time::Instant) -> Option<std::time::Duration> {
        Some(self.answered.get().unwrap_or(now).saturating_duration_since(self.sent.get()?))
    }

    /// Nothing more comes; `None` if nobody waited for it.
    pub(crate) fn ended(&self, outcome: Option<Outcome>, now: std::time::Instant) {
        match (self.awaited, outcome) {
            (Some(awaited), Some(Outcome::Success)) => awaited.answered(now),
            (Some(awaited), _) => awaited.failed(now),
            (None, _) => {}
        }
        if let (Some(serving), Some(outcome)) = (self.serving, outcome) {
            serving.end(outcome, now);
        }
    }
}

/// One flow or HTTP request, filled in as it goes.
#[derive(Debug)]
pub(crate) struct Flow {
    side: Side,
    id: u128,
    time: Timestamp,
    started: Instant,
    caller: Caller,
    caller_address: Option<IpAddr>,
    service: ServiceName,
    port: u16,
    transport: Transport,
    pub(crate) route: Option<String>,
    pub(crate) backend: Option<ServiceName>,
    place: Option<Place>,
    failure: Option<(Code, &'static str)>,
    pub(crate) attempts: u32,
    pub(crate) bytes: Bytes,
    /// What it counts for while it goes on.
    serving: Option<Serving>,
    /// Only while the gateway traces.
    pub(crate) trace: Option<Box<Trace>>,
}

/// Where a flow was served, or last tried.
#[derive(Debug)]
enum Place {
    Peer(PeerId),
    Endpoint(ClusterName, SocketAddr),
}

impl Flow {
    pub(crate) fn near(
        caller: Caller,
        source: IpAddr,
        service: ServiceName,
        port: u16,
        id: u128,
    ) -> Self {
        Self {
            side: Side::Near,
            id,
            time: identity::now(),
            started: Instant::now(),
            caller,
            caller_address: Some(source),
            service,
            port,
            transport: Transport::Tcp,
            route: None,
            backend: None,
            place: None,
            failure: None,
            attempts: 0,
            bytes: Bytes::default(),
            serving: None,
            trace: None,
        }
    }

    pub(crate) fn far(caller: Caller, open: &Open) -> Self {
        let unspecified = IpAddr::from([0; 4]);
        Self {
            side: Side::Far,
            caller_address: None,
            transport: open.mode.transport(),
            backend: open.backend.as_ref().map(|backend| backend.service.clone()),
            ..Self::near(caller, unspecified, open.service.clone(), open.port, open.flow)
        }
    }

    /// It is one of datagrams.
    #[must_use]
    pub(crate) fn of_datagrams(self) -> Self {
        Self { transport: Transport::Udp, ..self }
    }

    pub(crate) fn id(&self) -> u128 {
        self.id
    }

    /// What was dialled.
    pub(crate) fn service(&self) -> &ServiceName {
        &self.service
    }

    pub(crate) fn caller(&self) -> &Caller {
        &self.caller
    }

    /// As limits see it, if it is no request.
    pub(crate) fn metered(&self) -> Metered<'_> {
        let backend = self.backend.as_ref().unwrap_or(&self.service);
        let operation = Operation { service: &self.service, backend, http: None };
        Metered { caller: &self.caller, operation, headers: None }
    }

    /// What a peer gateway is told of the flow that it is to serve.
    pub(crate) fn header(&self, mode: Mode, chosen: &Chosen) -> Open {
        let is_routed = chosen.backend != self.service || chosen.port != self.port;
        Open {
            mode,
            service: self.service.clone(),
            port: self.port,
            backend: is_routed
                .then(|| Backend { service: chosen.backend.clone(), port: chosen.port }),
            caller: self.caller.identity.clone(),
            hops: 1,
            flow: self.id,
            offset: 0,
            trace: None,
            deadline_ms: None,
            affinity: chosen.affinity.map(affinity::Key::number),
        }
    }

    pub(crate) fn tries_peer(&mut self, peer: &PeerId) {
        self.attempts += 1;
        self.serving = None;
        self.place = Some(Place::Peer(peer.clone()));
        if let Some(trace) = &mut self.trace {
            trace.begin_attempt(trace::of_peer(peer));
        }
    }

    /// `port` is the backend's.
    pub(crate) fn tries_endpoint(&mut self, tables: &Tables, port: u16, endpoint: SocketAddr) {
        self.attempts += 1;
        let cluster = &tables.local.cluster;
        self.place = Some(Place::Endpoint(cluster.clone(), endpoint));
        // To the far gateway that is what its request is about.
        if let Some(trace) = self.trace.as_mut().filter(|_| self.side == Side::Near) {
            trace.begin_attempt(trace::of_endpoint(cluster, endpoint));
        }
        if self.transport == Transport::Tcp {
            let names = (&self.service, self.backend.as_ref().unwrap_or(&self.service));
            let now = std::time::Instant::now();
            // The last endpoint is done with before the next one counts.
            self.serving = None;
            self.serving = choose::serve(&tables.snapshot, names, (port, endpoint), now);
        }
    }

    /// Measures the endpoint that was tried last.
    pub(crate) fn observer<'a>(&'a self, awaited: Option<&'a Awaited>) -> Observer<'a> {
        let (sent, answered) = Default::default();
        Observer { awaited, serving: self.serving.as_ref(), sent, answered }
    }

    /// Where it was tried last.
    pub(crate) fn tried(&self) -> Option<Tried> {
        Some(match self.place.as_ref()? {
            Place::Peer(peer) => Tried::Gateway(peer.clone()),
            Place::Endpoint(_, address) => Tried::Endpoint(*address),
        })
    }

    /// The first failure stays: what follows are its consequences.
    pub(crate) fn fail(&mut self, code: Code, reason: &'static str) {
        self.failure.get_or_insert((code, reason));
    }

    /// The flow has ended.
    pub(crate) fn end(self, shared: &Shared) {
        self.end_as(None, shared);
    }

    /// The request has ended.
    pub(crate) fn end_http(self, http: HttpRecord<'_>, shared: &Shared) {
        self.end_as(Some(http), shared);
    }

    fn end_as(mut self, http: Option<HttpRecord<'_>>, shared: &Shared) {
        let trace = self.trace.take();
        let (side, metrics) = (self.side, shared.metrics());
        let counted = (side == Side::Near).then(|| self.count(http.as_ref(), shared.traffic()));
        let common = shared.common(side);
        common.bytes_to_service.inc_by(self.bytes.from_client);
        common.bytes_to_caller.inc_by(self.bytes.to_client);
        match self.failure {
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
                metrics.refusals.get_or_create(&SideReason { side, reason }).inc();
            }
        }
        let own = trace.as_ref().map(|trace| trace.traceparent());
        let http = http
            .map(|http| HttpRecord { traceparent: own.as_deref().or(http.traceparent), ..http });
        let (cluster, gateway, endpoint) = match &self.place {
            Some(Place::Peer(peer)) => (Some(&peer.cluster), Some(&peer.gateway), None),
            Some(Place::Endpoint(cluster, endpoint)) => (Some(cluster), None, Some(*endpoint)),
            None => (None, None, None),
        };
        let record = Record {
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
            attempts: self.attempts,
            duration_us: u64::try_from(self.started.elapsed().as_micros()).unwrap_or(u64::MAX),
            bytes_from_client: self.bytes.from_client,
            bytes_to_client: self.bytes.to_client,
        };
        shared.access_log().write(&record);
        let Some((tracer, trace)) = shared.tracer().zip(trace) else { return };
        if let (Some(id), Some((counter, ended))) = (tracer.end(*trace, &record), counted) {
            counter.traced(ended, Traced { id, took: self.started.elapsed() });
        }
    }

    /// Where this flow is counted, by where it was placed.
    pub(crate) fn counter(&self, traffic: &Traffic) -> Rc<Counter> {
        let cluster = match &self.place {
            Some(Place::Peer(peer)) => Some(&peer.cluster),
            Some(Place::Endpoint(cluster, _)) => Some(cluster),
            None => None,
        };
        traffic.counter(&traffic::Between {
            service: &self.service,
            backend: self.backend.as_ref(),
            cluster,
            caller: self.caller.identity.as_ref(),
        })
    }

    /// Only near the caller: the far gateway would count the same once more.
    fn count(
        &self,
        http: Option<&HttpRecord<'_>>,
        traffic: &Traffic,
    ) -> (Rc<Counter>, traffic::Ended) {
        let status = http.and_then(|http| http.status);
        let grpc = http.and_then(|http| http.grpc_status);
        let ended = match self.failure {
            Some((code, _)) => traffic::Ended::of(code),
            None if status.is_some_and(|status| status >= 500) => traffic::Ended::Failed,
            None if grpc.is_some_and(is_failure) => traffic::Ended::Failed,
            None => traffic::Ended::Served,
        };
        let counter = self.counter(traffic);
        match http {
            Some(_) => {
                counter.request_ended(ended, self.started.elapsed());
                counter.passed(self.bytes.from_client, self.bytes.to_client);
            }
            // Its bytes were counted as they passed.
            None => counter.flow_ended(ended),
        }
        (counter, ended)
    }
}
