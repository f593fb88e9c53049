//! A fleet's provider: merges its sources again whenever one of them changes.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use rialto_types::finding::{Finding, FindingLevel};
use tokio::sync::watch;

use crate::address_owners::AddressOwners;
use crate::events::{send_if_changed, sleep_until};
use crate::limits;
use crate::merge::merge;
use crate::provider::static_file::StaticFile;
use crate::provider::{Lookup, Provider, Registry, RegistryEvent};
use crate::state::DiscoveryState;

pub struct FleetProvider {
    file: StaticFile,
    /// The last valid file, with the errors of a later invalid one.
    from_file: Option<Registry>,
    state: watch::Sender<DiscoveryState>,
    changes: watch::Receiver<DiscoveryState>,
    lookups: watch::Sender<BTreeSet<Lookup>>,
    findings: watch::Sender<Vec<Finding>>,
    last: Option<Registry>,
    /// Until when the next registry waits for sources and names that have no result yet.
    wait_until: Option<Instant>,
    /// Whether that time has passed while some still have none.
    is_overdue: bool,
}

impl FleetProvider {
    pub fn new(
        file: StaticFile,
        state: watch::Sender<DiscoveryState>,
        lookups: watch::Sender<BTreeSet<Lookup>>,
        findings: watch::Sender<Vec<Finding>>,
    ) -> Self {
        let (from_file, last, wait_until, is_overdue) = Default::default();
        let changes = state.subscribe();
        Self { file, from_file, state, changes, lookups, findings, last, wait_until, is_overdue }
    }

    /// Returns the merged registry if it is new and need not wait.
    fn refresh(&mut self) -> Option<Registry> {
        let DiscoveryState { sources, names, .. } = self.changes.borrow_and_update().clone();
        let services = sources.iter().flat_map(|source| source.services.as_deref()).flatten();
        let merged = merge(self.from_file.as_ref()?, services, &names);
        let is_complete = sources.iter().all(|source| source.services.is_some())
            && merged.lookups.iter().all(|lookup| names.contains_key(lookup));
        send_if_changed(&self.lookups, merged.lookups);
        let findings = sources.iter().flat_map(|it| it.findings.iter().chain(&it.publishing));
        send_if_changed(&self.findings, findings.cloned().chain(merged.findings).collect());
        if !is_complete && !self.is_overdue {
            let (now, patience) = (Instant::now(), self.patience());
            if now < *self.wait_until.get_or_insert(now + patience) {
                return None;
            }
        }
        (self.wait_until, self.is_overdue) = (None, !is_complete);
        let mut registry = merged.registry;
        let statuses = sources.iter().filter_map(|source| source.findings.first());
        let stale = statuses.filter(|status| status.level != FindingLevel::Good);
        registry.stale_sources = stale.map(|status| status.about.clone()).collect();
        // Later steps skip a service that they know by its pointer.
        for (name, service) in &mut registry.services {
            let previous = self.last.as_ref().and_then(|last| last.services.get(name));
            if let Some(previous) = previous.filter(|previous| *previous == service) {
                *service = previous.clone();
            }
        }
        let registry = Some(registry);
        (self.last != registry).then(|| {
            self.last.clone_from(&registry);
            registry
        })?
    }

    fn patience(&self) -> Duration {
        if self.last.is_some() { limits::DISCOVERY_NAME_WAIT } else { limits::DISCOVERY_START_WAIT }
    }
}

impl Provider for FleetProvider {
    async fn next(&mut self) -> RegistryEvent {
        loop {
            tokio::select! {
                event = self.file.next() => match (event, &mut self.from_file) {
                    (RegistryEvent::Replaced(registry), _) => {
                        self.state.send_modify(|state| {
                            state.allows_loopback = Some(registry.allows_loopback);
                            state.address_owners = Arc::new(AddressOwners::of(&registry));
                        });
                        self.from_file = Some(registry);
                    }
                    (RegistryEvent::Failed(errors), known) => {
                        for registry in known.iter_mut().chain(&mut self.last) {
                            registry.errors.clone_from(&errors);
                        }
                        return RegistryEvent::Failed(errors);
                    }
                },
                Ok(()) = self.changes.changed() => {}
                () = sleep_until(self.wait_until) => {}
            }
            if let Some(registry) = self.refresh() {
                return RegistryEvent::Replaced(registry);
            }
        }
    }
}
