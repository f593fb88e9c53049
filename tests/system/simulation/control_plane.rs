//! Three nodes around one log. A command is committed if a quorum runs; nodes apply it when they
//! get to it, and rebuild their state from stored bytes after a crash.

use std::collections::BTreeMap;
use std::rc::Rc;

use rand::RngExt as _;
use rand::rngs::StdRng;
use rialto_bridge::publish::PublishedSnapshot;
use rialto_control::liveness::{
    self, LivenessReport, LivenessTracker, MemberReport, NodeDiagnostics,
};
use rialto_control::state::command::{Bootstrap, Put, Restore};
use rialto_control::state::trust::{Member, SealedCa};
use rialto_control::state::{Action, ApplyResult, Command, Precondition, State, codec};
use rialto_control::status;
use rialto_insight::check::{CheckInput, StoredObjects};
use rialto_types::api::MemberRole;
use rialto_types::api::check::CheckReport;
use rialto_types::format::Format;
use rialto_types::id::{ClusterName, Revision};
use rialto_types::object::Document;
use serde_json::{Value, json};

use super::{DisabledFix, Time};

#[derive(Default)]
pub(super) struct Node {
    /// `None` while it does not run.
    pub(super) state: Option<State>,
    pub(super) heard: LivenessTracker,
    pub(super) clock: i64,
    /// Counts the node's starts; each restart ends its streams.
    pub(super) run: u32,
}

pub(super) struct ControlPlane {
    pub(super) nodes: [Node; 3],
    /// An encoded state, and the encoded commands since.
    snapshot: Vec<u8>,
    log: BTreeMap<u64, Vec<u8>>,
    published: BTreeMap<ClusterName, (Revision, Rc<PublishedSnapshot>)>,
}

pub(super) fn put(document: Value) -> Action {
    let document: Document = serde_json::from_value(document).expect("a document");
    let resource = document.into_resource().expect("a resource");
    Action::Put(Box::new(Put {
        resource,
        precondition: Precondition::None,
        fresh_issuer: Some(issuer()),
    }))
}

fn issuer() -> SealedCa {
    SealedCa { sealed_key: "key".into(), certificate: "certificate".into(), seal: None }
}

fn member(at: usize) -> Member {
    let name = format!("bridge-{at}");
    Member {
        raft_id: at as u64 + 1,
        address: format!("{name}:7600"),
        name: name.parse().expect("a name"),
    }
}

pub(super) fn command(action: Action, time: Time, clock: i64) -> Command {
    Command { now: time.wall(clock), actor: "simulation".into(), reason: None, action }
}

impl ControlPlane {
    pub(super) fn new(clusters: [&ClusterName; 2], time: Time) -> Self {
        let mut state = State::default();
        let bootstrap = Action::Bootstrap(Bootstrap {
            epoch: 1,
            federation: "simulated".into(),
            issuer: issuer(),
            admin_token_hash: String::new(),
            format: Format::CURRENT,
        });
        let clusters = clusters.map(|name| {
            put(json!({"apiVersion": "rialto.dev/v1alpha1", "kind": "Cluster", "metadata": {"name": name}}))
        });
        for (index, action) in (1..).zip([bootstrap].into_iter().chain(clusters)) {
            state.apply(index, command(action, time, 0)).outcome.expect("accepted");
        }
        let nodes = std::array::from_fn(|_| Node::default());
        let (log, published) = Default::default();
        let mut control_plane = Self { nodes, snapshot: codec::encode(&state), log, published };
        (0..3).for_each(|node| control_plane.start(node, time));
        control_plane
    }

    pub(super) fn start(&mut self, node: usize, time: Time) {
        let Node { state, heard, run, .. } = &mut self.nodes[node];
        *state = Some(codec::decode(&self.snapshot).expect("what was stored can be read"));
        (*heard, *run) = (LivenessTracker::after_restart(time.instant()), *run + 1);
        self.catch_up(node);
    }

    pub(super) fn running(&self) -> Vec<usize> {
        (0..3).filter(|node| self.nodes[*node].state.is_some()).collect()
    }

    pub(super) fn has_quorum(&self) -> bool {
        self.running().len() >= 2
    }

    /// Returns what the last command did, if there was one to apply.
    fn catch_up(&mut self, node: usize) -> Option<ApplyResult> {
        let state = self.nodes[node].state.as_mut()?;
        let commands = self.log.range(state.applied_index() + 1..);
        let apply = |(index, bytes): (&u64, &Vec<u8>)| {
            state.apply(*index, Command::decode(bytes).expect("what was stored can be read"))
        };
        commands.map(apply).reduce(|_, last| last)
    }

    pub(super) fn replicate(&mut self, random: &mut StdRng) {
        for node in 0..3 {
            if random.random_ratio(2, 3) {
                self.catch_up(node);
            }
        }
    }

    /// `None` without a quorum.
    pub(super) fn commit(
        &mut self,
        node: usize,
        action: Action,
        time: Time,
    ) -> Option<ApplyResult> {
        if !self.has_quorum() {
            return None;
        }
        self.catch_up(node);
        let index = self.nodes[node].state.as_ref()?.applied_index() + 1;
        self.log.insert(index, command(action, time, self.nodes[node].clock).encode());
        self.catch_up(node)
    }

    /// The state with every committed command. Some node must run.
    pub(super) fn newest(&mut self) -> &State {
        let node = self.running()[0];
        self.catch_up(node);
        self.nodes[node].state.as_ref().expect("it runs")
    }

    pub(super) fn compact(&mut self) {
        self.running().into_iter().for_each(|node| drop(self.catch_up(node)));
        self.snapshot = codec::encode(self.newest());
        self.log.clear();
    }

    /// As `rialto restore --after`, followed by two joins.
    pub(super) fn restore(
        &mut self,
        backup: &[u8],
        after: Revision,
        time: Time,
        without: DisabledFix,
    ) {
        let mut state = codec::decode(backup).expect("a backup");
        let kept = state.revision();
        let clock = self.nodes[0].clock;
        let epoch = (time.wall(clock).unix_ms / 1_000).max(after.epoch + 1);
        let refound = Action::Refound(Restore { epoch, member: member(0) });
        state.apply(state.applied_index() + 1, command(refound, time, clock));
        if without != DisabledFix::RestoredAddresses {
            state.reserve_lost_addresses(kept);
        }
        self.snapshot = codec::encode(&state);
        self.log.clear();
        (0..3).for_each(|node| self.start(node, time));
    }

    pub(super) fn published(
        &mut self,
        node: usize,
        cluster: &ClusterName,
    ) -> Rc<PublishedSnapshot> {
        let state = self.nodes[node].state.as_ref().expect("it runs");
        let held =
            self.published.get(cluster).filter(|(revision, _)| *revision == state.revision());
        let published = held
            .map_or_else(|| Rc::new(PublishedSnapshot::compile(state, cluster)), |it| it.1.clone());
        self.published.insert(cluster.clone(), (state.revision(), published.clone()));
        published
    }

    /// The combined liveness report of all running nodes, their own status, and the reasons why the
    /// report may be incomplete.
    pub(super) fn gather(&self, time: Time) -> (LivenessReport, Vec<MemberReport>, Vec<String>) {
        let mut reports = Vec::new();
        let mut members = Vec::new();
        for at in self.running() {
            let Node { state, heard, .. } = &self.nodes[at];
            let applied = state.as_ref().map_or(0, State::applied_index);
            let leads = members.is_empty() && self.has_quorum();
            members.push(MemberReport {
                raft_id: member(at).raft_id,
                role: if leads { MemberRole::Leader } else { MemberRole::Follower },
                term: 1,
                applied,
                commit: applied,
                again_ms: heard.since_restart_ms(time.instant()),
                own: NodeDiagnostics::default(),
            });
            reports.push(heard.report(None, time.instant()));
        }
        let unsettled = liveness::restart_warnings(&[0, 1, 2].map(member), &members);
        (liveness::merge(&reports), members, unsettled)
    }

    /// As `rialto check`. Some node must run.
    pub(super) fn check(&mut self, time: Time) -> CheckReport {
        let (heard, members, unsettled) = self.gather(time);
        let has_quorum = self.has_quorum();
        let members = liveness::member_statuses(&[0, 1, 2].map(member), &members);
        let state = self.newest();
        let stored = has_quorum.then(|| StoredObjects::from_state(state, &heard));
        let seen = CheckInput {
            stored,
            ..CheckInput::new(status::federation(state, &heard, members, &unsettled))
        };
        CheckReport { items: seen.check("simulated", time.wall(0)) }
    }
}
