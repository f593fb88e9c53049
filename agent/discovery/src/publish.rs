//! The task that writes other clusters' services into one registry.
//!
//! It changes nothing until it has both a snapshot and a listing, and leaves its entries in place
//! when the agent stops, because gateways keep serving them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Instant;

use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use rialto_types::finding::{Finding, FindingLevel};
use rialto_types::id::ResourceName;
use rialto_types::snapshot::Snapshot;
use rialto_wire::subscribe::Backoff;
use tokio::sync::watch;

use crate::adapter::{Record, RegistryPublisher};
use crate::events::{services_changed, sleep_until};
use crate::limits;
use crate::metrics::DiscoveryMetrics;
use crate::state::{DiscoveryState, LocalInstances, summarize};

mod plan;

pub use plan::PublishRules;

pub struct Publisher {
    pub source: ResourceName,
    /// The source's position in `state`.
    pub index: usize,
    pub rules: PublishRules,
    pub registry: Box<dyn RegistryPublisher>,
    pub snapshot: watch::Receiver<Option<Arc<Snapshot>>>,
    pub local: watch::Receiver<Option<LocalInstances>>,
    pub state: watch::Sender<DiscoveryState>,
    pub metrics: DiscoveryMetrics,
}

impl Publisher {
    /// Runs until an input's sender is dropped.
    pub async fn run(mut self) {
        let mut backoff = Backoff::default();
        let mut renew_at = Instant::now();
        loop {
            let snapshot = self.snapshot.borrow_and_update().clone();
            let local = self.local.borrow_and_update().clone();
            let mut next = None;
            if let Some((snapshot, local)) = snapshot.as_deref().zip(local) {
                let started = Instant::now();
                let renews = renew_at <= started;
                let (wanted, problems) = self.render(snapshot, &local);
                let outcome = self.sync(&wanted, renews).await;
                if outcome.is_ok() {
                    backoff.reset();
                    if renews {
                        renew_at = started + self.registry.sync_interval();
                    }
                    self.metrics.published.set(&self.source, wanted.len());
                    next = Some(renew_at);
                } else {
                    self.metrics.count_publish_failure(&self.source);
                    next = Some(Instant::now() + backoff.next(rand::random()));
                }
                self.report(outcome, wanted.len(), &problems);
            } else {
                let index = self.index;
                self.state.send_if_modified(|it| it.sources[index].publishing.take().is_some());
            }
            let used = snapshot.as_deref();
            let is_open = tokio::select! {
                changed = services_changed(&mut self.snapshot, used) => changed.is_ok(),
                changed = self.local.changed() => changed.is_ok(),
                () = sleep_until(next) => true,
            };
            if !is_open {
                return;
            }
            tokio::time::sleep(limits::PUBLISH_DEBOUNCE).await;
        }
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
    async fn sync(&self, wanted: &BTreeMap<String, Record>, renews: bool) -> anyhow::Result<()> {
        let registry = &*self.registry;
        let held = registry.list().await?;
        let plan::Plan { put, delete, keep } = plan::plan(wanted, &held);
        if !put.is_empty() || !delete.is_empty() {
            let (source, put, delete) = (&self.source, put.len(), delete.len());
            tracing::info!(%source, put, delete, "updating published entries");
        }
        let renewed = if renews { keep } else { Vec::new() };
        let mut errors = write_all(&renewed, |record| registry.renew(record)).await;
        errors.extend(write_all(&put, |record| registry.put(record)).await);
        errors.extend(write_all(&delete, |record| registry.delete(record)).await);
        errors.sort();
        anyhow::ensure!(errors.is_empty(), summarize(&errors));
        Ok(())
    }

    fn report(&self, outcome: anyhow::Result<()>, entries: usize, problems: &[String]) {
        let about = format!("publishing to {}", self.source);
        let finding = match outcome {
            Err(error) => Finding::new(&about, FindingLevel::Failed, format!("{error:#}"))
                .with_fix("check that the source's credentials may write"),
            Ok(()) if problems.is_empty() => {
                Finding::new(&about, FindingLevel::Good, format!("entries: {entries}"))
            }
            Ok(()) => {
                let text = format!("not available to clients: {}", summarize(problems));
                Finding::new(&about, FindingLevel::Warning, text).with_fix(
                    "correct the source's `publish.services`, or the entry in the registry",
                )
            }
        };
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
