//! Incremental compilation of all clusters' snapshots. Shared entries are compiled once, and
//! entries that have not changed since the previous compilation are reused.
//!
//! ```text
//!  State ────────── diff ──▶ changed names ──▶ Compilation ── changes_since ──▶ sources of one
//!  previous State ──┘                          ▲ the rest      ▲                cluster's changed
//!                                     previous Compilation ────┘                entries
//! ```
//!
//! Both steps compare values and do not rely on what a command touched. A full compilation runs the
//! same code against an empty previous one.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::{Arc, OnceLock};

use rialto_types::error::{Code, Problem};
use rialto_types::id::{ClusterName, EndpointName, Hostname, Revision, ServiceName};
use rialto_types::map::Map;
use rialto_types::resource::stateful::{ClusterPinning, EndpointAddresses};
use rialto_types::snapshot::{
    AccessEntry, FailoverEntry, ImportEntry, NamesEntry, OwnersEntry, ServiceEntry, Snapshot,
    SnapshotEntry, Subset,
};

use super::{
    access, budget, check_objects, cluster_entry, compile_failover, guardrail, merge_exports,
    routes, traffic, weights,
};
use crate::state::catalog::merge::Definition;
use crate::state::catalog::vip;
use crate::state::{ClusterView, State, StateDiff};

mod partial;
mod selection;
mod staged;
mod stateful;

/// The compiled data that all clusters' snapshots are built from, at one revision.
#[derive(Debug, Clone, Default)]
pub struct Compilation {
    state: State,
    clusters: Map<ClusterName, NamedEntry>,
    services: Map<ServiceName, Arc<CompiledService>>,
    routes: Map<ServiceName, NamedEntry>,
    access: Map<ServiceName, NamedEntry>,
    access_audit: Map<ServiceName, NamedEntry>,
    traffic: Map<ServiceName, NamedEntry>,
    /// Compiled at its first use, because it lists every workspace and most views do not need it.
    owners: Arc<OnceLock<Option<NamedEntry>>>,
    hosts: Map<Hostname, NamedEntry>,
    /// The services that deny all calls because their entries are too large.
    closed: Map<ServiceName, ()>,
    /// For each service, the others whose routes or fallbacks lead to it.
    parents: Map<ServiceName, BTreeSet<ServiceName>>,
    /// For each authorizer, how often access entries name it.
    authorizers: Map<ServiceName, usize>,
    /// For each cluster that a staged change has not reached, the compilation of the versions in
    /// force there. It is made at its first use, and shared by clusters that lack the same changes.
    unreached: BTreeMap<ClusterName, Arc<OnceLock<Compilation>>>,
}

/// An entry that is the same in all clusters, with its name.
#[derive(Debug, Clone, PartialEq)]
struct NamedEntry {
    name: Arc<str>,
    entry: Arc<SnapshotEntry>,
    is_too_large: bool,
}

/// The part of a service's entries that is the same in all clusters.
#[derive(Debug, PartialEq)]
pub struct CompiledService {
    entry_name: Arc<str>,
    name: ServiceName,
    pub definition: Definition,
    failover: FailoverEntry,
    pinning: Option<ClusterPinning>,
    /// The endpoints that have virtual IPs.
    named_endpoints: Vec<EndpointName>,
    subset: Option<Box<Subset>>,
}

/// The data from which a snapshot entry is built.
#[derive(Debug)]
pub enum EntrySource {
    /// The same in all clusters.
    Entry(Arc<SnapshotEntry>),
    Service(Arc<CompiledService>, ServiceAddresses),
    /// The same in all clusters whose agents write imports.
    Import(Arc<CompiledService>),
}

/// The addresses at which one cluster's workloads reach a service.
#[derive(Debug, Default, PartialEq)]
pub struct ServiceAddresses {
    /// `None` in a snapshot that stands for every cluster.
    cluster: Option<ClusterName>,
    virtual_ips: Vec<IpAddr>,
    gateway_ports: BTreeMap<u16, u16>,
    endpoints: BTreeMap<EndpointName, EndpointAddresses>,
    /// The clusters beyond a boundary, whose headless endpoints are left out.
    forbidden: Vec<ClusterName>,
}

impl Compilation {
    /// Compiles `state`, reusing the unchanged entries of `before`, which may be of any revision.
    pub fn new(state: &State, before: &Self) -> Self {
        Self::with_problems(state, before, &mut Vec::new())
    }

    /// Like `new`, and collects the problems of the entries that it recompiles.
    pub fn with_problems(state: &State, before: &Self, problems: &mut Vec<Problem>) -> Self {
        let StateDiff {
            clusters,
            services,
            mut routes,
            mut failover,
            access,
            traffic,
            hosts,
            owners,
            guardrails,
            ..
        } = state.diff(&before.state);
        let mut compiled =
            Self { state: state.clone(), unreached: staged::unreached(state), ..before.clone() };
        for cluster in clusters {
            let entry =
                state.cluster(&cluster).map(|it| SnapshotEntry::Cluster(cluster_entry(&it)));
            set_entry(&mut compiled.clusters, cluster, entry);
        }
        routes.extend(failover.iter().flat_map(|service| weights::dependents(state, service)));
        failover.extend(services.iter().cloned());
        for name in failover {
            compiled.compile_service(name, problems);
        }
        routes.extend(services);
        if routes::session_secret(state) != routes::session_secret(&before.state) {
            routes.extend(before.routes.keys().cloned());
        }
        compiled.compile_policies([routes, access, traffic], problems);
        compiled.index_parents(before);
        compiled.index_authorizers(before);
        for hostname in hosts {
            let entry = state.host_entry(&hostname).map(SnapshotEntry::Host);
            set_entry(&mut compiled.hosts, hostname, entry);
        }
        if owners || guardrails {
            compiled.owners = Arc::default();
        }
        compiled
    }

    /// Compiles the changed routes, access and traffic entries. A service with one that is too
    /// large gets a denial in place of all three.
    fn compile_policies(
        &mut self,
        mut changed: [BTreeSet<ServiceName>; 3],
        problems: &mut Vec<Problem>,
    ) {
        let all: BTreeSet<ServiceName> = changed.iter().flatten().cloned().collect();
        let state = &self.state;
        for service in &all {
            if budget::is_closed(state, service) {
                self.closed.insert(service.clone(), ());
                for services in &mut changed {
                    services.remove(service);
                }
            } else if self.closed.remove(service).is_some() {
                changed.iter_mut().for_each(|services| services.extend([service.clone()]));
            }
        }
        let [routes, access, traffic] = changed;
        for service in routes {
            let entry = routes::compile(state, &service, &self.services, problems);
            let definition = self.services.get(&service).map(|it| &it.definition);
            let entry = weights::apply(state, &service, definition, entry);
            set_entry(&mut self.routes, service, entry.map(SnapshotEntry::Route));
        }
        for service in access {
            let audit = access::compile_audit(state, &service).map(SnapshotEntry::AccessAudit);
            set_entry(&mut self.access_audit, service.clone(), audit);
            let entry = guardrail::add_access(state, &service, access::compile(state, &service));
            set_entry(&mut self.access, service, entry.map(SnapshotEntry::Access));
        }
        for service in traffic {
            let entry = traffic::compile(state, &service, problems);
            let mut entry = guardrail::add_traffic(state, &service, entry).map(Box::new);
            entry.iter_mut().for_each(|entry| entry.covers_edges = state.covers_edges());
            set_entry(&mut self.traffic, service, entry.map(SnapshotEntry::Traffic));
        }
        for service in all {
            let mut others = [&mut self.routes, &mut self.access_audit, &mut self.traffic];
            let has_large = |entries: &Map<ServiceName, NamedEntry>| {
                entries.get(&service).is_some_and(|it| it.is_too_large)
            };
            if self.closed.contains_key(&service)
                || has_large(&self.access)
                || others.iter().any(|it| has_large(it))
            {
                others.iter_mut().for_each(|entries| drop(entries.remove(&service)));
                set_entry(&mut self.access, service.clone(), Some(budget::denial(&service)));
                self.closed.insert(service, ());
            }
        }
    }

    fn owners(&self) -> Option<&NamedEntry> {
        let compile = || {
            let workspaces = traffic::namespace_owners(&self.state);
            let entry = OwnersEntry { workspaces, guarded: guardrail::guarded(&self.state) };
            (entry != OwnersEntry::default()).then(|| NamedEntry::new(SnapshotEntry::Owners(entry)))
        };
        self.owners.get_or_init(compile).as_ref()
    }

    /// A partial compilation that defines only these services, which is enough for their routes.
    pub(super) fn for_services(state: &State, names: &[ServiceName]) -> Self {
        let mut compiled = Self { state: state.clone(), ..Self::default() };
        names.iter().for_each(|name| compiled.compile_service(name.clone(), &mut Vec::new()));
        compiled
    }

    /// A snapshot with only the entries that authorize calls to one service.
    pub fn access_snapshot(state: &State, name: &ServiceName) -> Snapshot {
        let mut snapshot = Self::own_access_snapshot(state, name);
        let whole = state.subset(name).map(|it| Self::own_access_snapshot(state, &it.service));
        whole.iter().flat_map(Snapshot::entries).for_each(|entry| snapshot.insert(entry));
        snapshot
    }

    fn own_access_snapshot(state: &State, name: &ServiceName) -> Snapshot {
        let compiled = Self::for_services(state, std::slice::from_ref(name));
        let none = ServiceAddresses::default();
        let service = compiled.services.get(name).map(|service| service_entry(service, &none));
        if budget::is_closed(state, name) {
            let entries = service.map(SnapshotEntry::Service).into_iter();
            return Snapshot::from_entries(state.revision(), entries.chain([budget::denial(name)]));
        }
        let access = guardrail::add_access(state, name, access::compile(state, name));
        let access = access.map(SnapshotEntry::Access);
        let entries = service.map(SnapshotEntry::Service).into_iter().chain(access);
        let audit = access::compile_audit(state, name).map(SnapshotEntry::AccessAudit);
        Snapshot::from_entries(state.revision(), entries.chain(audit))
    }

    pub fn services(&self) -> &Map<ServiceName, Arc<CompiledService>> {
        &self.services
    }

    fn compile_service(&mut self, name: ServiceName, problems: &mut Vec<Problem>) {
        let failover = compile_failover(&self.state, &name, problems);
        let Some(definition) = merge_exports(&self.state, &name, problems) else {
            self.services.remove(&name);
            return;
        };
        let current = self.services.get(&name);
        let entry = current.map_or_else(
            || SnapshotEntry::service_entry_name(&name).into(),
            |current| current.entry_name.clone(),
        );
        let subset = self.state.subset(&name).map(Box::new);
        let service = CompiledService {
            entry_name: entry,
            name: name.clone(),
            definition,
            failover,
            pinning: self.state.pinning(subset.as_ref().map_or(&name, |it| &it.service)),
            subset,
            named_endpoints: self.state.named_endpoints(&name).cloned().collect(),
        };
        if current.is_none_or(|current| **current != service) {
            self.services.insert(name, Arc::new(service));
        }
    }

    pub fn revision(&self) -> Revision {
        self.state.revision()
    }

    pub fn state(&self) -> &State {
        &self.state
    }

    /// The entries of a cluster's snapshot that one service needs, including the cluster entries.
    pub fn entries_for(&self, cluster: &ClusterName, service: &ServiceName) -> Vec<SnapshotEntry> {
        if self.unreached.contains_key(cluster) {
            return self.in_force_in(cluster).entries_for(cluster, service);
        }
        let Some(own) = self.state.cluster(cluster) else { return Vec::new() };
        let mut entries: Vec<SnapshotEntry> =
            self.clusters.values().map(|named| (*named.entry).clone()).collect();
        if own.has_namespace(&service.namespace) && self.services.contains_key(service) {
            let sources = self.service_sources(&own, service, true).into_iter();
            let sources =
                sources.filter(|(_, source)| !matches!(source, Some(EntrySource::Import(_))));
            entries.extend(sources.filter_map(|(_, source)| Some(source?.to_entry())));
            let hosts = self.state.hostnames(service);
            let hosts = hosts.iter().filter_map(|hostname| self.hosts.get(hostname));
            entries.extend(hosts.map(|named| (*named.entry).clone()));
        }
        entries
    }

    /// The sources of all entries of a cluster's snapshot, each with its name, ordered by kind.
    pub fn sources(&self, cluster: &ClusterName) -> Vec<(Arc<str>, EntrySource)> {
        if self.unreached.contains_key(cluster) {
            return self.in_force_in(cluster).sources(cluster);
        }
        let Some(own) = self.state.cluster(cluster) else { return Vec::new() };
        let entry =
            |named: &NamedEntry| (named.name.clone(), EntrySource::Entry(named.entry.clone()));
        let mut sources: Vec<(Arc<str>, EntrySource)> = self.clusters.values().map(entry).collect();
        let namespaces = own.namespaces.map(<[_]>::to_vec);
        let imports = own.spec.imports.clone();
        let upgraded = self.state.covers_edges();
        let names = NamesEntry { cluster: cluster.clone(), namespaces, imports, upgraded };
        let names = SnapshotEntry::Names(names);
        sources.push((names.name().into(), EntrySource::Entry(Arc::new(names))));
        let selected = self.selected(&own);
        let of_services = selected.iter().flat_map(|it| self.service_sources(&own, it, true));
        let others = self.access.keys().chain(self.state.holdings(cluster));
        let others = others.filter(|it| !selected.contains(it) && self.edges_need(&own, it));
        let others = others.collect::<BTreeSet<_>>().into_iter();
        let of_services =
            of_services.chain(others.flat_map(|it| self.service_sources(&own, it, false)));
        sources.extend(of_services.filter_map(|(name, source)| Some((name, source?))));
        sources.extend(self.owners().into_iter().chain(self.hosts.values()).map(entry));
        sources.sort_by_key(|(_, source)| source.rank());
        sources
    }

    /// The entries of a cluster's snapshot that may have changed since `before`, by name. A `None`
    /// source marks a removed entry. Returns `None` if the whole snapshot must be rebuilt.
    pub fn changes_since(
        &self,
        before: &Self,
        cluster: &ClusterName,
    ) -> Option<Vec<(Arc<str>, Option<EntrySource>)>> {
        if self.unreached.contains_key(cluster) || before.unreached.contains_key(cluster) {
            return self.in_force_in(cluster).changes_since(before.in_force_in(cluster), cluster);
        }
        let own = self.state.cluster(cluster)?;
        let was = before.state.cluster(cluster)?;
        if own.namespaces != was.namespaces
            || own.spec.imports != was.spec.imports
            || self.state.covers_edges() != before.state.covers_edges()
            || self.has_moved_cluster(before)
        {
            return None;
        }
        let mut services = self.state.changed_addresses(&before.state, cluster)?;
        services.extend(self.state.changed_holdings(&before.state, cluster));
        services.extend(
            self.services.diff_since(&before.services).into_iter().map(|it| it.key.clone()),
        );
        services
            .extend(self.routes.diff_since(&before.routes).into_iter().map(|it| it.key.clone()));
        services
            .extend(self.access.diff_since(&before.access).into_iter().map(|it| it.key.clone()));
        services
            .extend(self.traffic.diff_since(&before.traffic).into_iter().map(|it| it.key.clone()));
        let audits = self.access_audit.diff_since(&before.access_audit);
        services.extend(audits.into_iter().map(|it| it.key.clone()));
        let clusters = changed_entries(&self.clusters, &before.clusters);
        let hosts = changed_entries(&self.hosts, &before.hosts);
        let services = if own.spec.imports.is_on_demand() {
            self.selection_changes(before, &own, services)
        } else {
            let visible = services.into_iter().filter(|name| own.has_namespace(&name.namespace));
            visible.map(|name| (name, true)).collect()
        };
        let of_services = services
            .iter()
            .flat_map(|(name, is_selected)| self.service_sources(&own, name, *is_selected));
        let is_shared = Arc::ptr_eq(&self.owners, &before.owners);
        let owners = (!is_shared && self.owners() != before.owners()).then(|| {
            let source = self.owners().map(|named| EntrySource::Entry(named.entry.clone()));
            ("owners".into(), source)
        });
        Some(clusters.chain(of_services).chain(owners).chain(hosts).collect())
    }

    /// Whether a cluster's region has changed, and with it what `sameRegion` allows.
    fn has_moved_cluster(&self, before: &Self) -> bool {
        self.clusters.diff_since(&before.clusters).into_iter().any(|changed| {
            let both = self.state.cluster(changed.key).zip(before.state.cluster(changed.key));
            both.is_some_and(|(now, then)| now.spec.region != then.spec.region)
        })
    }

    /// The six entries that a service visible to the cluster can have; `None` for absent ones.
    fn service_sources(
        &self,
        own: &ClusterView<'_>,
        name: &ServiceName,
        is_selected: bool,
    ) -> [(Arc<str>, Option<EntrySource>); 6] {
        let cluster = own.name;
        let current = self.services.get(name).filter(|_| is_selected);
        let service = current.map(|service| {
            let addresses = ServiceAddresses::new(&self.state, cluster, service);
            EntrySource::Service(service.clone(), addresses)
        });
        let has_policies = current.is_some() || self.edges_need(own, name);
        let of_kind = |kind: &str, entries: &Map<ServiceName, NamedEntry>, is_needed: bool| {
            let named = entries.get(name).filter(|_| is_needed);
            let source = named.map(|named| EntrySource::Entry(named.entry.clone()));
            (named.map_or_else(|| format!("{kind}/{name}").into(), |it| it.name.clone()), source)
        };
        let mut access = of_kind("access", &self.access, has_policies);
        // Such a cluster gets no policy ahead, so its edges wait to be told that there is none.
        if has_policies && current.is_none() && own.spec.imports.is_on_demand() {
            let open = || SnapshotEntry::Access(AccessEntry::new(name.clone(), Vec::new()));
            access.1.get_or_insert_with(|| EntrySource::Entry(Arc::new(open())));
        }
        // A fleet's agent writes no ServiceImports, and needs only origins, for publishing.
        let writes_imports = self.state.has_own_virtual_ips(cluster);
        let import = current.filter(|service| {
            let origin = service.definition.origin.as_ref();
            (writes_imports || origin.is_some_and(|origin| origin.affects_publishing(name)))
                && service.subset.is_none()
                && self.is_imported(own, name)
        });
        let import = import.map(|service| EntrySource::Import(service.clone()));
        let new_name = || SnapshotEntry::service_entry_name(name).into();
        [
            (current.map_or_else(new_name, |it| it.entry_name.clone()), service),
            of_kind("route", &self.routes, current.is_some()),
            access,
            (format!("import/{name}").into(), import),
            of_kind("traffic", &self.traffic, has_policies),
            of_kind("audit", &self.access_audit, has_policies),
        ]
    }

    /// All problems of a cluster, deduplicated. `found` holds those found during compilation.
    pub fn problems(&self, cluster: &ClusterName, found: Vec<Problem>) -> Vec<Problem> {
        let state = &self.state;
        let Some(own) = state.cluster(cluster) else { return Vec::new() };
        let mut problems = found;
        check_objects(state, &mut problems);
        let without_vip = self.services.keys().filter(|name| {
            own.has_namespace(&name.namespace) && state.is_waiting_for_vip(name, cluster)
        });
        problems.extend(without_vip.map(|name| {
            let problem = Problem::new(Code::VipRangeExhausted, vip::exhausted_message(cluster));
            problem.with_subject(format!("Service {name}"))
        }));
        let mut seen = BTreeSet::new();
        problems.retain(|problem| {
            seen.insert((problem.subject.clone(), problem.field.clone(), problem.detail.clone()))
        });
        // Group by code, whichever service a problem was found at.
        problems.sort_by_cached_key(|problem| (problem.code, problem.subject.clone()));
        problems
    }
}

/// The entries that differ, by name; `None` for a removed one.
fn changed_entries<'a, K: Ord>(
    now: &'a Map<K, NamedEntry>,
    before: &'a Map<K, NamedEntry>,
) -> impl Iterator<Item = (Arc<str>, Option<EntrySource>)> {
    now.diff_since(before).into_iter().filter_map(|it| {
        let named = it.after.or(it.before)?;
        Some((named.name.clone(), it.after.map(|it| EntrySource::Entry(it.entry.clone()))))
    })
}

/// Inserts or removes an entry. An equal entry is left in place so that it stays shared.
fn set_entry<K: Ord + Clone>(
    entries: &mut Map<K, NamedEntry>,
    key: K,
    entry: Option<SnapshotEntry>,
) {
    let Some(entry) = entry else {
        entries.remove(&key);
        return;
    };
    if entries.get(&key).is_none_or(|current| *current.entry != entry) {
        entries.insert(key, NamedEntry::new(entry));
    }
}

impl NamedEntry {
    fn new(entry: SnapshotEntry) -> Self {
        let is_too_large = budget::exceeds_message(&entry);
        Self { name: entry.name().into(), entry: Arc::new(entry), is_too_large }
    }
}

impl ServiceAddresses {
    fn new(state: &State, cluster: &ClusterName, service: &CompiledService) -> Self {
        let CompiledService { name, definition, .. } = service;
        if service.subset.is_some() {
            return Self { cluster: Some(cluster.clone()), ..Self::default() };
        }
        let virtual_ips =
            if definition.headless { Vec::new() } else { state.virtual_ips(name, cluster) };
        let is_forbidden =
            |to: &&ClusterName| !state.is_within(&service.failover.boundaries, (cluster, to));
        let forbidden = match definition.headless {
            true => definition.clusters.keys().filter(is_forbidden).cloned().collect(),
            false => Vec::new(),
        };
        Self {
            cluster: Some(cluster.clone()),
            forbidden,
            virtual_ips,
            gateway_ports: state.gateway_ports(name, cluster),
            endpoints: stateful::endpoint_addresses(state, cluster, service),
        }
    }
}

impl EntrySource {
    pub fn to_entry(&self) -> SnapshotEntry {
        match self {
            Self::Entry(entry) => (**entry).clone(),
            Self::Service(service, addresses) => {
                SnapshotEntry::Service(service_entry(service, addresses))
            }
            Self::Import(service) => {
                SnapshotEntry::Import(import_entry(&service.name, &service.definition))
            }
        }
    }

    /// The sort order of entry kinds.
    fn rank(&self) -> u8 {
        match self {
            Self::Service(..) => 2,
            Self::Import(_) => 5,
            Self::Entry(entry) => match **entry {
                SnapshotEntry::Cluster(_) => 0,
                SnapshotEntry::Names(_) => 1,
                SnapshotEntry::Service(_) => 2,
                SnapshotEntry::Route(_) => 3,
                SnapshotEntry::Access(_) => 4,
                SnapshotEntry::Import(_) => 5,
                SnapshotEntry::Traffic(_) => 6,
                SnapshotEntry::Owners(_) => 7,
                SnapshotEntry::AccessAudit(_) => 8,
                SnapshotEntry::Host(_) => 9,
            },
        }
    }
}

fn service_entry(service: &CompiledService, addresses: &ServiceAddresses) -> ServiceEntry {
    let CompiledService { name, definition, failover, .. } = service;
    ServiceEntry {
        name: name.clone(),
        ports: definition.ports.clone(),
        clusters: definition.clusters.clone(),
        virtual_ips: addresses.virtual_ips.clone(),
        gateway_ports: addresses.gateway_ports.clone(),
        headless: definition.headless.then(|| stateful::headless_endpoints(definition, addresses)),
        udp_ports: definition.udp_ports(),
        client_affinity: definition.client_affinity(),
        failover: failover.clone(),
        stateful: stateful::entry(service, addresses),
        subset: service.subset.clone(),
    }
}

fn import_entry(name: &ServiceName, definition: &Definition) -> ImportEntry {
    ImportEntry {
        service: name.clone(),
        headless: definition.headless,
        traits: definition.properties.clone(),
        clusters: definition.exporters.clone(),
        conflicts: [&definition.conflicts[..], &definition.partial_ports].concat(),
        origin: definition.origin.clone().filter(|origin| origin.affects_publishing(name)),
        deny_direct: definition.deny_direct.clone(),
    }
}
