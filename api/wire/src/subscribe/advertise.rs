//! The address that a gateway advertises. The gateway resolves a host name itself, so that peers of
//! any release, and those without DNS, get an IP address.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::num::NonZeroU16;
use std::path::Path;
use std::str::FromStr;

use rialto_types::finding::{Finding, FindingLevel};
use rustls::pki_types::DnsName;
use serde::{Deserialize, Serialize};
use tokio::net::lookup_host;
use tokio::sync::watch;
use tokio::task::spawn_blocking;

use super::disk::DiskCache;
use crate::identity::DiskErrors;
use crate::ticks::tick;
use crate::{limits, reload};

/// `IP:PORT` or `HOST:PORT`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub enum AdvertisedAddress {
    Ip(SocketAddr),
    Name { host: String, port: NonZeroU16 },
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("`{0}` is not an address; write `IP:PORT` or `HOST:PORT`")]
pub struct InvalidAdvertisedAddress(String);

impl AdvertisedAddress {
    pub fn as_ip(&self) -> Option<SocketAddr> {
        match self {
            Self::Ip(address) => Some(*address),
            Self::Name { .. } => None,
        }
    }

    pub fn host_name(&self) -> Option<&str> {
        match self {
            Self::Ip(_) => None,
            Self::Name { host, .. } => Some(host),
        }
    }
}

impl FromStr for AdvertisedAddress {
    type Err = InvalidAdvertisedAddress;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let name = || {
            let (host, port) = text.rsplit_once(':')?;
            DnsName::try_from(host).ok()?;
            Some(Self::Name { host: host.to_ascii_lowercase(), port: port.parse().ok()? })
        };
        let parsed = text.parse().ok().map(Self::Ip).or_else(name);
        parsed.ok_or_else(|| InvalidAdvertisedAddress(text.into()))
    }
}

impl TryFrom<String> for AdvertisedAddress {
    type Error = InvalidAdvertisedAddress;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        text.parse()
    }
}

impl fmt::Display for AdvertisedAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ip(address) => address.fmt(f),
            Self::Name { host, port } => write!(f, "{host}:{port}"),
        }
    }
}

impl From<AdvertisedAddress> for String {
    fn from(address: AdvertisedAddress) -> Self {
        address.to_string()
    }
}

/// The last known address of each advertised name. It outlasts DNS failures and restarts.
#[derive(Debug)]
pub(super) struct AdvertisedNames {
    hosts: BTreeSet<String>,
    disk: DiskCache,
    pub(super) addresses: watch::Sender<BTreeMap<String, IpAddr>>,
    pub(super) findings: watch::Sender<Vec<Finding>>,
}

impl AdvertisedNames {
    pub(super) async fn resolve(addresses: [&Option<AdvertisedAddress>; 2], dir: &Path) -> Self {
        let hosts =
            addresses.into_iter().flatten().filter_map(|it| Some(it.host_name()?.into())).collect();
        let (addresses, findings) = Default::default();
        let names = Self { hosts, disk: DiskCache::new(dir, "advertised"), addresses, findings };
        if !names.hosts.is_empty() {
            let disk = names.disk.clone();
            let stored = spawn_blocking(move || disk.load()).await.unwrap_or_default();
            let stored = stored.iter().find_map(|it| serde_json::from_slice(it).ok());
            names.addresses.send_replace(stored.unwrap_or_default());
            names.refresh().await;
        }
        names
    }

    pub(super) fn get(&self, address: &Option<AdvertisedAddress>) -> Option<SocketAddr> {
        match address.as_ref()? {
            AdvertisedAddress::Ip(address) => Some(*address),
            AdvertisedAddress::Name { host, port } => {
                Some(SocketAddr::new(*self.addresses.borrow().get(host)?, port.get()))
            }
        }
    }

    /// Runs forever, unless there are no names.
    pub(super) async fn follow(&self, errors: &DiskErrors) {
        if self.hosts.is_empty() {
            return;
        }
        let mut saved = Vec::new();
        loop {
            reload::owned().await;
            let bytes = serde_json::to_vec(&*self.addresses.borrow()).expect("addresses are JSON");
            if bytes != saved {
                let (disk, copy) = (self.disk.clone(), bytes.clone());
                let stored = spawn_blocking(move || disk.store(&copy)).await.unwrap_or(Ok(()));
                errors.record("advertised address", &stored);
                saved = stored.map_or(saved, |()| bytes);
            }
            tick(limits::ADVERTISE_LOOKUP_INTERVAL).await;
            self.refresh().await;
        }
    }

    async fn refresh(&self) {
        let mut findings = Vec::new();
        for host in &self.hosts {
            let found =
                tokio::time::timeout(limits::ADVERTISE_LOOKUP_INTERVAL, lookup_host((&**host, 0)))
                    .await;
            let found = found.into_iter().flatten().flatten().map(|it| it.ip());
            let known = self.addresses.borrow().get(host).copied();
            match choose(known, found) {
                Some(address) if Some(address) == known => {}
                Some(address) => {
                    tracing::info!(host, %address, "the advertised name has a new address");
                    self.addresses.send_modify(|all| all.extend([(host.clone(), address)]));
                }
                None => findings.push(unresolved(host, known)),
            }
        }
        self.findings.send_replace(findings);
    }
}

/// Keeps the known address while the name has it, and otherwise prefers IPv4. `/etc/hosts` often
/// gives a machine's own name a loopback address.
fn choose(known: Option<IpAddr>, found: impl Iterator<Item = IpAddr>) -> Option<IpAddr> {
    let usable = found.filter(|it| !it.is_loopback() && !it.is_unspecified() && !it.is_multicast());
    usable.min_by_key(|it| (Some(*it) != known, *it))
}

fn unresolved(host: &str, known: Option<IpAddr>) -> Finding {
    let text = format!("`{host}` does not resolve to an address that other clusters can dial");
    let (level, text) = match known {
        Some(known) => (FindingLevel::Warning, format!("{text}; they keep dialling {known}")),
        None => (FindingLevel::Failed, text),
    };
    let fix = "check `tunnel.advertise` and `advertiseTcp`, and the machine's DNS and /etc/hosts";
    Finding::new("advertised address", level, text).with_fix(fix).truncated()
}

#[cfg(test)]
mod tests;
