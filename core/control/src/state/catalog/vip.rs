//! Allocates a cluster's virtual IPs: one per service or named endpoint and IP family, stable, and
//! quarantined before reuse. The same table type allocates gateway ports, one per port of either.
//!
//! A binding is an offset into the cluster's IPv4 and IPv6 ranges, so both addresses are allocated
//! together. Offset 0 and the last one (network and broadcast) are never used. Allocation is
//! round-robin, so a released offset is reused as late as possible.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use rialto_types::id::{ClusterName, ServiceName, Timestamp, VipKey};
use rialto_types::map::Map;
use rialto_types::ordered::CollectTree as _;
use rialto_types::resource::cluster::ClusterSpec;
use serde::{Deserialize, Serialize};

use crate::limits;

/// How many services a cluster's ranges have addresses for.
pub fn capacity(spec: &ClusterSpec) -> u64 {
    let host_bits4 = u32::from(32 - spec.vip_range.prefix_len());
    let host_bits6 = u32::from(128 - spec.vip_range6.prefix_len());
    (1u64 << host_bits4.min(host_bits6).min(63)) - 2
}

/// The addresses that a number stands for, IPv4 first.
pub(crate) fn addresses(number: u64, spec: &ClusterSpec) -> Vec<IpAddr> {
    let low = u32::try_from(number).expect("a number is below the IPv4 range's size");
    let v4 = Ipv4Addr::from_bits(spec.vip_range.network().to_bits() + low);
    let v6 = Ipv6Addr::from_bits(spec.vip_range6.network().to_bits() + u128::from(number));
    vec![v4.into(), v6.into()]
}

pub(crate) fn exhausted_message(cluster: &ClusterName) -> String {
    format!(
        "cluster {cluster} has no free virtual IP: remove services, or join the cluster again \
         with a larger `spec.vipRange`"
    )
}

pub(crate) fn ports_exhausted_message(cluster: &ClusterName) -> String {
    format!(
        "cluster {cluster} cannot call all its ports, because all {} gateway ports there are \
         taken: export fewer services or ports",
        limits::GATEWAY_PORTS_MAX
    )
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[serde(bound(
    serialize = "K: Ord + Serialize",
    deserialize = "K: Ord + Clone + Deserialize<'de>"
))]
pub(crate) struct Allocator<K> {
    /// The last number allocated. The search for a free one starts after it.
    last: u64,
    bindings: Map<K, Binding>,
    /// Keys that are waiting because no number was free.
    starved: BTreeSet<K>,
    /// Derived: the numbers of all bindings.
    #[serde(skip)]
    used: Map<u64, ()>,
    /// Derived: the quarantined bindings, in order of release.
    #[serde(skip)]
    resting: Map<(Timestamp, K), ()>,
}

impl<K> Default for Allocator<K> {
    fn default() -> Self {
        Self {
            last: 0,
            bindings: Map::default(),
            starved: BTreeSet::new(),
            used: Map::default(),
            resting: Map::default(),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct Binding {
    number: u64,
    /// When the last cluster removed the service. The address is quarantined from then on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    released_at: Option<Timestamp>,
}

impl Allocator<VipKey> {
    /// Whether the service or one of its endpoints is bound, quarantined or waiting.
    pub(crate) fn has_service(&self, service: &ServiceName) -> bool {
        let first = VipKey::service(service);
        let bound = self.bindings.starting_at(&first).next().map(|(key, _)| key);
        let waiting = self.starved.range(&first..).next();
        bound.into_iter().chain(waiting).any(|key| key.service == *service)
    }

    /// Binds the `wanted` endpoints and releases the service's others. Returns whether anything
    /// changed.
    pub(crate) fn reconcile_endpoints(
        &mut self,
        service: &ServiceName,
        wanted: &BTreeSet<VipKey>,
        capacity: u64,
        now: Timestamp,
    ) -> bool {
        let keys = self.keys_from(&VipKey::service(service), |key| key.service == *service);
        let held = keys.into_iter().filter(|key| key.endpoint.is_some());
        self.replace(held, wanted, capacity, now)
    }
}

impl Allocator<PortKey> {
    /// Maps each port of a service or an endpoint to the port on which gateways listen for it.
    pub(crate) fn gateway_ports(&self, owner: &VipKey) -> BTreeMap<u16, u16> {
        let first = PortKey { owner: owner.clone(), port: 0 };
        let ports = self.bindings.starting_at(&first).take_while(|(key, _)| key.owner == *owner);
        let bound = ports.filter(|(_, it)| it.released_at.is_none());
        let port = |binding: &Binding| {
            let offset = u16::try_from(binding.number - 1).expect("a number is below the bound");
            limits::GATEWAY_PORT_FIRST + offset
        };
        bound.map(|(key, binding)| (key.port, port(binding))).collect_tree()
    }

    /// Whether a port of the service, or of one of its endpoints, waits for a gateway port.
    pub(crate) fn lacks_port(&self, service: &ServiceName) -> bool {
        let first = PortKey { owner: VipKey::service(service), port: 0 };
        self.starved.range(first..).next().is_some_and(|key| key.owner.service == *service)
    }

    /// Binds the `ports` of each of the `owners`, and releases the service's others. Returns
    /// whether anything changed.
    pub(crate) fn reconcile_ports(
        &mut self,
        service: &ServiceName,
        owners: &BTreeSet<VipKey>,
        ports: &BTreeSet<u16>,
        now: Timestamp,
    ) -> bool {
        let wanted = owners.iter().flat_map(|owner| {
            ports.iter().map(|port| PortKey { owner: owner.clone(), port: *port })
        });
        let first = PortKey { owner: VipKey::service(service), port: 0 };
        let held = self.keys_from(&first, |key| key.owner.service == *service);
        self.replace(held, &wanted.collect(), u64::from(limits::GATEWAY_PORTS_MAX), now)
    }
}

/// A port of a service or an endpoint; as text `NAMESPACE/NAME[/HOST.CLUSTER]:PORT`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub(crate) struct PortKey {
    pub(crate) owner: VipKey,
    pub(crate) port: u16,
}

impl From<PortKey> for String {
    fn from(key: PortKey) -> String {
        format!("{}:{}", key.owner, key.port)
    }
}

#[derive(Debug, thiserror::Error)]
#[error("`{0}` is not NAMESPACE/NAME:PORT")]
pub(crate) struct InvalidPortKey(String);

impl TryFrom<String> for PortKey {
    type Error = InvalidPortKey;

    fn try_from(text: String) -> Result<Self, InvalidPortKey> {
        let parsed = text.rsplit_once(':').and_then(|(owner, port)| {
            Some(Self { owner: owner.parse().ok()?, port: port.parse().ok()? })
        });
        parsed.ok_or(InvalidPortKey(text))
    }
}

impl<K: Ord + Clone> Allocator<K> {
    pub(crate) fn number(&self, key: &K) -> Option<u64> {
        let binding = self.bindings.get(key)?;
        binding.released_at.is_none().then_some(binding.number)
    }

    /// The bound and the waiting keys from `first` on, for as long as they match.
    fn keys_from(&self, first: &K, matches: impl Fn(&K) -> bool) -> BTreeSet<K> {
        let bound = self.bindings.starting_at(first).map(|(key, _)| key);
        let waiting = self.starved.range(first..).take_while(|key| matches(key));
        bound.take_while(|key| matches(key)).chain(waiting).cloned().collect()
    }

    /// Releases the `held` keys that are not wanted, and binds the wanted ones.
    fn replace(
        &mut self,
        held: impl IntoIterator<Item = K>,
        wanted: &BTreeSet<K>,
        capacity: u64,
        now: Timestamp,
    ) -> bool {
        let mut changed = false;
        for key in held.into_iter().filter(|key| !wanted.contains(key)) {
            changed |= self.release(&key, now);
        }
        for key in wanted {
            changed |= self.allocate(key, capacity, now);
        }
        changed
    }

    /// The keys whose bindings changed since `before`.
    pub(crate) fn changed_keys<'a>(&'a self, before: &'a Self) -> impl Iterator<Item = &'a K> {
        self.bindings.diff_since(&before.bindings).into_iter().map(|binding| binding.key)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.bindings.is_empty()
    }

    pub(crate) fn is_waiting(&self, key: &K) -> bool {
        self.starved.contains(key)
    }

    pub(crate) fn waiting(&self) -> impl Iterator<Item = &K> {
        self.starved.iter()
    }

    /// Allocates a number if the key has none. Returns whether anything changed.
    pub(crate) fn allocate(&mut self, key: &K, capacity: u64, now: Timestamp) -> bool {
        if let Some(binding) = self.bindings.get_mut(key) {
            let Some(since) = binding.released_at.take() else { return false };
            self.resting.remove(&(since, key.clone()));
            return true;
        }
        self.expire_quarantine(now);
        let Some(number) = self.free_number(capacity) else {
            return self.starved.insert(key.clone());
        };
        self.starved.remove(key);
        self.last = number;
        assert!(self.used.insert(number, ()).is_none(), "a number is given once");
        self.bindings.insert(key.clone(), Binding { number, released_at: None });
        true
    }

    /// Releases the key's number into quarantine. Returns whether anything changed.
    pub(crate) fn release(&mut self, key: &K, now: Timestamp) -> bool {
        let was_waiting = self.starved.remove(key);
        let Some(binding) = self.bindings.get_mut(key) else { return was_waiting };
        if binding.released_at.is_some() {
            return was_waiting;
        }
        binding.released_at = Some(now);
        self.resting.insert((now, key.clone()), ());
        true
    }

    /// Moves the allocation cursor far ahead, because the next numbers may belong to services that
    /// a restored state does not know. `seed` makes two restores differ.
    pub(crate) fn skip_ahead(&mut self, capacity: u64, seed: u64) {
        let spread = seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) % (capacity / 4).max(1);
        self.last = (self.last + capacity / 2 + spread) % capacity.max(1);
    }

    /// Gives `key` the number that it had before a restore, if that is free. The number is
    /// quarantined if no cluster has reported the service again yet. Returns whether anything
    /// changed.
    pub(crate) fn adopt(&mut self, key: &K, number: u64, capacity: u64, now: Timestamp) -> bool {
        if !(1..=capacity).contains(&number) || self.used.contains_key(&number) {
            return false;
        }
        self.used.insert(number, ());
        match self.bindings.get_mut(key) {
            Some(binding) => {
                self.used.remove(&std::mem::replace(&mut binding.number, number));
            }
            None => {
                self.bindings.insert(key.clone(), Binding { number, released_at: Some(now) });
                self.resting.insert((now, key.clone()), ());
            }
        }
        true
    }

    /// Stops waiting for a number. An existing binding is kept.
    pub(crate) fn stop_waiting(&mut self, key: &K) -> bool {
        self.starved.remove(key)
    }

    pub(crate) fn rebuild_indexes(&mut self) {
        self.used = self.bindings.values().map(|binding| (binding.number, ())).collect();
        let quarantined = self
            .bindings
            .iter()
            .filter_map(|(key, binding)| Some(((binding.released_at?, key.clone()), ())));
        self.resting = quarantined.collect();
    }

    fn expire_quarantine(&mut self, now: Timestamp) {
        loop {
            let first = self.resting.keys().next().cloned();
            let ended = first.filter(|(since, _)| since.plus(limits::VIP_QUARANTINE) <= now);
            let Some(rest) = ended else { return };
            self.resting.remove(&rest);
            let binding = self.bindings.remove(&rest.1).expect("what rests is bound");
            let (_, binding) = &*binding;
            self.used.remove(&binding.number);
        }
    }

    fn free_number(&self, capacity: u64) -> Option<u64> {
        if self.used.len() as u64 >= capacity {
            return None;
        }
        let after_last = (self.last + 1)..=capacity;
        let from_start = 1..=self.last.min(capacity);
        after_last.chain(from_start).find(|number| !self.used.contains_key(number))
    }
}

#[cfg(test)]
mod tests;
