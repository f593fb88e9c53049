//! The WebAssembly filters that access policies and an edge's settings name, shared by all workers.
//!
//! Each filter has one task on the control side. It reads the module from the disk or fetches it,
//! verifies its digest, and compiles it. The gateway's pipeline runs the filters.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;

use parking_lot::{Mutex, RwLock};
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric as _};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;
use rialto_gateway_wasm::{Filter, MetricKind};
use rialto_routing::authorize;
use rialto_types::finding::{Finding, FindingLevel, FindingOwner};
use rialto_types::id::{ClusterName, Namespace, ServiceName};
use rialto_types::resource::policy::WasmFilter;
use rialto_types::snapshot::Snapshot;
use tokio::time::timeout;
use tokio_util::task::AbortOnDropHandle;

use crate::limits;

mod loader;

pub use loader::ModuleLoader;
use loader::{FilterSource, LoadState};

/// A filter, and the namespace of the object that names it.
pub type FilterRef<'a> = (Namespace, &'a Arc<WasmFilter>);

#[derive(Debug, Default)]
pub struct FilterStore {
    loader: Arc<ModuleLoader>,
    entries: RwLock<BTreeMap<Namespace, Vec<FilterEntry>>>,
    /// The filters of a frontend's table.
    of_frontend: Mutex<Vec<(Namespace, Arc<WasmFilter>)>>,
}

#[derive(Debug)]
struct FilterEntry {
    source: Arc<FilterSource>,
    _task: AbortOnDropHandle<()>,
}

/// Continues a sentence about a filter.
#[derive(Debug, thiserror::Error)]
pub enum Unavailable {
    #[error("it was just replaced, or its namespace has too many filters")]
    Unknown,
    #[error("its module is still being loaded")]
    Pending,
    #[error("its module cannot be loaded")]
    Failed,
}

impl FilterStore {
    pub fn new(loader: ModuleLoader) -> Self {
        Self { loader: Arc::new(loader), ..Self::default() }
    }

    /// Adds a snapshot's filters, before the workers get it. Modules are loaded at once only for
    /// services that this cluster exports; others are loaded when a request needs them.
    pub fn add(&self, snapshot: &Snapshot, cluster: &ClusterName) {
        for (service, spec) in filters(snapshot) {
            let exported = snapshot.services.get(service);
            let is_local = exported.is_some_and(|entry| entry.clusters.contains_key(cluster));
            self.start(&service.namespace, spec, is_local);
        }
    }

    /// Adds the filters of a frontend's table, before the workers get it.
    pub fn add_frontend<'a>(&self, filters: impl Iterator<Item = FilterRef<'a>>) {
        let filters: Vec<_> = filters.map(|(owner, spec)| (owner, Arc::clone(spec))).collect();
        filters.iter().for_each(|(owner, spec)| self.start(owner, spec, true));
        *self.of_frontend.lock() = filters;
    }

    fn start(&self, owner: &Namespace, spec: &Arc<WasmFilter>, is_wanted: bool) {
        let mut entries = self.entries.write();
        let owned = entries.entry(owner.clone()).or_default();
        let at = owned.iter().position(|it| it.source.spec == *spec).unwrap_or(owned.len());
        if at == owned.len() && at < limits::NAMESPACE_FILTERS_MAX {
            let shared = owned.first().map(|it| Arc::clone(&it.source.limits)).unwrap_or_default();
            let source = Arc::new(FilterSource::new(owner.clone(), Arc::clone(spec), shared));
            let task = tokio::spawn(Arc::clone(&self.loader).run(Arc::clone(&source)));
            owned.push(FilterEntry { source, _task: AbortOnDropHandle::new(task) });
        }
        if let Some(entry) = owned.get(at).filter(|_| is_wanted) {
            entry.source.wanted.notify_one();
        }
    }

    /// Forgets the filters that a snapshot no longer has, after the workers have got it. That makes
    /// room for those that a namespace's limit has kept out.
    pub fn retain(&self, snapshot: &Snapshot) {
        if self.entries.read().is_empty() {
            return;
        }
        let of_frontend = self.of_frontend.lock().clone();
        let mut used: BTreeMap<&Namespace, Vec<&Arc<WasmFilter>>> = BTreeMap::new();
        let named = filters(snapshot).map(|(service, spec)| (&service.namespace, spec));
        for (owner, spec) in named.chain(of_frontend.iter().map(|(owner, spec)| (owner, spec))) {
            used.entry(owner).or_default().push(spec);
        }
        let before = self.stored_paths();
        self.entries.write().retain(|owner, owned| {
            owned.retain(|it| used.get(owner).is_some_and(|used| used.contains(&&it.source.spec)));
            !owned.is_empty()
        });
        filters(snapshot).for_each(|(service, spec)| self.start(&service.namespace, spec, false));
        of_frontend.iter().for_each(|(owner, spec)| self.start(owner, spec, true));
        for path in before.difference(&self.stored_paths()) {
            // Only modules that were fetched have a file.
            let _ = std::fs::remove_file(path);
        }
    }

    fn sources(&self) -> Vec<Arc<FilterSource>> {
        self.entries.read().values().flatten().map(|it| Arc::clone(&it.source)).collect()
    }

    fn stored_paths(&self) -> BTreeSet<PathBuf> {
        self.sources().iter().filter_map(|it| self.loader.path(it)).collect()
    }

    /// Waits briefly if the module is being loaded.
    pub async fn get(&self, (owner, spec): &FilterRef<'_>) -> Result<Arc<Filter>, Unavailable> {
        let source = self.entries.read().get(owner).and_then(|owned| {
            owned.iter().find(|it| it.source.spec == **spec).map(|it| Arc::clone(&it.source))
        });
        let source = source.ok_or(Unavailable::Unknown)?;
        if matches!(*source.state.borrow(), LoadState::Pending) {
            source.wanted.notify_one();
            let mut states = source.state.subscribe();
            let loaded = states.wait_for(|it| !matches!(it, LoadState::Pending));
            // After the timeout, the state is still pending.
            let _ = timeout(limits::FILTER_WAIT_MAX, loaded).await;
        }
        match &*source.state.borrow() {
            LoadState::Ready(filter) => Ok(Arc::clone(filter)),
            LoadState::Pending => Err(Unavailable::Pending),
            LoadState::Failed(_) => Err(Unavailable::Failed),
        }
    }

    /// The filters that cannot be loaded: one for each namespace, so that no team takes all places.
    pub fn findings(&self) -> Vec<Finding> {
        let problem = |FilterEntry { source, .. }: &FilterEntry| match &*source.state.borrow() {
            LoadState::Failed(problem) => Some((source.spec.name.clone(), problem.clone())),
            LoadState::Pending | LoadState::Ready(_) => None,
        };
        let finding = |(owner, owned): (&Namespace, &Vec<FilterEntry>)| {
            let mut problems = owned.iter().filter_map(problem);
            let (name, problem) = problems.next()?;
            let mut text = format!("all requests through {owner}/{name} fail: {problem}");
            if let more @ 1.. = problems.count() {
                text = format!("{text}; {more} more of the namespace's filters cannot be loaded");
            }
            let fix = "check the filter's `url`, `sha256` and `configuration`, and `wasmModules` \
                       in the gateway's configuration";
            let finding = Finding::new("WebAssembly filters", FindingLevel::Failed, text);
            Some(finding.with_fix(fix).with_owner(FindingOwner::Namespace(owner.clone())))
        };
        self.entries.read().iter().filter_map(finding).take(limits::FILTER_FINDINGS_MAX).collect()
    }
}

fn filters(snapshot: &Snapshot) -> impl Iterator<Item = (&ServiceName, &Arc<WasmFilter>)> {
    let entries = snapshot.access.keys().filter_map(|service| authorize::entry(snapshot, service));
    entries.flat_map(|entry| {
        entry.requirements.wasm_filters.iter().map(|it| (&entry.service, &it.value))
    })
}

/// The metrics that filters define. Those of filters with the same name are added up.
impl Collector for FilterStore {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let mut sums: BTreeMap<(MetricKind, String, String), i64> = BTreeMap::new();
        for source in self.sources() {
            let LoadState::Ready(filter) = &*source.state.borrow() else { continue };
            for (kind, name, value) in filter.plugin.metrics() {
                let sum = sums.entry((kind, filter.plugin.name.clone(), name)).or_default();
                *sum = sum.saturating_add(value);
            }
        }
        for (kind, name, help, shown_as) in [
            (MetricKind::Counter, "filter_counter", "counters of filters", MetricType::Counter),
            (MetricKind::Gauge, "filter_gauge", "gauges of filters", MetricType::Gauge),
        ] {
            let mut family = encoder.encode_descriptor(name, help, None, shown_as)?;
            for ((_, filter, name), value) in sums.iter().filter(|(key, _)| key.0 == kind) {
                let labels = [("filter", filter.as_str()), ("name", name.as_str())];
                let series = family.encode_family(&labels)?;
                if kind == MetricKind::Counter {
                    ConstCounter::new(value.cast_unsigned()).encode(series)?;
                } else {
                    ConstGauge::new(*value).encode(series)?;
                }
            }
        }
        Ok(())
    }
}
