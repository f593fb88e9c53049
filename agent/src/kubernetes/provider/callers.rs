//! Maps pod addresses to caller identities. Pure.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::net::IpAddr;
use std::sync::Arc;

use rialto_types::local::{LocalCaller, UnidentifiedCallers};

use crate::kubernetes::object::{ObjectKey, Pod};
use crate::limits;

/// An index from address to caller, updated incrementally. It covers pods that have not finished
/// and do not use the host network. Pending pods count, because init containers make calls. An
/// address that two pods claim has no caller.
#[derive(Debug, Default)]
pub(super) struct CallerIndex {
    known: Arc<BTreeMap<IpAddr, LocalCaller>>,
    claims: HashMap<IpAddr, BTreeSet<ObjectKey>>,
    /// The claims of their pods do not count.
    lost_nodes: BTreeSet<Box<str>>,
}

impl CallerIndex {
    pub(super) fn callers(&self) -> Arc<BTreeMap<IpAddr, LocalCaller>> {
        self.known.clone()
    }

    pub(super) fn unidentified(&self, pods: &HashMap<ObjectKey, Pod>) -> UnidentifiedCallers {
        let has_disputes = self.claims.len() > self.known.len();
        let (mut pending, mut nodes) = (BTreeSet::new(), BTreeSet::new());
        for pod in pods.values().filter(|pod| !pod.spec.node_name.is_empty()) {
            let mut own = pod.status.addresses.iter().map(|address| address.ip);
            if pod.spec.host_network {
                nodes.extend(own);
                continue;
            }
            let is_unconfirmed = pod.status.addresses.is_empty()
                || pod.status.conditions.lacks_sandbox
                || (has_disputes && own.any(|it| !self.known.contains_key(&it)));
            if is_unconfirmed && is_alive(pod) && !pod.metadata.is_terminating {
                pending.extend(caller(pod));
            }
        }
        let pending = pending.into_iter().take(limits::PENDING_CALLERS_MAX).collect();
        UnidentifiedCallers { pending: Arc::new(pending), nodes: Arc::new(nodes) }
    }

    pub(super) fn handle_lost_nodes(
        &mut self,
        nodes: BTreeSet<Box<str>>,
        pods: &HashMap<ObjectKey, Pod>,
    ) {
        if nodes != self.lost_nodes {
            self.lost_nodes = nodes;
            self.rebuild(pods);
        }
    }

    pub(super) fn rebuild(&mut self, pods: &HashMap<ObjectKey, Pod>) {
        self.claims.clear();
        for (key, pod) in pods {
            for address in addresses(pod) {
                self.claims.entry(address).or_default().insert(key.clone());
            }
        }
        let known = self.claims.keys().filter_map(|it| Some((*it, self.caller(*it, pods)?)));
        self.known = Arc::new(known.collect());
    }

    /// Handles an added, changed or deleted pod. `pods` already reflects the change.
    pub(super) fn handle_pod(
        &mut self,
        key: &ObjectKey,
        before: Option<&Pod>,
        pods: &HashMap<ObjectKey, Pod>,
    ) {
        let previous: BTreeSet<IpAddr> = before.into_iter().flat_map(addresses).collect();
        let claimed: BTreeSet<IpAddr> = pods.get(key).into_iter().flat_map(addresses).collect();
        for address in &previous {
            if let Some(claims) = self.claims.get_mut(address) {
                claims.remove(key);
                if claims.is_empty() {
                    self.claims.remove(address);
                }
            }
        }
        for address in &claimed {
            self.claims.entry(*address).or_default().insert(key.clone());
        }
        for address in previous.union(&claimed) {
            let caller = self.caller(*address, pods);
            if self.known.get(address) == caller.as_ref() {
                continue;
            }
            let known = Arc::make_mut(&mut self.known);
            match caller {
                Some(caller) => known.insert(*address, caller),
                None => known.remove(address),
            };
        }
    }

    fn caller(&self, address: IpAddr, pods: &HashMap<ObjectKey, Pod>) -> Option<LocalCaller> {
        let claims = self.claims.get(&address)?.iter().filter_map(|key| pods.get(key));
        let mut claims = claims.filter(|pod| !self.lost_nodes.contains(&pod.spec.node_name));
        let (Some(pod), None) = (claims.next(), claims.next()) else { return None };
        caller(pod)
    }
}

fn is_alive(pod: &Pod) -> bool {
    matches!(&*pod.status.phase, "Running" | "Pending")
}

fn caller(pod: &Pod) -> Option<LocalCaller> {
    let namespace = pod.metadata.namespace.parse().ok()?;
    Some(LocalCaller { namespace, account: pod.spec.service_account_name.parse().ok()? })
}

fn addresses(pod: &Pod) -> impl Iterator<Item = IpAddr> + '_ {
    let is_own = is_alive(pod) && !pod.spec.host_network && !pod.status.conditions.lacks_sandbox;
    let is_caller = is_own && caller(pod).is_some();
    pod.status.addresses.iter().map(|address| address.ip).filter(move |_| is_caller)
}
