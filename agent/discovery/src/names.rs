//! Keeps endpoints' names resolved: again when their TTL ends, and as they were if DNS fails.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use rialto_types::snapshot::Snapshot;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::events::sleep_until;
use crate::limits;
use crate::metrics::DiscoveryMetrics;
use crate::provider::Lookup;
use crate::resolver::{EndpointError, ResolveError, Resolver};
use crate::state::{DiscoveryState, NameRecords, Names};
use crate::store::StateFile;

type LookupResult = Result<(NameRecords, Duration), EndpointError>;

pub struct NameWatcher {
    resolver: Resolver,
    wanted: watch::Receiver<BTreeSet<Lookup>>,
    state: watch::Sender<DiscoveryState>,
    file: StateFile,
    metrics: DiscoveryMetrics,
    names: Names,
    /// When to resolve each wanted name; `None` while its lookup runs.
    due: BTreeMap<Lookup, Option<Instant>>,
    running: JoinSet<(Lookup, LookupResult)>,
}

impl NameWatcher {
    /// Puts the stored records into `state`.
    pub fn new(
        resolver: Resolver,
        wanted: watch::Receiver<BTreeSet<Lookup>>,
        state: watch::Sender<DiscoveryState>,
        file: StateFile,
        metrics: DiscoveryMetrics,
    ) -> Self {
        let names: Names = file.load::<Vec<_>>().into_iter().flatten().collect();
        state.send_modify(|state| state.names = Arc::new(names.clone()));
        let (due, running) = Default::default();
        Self { resolver, wanted, state, file, metrics, names, due, running }
    }

    /// Runs until the sender of `wanted` is dropped.
    pub async fn run(mut self, mut snapshot: watch::Receiver<Option<Arc<Snapshot>>>) {
        if !self.names.is_empty() {
            let _ = timeout(limits::NAMES_SNAPSHOT_WAIT, snapshot.wait_for(Option::is_some)).await;
        }
        loop {
            let current = snapshot.borrow().clone().unwrap_or_default();
            let next = self.start_due(&current, Instant::now());
            let mut is_changed = tokio::select! {
                changed = self.wanted.changed() => match changed {
                    Ok(()) => self.handle_wanted(),
                    Err(_) => return,
                },
                Some(Ok(done)) = self.running.join_next() => self.handle(done),
                () = sleep_until(next) => false,
            };
            while let Some(Ok(done)) = self.running.try_join_next() {
                is_changed |= self.handle(done);
            }
            if is_changed {
                self.state.send_modify(|state| state.names = Arc::new(self.names.clone()));
                let unresolved = self.names.values().filter(|it| it.problem.is_some()).count();
                self.metrics.unresolved_names.set(i64::try_from(unresolved).unwrap_or(i64::MAX));
                // A failure is logged, and matters only if DNS fails at the next start.
                let _ = self.file.save(Vec::from_iter(self.names.clone())).await;
            }
        }
    }

    /// Starts the lookups that are due, longest overdue first, and returns when the next one is.
    fn start_due(&mut self, snapshot: &Arc<Snapshot>, now: Instant) -> Option<Instant> {
        let due = self.due.iter_mut().filter(|(_, due)| due.is_some_and(|at| at <= now));
        let mut due: Vec<_> = due.collect();
        due.sort_by_key(|(_, due)| **due);
        let free = limits::LOOKUPS_CONCURRENT_MAX.saturating_sub(self.running.len());
        let targets = LazyCell::new(|| srv_targets(&self.names));
        for (lookup, due) in due.into_iter().take(free) {
            *due = None;
            let query = absolute_if_target(lookup, &targets);
            let (resolver, lookup) = (self.resolver.clone(), lookup.clone());
            let snapshot = Arc::clone(snapshot);
            self.running
                .spawn(async move { (lookup, resolve(&resolver, &query, &snapshot).await) });
        }
        let has_room = self.running.len() < limits::LOOKUPS_CONCURRENT_MAX;
        self.due.values().flatten().min().copied().filter(|_| has_room)
    }

    fn handle_wanted(&mut self) -> bool {
        let wanted = self.wanted.borrow_and_update();
        self.due.retain(|lookup, _| wanted.contains(lookup));
        for lookup in wanted.iter() {
            self.due.entry(lookup.clone()).or_insert_with(|| Some(Instant::now()));
        }
        let count = self.names.len();
        self.names.retain(|lookup, _| wanted.contains(lookup));
        self.names.len() != count
    }

    /// Returns whether the name's records or problem changed.
    fn handle(&mut self, (lookup, result): (Lookup, LookupResult)) -> bool {
        let Some(due) = self.due.get_mut(&lookup) else { return false };
        let (records, ttl) = result.unwrap_or_else(|error| {
            let known = self.names.get(&lookup).filter(|_| error != ResolveError::NotFound.into());
            let known = known.cloned().unwrap_or_default();
            let is_kept = !known.addresses.is_empty() || !known.targets.is_empty();
            let note = if is_kept { "; its last records stay in service" } else { "" };
            let problem = Some(format!("{error}{note}"));
            (NameRecords { problem, ..known }, limits::RESOLVE_RETRY)
        });
        *due = Some(Instant::now() + ttl);
        self.names.insert(lookup, records.clone()) != Some(records)
    }
}

fn srv_targets(names: &Names) -> BTreeSet<&str> {
    names.values().flat_map(|it| &it.targets).map(|it| it.target.as_str()).collect()
}

/// An SRV record's target is absolute, but is stored without its final dot. With a search domain,
/// a wildcard there could answer in its place.
fn absolute_if_target(lookup: &Lookup, targets: &BTreeSet<&str>) -> Lookup {
    match lookup {
        Lookup::Host(name)
            if targets.contains(name.as_str()) && name.parse::<IpAddr>().is_err() =>
        {
            Lookup::Host(format!("{name}."))
        }
        Lookup::Host(_) | Lookup::Srv(_) => lookup.clone(),
    }
}

async fn resolve(resolver: &Resolver, lookup: &Lookup, snapshot: &Snapshot) -> LookupResult {
    Ok(match lookup {
        Lookup::Host(name) => {
            let found = resolver.lookup_endpoint(name, snapshot).await?;
            (NameRecords { addresses: found.records, ..NameRecords::default() }, found.ttl)
        }
        Lookup::Srv(name) => {
            let found = resolver.lookup_srv(name).await?;
            (NameRecords { targets: found.records, ..NameRecords::default() }, found.ttl)
        }
    })
}

#[cfg(test)]
mod tests;
