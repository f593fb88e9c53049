//! Kills the leader at every moment of a staged change. Calls fail where a gateway's own snapshot
//! has the harmful version.

use std::collections::BTreeSet;

use rialto_control::state::Action;
use rialto_control::traffic::{GatewayKey, MetricsStore, MetricsWindow, WindowSources};
use rialto_operations::rollout::staged::{Observation, StagedMonitor};
use rialto_types::id::ServiceName;
use rialto_types::resource::rollout::RolloutPhase;
use rialto_types::traffic::{TrafficCounts, TrafficKey, TrafficRecord, TrafficReport};
use serde_json::json;

use super::control_plane::put;
use super::{DisabledFix, World};

/// In seconds: when the change begins, how long a stage lasts, and when all must be over.
const BEGIN: u64 = 6;
const EVERY: u64 = 10;
const END: u64 = 70;
/// How long a cluster may have a harmful version, in seconds.
const HARM_MAX: usize = 15;

#[test]
fn a_staged_change_ends_rightly_whenever_the_leader_dies() {
    for harmed in [None, Some(0), Some(1)] {
        let mut killed_in = BTreeSet::new();
        for kill_at in (BEGIN..BEGIN + 26).step_by(2) {
            let run = Run::new(harmed, kill_at).finish();
            let context = format!("{harmed:?} is harmed, the leader dies at {kill_at} s");
            killed_in.extend(run.killed_in);
            let [east, west] = &run.had_change;
            let Some(harmed) = harmed else {
                assert_eq!(run.phase, RolloutPhase::Done, "{context}");
                assert!(west[0] >= east[0] + EVERY, "{context}: {east:?}, {west:?}");
                assert_eq!([east.last(), west.last()], [Some(&(END - 1)); 2], "{context}");
                continue;
            };
            assert_eq!(run.phase, RolloutPhase::WentBack, "{context}");
            let harm = &run.had_change[harmed];
            assert!((1..=HARM_MAX).contains(&harm.len()), "{context}: {harm:?}");
            assert!(harmed == 1 || west.is_empty(), "{context}: {west:?}");
            assert!(!east.contains(&(END - 1)), "{context}");
        }
        assert_eq!(killed_in.len(), if harmed == Some(0) { 1 } else { 2 }, "{killed_in:?}");
    }
}

struct Run {
    world: World,
    /// The cluster in which the new version fails.
    harmed: Option<usize>,
    kill_at: u64,
    store: MetricsStore,
    monitors: [StagedMonitor; 3],
    /// For each cluster, the seconds in which its gateway had the new version.
    had_change: [Vec<u64>; 2],
    /// The stage that was under way when the leader died.
    killed_in: Option<u32>,
    phase: RolloutPhase,
}

fn service() -> ServiceName {
    "shop/web".parse().expect("a name")
}

fn begin() -> Action {
    let policy = put(json!({
        "apiVersion": "rialto.dev/v1alpha1",
        "kind": "TrafficPolicy",
        "metadata": {"namespace": "shop", "name": "web"},
        "spec": {
            "targetRefs": [{"group": "multicluster.x-k8s.io", "kind": "ServiceImport", "name": "web"}],
            "limits": [{"connections": 1}],
        },
    }));
    let Action::Put(policy) = policy else { panic!("`put` makes a put") };
    let plan = json!({"stages": ["east", "west"], "every": format!("{EVERY}s")});
    Action::BeginStaged { puts: vec![*policy], plan: serde_json::from_value(plan).expect("a plan") }
}

impl Run {
    fn new(harmed: Option<usize>, kill_at: u64) -> Self {
        let mut world = World::new(kill_at, DisabledFix::Nothing);
        for cluster in &mut world.clusters {
            cluster.services.insert(service(), [10, 0, 1, 1].into());
            cluster.read_registry();
        }
        Self {
            store: MetricsStore::new(world.time.origin),
            world,
            harmed,
            kill_at,
            monitors: Default::default(),
            had_change: Default::default(),
            killed_in: None,
            phase: RolloutPhase::Running,
        }
    }

    fn finish(mut self) -> Self {
        for second in 1..END {
            self.world.time.seconds = second;
            let (time, control_plane) = (self.world.time, &mut self.world.control_plane);
            if second == BEGIN {
                control_plane.commit(0, begin(), time).expect("a quorum").outcome.expect("valid");
            }
            if second == self.kill_at {
                let active = control_plane.newest().active_staged_changes().next();
                self.killed_in = active.map(|(_, record)| record.step);
                control_plane.compact();
                control_plane.nodes[0].state = None;
                self.monitors[0] = StagedMonitor::default();
            }
            // It leads again, and has forgotten what it had counted.
            if second == self.kill_at + 5 {
                control_plane.start(0, time);
            }
            self.world.step();
            for (cluster, seconds) in self.world.clusters.iter().zip(&mut self.had_change) {
                if cluster.gateway.assembly.snapshot().traffic.contains_key(&service()) {
                    seconds.push(second);
                }
            }
            if second % 2 == 0 {
                let window = self.report();
                self.tick(&window);
            }
        }
        let last = self.world.control_plane.newest().staged_changes().next();
        self.phase = last.expect("it began").1.phase;
        self
    }

    /// Each cluster makes 100 calls to itself, of which 5 fail anyway.
    fn report(&mut self) -> MetricsWindow {
        let time = self.world.time;
        let mut expected = BTreeSet::new();
        for (at, cluster) in self.world.clusters.iter().enumerate() {
            let is_harmed =
                self.harmed == Some(at) && self.had_change[at].last() == Some(&time.seconds);
            let errors = if is_harmed { 100 } else { 5 };
            let counts = TrafficCounts { requests: 100, errors, ..TrafficCounts::default() };
            let served_by = Some(cluster.name.clone());
            let key =
                TrafficKey { service: service(), backend: None, cluster: served_by, caller: None };
            let report = TrafficReport {
                epoch: 1,
                end_ms: time.seconds * 1_000,
                span_ms: 2_000,
                entries: vec![TrafficRecord { key, counts }],
                ..TrafficReport::default()
            };
            let gateway =
                GatewayKey { cluster: cluster.name.clone(), id: cluster.gateway_key().id };
            self.store.push(gateway.clone(), report, time.instant()).expect("in order");
            expected.insert(gateway);
        }
        let sources = WindowSources { stores: &[&self.store], expected, unreachable: Vec::new() };
        MetricsWindow::merge(&sources, time.instant())
    }

    /// Every node measures, and the first that runs leads.
    fn tick(&mut self, window: &MetricsWindow) {
        let (time, control_plane) = (self.world.time, &mut self.world.control_plane);
        let subscribers = control_plane.gather(time).0.subscribers;
        let seen = Observation {
            window,
            subscribers: &subscribers,
            wall: time.wall(0),
            now: time.instant(),
        };
        // The leader's read barrier.
        control_plane.newest();
        let running = control_plane.running();
        for node in running.iter().copied() {
            let state = control_plane.nodes[node].state.clone().expect("it runs");
            let Some((id, record)) = state.active_staged_changes().next() else { continue };
            let order = self.monitors[node].assess(record, seen).into_transition();
            if let Some(order) = order.filter(|_| node == running[0]) {
                let action = Action::SteerStaged { id, began: record.began, order };
                control_plane.commit(node, action, time).expect("a quorum").outcome.expect("due");
            }
        }
    }
}
