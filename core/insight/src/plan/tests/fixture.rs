//! The transcript commands for plans and rehearsals.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use rialto_control::compile::Compilation;
use rialto_control::liveness::AgentReport;
use rialto_control::testing::session::StateFixture;
use rialto_control::traffic::{GatewayKey, MetricsStore, MetricsWindow, WindowSources};
use rialto_routing::testing::world::{World, parse};
use rialto_types::api::plan::{Impact, ObservedCaller, RateChange};
use rialto_types::id::{ClusterName, SpiffeId};
use rialto_types::rbac::UserInfo;
use rialto_types::report::HealthSummary;
use rialto_types::resource::cluster::{ComponentContact, ContactState};
use rialto_types::traffic::{TrafficCounts, TrafficKey, TrafficRecord, TrafficReport};

use crate::access_review::Reviewer;
use crate::past_callers::{PastCaller, PastCallers};
use crate::plan::{Observations, plan, rehearse};
use crate::visibility::Visibility;

/// The time that the gateways' reports cover.
pub(super) const SPAN_SECONDS: u64 = 4;

/// A federation's state, with what its agents and gateways report.
#[derive(Default)]
pub(super) struct PlanFixture {
    pub(super) session: StateFixture,
    agents: BTreeMap<ClusterName, AgentReport>,
    /// The calls in [`SPAN_SECONDS`], by source cluster. A cluster without an entry is a gap.
    pub(super) traffic: BTreeMap<ClusterName, BTreeMap<TrafficKey, u64>>,
    past_callers: PastCallers,
    user: Option<UserInfo>,
}

impl PlanFixture {
    /// `plan COMMAND [; COMMAND]...` takes commands of the state fixture, and discards their effect.
    pub(super) fn run(&mut self, line: &str) -> String {
        let words: Vec<&str> = line.split_whitespace().collect();
        match words[..] {
            ["agent", cluster, state, ref health @ ..] => self.agent(cluster, state, health),
            ["calls", from, caller, service, rate, ref to @ ..] => {
                self.calls(from, caller, service, parse(rate), to.first().copied());
            }
            ["called", from, caller, service] => {
                self.past_callers.services.entry(parse(service)).or_default().push(PastCaller {
                    cluster: parse(from),
                    identity: Some(identity(from, caller)),
                    last_served: self.session.now,
                    backends: [].into(),
                });
            }
            ["mute", cluster] => drop(self.traffic.remove(&parse::<ClusterName>(cluster))),
            ["user", name] => {
                self.user = Some(UserInfo { actor: format!("user:{name}"), ..UserInfo::default() });
            }
            ["who-can-call", service] => {
                let user = UserInfo::admin();
                let reviewer = Reviewer::new(&self.session.state, &user);
                return reviewer.who_can_call(&parse(service), None).expect("a service").summary;
            }
            ["rehearse", ref lost @ ..] => return render(&self.rehearse(lost)),
            ["plan", ..] => {
                let before = self.session.state.clone();
                let commands: Vec<&str> = line["plan ".len()..].split(" ; ").collect();
                let impact = self.plan_and_apply(&commands);
                self.session.state = before;
                return render(&impact);
            }
            _ => return self.session.run(line),
        }
        String::new()
    }

    pub(super) fn plan_and_apply(&mut self, commands: &[&str]) -> Impact {
        let current = Compilation::new(&self.session.state, &Compilation::default());
        let visibility = self.visibility();
        for command in commands {
            self.session.run(command);
        }
        self.observe(|seen| plan(&current, &self.session.state, seen, &visibility))
    }

    pub(super) fn rehearse(&self, lost: &[&str]) -> Impact {
        let current = Compilation::new(&self.session.state, &Compilation::default());
        let lost = lost.iter().map(|name| parse(name)).collect();
        self.observe(|seen| rehearse(&current, &lost, seen, &self.visibility()))
    }

    pub(super) fn visibility(&self) -> Visibility {
        Visibility::of(
            self.session.state.clone(),
            &self.user.clone().unwrap_or_else(UserInfo::admin),
        )
    }

    /// Passes the calls through a real metrics store.
    pub(super) fn observe(&self, predict: impl FnOnce(&Observations<'_>) -> Impact) -> Impact {
        let now: Instant = World::new().now + Duration::from_secs(60);
        let gateway = |it: &ClusterName| GatewayKey { cluster: it.clone(), id: parse("gw") };
        let mut store = MetricsStore::new(now);
        for (cluster, calls) in &self.traffic {
            let entries = calls.iter().map(|(key, requests)| TrafficRecord {
                key: key.clone(),
                counts: TrafficCounts {
                    requests: *requests,
                    bytes_from_client: *requests * 1_024,
                    bytes_to_client: *requests * 9_216,
                    ..TrafficCounts::default()
                },
            });
            let span_ms = SPAN_SECONDS * 1_000;
            let report = TrafficReport { epoch: 1, end_ms: span_ms, span_ms, ..Default::default() };
            let report = TrafficReport { entries: entries.collect(), ..report };
            store.push(gateway(cluster), report, now).expect("a first report");
        }
        let expected = self.agents.keys().map(gateway).collect();
        let sources = WindowSources { stores: &[&store], expected, unreachable: Vec::new() };
        let traffic = &MetricsWindow::merge(&sources, now);
        let agents: Vec<AgentReport> = self.agents.values().cloned().collect();
        let (past_callers, over) = (&self.past_callers, Duration::from_secs(30));
        predict(&Observations { agents: &agents, traffic, past_callers, over, now })
    }

    /// `agent CLUSTER connected|silent [NS/NAME:PORT=HEALTHY/TOTAL]...`
    fn agent(&mut self, cluster: &str, state: &str, health: &[&str]) {
        let summary = |word: &&str| {
            let (port, counts) = word.split_once('=').expect("PORT=HEALTHY/TOTAL");
            let (service, port) = port.split_once(':').expect("SERVICE:PORT");
            let (healthy, total) = counts.split_once('/').expect("HEALTHY/TOTAL");
            let (healthy, total) = (parse(healthy), parse(total));
            HealthSummary {
                service: parse(service),
                port: parse(port),
                healthy,
                total,
                utilization_percent: None,
            }
        };
        let state =
            if state == "connected" { ContactState::Connected } else { ContactState::Silent };
        let report = AgentReport {
            cluster: parse(cluster),
            contact: ComponentContact { state, age_ms: Some(1_000) },
            health: health.iter().map(summary).collect(),
            health_age_ms: Some(1_000),
            examined: None,
        };
        self.traffic.entry(parse(cluster)).or_default();
        self.agents.insert(parse(cluster), report);
    }

    /// `calls CLUSTER NAMESPACE/ACCOUNT|- SERVICE PER-SECOND [BACKEND@CLUSTER]`
    fn calls(&mut self, from: &str, caller: &str, service: &str, rate: u64, to: Option<&str>) {
        let to = to.map(|to| to.split_once('@').expect("BACKEND@CLUSTER"));
        let key = TrafficKey {
            service: parse(service),
            backend: to.map(|(backend, _)| parse(backend)),
            cluster: to.map(|(_, cluster)| parse(cluster)),
            caller: (caller != "-").then(|| identity(from, caller)),
        };
        self.traffic.entry(parse(from)).or_default().insert(key, rate * SPAN_SECONDS);
    }
}

pub(super) fn identity(cluster: &str, workload: &str) -> SpiffeId {
    let (namespace, account) = workload.split_once('/').expect("NAMESPACE/ACCOUNT");
    let kind = if account.starts_with("gateway/") { "" } else { "sa/" };
    parse(&format!("spiffe://{cluster}.rialto/ns/{namespace}/{kind}{account}"))
}

pub(super) fn render(impact: &Impact) -> String {
    let change = |rates: RateChange| format!("{} -> {}", rates.before, rates.after);
    let nonzero = |label: &str, rates: RateChange| match rates == RateChange::default() {
        true => String::new(),
        false => format!(", {label} {}", change(rates)),
    };
    let caller = |it: &ObservedCaller| {
        let name = it.identity.as_ref().map_or("unknown", SpiffeId::path);
        let idle = if it.last_served.is_some() { " (idle)" } else { "" };
        format!("{name} in {} at {}/s{idle}", it.cluster, it.requests_per_second)
    };
    let verdict = if impact.disruptive { "disruptive" } else { "not disruptive" };
    let mut lines = vec![format!("{verdict}; services affected: {}", impact.services)];
    for it in &impact.moves {
        let unserved = nonzero("unserved", it.unserved);
        lines.push(format!("move {} from {}{unserved}", it.service, it.from));
        for to in &it.destinations {
            lines.push(format!(
                "  {}@{} {}",
                to.backend,
                to.cluster,
                change(to.requests_per_second)
            ));
        }
    }
    for it in &impact.loads {
        let capacity = it.capacity.map(|rate| format!(" of {rate}")).unwrap_or_default();
        let (load, overflow) = (change(it.requests_per_second), nonzero("overflow", it.overflow));
        lines.push(format!("load {}@{} {load}{capacity}{overflow}", it.service, it.cluster));
    }
    for it in &impact.transfers {
        let cost = it.cost_per_month.map_or("unknown".into(), change);
        let bytes = change(it.bytes_per_second);
        lines.push(format!("bytes from {} to {} {bytes}, cost {cost}", it.from, it.to));
    }
    for it in &impact.denials {
        lines.push(format!("denied {:?} of {}: {}", it.extent, caller(&it.caller), it.reason));
    }
    for it in &impact.gains {
        lines.push(format!("gain {}: {} may send {}", it.service, it.callers, it.requests));
    }
    for it in &impact.failures {
        let rates = change(it.requests_per_second);
        lines.push(format!(
            "fails {} from {} {rates}: {} {}",
            it.service, it.from, it.code, it.reason
        ));
    }
    for it in &impact.stranded {
        lines.push(format!("stranded {} of {:?}", it.service, it.clusters));
        lines.extend(it.callers.iter().map(|it| format!("  called by {}", caller(it))));
    }
    lines.extend(impact.caveats.iter().map(|it| format!("{:?}: {}", it.kind, it.text)));
    lines.extend(impact.gaps.iter().map(|gap| format!("gap: {}", gap.text)));
    lines.join("\n")
}
