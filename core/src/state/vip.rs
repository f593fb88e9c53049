//! Allocates a cluster's virtual IPs: one per service and IP family, stable, and quarantined before
//! reuse. The same table type allocates gateway ports, one per service port.
//!
//! A binding is an offset into the cluster's IPv4 and IPv6 ranges, so both addresses are allocated
//! together. Offset 0 and the last one (network and broadcast) are never used. Allocation is
//! round-robin, so a released offset is reused as late as possible.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::ops::RangeInclusive;

use crate::limits;
use rialto_types::cluster::ClusterSpec;
use rialto_types::id::{ServiceName, Timestamp};
use rialto_types::map::Map;
use serde::{Deserialize, Serialize};

/// How many services a cluster's ranges have addresses for.
pub fn capacity(spec: &ClusterSpec) -> u64 {
    let host_bits4 = u32::from(32 - spec.vip_range.prefix_len());
    let host_bits6 = u32::from(128 - spec.vip_range6.prefix_len());
    (1u64 << host_bits4.min(host_bits6).min(63)) - 2
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[serde(bound(serialize = "K: Ord + Serialize", deserialize = "K: Ord + Deserialize<'de>"))]
pub(super) struct Allocator<K> {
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

impl Allocator<ServiceName> {
    /// The addresses of a service, IPv4 first.
    pub(super) fn addresses(&self, service: &ServiceName, spec: &ClusterSpec) -> Vec<IpAddr> {
        let Some(number) = self.number(service) else { return Vec::new() };
        let low = u32::try_from(number).expect("a number is below the IPv4 range's size");
        let v4 = Ipv4Addr::from_bits(spec.vip_range.network().to_bits() + low);
        let v6 = Ipv6Addr::from_bits(spec.vip_range6.network().to_bits() + u128::from(number));
        vec![v4.into(), v6.into()]
    }
}

impl Allocator<PortKey> {
    /// Maps each port of a service to the port on which gateways listen for it.
    pub(super) fn gateway_ports(&self, service: &ServiceName) -> BTreeMap<u16, u16> {
        let bound = self.ports(service).filter(|(_, it)| it.released_at.is_none());
        let port = |binding: &Binding| {
            let offset = u16::try_from(binding.number - 1).expect("a number is below the bound");
            limits::GATEWAY_PORT_FIRST + offset
        };
        bound.map(|(key, binding)| (key.port, port(binding))).collect()
    }

    /// Binds the `wanted` ports and releases the service's others. Returns whether anything
    /// changed.
    pub(super) fn reconcile_ports(
        &mut self,
        service: &ServiceName,
        wanted: &BTreeSet<u16>,
        now: Timestamp,
    ) -> bool {
        let bound = self.ports(service).map(|(key, _)| key.clone());
        let waiting = self.starved.range(PortKey::range(service)).cloned();
        let unwanted: BTreeSet<PortKey> =
            bound.chain(waiting).filter(|key| !wanted.contains(&key.port)).collect();
        let mut changed = false;
        for key in unwanted {
            changed |= self.release(&key, now);
        }
        for port in wanted {
            let key = PortKey { service: service.clone(), port: *port };
            changed |= self.allocate(&key, u64::from(limits::GATEWAY_PORTS_MAX), now);
        }
        changed
    }

    fn ports(&self, service: &ServiceName) -> impl Iterator<Item = (&PortKey, &Binding)> {
        let range = PortKey::range(service);
        self.bindings.starting_at(range.start()).take_while(move |(key, _)| range.contains(*key))
    }
}

/// A port of a service; as text `NAMESPACE/NAME:PORT`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub(super) struct PortKey {
    pub(super) service: ServiceName,
    pub(super) port: u16,
}

impl PortKey {
    fn range(service: &ServiceName) -> RangeInclusive<Self> {
        let key = |port| Self { service: service.clone(), port };
        key(0)..=key(u16::MAX)
    }
}

impl From<PortKey> for String {
    fn from(key: PortKey) -> String {
        format!("{}:{}", key.service, key.port)
    }
}

#[derive(Debug, thiserror::Error)]
#[error("`{0}` is not NAMESPACE/NAME:PORT")]
pub(super) struct InvalidPortKey(String);

impl TryFrom<String> for PortKey {
    type Error = InvalidPortKey;

    fn try_from(text: String) -> Result<Self, InvalidPortKey> {
        let parsed = text.rsplit_once(':').and_then(|(service, port)| {
            Some(Self { service: service.parse().ok()?, port: port.parse().ok()? })
        });
        parsed.ok_or(InvalidPortKey(text))
    }
}

impl<K: Ord + Clone> Allocator<K> {
    fn number(&self, key: &K) -> Option<u64> {
        let binding = self.bindings.get(key)?;
        binding.released_at.is_none().then_some(binding.number)
    }

    /// The keys whose bindings changed since `before`.
    pub(super) fn changed_keys<'a>(&'a self, before: &'a Self) -> impl Iterator<Item = &'a K> {
        self.bindings.diff_since(&before.bindings).into_iter().map(|binding| binding.key)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.bindings.is_empty()
    }

    pub(super) fn is_waiting(&self, key: &K) -> bool {
        self.starved.contains(key)
    }

    pub(super) fn waiting(&self) -> impl Iterator<Item = &K> {
        self.starved.iter()
    }

    /// Allocates a number if the key has none. Returns whether anything changed.
    pub(super) fn allocate(&mut self, key: &K, capacity: u64, now: Timestamp) -> bool {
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
    pub(super) fn release(&mut self, key: &K, now: Timestamp) -> bool {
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
    pub(super) fn skip_ahead(&mut self, capacity: u64, seed: u64) {
        let spread = seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) % (capacity / 4).max(1);
        self.last = (self.last + capacity / 2 + spread) % capacity.max(1);
    }

    /// Gives `key` the number that it had before a restore, if that is free. The number is
    /// quarantined if no cluster has reported the service again yet. Returns whether anything
    /// changed.
    pub(super) fn adopt(&mut self, key: &K, number: u64, capacity: u64, now: Timestamp) -> bool {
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
    pub(super) fn stop_waiting(&mut self, key: &K) -> bool {
        self.starved.remove(key)
    }

    pub(super) fn rebuild_indexes(&mut self) {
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
