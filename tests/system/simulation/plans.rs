//! Compares a plan or a rehearsal with what the simulated federation then does.
//!
//! The prediction gets what a control plane node has: the agents' health summaries and the gateways'
//! metrics. The calls use each gateway's own snapshot and local table, as they arrived in deltas.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use rialto_control::compile::Compilation;
use rialto_control::state::Action;
use rialto_control::traffic::{GatewayKey, MetricsStore, MetricsWindow, WindowSources};
use rialto_insight::plan::{self, Observations};
use rialto_insight::visibility::Visibility;
use rialto_routing::admission::check_access;
use rialto_routing::authorize::{Call, CallerInfo, Operation};
use rialto_routing::choose::{self, FlowKind, RouteRequest, RouteTarget};
use rialto_routing::health::{Health, HealthEvent, PathStats, PeerRef};
use rialto_types::api::plan::{DenialExtent, Impact};
use rialto_types::error::Code;
use rialto_types::id::{ClusterName, ServiceName};
use rialto_types::object::Kind;
use rialto_types::rbac::UserInfo;
use rialto_types::traffic::{TrafficCounts, TrafficKey, TrafficRecord, TrafficReport};
use serde_json::{Value, json};

use super::control_plane::{command, put};
use super::{CONVERGENCE, DisabledFix, World, number};

const SERVICES: [&str; 3] = ["web", "v1", "v2"];
/// The calls from each cluster to each service. They are reported as one second of traffic.
const CALLS: u32 = 200;
/// In calls: five standard deviations of an even split.
const TOLERANCE: f64 = 35.0;

/// The backend and the cluster that serve a call.
type Destination = (ServiceName, ClusterName);
/// How often the calls from one cluster to one service had each result.
type Results = BTreeMap<Result<Destination, Code>, u32>;
type Traffic = BTreeMap<(ClusterName, ServiceName), Results>;

#[derive(Debug)]
enum Event {
    Change(Vec<Action>),
    Outage(usize),
}

#[test]
fn a_plan_predicts_what_the_federation_then_does() {
    let seeds = number("SEED").map_or(0..number("SEEDS").unwrap_or(40), |seed| seed..seed + 1);
    let mut impacts = Vec::new();
    for seed in seeds {
        let mut world = World::with_random_services(seed);
        let before = world.traffic();
        let event = match world.random.random_range(0..4) {
            0 => Event::Outage(world.random.random_range(0..2)),
            count => Event::Change((0..count).map(|_| world.random_change()).collect()),
        };
        let impact = world.predict(&event, &before);
        world.carry_out(&event);
        for (flow, after) in &world.traffic() {
            let results = (&before[flow], after);
            assert!(
                predicts_destinations(&impact, flow, results)
                    && predicts_denial(&impact, flow, results),
                "SEED={seed}: {flow:?}: {results:?}\n{event:?}\n{impact:#?}"
            );
        }
        impacts.push(impact);
    }
    if number("SEED").is_none() {
        assert!(impacts.iter().any(|it| !it.moves.is_empty()), "no seed moves traffic");
        assert!(impacts.iter().any(|it| !it.denials.is_empty()), "no seed denies a caller");
        assert!(impacts.iter().any(|it| !it.stranded.is_empty()), "no seed strands a service");
    }
}

/// Calls that the prediction does not list must stay where they are. `None` means unserved.
fn predicts_destinations(
    impact: &Impact,
    (from, service): &(ClusterName, ServiceName),
    (before, after): (&Results, &Results),
) -> bool {
    let mut errors: BTreeMap<Option<Destination>, f64> = BTreeMap::new();
    let mut add = |destination, calls: f64| *errors.entry(destination).or_default() += calls;
    after.iter().for_each(|(result, count)| add(result.clone().ok(), -f64::from(*count)));
    if let Some(moved) = impact.moves.iter().find(|it| it.from == *from && it.service == *service) {
        add(None, moved.unserved.after);
        for to in &moved.destinations {
            add(Some((to.backend.clone(), to.cluster.clone())), to.requests_per_second.after);
        }
    } else {
        before.iter().for_each(|(result, count)| add(result.clone().ok(), f64::from(*count)));
    }
    errors.values().all(|error| error.abs() <= TOLERANCE)
}

fn predicts_denial(
    impact: &Impact,
    (from, service): &(ClusterName, ServiceName),
    (before, after): (&Results, &Results),
) -> bool {
    let is_denied = |results: &Results| results.contains_key(&Err(Code::AccessDenied));
    let is_served = |results: &Results| results.keys().any(Result::is_ok);
    let denial =
        impact.denials.iter().find(|it| it.caller.cluster == *from && it.service == *service);
    match denial.map(|denial| denial.extent) {
        None => is_denied(before) || !is_served(before) || !is_denied(after),
        Some(DenialExtent::All) => !is_served(after),
        Some(DenialExtent::Some) => is_denied(after),
    }
}

fn service(name: &str) -> ServiceName {
    format!("shop/{name}").parse().expect("a name")
}

fn reference(name: &str) -> Value {
    json!({ "group": "multicluster.x-k8s.io", "kind": "ServiceImport", "name": name })
}

fn put_object(kind: Kind, name: &str, spec: &Value) -> Action {
    let mut metadata = json!({ "name": name });
    if kind.is_namespaced() {
        metadata["namespace"] = json!("shop");
    }
    put(
        json!({ "apiVersion": kind.api_version(), "kind": kind, "metadata": metadata, "spec": spec }),
    )
}

impl World {
    /// Each service runs in one cluster or in both, and a few routes and policies exist.
    fn with_random_services(seed: u64) -> Self {
        let mut world = Self::new(seed, DisabledFix::Nothing);
        for (host, name) in (2..).zip(SERVICES) {
            let absent_from = world.random.random_range(0..4);
            for (at, cluster) in world.clusters.iter_mut().enumerate() {
                if at != absent_from {
                    cluster.services.insert(service(name), [10, 0, 0, host].into());
                    cluster.read_registry();
                }
            }
        }
        let count = world.random.random_range(0..4);
        let setup = (0..count).map(|_| world.random_change()).collect();
        world.carry_out(&Event::Change(setup));
        world
    }

    fn random_change(&mut self) -> Action {
        let random = &mut self.random;
        let name = *SERVICES.choose(random).expect("not empty");
        let cluster = self.clusters.choose(random).expect("not empty").name.clone();
        let targets = [reference(name)];
        match random.random_range(0..10) {
            0..2 => Action::SetDrained { cluster, drained: random.random_ratio(3, 4) },
            2..4 => {
                let spec = json!({ "targetRefs": targets, "order": [cluster] });
                put_object(Kind::FailoverPolicy, name, &spec)
            }
            4..7 => {
                let action = if random.random() { "DENY" } else { "ALLOW" };
                let rules = json!([{ "from": [{ "clusters": [cluster] }] }]);
                let spec = json!({ "targetRefs": targets, "action": action, "rules": rules });
                put_object(Kind::AccessPolicy, name, &spec)
            }
            7 => {
                let spec = json!({ "scope": "federation", "denyByDefault": true });
                put_object(Kind::Guardrail, "closed", &spec)
            }
            _ => {
                let backends = SERVICES.map(|name| {
                    let mut backend = reference(name);
                    backend["port"] = json!(80);
                    backend["weight"] = json!(random.random_range(0..4));
                    backend
                });
                let rules = json!([{ "backendRefs": backends }]);
                let spec = json!({ "parentRefs": [reference("web")], "rules": rules });
                put_object(Kind::TcpRoute, "web", &spec)
            }
        }
    }

    /// Applies the event, and lets the federation converge.
    fn carry_out(&mut self, event: &Event) {
        match event {
            Event::Change(actions) => {
                for action in actions {
                    self.control_plane.commit(0, action.clone(), self.time).expect("a quorum");
                }
            }
            Event::Outage(at) => {
                let lost = &mut self.clusters[*at];
                (lost.agent, lost.gateway.is_running) = (None, false);
            }
        }
        for _ in 0..CONVERGENCE {
            self.time.seconds += 1;
            self.step();
        }
    }

    fn predict(&mut self, event: &Event, traffic: &Traffic) -> Impact {
        let observations = Observations {
            agents: &self.control_plane.gather(self.time).0.agents,
            traffic: &self.metrics(traffic),
            past_callers: &Default::default(),
            over: Duration::from_secs(30),
            now: self.time.instant(),
        };
        let mut state = self.control_plane.newest().clone();
        let current = Compilation::new(&state, &Compilation::default());
        let visibility = Visibility::of(state.clone(), &UserInfo::admin());
        match event {
            Event::Change(actions) => {
                for action in actions {
                    state.apply(state.applied_index() + 1, command(action.clone(), self.time, 0));
                }
                plan::plan(&current, &state, &observations, &visibility)
            }
            Event::Outage(at) => {
                let lost = BTreeSet::from([self.clusters[*at].name.clone()]);
                plan::rehearse(&current, &lost, &observations, &visibility)
            }
        }
    }

    /// The traffic as the control plane has it after one report from each gateway.
    fn metrics(&self, traffic: &Traffic) -> MetricsWindow {
        let now = self.time.instant();
        let (mut store, mut expected) = (MetricsStore::new(now), BTreeSet::new());
        for cluster in &self.clusters {
            let mut counts: BTreeMap<TrafficKey, TrafficCounts> = BTreeMap::new();
            for ((_, service), results) in traffic.iter().filter(|(it, _)| it.0 == cluster.name) {
                for (result, count) in results {
                    let (backend, cluster) = result.clone().ok().unzip();
                    let key =
                        TrafficKey { service: service.clone(), backend, cluster, caller: None };
                    counts.entry(key).or_default().requests += u64::from(*count);
                }
            }
            let entries =
                counts.into_iter().map(|(key, counts)| TrafficRecord { key, counts }).collect();
            let report = TrafficReport {
                epoch: 1,
                end_ms: 1_000,
                span_ms: 1_000,
                entries,
                ..Default::default()
            };
            let gateway =
                GatewayKey { cluster: cluster.name.clone(), id: cluster.gateway_key().id };
            store.push(gateway.clone(), report, now).expect("a first report");
            expected.insert(gateway);
        }
        let sources = WindowSources { stores: &[&store], expected, unreachable: Vec::new() };
        MetricsWindow::merge(&sources, now)
    }

    /// Calls every service from every running cluster, with the same draws each time.
    fn traffic(&self) -> Traffic {
        let mut traffic = Traffic::new();
        for at in (0..2).filter(|at| self.clusters[*at].gateway.is_running) {
            let health = self.view_of_peer(1 - at);
            for service in SERVICES.map(service) {
                let (mut results, mut draws) = (Results::new(), StdRng::seed_from_u64(0));
                for _ in 0..CALLS {
                    *results
                        .entry(self.route(at, &service, &health, draws.random()))
                        .or_default() += 1;
                }
                traffic.insert((self.clusters[at].name.clone(), service), results);
            }
        }
        traffic
    }

    /// What the tunnel tells the other cluster's gateway about the gateway of cluster `at`.
    fn view_of_peer(&self, at: usize) -> Health {
        let (cluster, now) = (&self.clusters[at], self.time.instant());
        let peer = PeerRef { cluster: &cluster.name, gateway: &cluster.gateway_key().id };
        let path = PathStats { rtt: Duration::from_millis(10), pto: Duration::from_secs(1) };
        let table = cluster.gateway.table.as_ref().expect("it has converged");
        let mut health = Health::default();
        let summaries = &health.local_summaries(cluster.gateway.assembly.snapshot(), table, now);
        health.observe(HealthEvent::PeerConnected { peer, path }, now);
        health.observe(HealthEvent::Summaries { cluster: &cluster.name, summaries }, now);
        if !cluster.gateway.is_running {
            health.observe(HealthEvent::PeerLost { peer }, now);
        }
        health
    }

    /// The source gateway routes the call, and the destination gateway authorizes it.
    fn route(
        &self,
        at: usize,
        service: &ServiceName,
        health: &Health,
        draw: u64,
    ) -> Result<Destination, Code> {
        let source = &self.clusters[at];
        let snapshot = source.gateway.assembly.snapshot();
        let table = source.gateway.table.as_ref().expect("it has converged");
        let request =
            RouteRequest { service, port: 80, flow: FlowKind::TCP, caller: None, excluded: &[] };
        let choice = choose::choose(snapshot, table, health, &request, self.time.instant(), draw);
        let choice = choice.map_err(|error| error.code)?;
        let destination = match choice.target {
            RouteTarget::Local { .. } => source,
            RouteTarget::Remote { .. } => &self.clusters[1 - at],
        };
        if !destination.gateway.is_running {
            return Err(Code::Internal);
        }
        let caller = CallerInfo {
            identity: None,
            cluster: source.name.clone(),
            address: None,
            has_certificate: false,
        };
        let operation = Operation { service, backend: choice.backend, http: None };
        let call = Call { caller: &caller, operation, headers: None };
        check_access(destination.gateway.assembly.snapshot(), &call).map_err(|it| it.code)?;
        Ok((choice.backend.clone(), destination.name.clone()))
    }
}
