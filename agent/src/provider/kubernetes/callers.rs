//! Which pod an address is. Pure.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::net::IpAddr;
use std::sync::Arc;

use rialto_types::local::LocalCaller;

use crate::kubernetes::object::{ObjectKey, Pod};

/// An address is one pod that is not on its node's network and has not ended; one that two pods
/// claim is nobody's. Init containers call before their pod is said to run. A change costs as much
/// as the pods that it is of.
#[derive(Debug, Default)]
pub(super) struct CallerIndex {
    known: Arc<BTreeMap<IpAddr, LocalCaller>>,
    claims: HashMap<IpAddr, BTreeSet<ObjectKey>>,
}

impl CallerIndex {
    pub(super) fn known(&self) -> Arc<BTreeMap<IpAddr, LocalCaller>> {
        self.known.clone()
    }

    pub(super) fn replace(&mut self, pods: &HashMap<ObjectKey, Pod>) {
        *self = Self::default();
        for (key, pod) in pods {
            for address in addresses(pod) {
                self.claims.entry(address).or_default().insert(key.clone());
            }
        }
        let known = self.claims.keys().filter_map(|it| Some((*it, self.caller(*it, pods)?)));
        self.known = Arc::new(known.collect());
    }

    /// One pod is another one now, or came, or went; `pods` has all as they are now.
    pub(super) fn handle(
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

/// The addresses that a pod claims.
fn addresses(pod: &Pod) -> impl Iterator<Item = IpAddr> + '_ {
    let is_alive = matches!(&*pod.status.phase, "Running" | "Pending");
    let is_own = is_alive && !pod.spec.host_network;
    let is_caller = is_own && caller(pod).is_some();
    pod.status.addresses.iter().map(|address| address.ip).filter(move |_| is_caller)
}
