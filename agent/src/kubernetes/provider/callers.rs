//! Maps pod addresses to caller identities. Pure.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::net::IpAddr;
use std::sync::Arc;

use rialto_types::local::LocalCaller;

use crate::kubernetes::object::{ObjectKey, Pod};

/// An index from address to caller, updated incrementally. It covers pods that have not finished
/// and do not use the host network. Pending pods count, because init containers make calls. An
/// address that two pods claim has no caller.
#[derive(Debug, Default)]
pub(super) struct CallerIndex {
    known: Arc<BTreeMap<IpAddr, LocalCaller>>,
    claims: HashMap<IpAddr, BTreeSet<ObjectKey>>,
}

impl CallerIndex {
    pub(super) fn callers(&self) -> Arc<BTreeMap<IpAddr, LocalCaller>> {
        self.known.clone()
    }

    pub(super) fn rebuild(&mut self, pods: &HashMap<ObjectKey, Pod>) {
        *self = Self::default();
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
        let mut claims = self.claims.get(&address)?.iter();
        let (Some(key), None) = (claims.next(), claims.next()) else { return None };
        caller(pods.get(key)?)
    }
}

fn caller(pod: &Pod) -> Option<LocalCaller> {
    let namespace = pod.metadata.namespace.parse().ok()?;
    Some(LocalCaller { namespace, account: pod.spec.service_account_name.parse().ok()? })
}

fn addresses(pod: &Pod) -> impl Iterator<Item = IpAddr> + '_ {
    let is_alive = matches!(&*pod.status.phase, "Running" | "Pending");
    let is_own = is_alive && !pod.spec.host_network;
    let is_caller = is_own && caller(pod).is_some();
    pod.status.addresses.iter().map(|address| address.ip).filter(move |_| is_caller)
}
