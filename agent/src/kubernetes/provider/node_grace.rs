//! Keeps pods in service when Kubernetes wrongly considers their node lost. Pure.
//!
//! When Kubernetes misses a node's heartbeats, because the node is gone or its own control plane
//! stalled, it marks each pod there not ready, although the kubelet last reported ready containers.
//! If this happens to a pod on the agent's own node, Kubernetes is wrong, and may be wrong about
//! other nodes too. Nodes report back one by one and slices lag behind pods, so the grace period
//! outlasts the recovery of the agent's node.

use std::collections::{BTreeSet, HashMap};
use std::net::IpAddr;

use crate::limits;
use tokio::time::Instant;

use crate::kubernetes::object::{ObjectKey, Pod};

/// The period during which node status is distrusted.
#[derive(Debug, Default)]
pub(super) struct NodeGrace {
    until: Option<Instant>,
    /// Whether the pods must be scanned for a wrongly lost one.
    needs_scan: bool,
}

impl NodeGrace {
    /// Records that one pod changed, or with `None` that all did.
    pub(super) fn handle_pod(&mut self, pod: Option<&Pod>) {
        self.needs_scan |= pod.is_none_or(is_marked_lost);
    }

    /// Returns the addresses of pods with ready containers, during the grace period only. Excludes
    /// pods with readiness gates, which may be the reason that they are not ready, and host network
    /// pods, which share their address.
    pub(super) fn presumed_ready(
        &mut self,
        pods: &HashMap<ObjectKey, Pod>,
        own: &ObjectKey,
        now: Instant,
        is_stale: bool,
    ) -> BTreeSet<IpAddr> {
        // Extend the grace period while the watches are failing.
        if is_stale && self.until.is_some() {
            self.until = Some(now + limits::KUBERNETES_NODE_GRACE);
        }
        let is_over = self.until.is_some_and(|until| now >= until);
        if self.needs_scan || is_over {
            let node = pods.get(own).map(|own| &own.spec.node_name);
            let is_wrong = |pod: &Pod| Some(&pod.spec.node_name) == node && is_marked_lost(pod);
            match pods.values().any(is_wrong) {
                true => self.until = Some(now + limits::KUBERNETES_NODE_GRACE),
                false if is_over => self.until = None,
                false => {}
            }
            // The agent's own pod may be listed last.
            self.needs_scan = node.is_none();
        }
        if self.until.is_none() {
            return BTreeSet::new();
        }
        let ready = pods.values().filter(|pod| may_serve(pod) && !pod.spec.host_network);
        ready.flat_map(|pod| pod.status.addresses.iter().map(|address| address.ip)).collect()
    }

    /// The nodes that Kubernetes has lost; none while node status is distrusted. Their pods stay
    /// in the API for minutes or for ever, with addresses that other pods may get.
    pub(super) fn lost_nodes(&self, pods: &HashMap<ObjectKey, Pod>) -> BTreeSet<Box<str>> {
        let marked = pods.values().filter(|pod| self.until.is_none() && is_marked_lost(pod));
        let mut lost: BTreeSet<_> = marked.map(|pod| pod.spec.node_name.clone()).collect();
        if !lost.is_empty() {
            for pod in pods.values().filter(|pod| pod.status.conditions.is_ready) {
                lost.remove(&pod.spec.node_name);
            }
        }
        lost
    }

    /// When the grace period ends, if one is running.
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.until
    }
}

fn is_marked_lost(pod: &Pod) -> bool {
    may_serve(pod) && !pod.status.conditions.is_ready
}

fn may_serve(pod: &Pod) -> bool {
    pod.status.conditions.are_containers_ready && !pod.spec.has_readiness_gates
}

#[cfg(test)]
mod tests;
