//! The task that reads one existing registry, and keeps its last listing on disk.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use rialto_types::duration;
use rialto_types::finding::{Finding, FindingLevel};
use rialto_types::format::Format;
use rialto_types::resource::service::ServiceOrigin;
use rialto_wire::subscribe::Backoff;
use tokio::sync::watch;

use crate::adapter::{Instance, Listing, RegistryReader};
use crate::config::SourceConfig;
use crate::events::{send_if_changed, sleep_until};
use crate::limits;
use crate::link::LinkStatus;
use crate::memory::{KnownInstances, SourceMemory};
use crate::metrics::DiscoveryMetrics;
use crate::state::{DiscoveryState, LocalInstances, summarize};
use crate::store::StateFile;
use crate::translate::{translate, unmatched_settings};

pub struct SourceWatcher {
    config: SourceConfig,
    /// This source's position in `state`.
    index: usize,
    state: watch::Sender<DiscoveryState>,
    /// `None` while the registry cannot be read.
    local: watch::Sender<Option<LocalInstances>>,
    file: StateFile,
    metrics: DiscoveryMetrics,
    memory: SourceMemory,
    saved: Option<Arc<KnownInstances>>,
    /// Why the registry cannot be read.
    error: Option<String>,
    /// The entries that the adapter cannot read.
    skipped: Vec<String>,
    is_filtered: bool,
}

impl SourceWatcher {
    /// Adds the source to `state`, with its stored services.
    pub fn new(
        config: SourceConfig,
        state: watch::Sender<DiscoveryState>,
        file: StateFile,
        metrics: DiscoveryMetrics,
    ) -> Self {
        let mut stored: Option<KnownInstances> = file.load();
        let saved = stored.clone().map(Arc::new);
        let index = state.borrow().sources.len();
        state.send_modify(|state| {
            state.sources.push(Default::default());
            state.sources[index].services =
                stored.as_mut().map(|known| Arc::new(translate(&config, known).0));
        });
        let memory = SourceMemory::new(stored.unwrap_or_default(), config.restart_grace);
        let (local, error, skipped, is_filtered) = Default::default();
        Self {
            config,
            index,
            state,
            local,
            file,
            metrics,
            memory,
            saved,
            error,
            skipped,
            is_filtered,
        }
    }

    pub fn index(&self) -> usize {
        self.index
    }

    pub fn local_instances(&self) -> watch::Receiver<Option<LocalInstances>> {
        self.local.subscribe()
    }

    /// Runs until dropped.
    pub async fn run(
        mut self,
        mut reader: Box<dyn RegistryReader>,
        mut link: watch::Receiver<LinkStatus>,
    ) {
        let mut backoff = Backoff::default();
        let mut pause = Duration::ZERO;
        loop {
            tokio::time::sleep(pause).await;
            let mut reading = reader.next();
            let read = loop {
                tokio::select! {
                    read = &mut reading => break read,
                    true = upgrade_finished(&mut link), if self.memory.known().is_upgrading => {
                        self.memory.known_mut().is_upgrading = false;
                        self.announce().await;
                    }
                    () = sleep_until(self.memory.poll_timeout()) => {
                        self.memory.handle_timeout(Instant::now());
                        self.announce().await;
                    }
                }
            };
            match read.and_then(check_size).map_err(|error| format!("{error:#}")) {
                Ok(listing) => {
                    self.handle_listing(listing);
                    backoff.reset();
                    pause = Duration::ZERO;
                }
                Err(error) => {
                    self.handle_failure(error);
                    pause = backoff.next(rand::random());
                }
            }
            self.announce().await;
        }
    }

    fn handle_listing(&mut self, listing: Listing) {
        if self.error.take().is_some() {
            tracing::info!(source = %self.config.name, "the source can be read again");
        }
        let (published, instances): (Vec<_>, Vec<_>) =
            listing.instances.into_iter().partition(|instance| instance.owner().is_some());
        if self.config.publish.is_some() {
            let names = |all: &[Instance], is_down: bool| -> BTreeSet<String> {
                all.iter().filter(|it| it.is_down == is_down).map(|it| it.service.clone()).collect()
            };
            // The copy of a lost machine is down beside that of a live one.
            let disabled = &names(&published, true) - &names(&published, false);
            let up = names(&instances, false);
            let local = LocalInstances { up, published: published.len(), disabled };
            send_if_changed(&self.local, Some(local));
        }
        (self.skipped, self.is_filtered) = (listing.skipped, listing.is_filtered);
        self.memory.handle_listing(instances, listing.continuity, Instant::now());
    }

    fn handle_failure(&mut self, error: String) {
        if self.error.as_ref() != Some(&error) {
            let source = &self.config.name;
            tracing::error!(%source, error, "cannot read the source; keeping its last listing");
        }
        self.error = Some(error);
        self.memory.handle_failure(Instant::now());
        send_if_changed(&self.local, None);
    }

    async fn announce(&mut self) {
        let (services, mut problems) = translate(&self.config, self.memory.known_mut());
        let known = self.memory.known();
        problems.extend_from_slice(&self.skipped);
        let source = &self.config.name;
        self.metrics.readable.set(source, self.error.is_none().into());
        self.metrics.instances.set(source, known.instances.len());
        self.metrics.retained.set(source, self.memory.retained_count());
        let findings = self.findings(services.len(), &problems);
        self.state.send_if_modified(|state| {
            let own = &mut state.sources[self.index];
            // A registry that was never read is unknown, not empty.
            let is_known = self.error.is_none() || own.services.is_some();
            let services = is_known.then(|| Arc::new(services));
            let differs = own.services != services || own.findings != findings;
            (own.services, own.findings) = (services, findings);
            differs
        });
        if self.error.is_none() && self.saved.as_deref() != Some(known) {
            let known = Arc::new(known.clone());
            self.saved = self.file.save(known.clone()).await.then_some(known);
        }
    }

    fn findings(&self, services: usize, problems: &[String]) -> Vec<Finding> {
        let about = ServiceOrigin::finding_subject(&self.config.name);
        let retained = self.memory.retained_count();
        let status = if let Some(error) = &self.error {
            let text = match self.saved {
                Some(_) => format!("{error}; its last listing stays in service"),
                None => format!("{error}; no earlier listing is stored"),
            };
            Finding::new(&about, FindingLevel::Failed, text)
                .with_fix("check the registry, and the source's address and credentials")
        } else if retained > 0 {
            let grace = duration::format(self.config.restart_grace);
            let text = format!(
                "instances kept for up to {grace}, because a restart may have hidden them: \
                 {retained}"
            );
            Finding::new(&about, FindingLevel::Warning, text)
        } else if self.memory.known().instances.is_empty() && self.config.publish.is_none() {
            Finding::new(&about, FindingLevel::Warning, "the registry lists no service").with_fix(
                "if it should have some, check the source's datacenter or its ZooKeeper paths, \
                 including a chroot",
            )
        } else {
            let hidden = if self.is_filtered { "; ACLs hide further entries" } else { "" };
            Finding::new(&about, FindingLevel::Good, format!("services: {services}{hidden}"))
        };
        let entries = (!problems.is_empty()).then(|| {
            Finding::new(&format!("entries of {about}"), FindingLevel::Warning, summarize(problems))
                .with_fix("correct them in the registry; all other entries are in service")
        });
        let unmatched = unmatched_settings(&self.config, self.memory.known());
        let settings = (self.error.is_none() && !unmatched.is_empty()).then(|| {
            let text = format!("the registry has no instance of {}", summarize(&unmatched));
            Finding::new(&format!("`services` of {about}"), FindingLevel::Warning, text)
                .with_fix("use the names that the registry has, or start these services")
        });
        [status].into_iter().chain(entries).chain(settings).collect()
    }
}

async fn upgrade_finished(link: &mut watch::Receiver<LinkStatus>) -> bool {
    link.wait_for(|link| link.agreed >= Format::NINTH).await.is_ok()
}

fn check_size(listing: Listing) -> anyhow::Result<Listing> {
    // Published entries do not become endpoints, and there is about one for each service.
    let limit = limits::ENDPOINTS_PER_CLUSTER_MAX + limits::SERVICES_PER_CLUSTER_MAX;
    let count = listing.instances.len();
    anyhow::ensure!(count <= limit, "it has {count} instances, more than {limit}");
    Ok(listing)
}
