//! Checks of data that the REST API does not expose: the control plane nodes' own findings and
//! clocks, the CAs, and the heartbeats of the other components.

use std::time::Duration;

use rialto_control::liveness::{HeartbeatStatus, NodeDiagnostics, SubscriberKey};
use rialto_control::state::rotation::ca_name;
use rialto_types::api::FederationStatus;
use rialto_types::api::rotation::RotationPhase;
use rialto_types::finding::{Finding, FindingLevel};
use rialto_types::id::{ClusterName, InstanceId, Role, Timestamp};
use rialto_types::resource::cluster::ContactState;

use super::{CheckOutcome, Level, text};
use crate::limits;

const CONTROL_PLANE: &str = "control plane";

#[derive(Debug, Clone, Default)]
pub struct InternalStatus {
    pub nodes: Vec<(InstanceId, NodeDiagnostics)>,
    /// The configured number of nodes, if they bootstrap their Raft group automatically.
    pub group_size: Option<usize>,
    pub authorities: Vec<CaStatus>,
    pub heartbeats: Vec<HeartbeatStatus>,
}

/// The CA that signs for a cluster, or for the control plane.
#[derive(Debug, Clone)]
pub struct CaStatus {
    pub cluster: Option<ClusterName>,
    pub not_before: Timestamp,
    pub not_after: Timestamp,
    pub rotation: Option<RotationPhase>,
}

impl InternalStatus {
    pub(super) fn check_control_plane(
        &self,
        status: &FederationStatus,
        now: Timestamp,
    ) -> Vec<CheckOutcome> {
        let mut checks = Vec::new();
        for (id, node) in &self.nodes {
            let found = node.findings.iter().map(|found| {
                let is_failed = found.level == FindingLevel::Failed;
                let level = if is_failed { Level::Failed } else { Level::Warning };
                let text = format!("{id}  {}: {}", found.about, found.text);
                CheckOutcome {
                    fix: found.fix.clone(),
                    ..CheckOutcome::new(CONTROL_PLANE, level, text)
                }
            });
            let all = found.chain(node.clock.and_then(|clock| clock_check(id, clock, now)));
            checks.extend(all.map(|check| check.with_subject(format!("member {id}"))));
        }
        let joined = status.members.len();
        if let Some(size) = self.group_size.filter(|size| joined < *size) {
            let text = format!("only {joined} of {size} control plane nodes have joined");
            let fix = "the logs of the others say why; all need the current administrator's token";
            let check = CheckOutcome::new(CONTROL_PLANE, Level::Warning, text);
            checks.push(check.with_subject("group").with_fix(fix));
        }
        checks.extend(self.authorities.iter().filter_map(|ca| ca.check(now)));
        checks
    }

    /// Finds components that cannot reach their running agent. A dead agent has its own check.
    pub(super) fn check_agent_connections(&self, status: &FederationStatus) -> Vec<CheckOutcome> {
        let is_connected = |state| state == ContactState::Connected;
        let lost = self.heartbeats.iter().filter(
            |HeartbeatStatus { part, agent_lost, age_ms, .. }| {
                let mut clusters = status.clusters.iter();
                *agent_lost
                    && Duration::from_millis(*age_ms) <= limits::LEASE
                    && clusters.any(|it| it.name == part.cluster && is_connected(it.agent.state))
            },
        );
        let check = |HeartbeatStatus { part, .. }: &HeartbeatStatus| {
            let cluster = &part.cluster;
            let role = part.role;
            let id = &part.id;
            let text = format!("{cluster} {role} {id}  cannot reach its agent");
            let check = CheckOutcome::new("gateways and DNS proxies", Level::Failed, text);
            check.with_subject(format!("{role} {cluster}/{id}")).with_fix(
                "it serves its last known endpoints and cannot renew its certificate; its log \
                 says why",
            )
        };
        lost.map(check).collect()
    }

    /// Names each agent, gateway, edge and DNS proxy that is kept waiting for a CPU.
    pub(super) fn check_starvation(&self, status: &FederationStatus) -> Vec<CheckOutcome> {
        let check = |heartbeat: &HeartbeatStatus| {
            let waited = heartbeat.starved_for()?.as_secs_f64();
            let SubscriberKey { cluster, role, id } = &heartbeat.part;
            status.clusters.iter().find(|it| it.name == *cluster)?;
            let Finding { text, fix, .. } = Finding::starvation();
            let text =
                format!("{cluster} {role} {id}  {text}: its recent waits add up to {waited:.1} s");
            let group = if *role == Role::Agent { "clusters" } else { "gateways and DNS proxies" };
            let check = CheckOutcome::new(group, Level::Warning, text)
                .with_subject(format!("CPU of {role} {cluster}/{id}"));
            Some(CheckOutcome { fix, cause: Some("starvation".into()), ..check })
        };
        self.heartbeats.iter().filter_map(check).collect()
    }
}

fn clock_check(id: &InstanceId, clock: Timestamp, now: Timestamp) -> Option<CheckOutcome> {
    let (skew, direction) =
        if clock > now { (now.age(clock), "ahead of") } else { (clock.age(now), "behind") };
    let level = if skew > limits::CLOCK_SKEW_MAX { Level::Failed } else { Level::Warning };
    let amount = text::format_age(skew);
    let text = format!("{id}  clock: it is {amount} {direction} that of the node that checks");
    let check =
        CheckOutcome::new(CONTROL_PLANE, level, text).with_fix("synchronise the nodes' clocks");
    (skew > limits::CLOCK_SKEW_WARNING).then_some(check)
}

impl CaStatus {
    fn check(&self, now: Timestamp) -> Option<CheckOutcome> {
        let name = ca_name(self.cluster.as_ref());
        let end = self.not_after;
        let command = match &self.cluster {
            Some(cluster) => format!("rialto rotate cluster-ca {cluster}"),
            None => "rialto rotate control-plane-ca".into(),
        };
        let option = match self.rotation {
            Some(RotationPhase::Requested) => " --certificate FILE",
            Some(RotationPhase::Distributing | RotationPhase::Renewing) | None => "",
        };
        let (level, text) = match self.rotation {
            _ if now < self.not_before => {
                let text = format!("{name} is not valid before {}", self.not_before);
                let fix = format!("correct the clocks; if they are right, run `{command}`");
                let check = CheckOutcome::new(CONTROL_PLANE, Level::Failed, text);
                return Some(check.with_subject(name).with_fix(fix));
            }
            _ if end < now => (Level::Failed, format!("{name} expired at {end}")),
            Some(RotationPhase::Requested) => {
                (Level::Warning, format!("the successor of {name} waits for its certificate"))
            }
            Some(RotationPhase::Distributing | RotationPhase::Renewing) => {
                (Level::Warning, format!("the rotation of {name} is not finished"))
            }
            None if now.age(end) < limits::CA_EXPIRY_WARNING => {
                (Level::Warning, format!("{name} expires at {end}"))
            }
            None => return None,
        };
        let check = CheckOutcome::new(CONTROL_PLANE, level, text).with_subject(name);
        Some(check.with_fix(format!("run `{command}{option}`")))
    }
}
