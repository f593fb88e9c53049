use std::collections::BTreeSet;
use std::sync::Arc;

use rialto_control::compile::{Compilation, compile};
use rialto_control::state::Action;
use rialto_control::testing::session::StateFixture;
use rialto_control::traffic::{GatewayKey, MetricsStore, WindowSources};
use rialto_routing::testing::transcript;
use rialto_types::duration;
use rialto_types::error::Code;
use rialto_types::id::ClusterName;
use rialto_types::resource::cluster::{ComponentContact, ContactState};
use rialto_types::resource::rollout::RolloutControl;
use rialto_types::snapshot::SnapshotEntry;
use rialto_types::traffic::{TrafficKey, TrafficRecord, TrafficReport};

use super::*;

#[test]
fn transcripts() {
    transcript::check("staged", || {
        let mut federation = Federation::new();
        move |line: &str| {
            let output = federation.run(line);
            federation.check_deltas();
            output
        }
    });
}

type Entries = BTreeMap<Arc<str>, SnapshotEntry>;

/// Three clusters with one gateway each, the service `books/reviews`, and a leader.
struct Federation {
    session: StateFixture,
    start: Instant,
    seconds: u64,
    store: MetricsStore,
    /// What each cluster's gateway reports in every interval.
    flows: BTreeMap<(ClusterName, TrafficKey), TrafficCounts>,
    /// The cluster whose gateway acknowledges nothing, and the one whose gateway does not report.
    lagging: Option<ClusterName>,
    unreported: Option<ClusterName>,
    monitors: BTreeMap<(u64, Revision), StagedMonitor>,
    waits: BTreeMap<u64, Assessment>,
    compiled: Compilation,
    snapshots: BTreeMap<ClusterName, Entries>,
}

fn clusters() -> [ClusterName; 3] {
    ["east", "west", "north"].map(|name| name.parse().expect("a name"))
}

fn service() -> ServiceName {
    "books/reviews".parse().expect("a service")
}

impl Federation {
    #[expect(clippy::disallowed_methods, reason = "a starting point; only differences count")]
    fn new() -> Self {
        let mut session = StateFixture::default();
        session.run("bootstrap 1 demo");
        for name in clusters() {
            session.run(&format!("put Cluster {name} {{}}"));
            let services = ["reviews", "v1", "v2", "v3"];
            let services = services.map(|it| format!("service books/{it} http:80 exported"));
            session.run(&format!("report {name} 1.1 {}", services.join(" ")));
        }
        let start = Instant::now();
        Self {
            session,
            start,
            seconds: 0,
            store: MetricsStore::new(start),
            flows: BTreeMap::new(),
            lagging: None,
            unreported: None,
            monitors: BTreeMap::new(),
            waits: BTreeMap::new(),
            compiled: Compilation::default(),
            snapshots: BTreeMap::new(),
        }
    }

    /// `calls FROM TO COUNT [errors=N] [denied=N] [limited=N] [as=ACCOUNT]` sets a flow for every
    /// two seconds; with `subset=NAME` it calls that subset. `pass TIME` lets the leader watch, and
    /// `fill COUNT` begins that many staged changes. Unknown commands go to the session.
    fn run(&mut self, line: &str) -> String {
        let words: Vec<&str> = line.split_whitespace().collect();
        match words[..] {
            ["calls", from, to, ..] => self.set_flow(from, to, &words[3..]),
            ["pass", time] => return self.pass(duration::parse(time).expect("a time")),
            ["lagging", ..] => self.lagging = words.get(1).and_then(|it| it.parse().ok()),
            ["unreported", ..] => self.unreported = words.get(1).and_then(|it| it.parse().ok()),
            ["fill", count] => {
                for at in 0..count.parse::<usize>().expect("a number") {
                    let spec = r#"{"targetRefs": [@v3], "limits": [{"requests": 5}]}"#;
                    self.session
                        .run(&format!("stage TrafficPolicy books/p{at} {spec} stages=east"));
                }
            }
            ["new-leader"] => self.monitors.clear(),
            ["in-force"] => return self.in_force(),
            ["explain"] => {
                let steps = explain_versions(&self.session.state, &service());
                return steps.iter().map(|step| format!("{}\n", step.text)).collect();
            }
            ["changes"] => return self.changes(),
            ["user", control] => {
                let control = RolloutControl::ALL.into_iter().find(|it| it.as_str() == control);
                let (id, last) = self.session.state.staged_changes().last().expect("a change");
                let order = RolloutTransition::Steer(control.expect("a control"));
                let action = Action::SteerStaged { id, began: last.began, order };
                return self.session.apply(action).to_string();
            }
            _ => return self.session.run(line),
        }
        String::new()
    }

    fn set_flow(&mut self, from: &str, to: &str, words: &[&str]) {
        let field = |name: &str| words.iter().find_map(|word| word.strip_prefix(name));
        let number = |name: &str| field(name).map_or(0, |it| it.parse::<u64>().expect("a number"));
        let refusals =
            [(Code::AccessDenied, number("denied=")), (Code::LimitReached, number("limited="))];
        let counts = TrafficCounts {
            requests: words[0].parse().expect("a number"),
            errors: number("errors="),
            refused: refusals.iter().map(|it| it.1).sum(),
            refused_by: refusals.into_iter().filter(|it| it.1 > 0).collect(),
            ..TrafficCounts::default()
        };
        let identity = |account: &str| format!("spiffe://{from}.rialto/ns/books/sa/{account}");
        let caller = field("as=").map(|it| identity(it).parse().expect("an identity"));
        let cluster = Some(to.parse().expect("a cluster"));
        let service = field("subset=").map_or_else(service, |it| it.parse().expect("a service"));
        let key = TrafficKey { service, backend: None, cluster, caller };
        self.flows.insert((from.parse().expect("a cluster"), key), counts);
    }

    fn pass(&mut self, time: Duration) -> String {
        let mut text = String::new();
        for elapsed in (2..=time.as_secs()).step_by(2) {
            self.seconds += 2;
            self.session.run("wait 2s");
            let now = self.start + Duration::from_secs(self.seconds);
            let window = self.report(now);
            let state = self.session.state.clone();
            let subscribers = clusters().map(|cluster| SubscriberStatus {
                contact: ComponentContact { state: ContactState::Connected, age_ms: Some(0) },
                acked: (self.lagging.as_ref() != Some(&cluster)).then(|| state.revision()),
                ..liveness::unseen_gateway(&cluster, &"gw".parse().expect("a name"))
            });
            let seen = Observation {
                window: &window,
                subscribers: &subscribers,
                wall: self.session.now,
                now,
            };
            for (id, record) in state.active_staged_changes() {
                let began = record.began;
                let assessment = self.monitors.entry((id, began)).or_default().assess(record, seen);
                self.waits.insert(id, assessment.clone());
                let Some(order) = assessment.into_transition() else { continue };
                self.session
                    .apply(Action::SteerStaged { id, began, order })
                    .outcome
                    .expect("current");
                let summary = self.session.state.history(1).items.remove(0).summary;
                text += &format!("after {elapsed}s: {summary}\n");
            }
        }
        text
    }

    fn report(&mut self, now: Instant) -> MetricsWindow {
        let gateway = |cluster| GatewayKey { cluster, id: "gw".parse().expect("a name") };
        for cluster in clusters().into_iter().filter(|it| self.unreported.as_ref() != Some(it)) {
            let own = self.flows.iter().filter(|(key, _)| key.0 == cluster);
            let entries = own
                .map(|(key, counts)| TrafficRecord { key: key.1.clone(), counts: counts.clone() })
                .collect();
            let end_ms = self.seconds * 1_000;
            let report =
                TrafficReport { epoch: 1, end_ms, span_ms: 2_000, entries, ..Default::default() };
            self.store.push(gateway(cluster), report, now).expect("in order");
        }
        let expected: BTreeSet<GatewayKey> = clusters().map(gateway).into();
        let sources = WindowSources { stores: &[&self.store], expected, unreachable: Vec::new() };
        MetricsWindow::merge(&sources, now)
    }

    fn changes(&self) -> String {
        let describe = |(id, record): (u64, &StagedRecord)| {
            let waits = self.waits.get(&id).filter(|_| record.phase.is_active());
            let StagedChange { objects, phase, why, .. } = status(record, waits.cloned());
            let objects = abbreviate(&objects, 3);
            let line = format!("{objects}: {phase:?} at {}: {why}", record.describe_stage());
            format!("{}\n", line.trim_end_matches([':', ' ']))
        };
        self.session.state.staged_changes().map(describe).collect()
    }

    /// What each cluster's snapshot has for the service.
    fn in_force(&self) -> String {
        let describe = |entry: SnapshotEntry| {
            if let SnapshotEntry::Route(route) = &entry {
                let backends = route.rules.iter().flat_map(|rule| &rule.backends);
                return backends.map(|it| format!(" to {}", it.service)).collect();
            }
            if let SnapshotEntry::Traffic(traffic) = &entry {
                let limits = traffic.limits.iter().flat_map(|it| &it.value);
                return limits.map(|it| format!(" limit {}", it.amount)).collect();
            }
            let json = serde_json::to_string(&entry).expect("text keys");
            let names = ["web", "job"].into_iter().filter(|it| json.contains(&format!("/sa/{it}")));
            names.map(|name| format!(" allows {name}")).collect::<String>()
        };
        let of_cluster = |cluster: ClusterName| {
            let entries = compile(&self.session.state, &cluster).0;
            format!("{cluster}:{}\n", entries.into_iter().map(describe).collect::<String>())
        };
        clusters().map(of_cluster).concat()
    }

    /// The deltas that gateways get must add up to a fresh compilation.
    fn check_deltas(&mut self) {
        let state = &self.session.state;
        let compiled = Compilation::new(state, &self.compiled);
        for cluster in clusters() {
            let fresh = compile(state, &cluster).0.into_iter();
            let fresh: Entries = fresh.map(|entry| (entry.name().into(), entry)).collect();
            if let Some(changes) = compiled.changes_since(&self.compiled, &cluster) {
                let mut held = self.snapshots[&cluster].clone();
                for (name, source) in changes {
                    match source {
                        Some(source) => held.insert(name, source.to_entry()),
                        None => held.remove(&name),
                    };
                }
                assert_eq!(held, fresh, "the snapshot of {cluster}");
            }
            self.snapshots.insert(cluster, fresh);
        }
        self.compiled = compiled;
    }
}
