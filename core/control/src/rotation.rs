//! Decides whether a CA rotation may advance to its next phase.
//!
//! A phase ends when every affected component has caught up with it. An unreachable component may
//! still be carrying calls, so the rotation waits for it too.

use std::time::Duration;

use rialto_types::format::Format;
use rialto_types::id::{ClusterName, Revision, Role, Timestamp};
use rialto_types::resource::cluster::{ContactState, SubscriberStatus};
use rialto_types::resource::host::HostState;

use crate::limits;
use crate::liveness::fleets::host_status;
use crate::liveness::{LivenessReport, MemberReport};
use crate::state::{ClusterView, State};

/// The status of all components that a rotation may wait for.
pub struct RotationProgress<'a> {
    pub state: &'a State,
    pub liveness: &'a LivenessReport,
    pub reports: &'a [MemberReport],
    /// The digest of CAs that components of a cluster, or control plane nodes, should report.
    pub expected_ca_digest: &'a dyn Fn(Option<&ClusterName>) -> String,
    /// Whether the rotated trust domain's signing CA is valid now. If not, nobody can renew.
    pub can_sign: bool,
    pub now: Timestamp,
}

impl std::fmt::Debug for RotationProgress<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RotationProgress").finish_non_exhaustive()
    }
}

const UNREACHABLE: &str = "is unreachable";
const OLD_RELEASE: &str = "runs an earlier release; upgrade it";
const CLOCK_SKEWED: &str =
    "has a clock that differs from the responding node's; synchronise the clocks";
const NOT_RENEWED: &str = "has not renewed its certificate yet";

impl RotationProgress<'_> {
    /// The components that the phase which began at `since` waits for, each with the reason.
    pub fn waiting_for(&self, rotated: Option<&ClusterName>, since: Revision) -> Vec<String> {
        let mut waiting = self.waiting_for_nodes(since);
        for cluster in self.state.clusters() {
            let renews = rotated.is_none_or(|rotated| rotated == cluster.name && self.can_sign);
            let expected = renews.then(|| (self.expected_ca_digest)(Some(cluster.name)));
            waiting.extend(expected.iter().flat_map(|it| self.waiting_for_hosts(cluster.name, it)));
            waiting.extend(self.waiting_for_cluster(&cluster, expected.as_deref(), since));
        }
        waiting
    }

    /// A host that misses a rotation needs a new token.
    fn waiting_for_hosts(&self, cluster: &ClusterName, expected: &str) -> Vec<String> {
        let reports = &self.liveness.fleets;
        let away = self.state.hosts(cluster).filter(|(name, _)| {
            host_status(reports, cluster, name.as_str()).state != HostState::Connected
        });
        let away = away.map(|(name, _)| format!("host {name} {UNREACHABLE}; start or delete it"));
        let own = reports.iter().filter(|report| report.cluster == *cluster);
        let is_behind = own.flat_map(|it| &it.sightings.trust).any(|trust| trust != expected);
        away.chain(is_behind.then(|| format!("a machine of {cluster} {NOT_RENEWED}"))).collect()
    }

    fn is_skewed(&self, clock: Timestamp) -> bool {
        clock.age(self.now).max(self.now.age(clock)) > limits::CLOCK_SKEW_MAX
    }

    fn is_agent_skewed(&self, cluster: &ClusterName) -> bool {
        let diagnostics = self.liveness.agent_diagnostics(cluster);
        let skew = diagnostics.map_or(0, |it| it.clock_ahead_ms.unsigned_abs());
        Duration::from_millis(skew) > limits::CLOCK_SKEW_MAX
    }

    fn waiting_for_nodes(&self, since: Revision) -> Vec<String> {
        let expected = (self.expected_ca_digest)(None);
        let waiting = self.state.members().filter_map(|member| {
            let report = self.reports.iter().find(|report| report.raft_id == member.raft_id);
            let reason = match report {
                None => UNREACHABLE,
                Some(report) if report.own.clock.is_some_and(|it| self.is_skewed(it)) => {
                    CLOCK_SKEWED
                }
                Some(report) if report.applied < since.index => "has not applied this phase yet",
                Some(report) if report.own.trust != expected => NOT_RENEWED,
                Some(_) => return None,
            };
            Some(format!("control plane node {} {reason}", member.name))
        });
        waiting.collect()
    }

    /// `expected` is set if the cluster's own components have to renew. Otherwise its gateways
    /// only have to trust the CAs in their snapshot.
    fn waiting_for_cluster(
        &self,
        cluster: &ClusterView<'_>,
        expected: Option<&str>,
        since: Revision,
    ) -> Vec<String> {
        let name = cluster.name;
        let mut waiting = Vec::new();
        // A cluster that never reported has no agent yet.
        if let Some(expected) = expected.filter(|_| cluster.report_revision.is_some()) {
            let reason = match self.liveness.trust_digest(name, Role::Agent, None) {
                _ if self.liveness.agent_contact(name).state != ContactState::Connected => {
                    Some(UNREACHABLE)
                }
                _ if self.is_agent_skewed(name) => Some(CLOCK_SKEWED),
                trust => ca_mismatch(trust, expected),
            };
            waiting.extend(reason.map(|reason| format!("the agent of {name} {reason}")));
        }
        let is_affected = |part: &&SubscriberStatus| {
            matches!(part.role, Role::Gateway | Role::Edge)
                || (part.role == Role::Dns && expected.is_some())
        };
        for part in self.liveness.subscribers_of(name).filter(is_affected) {
            let reason = match expected {
                _ if part.contact.state != ContactState::Connected => Some(UNREACHABLE),
                _ if part.format.is_none_or(|it| Format::from(it) < Format::EIGHTH) => {
                    Some(OLD_RELEASE)
                }
                _ if part.acked < Some(since) => Some("has not acknowledged this phase yet"),
                Some(expected) => ca_mismatch(
                    self.liveness.trust_digest(name, part.role, Some(&part.id)),
                    expected,
                ),
                None => None,
            };
            waiting
                .extend(reason.map(|reason| format!("{} {name}/{} {reason}", part.role, part.id)));
        }
        let seen = self.liveness.subscribers_of(name).filter(|part| part.role == Role::Gateway);
        if seen.count() < self.liveness.count_gateways(name, cluster.gateways).total {
            waiting.push(format!("a gateway of {name} {UNREACHABLE}"));
        }
        waiting
    }
}

fn ca_mismatch(reported: Option<&str>, expected: &str) -> Option<&'static str> {
    match reported {
        Some("") => Some(OLD_RELEASE),
        reported => (reported != Some(expected)).then_some(NOT_RENEWED),
    }
}
