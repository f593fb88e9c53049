//! One gateway for each cluster, with its own snapshot, endpoints, health and counters. Every
//! request is routed, admitted and retried on its own, as in the gateway's outbound loop.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::time::{Duration, Instant};

use rialto_control::compile;
use rialto_control::state::State;
use rialto_routing::admission::{self, Admission, RateLimitCharge};
use rialto_routing::authorize::{Call, CallerInfo, Operation};
use rialto_routing::choose::{
    self, EndpointRequest, FlowKind, HttpRequest, RouteRequest, RouteTarget,
};
use rialto_routing::failure::budget::Budget;
use rialto_routing::failure::fallback;
use rialto_routing::failure::retry::{
    AttemptFailure, FailedAttempt, Retries, RetryDecision, RetryKind, TriedTarget,
};
use rialto_routing::health::{HealthEvent, dead_ports};
use rialto_routing::runtime::{GatewayView, Runtime};
use rialto_routing::testing::world::{World, parse};
use rialto_types::error::Code;
use rialto_types::id::{ClusterName, ServiceName};
use rialto_types::resource::service::Transport;
use rialto_types::snapshot::{FallbackEntry, Snapshot};

/// Healthy and total endpoints, by cluster and service.
pub(super) type Endpoints = BTreeMap<(&'static str, &'static str), (u8, u8)>;

pub(super) struct Gateways {
    /// The running gateways.
    worlds: BTreeMap<ClusterName, World>,
    start: Instant,
    /// Whether any cluster has rejected a request because it was at capacity.
    pub(super) has_overflowed: Cell<bool>,
}

impl Gateways {
    /// The gateways connect to each other and exchange their health summaries.
    pub(super) fn new(state: &State, endpoints: &Endpoints) -> Self {
        let start = World::new().now;
        let mut worlds = BTreeMap::new();
        for cluster in state.clusters().map(|cluster| cluster.name) {
            let mut world = World::new();
            world.now = start;
            world.table.cluster = cluster.clone();
            let entries = compile::compile(state, cluster).0;
            world.snapshot = Snapshot::from_entries(state.revision(), entries);
            let own = endpoints.iter().filter(|(place, _)| place.0 == cluster.as_str());
            for (at, ((_, service), (healthy, total))) in (0..).zip(own) {
                for number in 0..*total {
                    let health = if number < *healthy { "healthy" } else { "unhealthy" };
                    let address = Ipv4Addr::new(10, 0, at, number);
                    world.run(&format!("endpoint shop/{service} {address} 80=80 {health}"));
                }
            }
            for peer in state.clusters().filter(|peer| peer.name != cluster) {
                world.run(&format!("peer {} gw connected pto=1m", peer.name));
            }
            worlds.insert(cluster.clone(), world);
        }
        for cluster in state.clusters().map(|cluster| cluster.name) {
            let World { snapshot, table, health, .. } = &worlds[cluster];
            let summaries = &health.local_summaries(snapshot, table, start);
            let ports = &dead_ports(snapshot, table);
            for (_, peer) in worlds.iter_mut().filter(|(name, _)| *name != cluster) {
                peer.health.observe(HealthEvent::Summaries { cluster, summaries }, start);
                peer.health.observe(HealthEvent::DeadPorts { cluster, ports }, start);
            }
        }
        Self { worlds, start, has_overflowed: Cell::new(false) }
    }

    pub(super) fn kill(&mut self, cluster: &str) {
        self.worlds.remove(&parse::<ClusterName>(cluster));
        for world in self.worlds.values_mut() {
            world.run(&format!("peer {cluster} gw lost"));
        }
    }

    pub(super) fn is_running(&self, cluster: &ClusterName) -> bool {
        self.worlds.contains_key(cluster)
    }

    /// Returns the backend and cluster that serve the request.
    pub(super) fn request(
        &self,
        caller: &CallerInfo,
        service: &ServiceName,
        (after, draw): (Duration, u64),
    ) -> Result<(ServiceName, ClusterName), Code> {
        let now = self.start + after;
        let code = match self.send(caller, service, now, draw) {
            Ok(served) => return Ok(served),
            Err(code) => code,
        };
        let operation = Operation { service, backend: service, http: Some(http()) };
        match fallback::find(&self.worlds[&caller.cluster].snapshot, caller, &operation, code) {
            Some(FallbackEntry::Service(other)) => self.send(caller, other, now, !draw),
            Some(FallbackEntry::Answer(_)) | None => Err(code),
        }
    }

    fn send(
        &self,
        caller: &CallerInfo,
        service: &ServiceName,
        now: Instant,
        draw: u64,
    ) -> Result<(ServiceName, ClusterName), Code> {
        let World { snapshot, table, health, .. } = &self.worlds[&caller.cluster];
        // Each call has a full retry budget.
        let runtime = &Runtime::default();
        let budget = Budget::for_service(GatewayView { snapshot, local: table, runtime }, service);
        let mut retries =
            Retries::new(RetryKind::Request { is_idempotent: true, route: None, budget }, draw);
        let call = |backend| {
            let operation = Operation { service, backend, http: Some(http()) };
            Call { caller, operation, headers: None }
        };
        let mut last_error = None;
        loop {
            let excluded: Vec<_> =
                retries.excluded().iter().map(TriedTarget::as_excluded).collect();
            let flow = FlowKind::Http(http());
            let request =
                RouteRequest { service, port: 80, flow, caller: None, excluded: &excluded };
            let choice = match choose::choose(snapshot, table, health, &request, now, draw) {
                Ok(choice) => choice,
                Err(error) => {
                    let backend = choose::routed_backend(snapshot, &request, draw);
                    let denial =
                        backend.and_then(|it| admission::check_access(snapshot, &call(it)).err());
                    return Err(denial.map(|it| it.code).or(last_error).unwrap_or(error.code));
                }
            };
            let cluster = match choice.target {
                RouteTarget::Local { .. } => &caller.cluster,
                RouteTarget::Remote { cluster, .. } => cluster,
            };
            let destination = &self.worlds[cluster];
            let (view, call) = (destination.view(), &call(choice.backend));
            let rejection =
                match admission::admit(view, call, Transport::Tcp, RateLimitCharge::Due, now) {
                    Admission::Permit(_) => {
                        assert_has_endpoint(destination, call, now);
                        return Ok((choice.backend.clone(), cluster.clone()));
                    }
                    Admission::Refused(rejection) => rejection,
                    Admission::Wait(_) => panic!("no circuit breaker is configured"),
                };
            last_error = Some(rejection.code);
            if rejection.code == Code::Overloaded {
                self.has_overflowed.set(true);
            }
            let failure = AttemptFailure::Refused(rejection.refusal);
            let target = TriedTarget::Cluster(cluster.clone());
            let attempt = FailedAttempt { target, cluster, failure, can_replay: true };
            if let RetryDecision::GiveUp(_) = retries.handle_failure(attempt, now) {
                return Err(rejection.code);
            }
        }
    }
}

fn assert_has_endpoint(world: &World, call: &Call<'_>, now: Instant) {
    let request = EndpointRequest {
        dialled: call.operation.service,
        service: call.operation.backend,
        transport: Transport::Tcp,
        port: 80,
        affinity: None,
        excluded: &[],
    };
    choose::choose_endpoint(&world.snapshot, &world.table, &world.health, &request, now, 0)
        .expect("a cluster that is chosen has an endpoint");
}

fn http() -> HttpRequest<'static> {
    HttpRequest::new("GET", "/", None, &[])
}
