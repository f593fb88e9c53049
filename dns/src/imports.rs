//! Imports the services that clients look up, in a cluster that imports on request.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use futures::FutureExt;
use futures::future::{BoxFuture, Shared};
use rialto_routing::answer;
use rialto_types::error::Problem;
use rialto_types::id::ServiceName;
use rialto_types::snapshot::Snapshot;
use rialto_wire::control_plane::ControlPlaneNodes;
use rialto_wire::subscribe::request_import;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use crate::limits;
use crate::zone::DnsZone;

/// Resolves to whether the zone can now say what the service's name is.
type PendingImport = Shared<BoxFuture<'static, bool>>;

/// Passes an import request on, and returns whether the service exists.
pub trait ImportRelay: std::fmt::Debug + Send + Sync {
    fn import(&self, service: &ServiceName) -> BoxFuture<'static, Result<bool, Problem>>;
}

/// What the server's threads share about imports.
#[derive(Debug)]
pub(crate) struct Importer {
    zone: Arc<DnsZone>,
    pub(crate) control_plane: OnceLock<ControlPlaneNodes>,
    /// Takes the place of the control plane on a host.
    pub(crate) relay: OnceLock<Arc<dyn ImportRelay>>,
    state: Mutex<ImportState>,
    /// Counts how often the used services were taken.
    round: AtomicU64,
    waiting_queries: Semaphore,
    started: Instant,
}

#[derive(Debug, Default)]
struct ImportState {
    used: BTreeSet<ServiceName>,
    pending: BTreeMap<ServiceName, PendingImport>,
    /// The services that the control plane does not know, and until when that is believed.
    unknown: BTreeMap<ServiceName, Instant>,
}

impl Importer {
    pub(crate) fn new(zone: Arc<DnsZone>) -> Self {
        Self {
            zone,
            control_plane: OnceLock::new(),
            relay: OnceLock::new(),
            state: Mutex::default(),
            round: AtomicU64::new(0),
            waiting_queries: Semaphore::new(limits::DNS_IMPORT_QUERIES_MAX),
            started: Instant::now(),
        }
    }

    /// Whether a query must wait. A service that has just arrived may lack its gateways yet.
    pub(crate) fn is_needed(&self, snapshot: &Snapshot, service: &ServiceName) -> bool {
        let state = self.lock();
        let is_unknown = state.unknown.get(service).is_some_and(|until| Instant::now() < *until);
        state.pending.contains_key(service)
            || !(is_unknown || answer::is_resolvable(snapshot, service))
    }

    /// Records a lookup. `last_round` belongs to a cached answer, which then takes the lock only
    /// once in each round.
    pub(crate) fn record_use(&self, service: &ServiceName, last_round: &mut Option<u64>) {
        let round = self.round.load(Ordering::Relaxed);
        if last_round.replace(round) != Some(round) {
            self.lock().used.insert(service.clone());
        }
    }

    pub(crate) fn take_used(&self) -> BTreeSet<ServiceName> {
        let mut state = self.lock();
        self.round.fetch_add(1, Ordering::Relaxed);
        std::mem::take(&mut state.used)
    }

    /// Waits for the first snapshot if the proxy has just started, and may be reading it from disk.
    pub(crate) async fn wait_for_snapshot(&self) {
        let Ok(_permit) = self.waiting_queries.try_acquire() else { return };
        let changed = self.zone.snapshot_changed.notified();
        if self.zone.current().snapshot.is_none() {
            let _ = timeout_at(self.started + limits::DNS_STARTUP_WAIT_MAX, changed).await;
        }
    }

    /// Waits for the service's import, which concurrent queries share. Returns `false` if it has
    /// failed, or if too many queries wait.
    pub(crate) async fn import(self: &Arc<Self>, service: ServiceName) -> bool {
        let Ok(_permit) = self.waiting_queries.try_acquire() else { return false };
        let start = || {
            // A task of its own also ends if the queries' connections close.
            let task = tokio::spawn(Arc::clone(self).fetch(service.clone()));
            task.map(|result| result.unwrap_or(false)).boxed().shared()
        };
        let pending = self.lock().pending.entry(service.clone()).or_insert_with(start).clone();
        pending.await
    }

    async fn fetch(self: Arc<Self>, service: ServiceName) -> bool {
        let is_known = timeout(limits::IMPORT_WAIT_MAX, self.request(&service)).await;
        let is_known = is_known.ok().flatten();
        let mut state = self.lock();
        state.pending.remove(&service);
        if is_known == Some(false) {
            if state.unknown.len() >= limits::DNS_UNKNOWN_SERVICES_MAX {
                state.unknown.clear();
            }
            state.unknown.insert(service, Instant::now() + limits::DNS_UNKNOWN_SERVICE_TIME);
        }
        is_known.is_some()
    }

    /// Whether the service exists; `None` if the control plane cannot tell.
    async fn request(&self, service: &ServiceName) -> Option<bool> {
        let is_known = match (self.relay.get(), self.control_plane.get()) {
            (Some(relay), _) => with_retries(service, || relay.import(service)).await,
            (None, Some(nodes)) => with_retries(service, || request_import(nodes, service)).await,
            (None, None) => None,
        };
        if !is_known? {
            return Some(false);
        }
        loop {
            let changed = self.zone.snapshot_changed.notified();
            if answer::is_resolvable(self.zone.current().snapshot.as_deref()?, service) {
                return Some(true);
            }
            changed.await;
        }
    }

    fn lock(&self) -> MutexGuard<'_, ImportState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// An import request is idempotent. After a node is lost, the next attempt reaches another one.
async fn with_retries<F>(service: &ServiceName, mut send: impl FnMut() -> F) -> Option<bool>
where
    F: Future<Output = Result<bool, Problem>>,
{
    for attempt in 0..limits::DNS_IMPORT_ATTEMPTS_MAX {
        if attempt > 0 {
            sleep(limits::DNS_IMPORT_RETRY_DELAY).await;
        }
        match send().await {
            Ok(is_known) => return Some(is_known),
            Err(problem) => tracing::debug!(%service, %problem, "cannot import a service"),
        }
    }
    None
}

#[cfg(test)]
mod tests;
