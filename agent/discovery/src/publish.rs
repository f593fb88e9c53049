//! The task that writes other clusters' services into one registry.
//!
//! It changes nothing until it has a snapshot, a listing and a gateway. The agents of all machines
//! of a fleet write the same records, so any of them keeps those alive (decision 0148).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Instant;

use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use rialto_types::finding::{Finding, FindingLevel};
use rialto_types::id::{InstanceId, ResourceName};
use rialto_types::snapshot::Snapshot;
use rialto_wire::subscribe::{Backoff, SubscriptionStatus};
use tokio::sync::watch;

use crate::adapter::{Record, RegistryPublisher};
use crate::events::{services_changed, sleep_until};
use crate::limits;
use crate::metrics::DiscoveryMetrics;
use crate::state::{DiscoveryState, LocalInstances, summarize};

mod plan;

pub use plan::PublishRules;

/// The gateways that subscribe to this agent, and whether each is connected.
pub type GatewayPresence = BTreeMap<InstanceId, bool>;

pub struct Publisher {
    pub source: ResourceName,
    /// The source's position in `state`.
    pub index: usize,
    pub rules: PublishRules,
    pub registry: Box<dyn RegistryPublisher>,
    pub snapshot: watch::Receiver<Option<Arc<Snapshot>>>,
    pub subscription: watch::Receiver<SubscriptionStatus>,
    pub gateways: watch::Receiver<GatewayPresence>,
    pub local: watch::Receiver<Option<LocalInstances>>,
    pub state: watch::Sender<DiscoveryState>,
    pub metrics: DiscoveryMetrics,
}

#[derive(Default)]
struct SyncState {
    /// What the last successful sync wanted.
    wanted: BTreeMap<String, Record>,
    /// What the registry is believed to have. Its leases are renewed even while it cannot be read.
    held: Vec<Record>,
}

fn has_gateway(gateways: &GatewayPresence) -> bool {
    gateways.values().any(|is_connected| *is_connected)
}

impl Publisher {
    /// Runs until an input's sender is dropped.
    pub async fn run(mut self) {
        let mut gateways = self.gateways.clone();
        loop {
            tokio::select! {
                found = gateways.wait_for(has_gateway) => if found.is_err() { return },
                () = self.stand_down() => {}
            }
            tokio::select! {
                _ = gateways.wait_for(|it| !has_gateway(it)) => {}
                () = self.publish() => return,
            }
        }
    }

    /// Renews nothing, and deletes the entries unless another machine has a gateway. It does that
    /// only once, so that it cannot fight with a machine that it does not know of. Never returns.
    async fn stand_down(&self) {
        loop {
            tokio::time::sleep(limits::PUBLISH_GATEWAY_GRACE).await;
            self.metrics.published.set(&self.source, 0);
            let text = "no gateway is connected to this agent, so it publishes nothing";
            self.set_finding(
                FindingLevel::Warning,
                text.into(),
                Some("start the machine's gateway"),
            );
            if self.may_others_serve() {
                continue;
            }
            match self.sync(&BTreeMap::new(), None, &mut SyncState::default()).await {
                Ok(_) => return std::future::pending().await,
                Err(error) => self.report(Err(error), 0, &[]),
            }
        }
    }

    fn may_others_serve(&self) -> bool {
        let Some(snapshot) = self.snapshot.borrow().clone() else { return true };
        let cluster = snapshot.clusters.get(&self.rules.cluster);
        let own = self.gateways.borrow();
        cluster.is_some_and(|it| it.gateways.iter().any(|gateway| !own.contains_key(&gateway.id)))
    }

    async fn publish(&mut self) {
        let is_confirmed = |it: &SubscriptionStatus| it.connected && !it.from_disk;
        let (mut backoff, mut synced) = (Backoff::default(), SyncState::default());
        let mut renew_at = Instant::now();
        loop {
            let is_current = is_confirmed(&self.subscription.borrow());
            let snapshot = self.snapshot.borrow_and_update().clone();
            let local = self.local.borrow_and_update().clone();
            let mut next = None;
            if let Some((snapshot, local)) = snapshot.as_deref().zip(local) {
                let (wanted, problems) = self.render(snapshot, &local);
                let known = (!is_current).then(|| self.render(snapshot, &Default::default()).0);
                if synced.held.is_empty() {
                    // Entries from before a restart may be about to expire.
                    renew_at = Instant::now();
                }
                let is_unchanged = wanted == synced.wanted;
                let outcome = self.sync(&wanted, known.as_ref(), &mut synced).await;
                let is_repair = matches!(outcome, Ok(1..)) && is_unchanged;
                let (outcome, entries) =
                    (outcome.and(self.renew(&synced, &mut renew_at).await), wanted.len());
                if outcome.is_ok() {
                    backoff.reset();
                    self.metrics.published.set(&self.source, entries);
                    synced.wanted = wanted;
                } else {
                    next = Some(Instant::now() + backoff.next(rand::random()));
                }
                self.report(outcome, entries, &problems);
                if is_repair {
                    tokio::time::sleep(limits::PUBLISH_REPAIR_PAUSE).await;
                }
            } else {
                // The source's own finding says what is wrong with the registry.
                if self.renew(&synced, &mut renew_at).await.is_err() {
                    next = Some(Instant::now() + backoff.next(rand::random()));
                }
                let index = self.index;
                self.state.send_if_modified(|it| it.sources[index].publishing.take().is_some());
            }
            let renewal = Some(renew_at).filter(|at| next.is_none() || *at > Instant::now());
            let next = next.into_iter().chain(renewal).min();
            let used = snapshot.as_deref();
            let is_open = tokio::select! {
                changed = services_changed(&mut self.snapshot, used) => changed.is_ok(),
                changed = self.local.changed() => changed.is_ok(),
                found = self.subscription.wait_for(is_confirmed), if !is_current => found.is_ok(),
                () = sleep_until(next) => true,
            };
            if !is_open {
                return;
            }
            tokio::time::sleep(limits::PUBLISH_DEBOUNCE).await;
        }
    }

    /// Renews the leases if that is due, and then sets the next time.
    async fn renew(&self, synced: &SyncState, due: &mut Instant) -> anyhow::Result<()> {
        let started = Instant::now();
        if *due <= started {
            let held: Vec<&Record> = synced.held.iter().collect();
            into_result(write_all(&held, |record| self.registry.renew(record)).await)?;
            *due = started + self.registry.sync_interval();
        }
        Ok(())
    }

    /// The wanted records by id, and why services are left out.
    fn render(
        &self,
        snapshot: &Snapshot,
        local: &LocalInstances,
    ) -> (BTreeMap<String, Record>, Vec<String>) {
        let normalize = |name: &str| self.registry.normalize(name);
        let [up, disabled] = [&local.up, &local.disabled]
            .map(|names| names.iter().map(|name| normalize(name)).collect::<BTreeSet<_>>());
        let is_up = |name: &str| up.contains(&normalize(name));
        let (services, mut problems) = self.rules.wanted(snapshot, is_up);
        let mut wanted = BTreeMap::new();
        for service in &services {
            if disabled.contains(&normalize(&service.name)) {
                let name = &service.service;
                problems
                    .push(format!("{name}: its entry was taken out of service in the registry"));
            }
            match self.registry.render(service) {
                Ok(records) => wanted.extend(records.into_iter().map(|it| (it.id.clone(), it))),
                Err(why) => problems.push(format!("{}: {why}", service.service)),
            }
        }
        (wanted, problems)
    }

    /// Writes before it deletes, so that a service whose record is replaced is never missing.
    /// Returns the number of writes. `known` is set if the snapshot may be outdated.
    async fn sync(
        &self,
        wanted: &BTreeMap<String, Record>,
        known: Option<&BTreeMap<String, Record>>,
        synced: &mut SyncState,
    ) -> anyhow::Result<usize> {
        let registry = &*self.registry;
        let held = registry.list().await?;
        let mut plan = plan::plan(wanted, &held);
        if let Some(known) = known {
            if held.is_empty() {
                // So that the next attempt continues a refill that fails halfway.
                synced.wanted.clear();
            }
            plan.defer_to_others(&held, known, &synced.wanted);
        }
        let plan::Plan { put, delete, keep } = plan;
        synced.held = keep.iter().chain(&put).copied().cloned().collect();
        if !put.is_empty() || !delete.is_empty() {
            let (source, put, delete) = (&self.source, put.len(), delete.len());
            tracing::info!(%source, put, delete, "updating published entries");
        }
        let mut errors = write_all(&put, |record| registry.put(record)).await;
        errors.extend(write_all(&delete, |record| registry.delete(record)).await);
        into_result(errors).map(|()| put.len() + delete.len())
    }

    fn report(&self, outcome: anyhow::Result<()>, entries: usize, problems: &[String]) {
        if let Err(error) = outcome {
            self.metrics.count_publish_failure(&self.source);
            let fix = "check that the source's credentials may write";
            self.set_finding(FindingLevel::Failed, format!("{error:#}"), Some(fix));
        } else if !problems.is_empty() {
            let text = format!("not available to clients: {}", summarize(problems));
            let fix = "correct the source's `publish.services`, or the entry in the registry";
            self.set_finding(FindingLevel::Warning, text, Some(fix));
        } else if let Some((text, fix)) = self.registry.warning().filter(|_| entries > 0) {
            self.set_finding(FindingLevel::Warning, text.into(), Some(fix));
        } else {
            self.set_finding(FindingLevel::Good, format!("entries: {entries}"), None);
        }
    }

    fn set_finding(&self, level: FindingLevel, text: String, fix: Option<&str>) {
        let mut finding = Finding::new(&format!("publishing to {}", self.source), level, text);
        if let Some(fix) = fix {
            finding = finding.with_fix(fix);
        }
        self.state.send_if_modified(|state| {
            let previous = state.sources[self.index].publishing.replace(finding.clone());
            let differs = previous.as_ref() != Some(&finding);
            if differs && finding.level == FindingLevel::Failed {
                tracing::error!(source = %self.source, error = finding.text, "cannot publish");
            }
            differs
        });
    }
}

fn into_result(mut errors: Vec<String>) -> anyhow::Result<()> {
    errors.sort();
    anyhow::ensure!(errors.is_empty(), summarize(&errors));
    Ok(())
}

/// Writes a few records at a time. One that fails does not stop the others.
async fn write_all<'a>(
    records: &[&'a Record],
    write: impl Fn(&'a Record) -> BoxFuture<'a, anyhow::Result<()>>,
) -> Vec<String> {
    let mut errors = Vec::new();
    for batch in records.chunks(limits::PUBLISH_CONCURRENCY) {
        let mut running = FuturesUnordered::new();
        for record in batch {
            let (id, writing) = (record.id.clone(), write(record));
            running.push(async move { writing.await.map_err(|error| format!("{id}: {error:#}")) });
        }
        while let Some(outcome) = running.next().await {
            errors.extend(outcome.err());
        }
    }
    errors
}

#[cfg(test)]
mod tests;
