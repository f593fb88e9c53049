//! Tracks this cluster's gateways and the addresses at which other clusters dial them. Pure.
//!
//! A disconnected gateway stays listed for a while. A restart must not make every other cluster
//! forget and relearn it, and peers detect a dead gateway much sooner anyway.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Instant;

use crate::discovery::publish::GatewayPresence;
use crate::limits;
use rialto_types::id::{Hostname, InstanceId, ZoneName};
use rialto_types::ordered::CollectTree as _;
use rialto_types::resource::cluster::GatewayAddress;
use serde::{Deserialize, Serialize};

/// The addresses that a gateway advertises to other clusters.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "StoredAddress", into = "StoredAddress")]
pub struct Advertised {
    /// `None` if the platform assigns the address.
    pub address: Option<SocketAddr>,
    /// `None` if the address and port number are the same over TCP.
    pub tcp: Option<SocketAddr>,
    /// The name that the TCP address was resolved from.
    pub tcp_host: Option<Hostname>,
    /// Unset once it disconnects, because the other gateways must then serve its zone.
    pub zone: Option<ZoneName>,
}

/// The on-disk form. Every release can read the plain address.
#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum StoredAddress {
    Address(Option<SocketAddr>),
    Both {
        address: Option<SocketAddr>,
        tcp: Option<SocketAddr>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        host: Option<Hostname>,
    },
}

impl From<StoredAddress> for Advertised {
    fn from(stored: StoredAddress) -> Self {
        match stored {
            StoredAddress::Address(address) => Self { address, ..Self::default() },
            StoredAddress::Both { address, tcp, host } => {
                Self { address, tcp, tcp_host: host, zone: None }
            }
        }
    }
}

impl From<Advertised> for StoredAddress {
    fn from(Advertised { address, tcp, tcp_host: host, .. }: Advertised) -> Self {
        if tcp.is_some() || host.is_some() {
            Self::Both { address, tcp, host }
        } else {
            Self::Address(address)
        }
    }
}

#[derive(Debug, Default)]
pub struct GatewayTracker {
    known: BTreeMap<InstanceId, TrackedGateway>,
}

#[derive(Debug, Default)]
struct TrackedGateway {
    advertised: Advertised,
    /// What each open subscription advertised, oldest first. A reconnecting gateway briefly has
    /// two.
    streams: Vec<Advertised>,
    forget_at: Option<Instant>,
}

impl GatewayTracker {
    /// Starts with the gateways that an earlier agent saw.
    pub fn restore(stored: BTreeMap<InstanceId, Advertised>, now: Instant) -> Self {
        let forget_at = Some(now + limits::GATEWAY_RETENTION);
        let known =
            |(id, advertised)| (id, TrackedGateway { advertised, streams: Vec::new(), forget_at });
        Self { known: stored.into_iter().map(known).collect() }
    }

    /// Adds the gateways from the first registry read. Like restored ones, they get time to
    /// subscribe, so that a new agent's first report does not withdraw them.
    pub fn handle_discovered(&mut self, ids: impl Iterator<Item = InstanceId>, now: Instant) {
        let forget_at = Some(now + limits::GATEWAY_RETENTION);
        for id in ids.take(limits::GATEWAYS_PER_CLUSTER_MAX) {
            self.known.entry(id).or_insert(TrackedGateway { forget_at, ..Default::default() });
        }
    }

    /// A gateway subscribed; `false` if there are too many.
    pub fn handle_connected(&mut self, id: InstanceId, advertised: Advertised) -> bool {
        if !self.known.contains_key(&id) && self.known.len() >= limits::GATEWAYS_PER_CLUSTER_MAX {
            return false;
        }
        let known = self.known.entry(id).or_default();
        known.advertised = advertised.clone();
        known.streams.push(advertised);
        known.forget_at = None;
        self.forget_renamed();
        true
    }

    /// Forgets the disconnected gateways whose address a connected one has. The control plane would
    /// refuse the whole report.
    fn forget_renamed(&mut self) {
        let open = self.known.values().flat_map(|known| &known.streams);
        let taken: Vec<SocketAddr> =
            open.filter_map(|it| it.address).filter(|it| !it.ip().is_unspecified()).collect();
        self.known.retain(|_, known| {
            !known.streams.is_empty()
                || known.advertised.address.is_none_or(|it| !taken.contains(&it))
        });
    }

    pub fn handle_disconnected(&mut self, id: &InstanceId, advertised: Advertised, now: Instant) {
        let Some(known) = self.known.get_mut(id) else { return };
        if let Some(at) = known.streams.iter().position(|open| *open == advertised) {
            known.streams.remove(at);
        }
        match known.streams.last() {
            Some(newest) => known.advertised = newest.clone(),
            None => {
                known.advertised.zone = None;
                known.forget_at = Some(now + limits::GATEWAY_RETENTION);
            }
        }
        self.forget_renamed();
    }

    /// The ids that gateways at different addresses share. Only the newest of them is announced.
    pub fn duplicate_ids(&self) -> impl Iterator<Item = &InstanceId> {
        let is_shared =
            |known: &TrackedGateway| known.streams.iter().any(|open| *open != known.advertised);
        self.known.iter().filter(move |(_, known)| is_shared(known)).map(|(id, _)| id)
    }

    pub fn poll_timeout(&self) -> Option<Instant> {
        self.known.values().filter_map(|known| known.forget_at).min()
    }

    pub fn handle_timeout(&mut self, now: Instant) {
        self.known.retain(|_, known| known.forget_at.is_none_or(|at| now < at));
    }

    pub fn presence(&self) -> GatewayPresence {
        self.known.iter().map(|(id, known)| (id.clone(), !known.streams.is_empty())).collect()
    }

    pub fn advertised(&self) -> BTreeMap<InstanceId, Advertised> {
        self.known.iter().map(|(id, known)| (id.clone(), known.advertised.clone())).collect_tree()
    }
}

/// Adds the gateways of other machines. The control plane refuses a repeated id or address.
pub(crate) fn merge_gateways(
    mut all: Vec<GatewayAddress>,
    others: &[GatewayAddress],
) -> Vec<GatewayAddress> {
    for other in others {
        if all.len() < limits::GATEWAYS_PER_CLUSTER_MAX && !all.iter().any(|it| collide(it, other))
        {
            all.push(other.clone());
        }
    }
    all.sort();
    all
}

pub(crate) fn collide(one: &GatewayAddress, other: &GatewayAddress) -> bool {
    one.id == other.id || (one.address == other.address && !one.is_outbound_only())
}

#[cfg(test)]
mod tests;
