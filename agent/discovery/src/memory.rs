//! Decides which instances of a source count, so that a restarted registry removes nothing. Pure.
//!
//! After a break, each known instance is *retained* until the registry lists it again or the grace
//! period ends. The agent's health check still keeps calls away from those that are really gone.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

use crate::adapter::{Continuity, Instance};
use crate::limits;

/// What is stored on disk.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct KnownInstances {
    /// Sorted, and so grouped by service.
    pub(super) instances: Vec<Instance>,
    /// By the service's name in the registry.
    pub(super) services: BTreeMap<String, FirstSeen>,
    /// By the service's name. It outlives the instances of a service in another namespace.
    #[serde(default)]
    pub(super) settled: BTreeMap<String, SettledMarks>,
    /// Whether a release that kept no `settled` stored this.
    #[serde(default = "is_from_older_release")]
    pub(super) is_unsettled: bool,
    /// Until the upgrade is finished, an instance that names another namespace stays in service.
    #[serde(default = "is_from_older_release")]
    pub(super) is_upgrading: bool,
}

fn is_from_older_release() -> bool {
    true
}

/// The value in use for each of Rialto's metadata keys; empty for the source's default.
pub(super) type SettledMarks = BTreeMap<String, String>;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct FirstSeen {
    /// Lower for a service that appeared earlier. It keeps its name in a collision.
    pub(super) order: u64,
    /// The lowest port of its first instances. Callers keep this port when instances move.
    pub(super) port: u16,
}

type InstanceKey = (String, String, u16);

#[derive(Debug)]
pub(super) struct SourceMemory {
    grace: Duration,
    known: KnownInstances,
    listed: Vec<Instance>,
    /// Each with the end of its grace period.
    retained: BTreeMap<InstanceKey, (Instance, Instant)>,
    /// A restarted Consul lists an instance as down until its first check has run.
    ignores_down: bool,
    has_listing: bool,
    failed_since: Option<Instant>,
}

impl SourceMemory {
    pub(super) fn new(stored: KnownInstances, grace: Duration) -> Self {
        Self {
            grace,
            known: stored,
            listed: Vec::new(),
            retained: BTreeMap::new(),
            ignores_down: false,
            has_listing: false,
            failed_since: None,
        }
    }

    pub(super) fn known(&self) -> &KnownInstances {
        &self.known
    }

    pub(super) fn known_mut(&mut self) -> &mut KnownInstances {
        &mut self.known
    }

    pub(super) fn retained_count(&self) -> usize {
        self.retained.len()
    }

    pub(super) fn handle_failure(&mut self, now: Instant) {
        self.failed_since.get_or_insert(now);
    }

    /// `listed` has no published entries.
    pub(super) fn handle_listing(
        &mut self,
        listed: Vec<Instance>,
        continuity: Continuity,
        now: Instant,
    ) {
        let has_restarted = match continuity {
            _ if self.failed_since.is_some() => true,
            _ if !self.has_listing => false,
            Continuity::Unbroken => false,
            Continuity::Unknown => self.loses_most(&listed),
            Continuity::Broken => true,
        };
        // At the agent's start, nothing says what happened to the registry meanwhile.
        if has_restarted || !self.has_listing {
            // An earlier grace period only pauses, or a flaky registry would never remove anything.
            let outage = self.failed_since.map(|since| now - since).unwrap_or_default();
            let retain = |instance: &Instance| {
                let earlier = self.retained.get(&key(instance)).map(|(_, until)| *until + outage);
                (key(instance), (instance.clone(), earlier.unwrap_or(now + self.grace)))
            };
            self.retained = self.known.instances.iter().map(retain).collect();
            self.ignores_down = has_restarted;
        }
        (self.has_listing, self.failed_since) = (true, None);
        self.listed = listed;
        if !self.retained.is_empty() {
            for instance in &self.listed {
                let key = key(instance);
                let was_down = self.retained.get(&key).is_some_and(|(known, _)| known.is_down);
                if !instance.is_down || was_down || !self.ignores_down {
                    self.retained.remove(&key);
                }
            }
        }
        self.handle_timeout(now);
    }

    /// Nothing expires while the registry cannot be read.
    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        self.retained
            .values()
            .map(|(_, until)| *until)
            .min()
            .filter(|_| self.failed_since.is_none())
    }

    pub(super) fn handle_timeout(&mut self, now: Instant) {
        if self.failed_since.is_none() {
            self.retained.retain(|_, (_, until)| *until > now);
        }
        let is_replaced =
            |it: &Instance| !self.retained.is_empty() && self.retained.contains_key(&key(it));
        let listed = self.listed.iter().filter(|instance| !is_replaced(instance));
        let retained = self.retained.values().map(|(instance, _)| instance);
        let mut instances: Vec<Instance> = listed.chain(retained).cloned().collect();
        instances.sort();
        let order = self.known.services.values().map(|seen| seen.order + 1).max().unwrap_or(0);
        let services = instances.chunk_by(|a, b| a.service == b.service).map(|all| {
            let port = all.iter().map(|it| it.port).filter(|port| *port > 0).min().unwrap_or(0);
            let seen = self.known.services.get(&all[0].service).filter(|seen| seen.port > 0);
            (all[0].service.clone(), seen.copied().unwrap_or(FirstSeen { order, port }))
        });
        self.known.services = services.collect();
        self.known.instances = instances;
    }

    fn loses_most(&self, next: &[Instance]) -> bool {
        let next: BTreeSet<InstanceKey> = next.iter().map(key).collect();
        let lost = self.listed.iter().filter(|instance| !next.contains(&key(instance))).count();
        lost >= limits::REGISTRY_MASS_LOSS_MIN && lost * 2 > self.listed.len()
    }
}

fn key(instance: &Instance) -> InstanceKey {
    (instance.service.clone(), instance.host.clone(), instance.port)
}

#[cfg(test)]
mod tests;
