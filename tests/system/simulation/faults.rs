//! The faults and user actions that the simulation injects.

use std::time::Duration;

use rand::RngExt as _;
use rand::seq::{IndexedRandom as _, IteratorRandom as _};
use rialto_control::join::{self, Vacancy};
use rialto_control::state::{Action, codec};
use rialto_types::format::Format;
use serde_json::json;

use super::World;
use super::control_plane::put;
use super::invariants::Violation;

/// Clock offsets, in seconds.
const OFFSETS: [i64; 7] = [0, 0, 0, -200, -3_600, 3_600, 46_800];

impl World {
    /// Injects one event and returns its description; `None` if it is not possible now.
    pub(super) fn inject_fault(&mut self) -> Result<Option<String>, Violation> {
        let node = self.random.random_range(0..3);
        let at = self.random.random_range(0..2);
        let event = match self.random.random_range(0..20) {
            0..5 => Some(self.deploy(at)),
            5..8 => self.write_policy(node, at),
            8..10 => self.restart_node(node),
            10..12 => Some(self.restart_agent(at)),
            12 => Some(self.restart_gateway(at)),
            13 => {
                self.clusters[at].is_partitioned ^= true;
                Some(format!(
                    "{} partitioned: {}",
                    self.clusters[at].name, self.clusters[at].is_partitioned
                ))
            }
            14..17 => Some(self.set_clock(node, at)),
            17 => self.join_again(node, at),
            _ => Some(self.back_up_or_restore()),
        };
        self.check_writes().map(|()| event)
    }

    fn deploy(&mut self, at: usize) -> String {
        let cluster = &mut self.clusters[at];
        // Not in the order of their names, which is the order in which a restore gives addresses.
        let name = format!("shop/{}-{}", cluster.name, self.random.random_range(0..4));
        let service = name.parse().expect("a name");
        let address = [10, 0, self.random.random(), 1];
        let event = if self.random.random_ratio(1, 5) && cluster.services.remove(&service).is_some()
        {
            format!("{name} is deleted")
        } else {
            cluster.services.insert(service, address.into());
            format!("{name} is deployed")
        };
        cluster.read_registry();
        event
    }

    /// Denies the other cluster access to a service, or allows it again.
    fn write_policy(&mut self, node: usize, at: usize) -> Option<String> {
        let service = self.clusters[at].services.keys().choose(&mut self.random)?.clone();
        let denies = !self.observer.policies.get(&service).is_some_and(|(denies, _)| *denies);
        let name = service.to_string().replace("shop/", "");
        let policy = put(json!({
            "apiVersion": "rialto.dev/v1alpha1",
            "kind": "AccessPolicy",
            "metadata": {"namespace": "shop", "name": name},
            "spec": {
                "targetRefs": [{"group": "multicluster.x-k8s.io", "kind": "ServiceImport", "name": name}],
                "action": if denies { "DENY" } else { "ALLOW" },
                "rules": [{"from": [{"clusters": [self.clusters[1 - at].name]}]}],
            },
        }));
        let applied = self.control_plane.commit(node, policy, self.time)?;
        applied.outcome.expect("a valid policy");
        self.observer.policies.insert(service.clone(), (denies, applied.revision));
        Some(format!("{service} denied: {denies}, at {}", applied.revision))
    }

    /// One node always runs, so that `check` is available.
    fn restart_node(&mut self, node: usize) -> Option<String> {
        if self.control_plane.nodes[node].state.is_none() {
            self.control_plane.start(node, self.time);
            return Some(format!("node {node} starts"));
        }
        if self.control_plane.running().len() == 1 {
            return None;
        }
        if self.random.random() {
            self.control_plane.compact();
        }
        self.control_plane.nodes[node].state = None;
        if self.random.random() {
            self.control_plane.start(node, self.time);
            return Some(format!("node {node} restarts"));
        }
        Some(format!("node {node} crashes"))
    }

    fn restart_agent(&mut self, at: usize) -> String {
        let cluster = &mut self.clusters[at];
        if cluster.agent.take().is_some() && self.random.random_ratio(1, 3) {
            return format!("the agent of {} crashes", cluster.name);
        }
        cluster.start_agent(self.time);
        format!("the agent of {} starts", cluster.name)
    }

    /// It keeps what it had on disk, and may come back as another release.
    fn restart_gateway(&mut self, at: usize) -> String {
        let name = self.clusters[at].name.clone();
        let gateway = &mut self.clusters[at].gateway;
        gateway.subscription = None;
        gateway.is_running = !gateway.is_running || self.random.random();
        gateway.format = if self.random.random() { Format::CURRENT } else { Format::SEVENTH };
        format!(
            "the gateway of {name} runs: {}, format {}",
            gateway.is_running,
            gateway.format.number()
        )
    }

    fn set_clock(&mut self, node: usize, at: usize) -> String {
        let offset = *OFFSETS.choose(&mut self.random).expect("not empty");
        let cluster = &mut self.clusters[at];
        let (whose, clock) = match self.random.random_range(0..3) {
            0 => (format!("node {node}"), &mut self.control_plane.nodes[node].clock),
            1 => (format!("the agent of {}", cluster.name), &mut cluster.agent_clock),
            _ => (format!("the gateway of {}", cluster.name), &mut cluster.gateway.clock),
        };
        *clock = offset;
        format!("the clock of {whose} is {offset} s ahead")
    }

    /// A second agent joins with a valid token. The first one keeps running.
    fn join_again(&mut self, node: usize, at: usize) -> Option<String> {
        let (heard, _, unsettled) = self.control_plane.gather(self.time);
        let cluster = &mut self.clusters[at];
        let name = cluster.name.clone();
        let waited = Duration::from_secs(2);
        if join::vacancy(&heard.agent_contact(&name), waited, !unsettled.is_empty())
            != Vacancy::Vacant
        {
            return Some(format!("a second agent of {name} is refused"));
        }
        let token = format!("token-{}", self.time.seconds);
        let admit = Action::AdmitAgent { cluster: name.clone(), token: token.parse().ok() };
        self.control_plane.commit(node, admit, self.time)?;
        (cluster.former, cluster.joined_by) = (cluster.agent.take(), token);
        cluster.start_agent(self.time);
        Some(format!("another agent joins as {name}"))
    }

    fn back_up_or_restore(&mut self) -> String {
        let Some((backup, policies)) =
            self.observer.backup.clone().filter(|_| self.random.random())
        else {
            let backup = codec::encode(self.control_plane.newest());
            self.observer.backup = Some((backup, self.observer.policies.clone()));
            return "a backup is taken".into();
        };
        let after = self.control_plane.newest().revision();
        self.control_plane.restore(&backup, after, self.time, self.without);
        // What was written after the backup is lost, as the manual says. A backup does not know
        // which agent is the current one either, so the operator stops the others.
        let revision = self.control_plane.newest().revision();
        let restored =
            policies.into_iter().map(|(service, (denies, _))| (service, (denies, revision)));
        self.observer.policies = restored.collect();
        self.clusters.iter_mut().for_each(|cluster| cluster.former = None);
        format!("the backup is restored as {revision}")
    }

    /// Ends every fault. Agents that were replaced go on running.
    pub(super) fn heal(&mut self) {
        for node in 0..3 {
            self.control_plane.nodes[node].clock = 0;
            if self.control_plane.nodes[node].state.is_none() {
                self.control_plane.start(node, self.time);
            }
        }
        for cluster in &mut self.clusters {
            (cluster.is_partitioned, cluster.agent_clock) = (false, 0);
            (cluster.gateway.is_running, cluster.gateway.clock) = (true, 0);
            if cluster.agent.is_none() {
                cluster.start_agent(self.time);
            }
        }
    }
}
