//! Decides whether a service's NetworkPolicy closes it.
//!
//! A probe shows that the network enforces policies, but speaks for one caller only. The other
//! policies show whether anybody else is admitted.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use rialto_types::edge::LabelSelector;
use rialto_types::resource::direct_access::{DirectAccessState, DirectAccessStatus};
use rialto_types::resource::service::PortProtocol;

use super::object::{
    NetworkPeer, NetworkPolicy, NetworkPolicySpec, NetworkRule, PodPort, SelectedPod,
    SelectingService,
};
use crate::limits;

/// What affects the probes of all services.
#[derive(Debug, Default)]
pub struct Surroundings {
    /// Those of all namespaces.
    pub policies: Vec<NetworkPolicy>,
    /// The agent's own pod.
    pub agent: Option<SelectedPod>,
}

impl Surroundings {
    /// The addresses to probe, or the status if no probe could show that the service is closed.
    pub fn probe_targets(
        &self,
        own: &NetworkPolicySpec,
        service: &SelectingService,
        pods: &[SelectedPod],
    ) -> Result<Vec<SocketAddr>, DirectAccessStatus> {
        for pod in pods {
            if pod.spec.host_network {
                let name = &pod.metadata.name;
                return Err(DirectAccessStatus::open(format!(
                    "pod {name} uses the host's network"
                )));
            }
            pod.ports_of(service)
                .into_iter()
                .try_for_each(|it| self.check_ingress(own, pod, it))?;
        }
        let mut targets = Vec::new();
        for pod in pods {
            let Some(address) = pod.ready_address() else { continue };
            for port in pod.ports_of(service).into_iter().filter(|it| it.1 == PortProtocol::Tcp) {
                self.check_egress(pod, port)?;
                targets.push((&pod.spec.node_name, SocketAddr::new(address, port.0)));
            }
        }
        if targets.is_empty() {
            return Err(DirectAccessStatus::unknown(
                "it has no ready pod with a TCP port to probe",
            ));
        }
        // Each node enforces policies by itself.
        let mut nodes = BTreeSet::new();
        let (first, rest): (Vec<_>, Vec<_>) =
            targets.into_iter().partition(|it| nodes.insert(it.0));
        let spread = first.into_iter().chain(rest).map(|(_, address)| address);
        Ok(spread.take(limits::DIRECT_ACCESS_PROBES_MAX).collect())
    }

    fn check_ingress(
        &self,
        own: &NetworkPolicySpec,
        pod: &SelectedPod,
        port: PodPort,
    ) -> Result<(), DirectAccessStatus> {
        let namespace = &pod.metadata.namespace;
        let is_admitted = |peer: &NetworkPeer| {
            let rules = own.ingress.iter().filter(|rule| rule.has_port(pod, port));
            rules.flat_map(|rule| &rule.peers).any(|ours| covers(ours, peer, namespace))
        };
        let opens = |rule: &NetworkRule| {
            rule.has_port(pod, port)
                && (rule.peers.is_empty() || !rule.peers.iter().all(is_admitted))
        };
        let mut policies = self.policies.iter().filter(|it| it.restricts(pod, "Ingress"));
        let Some(other) = policies.find(|it| it.spec.ingress.iter().any(opens)) else {
            return Ok(());
        };
        Err(DirectAccessStatus::open(format!(
            "NetworkPolicy {namespace}/{} admits other callers to port {}; narrow it, or list them \
             as exceptions",
            other.metadata.name, port.0
        )))
    }

    /// A probe that cannot leave the agent's pod says nothing about its destination.
    fn check_egress(&self, pod: &SelectedPod, port: PodPort) -> Result<(), DirectAccessStatus> {
        let Some(agent) = &self.agent else {
            return Err(DirectAccessStatus::unknown("the agent cannot find its own pod"));
        };
        let has_pod = |peer: &NetworkPeer| {
            peer.namespace_selector == Some(LabelSelector::default())
                && peer.pod_selector.as_ref().is_none_or(|it| pod.matches(it))
        };
        let allows = |rule: &NetworkRule| {
            rule.has_port(pod, port) && (rule.peers.is_empty() || rule.peers.iter().any(has_pod))
        };
        let policies = || self.policies.iter().filter(|it| it.restricts(agent, "Egress"));
        if policies().next().is_none() || policies().flat_map(|it| &it.spec.egress).any(allows) {
            return Ok(());
        }
        Err(DirectAccessStatus::unknown(
            "a NetworkPolicy may stop the agent's probe; allow its egress to all namespaces",
        ))
    }
}

/// Whether our peer certainly matches every caller that the other one matches.
fn covers(ours: &NetworkPeer, other: &NetworkPeer, namespace: &str) -> bool {
    let mut labels = ours.pod_selector.iter().flat_map(|it| &it.match_labels);
    ours.ip_block == other.ip_block
        && ours.namespace(namespace) == other.namespace(namespace)
        && labels.all(|(key, value)| other.pod_label(key) == Some(value))
}

/// One round of probes. An address is in none of the sets if it could not be probed.
#[derive(Debug, Default)]
pub struct ProbeOutcomes {
    pub agent_reached: BTreeSet<SocketAddr>,
    pub agent_blocked: BTreeSet<SocketAddr>,
    pub gateway_reached: BTreeSet<SocketAddr>,
}

impl ProbeOutcomes {
    /// A failed connection alone proves nothing, because the pod may be down.
    pub fn verdict(&self, targets: &[SocketAddr]) -> DirectAccessStatus {
        if let Some(target) = targets.iter().find(|it| self.agent_reached.contains(it)) {
            return DirectAccessStatus::open(format!(
                "the agent reached {target}, so the network does not enforce NetworkPolicies, or \
                 an exception includes the agent"
            ));
        }
        if !targets.iter().all(|it| self.agent_blocked.contains(it)) {
            return DirectAccessStatus::unknown("the agent could not probe its pods");
        }
        let Some(target) = targets.iter().find(|it| self.gateway_reached.contains(it)) else {
            return DirectAccessStatus::unknown("no gateway confirmed that it reaches the pods");
        };
        let reason = format!("a gateway reached {target} and the agent did not");
        DirectAccessStatus { state: DirectAccessState::Closed, reason }
    }
}
