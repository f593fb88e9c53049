//! The gateways of the own cluster, as other clusters shall dial them. Pure.
//!
//! A gateway that is gone stays for a while: one that restarts must not make every other cluster
//! forget and learn it again, and a dead one is noticed by its peers much sooner anyway.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Instant;

use crate::limits;
use rialto_types::id::InstanceId;
use serde::{Deserialize, Serialize};

/// What a gateway says of how other clusters reach it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Kept", into = "Kept")]
pub struct Stated {
    /// `None` where the platform decides by which address others reach it.
    pub address: Option<SocketAddr>,
    /// `None` if the address and port number are the same over TCP.
    pub tcp: Option<SocketAddr>,
}

/// As it is on disk: the address alone is what every release reads.
#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum Kept {
    Address(Option<SocketAddr>),
    Both { address: Option<SocketAddr>, tcp: Option<SocketAddr> },
}

impl From<Kept> for Stated {
    fn from(kept: Kept) -> Self {
        match kept {
            Kept::Address(address) => Self { address, tcp: None },
            Kept::Both { address, tcp } => Self { address, tcp },
        }
    }
}

impl From<Stated> for Kept {
    fn from(Stated { address, tcp }: Stated) -> Self {
        if tcp.is_some() { Self::Both { address, tcp } } else { Self::Address(address) }
    }
}

#[derive(Debug, Default)]
pub struct Gateways {
    known: BTreeMap<InstanceId, Known>,
}

#[derive(Debug)]
struct Known {
    stated: Stated,
    /// What each open subscription stated, oldest first. A gateway that reconnects has two for a
    /// moment.
    streams: Vec<Stated>,
    forget_at: Option<Instant>,
}

impl Gateways {
    /// Starts from those that an earlier agent saw.
    pub fn restore(kept: BTreeMap<InstanceId, Stated>, now: Instant) -> Self {
        let forget_at = Some(now + limits::GATEWAY_FORGOTTEN);
        let known = |(id, stated)| (id, Known { stated, streams: Vec::new(), forget_at });
        Self { known: kept.into_iter().map(known).collect() }
    }

    /// The gateways that a registry names when it is read first: they get time to subscribe, like
    /// those that an earlier agent saw, so that a new agent's first report does not withdraw them.
    pub fn handle_named(&mut self, ids: impl Iterator<Item = InstanceId>, now: Instant) {
        let forget_at = Some(now + limits::GATEWAY_FORGOTTEN);
        for id in ids.take(limits::GATEWAYS_PER_CLUSTER_MAX) {
            let stated = Stated::default();
            self.known.entry(id).or_insert(Known { stated, streams: Vec::new(), forget_at });
        }
    }

    /// A gateway subscribed; `false` if there are too many.
    pub fn handle_connected(&mut self, id: InstanceId, stated: Stated) -> bool {
        if !self.known.contains_key(&id) && self.known.len() >= limits::GATEWAYS_PER_CLUSTER_MAX {
            return false;
        }
        let entry = Known { stated, streams: Vec::new(), forget_at: None };
        let known = self.known.entry(id).or_insert(entry);
        known.stated = stated;
        known.streams.push(stated);
        known.forget_at = None;
        true
    }

    /// A subscription of a gateway ended.
    pub fn handle_gone(&mut self, id: &InstanceId, stated: Stated, now: Instant) {
        let Some(known) = self.known.get_mut(id) else { return };
        if let Some(at) = known.streams.iter().position(|open| *open == stated) {
            known.streams.remove(at);
        }
        match known.streams.last() {
            Some(newest) => known.stated = *newest,
            None => known.forget_at = Some(now + limits::GATEWAY_FORGOTTEN),
        }
    }

    /// The ids that gateways at different addresses share. Only the newest of them is announced.
    pub fn shared_ids(&self) -> impl Iterator<Item = &InstanceId> {
        let is_shared = |known: &Known| known.streams.iter().any(|open| *open != known.stated);
        self.known.iter().filter(move |(_, known)| is_shared(known)).map(|(id, _)| id)
    }

    pub fn poll_timeout(&self) -> Option<Instant> {
        self.known.values().filter_map(|known| known.forget_at).min()
    }

    pub fn handle_timeout(&mut self, now: Instant) {
        self.known.retain(|_, known| known.forget_at.is_none_or(|at| now < at));
    }

    pub fn stated(&self) -> BTreeMap<InstanceId, Stated> {
        self.known.iter().map(|(id, known)| (id.clone(), known.stated)).collect()
    }
}

#[cfg(test)]
mod tests;
