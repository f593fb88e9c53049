//! The snapshots of all clusters at once: what they have in common is worked out once, and what did
//! not change since the compilation before is not made again.
//!
//! ```text
//!  State ─── since ──▶ names ──▶ Common, one a revision ─── since ──▶ sources of what differs in one
//!  State before ┘                 ▲ everything else            ┘       cluster, to be encoded
//!                           Common before
//! ```
//!
//! Both steps compare, and guess nothing from what a command touched. From scratch is the same code
//! with nothing before it.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use rialto_types::error::{Code, Problem};
use rialto_types::id::{ClusterName, Revision, ServiceName};
use rialto_types::map::Map;
use rialto_types::snapshot::{
    Entry, FailoverEntry, ImportEntry, NamesEntry, OwnersEntry, ServiceEntry,
};

use super::{access, check_objects, cluster_entry, definition, failover, routes, traffic};
use crate::state::merge::Definition;
use crate::state::{State, service};

/// What the snapshots of all clusters are made of, at one revision.
#[derive(Debug, Clone, Default)]
pub struct Common {
    state: State,
    clusters: Map<ClusterName, Named>,
    services: Map<ServiceName, Arc<Service>>,
    routes: Map<ServiceName, Named>,
    access: Map<ServiceName, Named>,
    traffic: Map<ServiceName, Named>,
    owners: Option<Named>,
}

/// An entry that is the same in all clusters, with its name.
#[derive(Debug, Clone, PartialEq)]
struct Named {
    name: Arc<str>,
    entry: Arc<Entry>,
}

/// What the entries of one service have in common.
#[derive(Debug, PartialEq)]
pub struct Service {
    entry: Arc<str>,
    name: ServiceName,
    pub(super) definition: Definition,
    failover: FailoverEntry,
}

/// What an entry is made of.
#[derive(Debug)]
pub enum Source {
    /// The same in all clusters.
    Entry(Arc<Entry>),
    Service(Arc<Service>, Addresses),
    /// The same in all clusters whose agents write imports.
    Import(Arc<Service>),
}

/// Where workloads of one cluster reach a service.
#[derive(Debug, PartialEq)]
pub struct Addresses {
    virtual_ips: Vec<IpAddr>,
    gateway_ports: BTreeMap<u16, u16>,
}

impl Common {
    /// Takes over from `before`, of any other revision, what did not change since.
    pub fn new(state: &State, before: &Self) -> Self {
        Self::at(state, before, &mut Vec::new())
    }

    /// Adds the problems of what is made anew: all, if there is nothing before.
    pub(super) fn at(state: &State, before: &Self, problems: &mut Vec<Problem>) -> Self {
        let differences = state.since(&before.state);
        let mut common = Self { state: state.clone(), ..before.clone() };
        for cluster in differences.clusters {
            let entry = state.cluster(&cluster).map(|it| Entry::Cluster(cluster_entry(&it)));
            set(&mut common.clusters, cluster, entry);
        }
        let mut services = differences.services.clone();
        services.extend(differences.failing_over);
        for name in services {
            common.define(name, problems);
        }
        let mut routed = differences.routed;
        routed.extend(differences.services);
        if routes::session_secret(state) != routes::session_secret(&before.state) {
            routed.extend(before.routes.keys().cloned());
        }
        for service in routed {
            let entry = routes::compile(state, &service, &common.services, problems);
            set(&mut common.routes, service, entry.map(Entry::Route));
        }
        for service in differences.guarded {
            let entry = access::compile(state, &service);
            set(&mut common.access, service, entry.map(Entry::Access));
        }
        for service in differences.treated {
            let entry = traffic::compile(state, &service, problems);
            set(&mut common.traffic, service, entry.map(Box::new).map(Entry::Traffic));
        }
        let owners = Some(traffic::owners(state)).filter(|owners| !owners.is_empty());
        let owners = owners.map(|workspaces| Entry::Owners(OwnersEntry { workspaces }));
        if owners.as_ref() != common.owners.as_ref().map(|named| &*named.entry) {
            common.owners = owners.map(Named::of);
        }
        common
    }

    /// With these services alone: enough for what is compiled of them.
    pub(super) fn defining(state: &State, names: &[ServiceName]) -> Self {
        let mut common = Self { state: state.clone(), ..Self::default() };
        names.iter().for_each(|name| common.define(name.clone(), &mut Vec::new()));
        common
    }

    pub(super) fn services(&self) -> &Map<ServiceName, Arc<Service>> {
        &self.services
    }

    fn define(&mut self, name: ServiceName, problems: &mut Vec<Problem>) {
        let failover = failover(&self.state, &name, problems);
        let Some(definition) = definition(&self.state, &name, problems) else {
            self.services.remove(&name);
            return;
        };
        let held = self.services.get(&name);
        let entry = held.map_or_else(|| Entry::name_of(&name).into(), |held| held.entry.clone());
        let service = Service { entry, name: name.clone(), definition, failover };
        if held.is_none_or(|held| **held != service) {
            self.services.insert(name, Arc::new(service));
        }
    }

    pub fn revision(&self) -> Revision {
        self.state.revision()
    }

    pub(crate) fn state(&self) -> &State {
        &self.state
    }

    /// The entries of one cluster that one service needs, clusters included.
    pub fn about(&self, cluster: &ClusterName, service: &ServiceName) -> Vec<Entry> {
        let Some(own) = self.state.cluster(cluster) else { return Vec::new() };
        let mut entries: Vec<Entry> =
            self.clusters.values().map(|named| (*named.entry).clone()).collect();
        if own.has_namespace(&service.namespace) && self.services.contains_key(service) {
            let sources = self.of_service(cluster, service).into_iter();
            let sources = sources.filter(|(_, source)| !matches!(source, Some(Source::Import(_))));
            entries.extend(sources.filter_map(|(_, source)| Some(source?.entry())));
        }
        entries
    }

    /// All sources of a cluster's snapshot by the entries' names, in the order of their kinds.
    pub fn sources(&self, cluster: &ClusterName) -> Vec<(Arc<str>, Source)> {
        let Some(own) = self.state.cluster(cluster) else { return Vec::new() };
        let entry = |named: &Named| (named.name.clone(), Source::Entry(named.entry.clone()));
        let mut sources: Vec<(Arc<str>, Source)> = self.clusters.values().map(entry).collect();
        let namespaces = own.namespaces.map(<[_]>::to_vec);
        let names = Entry::Names(NamesEntry { cluster: cluster.clone(), namespaces });
        sources.push((names.name().into(), Source::Entry(Arc::new(names))));
        let visible = self.services.keys().filter(|name| own.has_namespace(&name.namespace));
        let of_services = visible.flat_map(|service| self.of_service(cluster, service));
        sources.extend(of_services.filter_map(|(name, source)| Some((name, source?))));
        sources.extend(self.owners.iter().map(entry));
        sources.sort_by_key(|(_, source)| source.rank());
        sources
    }

    /// What a cluster's snapshot has otherwise than at `before`, by the entries' names; `None` as a
    /// source is an entry that is not there any more. Nothing at all if everything may differ.
    pub fn since(
        &self,
        before: &Self,
        cluster: &ClusterName,
    ) -> Option<Vec<(Arc<str>, Option<Source>)>> {
        let (own, was) = (self.state.cluster(cluster)?, before.state.cluster(cluster)?);
        if own.namespaces != was.namespaces {
            return None;
        }
        let mut services = self.state.addresses_since(&before.state, cluster)?;
        services.extend(self.services.since(&before.services).into_iter().map(|it| it.key.clone()));
        services.extend(self.routes.since(&before.routes).into_iter().map(|it| it.key.clone()));
        services.extend(self.access.since(&before.access).into_iter().map(|it| it.key.clone()));
        services.extend(self.traffic.since(&before.traffic).into_iter().map(|it| it.key.clone()));
        let clusters = self.clusters.since(&before.clusters).into_iter().filter_map(|it| {
            let named = it.after.or(it.before)?;
            Some((named.name.clone(), it.after.map(|it| Source::Entry(it.entry.clone()))))
        });
        let visible = services.iter().filter(|name| own.has_namespace(&name.namespace));
        let of_services = visible.flat_map(|service| self.of_service(cluster, service));
        let owners = (self.owners != before.owners).then(|| {
            let source = self.owners.as_ref().map(|named| Source::Entry(named.entry.clone()));
            ("owners".into(), source)
        });
        Some(clusters.chain(of_services).chain(owners).collect())
    }

    /// Every entry that may be there of a service that the cluster sees.
    fn of_service(
        &self,
        cluster: &ClusterName,
        name: &ServiceName,
    ) -> [(Arc<str>, Option<Source>); 5] {
        let held = self.services.get(name);
        let service = held.map(|service| {
            let addresses = Addresses::of(&self.state, cluster, service);
            Source::Service(service.clone(), addresses)
        });
        let of_kind = |kind: &str, entries: &Map<ServiceName, Named>| {
            let named = entries.get(name).filter(|_| held.is_some());
            let source = named.map(|named| Source::Entry(named.entry.clone()));
            (named.map_or_else(|| format!("{kind}/{name}").into(), |it| it.name.clone()), source)
        };
        // Only of clusters whose agents write them.
        let writes_imports = self.state.has_own_virtual_ips(cluster);
        let import = held.filter(|_| writes_imports).map(|service| Source::Import(service.clone()));
        [
            (held.map_or_else(|| Entry::name_of(name).into(), |it| it.entry.clone()), service),
            of_kind("route", &self.routes),
            of_kind("access", &self.access),
            (format!("import/{name}").into(), import),
            of_kind("traffic", &self.traffic),
        ]
    }

    /// What cannot take effect, each thing once; `found` while everything was made.
    pub(super) fn problems(&self, cluster: &ClusterName, found: Vec<Problem>) -> Vec<Problem> {
        let state = &self.state;
        let Some(own) = state.cluster(cluster) else { return Vec::new() };
        let mut problems = found;
        check_objects(state, &mut problems);
        let starved = self
            .services
            .keys()
            .filter(|name| own.has_namespace(&name.namespace) && state.is_starved(name, cluster));
        problems.extend(starved.map(|name| {
            let problem = Problem::new(Code::VipRangeExhausted, service::starved(cluster));
            problem.with_subject(format!("Service {name}"))
        }));
        let mut told = BTreeSet::new();
        problems.retain(|problem| {
            told.insert((problem.subject.clone(), problem.field.clone(), problem.detail.clone()))
        });
        // Those of a kind together, whatever service they were found at.
        problems.sort_by_cached_key(|problem| (problem.code, problem.subject.clone()));
        problems
    }
}

/// An equal entry stays as it is, so that it is shared.
fn set<K: Ord>(entries: &mut Map<K, Named>, key: K, entry: Option<Entry>) {
    let Some(entry) = entry else {
        entries.remove(&key);
        return;
    };
    if entries.get(&key).is_none_or(|held| *held.entry != entry) {
        entries.insert(key, Named::of(entry));
    }
}

impl Named {
    fn of(entry: Entry) -> Self {
        Self { name: entry.name().into(), entry: Arc::new(entry) }
    }
}

impl Addresses {
    fn of(state: &State, cluster: &ClusterName, service: &Service) -> Self {
        let Service { name, definition, .. } = service;
        let virtual_ips =
            if definition.headless { Vec::new() } else { state.virtual_ips(name, cluster) };
        Self { virtual_ips, gateway_ports: state.gateway_ports(name, cluster) }
    }
}

impl Source {
    pub fn entry(&self) -> Entry {
        match self {
            Self::Entry(entry) => (**entry).clone(),
            Self::Service(service, addresses) => Entry::Service(service_entry(service, addresses)),
            Self::Import(service) => Entry::Import(import(&service.name, &service.definition)),
        }
    }

    /// The order of kinds in a list of entries.
    fn rank(&self) -> u8 {
        match self {
            Self::Service(..) => 2,
            Self::Import(_) => 5,
            Self::Entry(entry) => match **entry {
                Entry::Cluster(_) => 0,
                Entry::Names(_) => 1,
                Entry::Service(_) => 2,
                Entry::Route(_) => 3,
                Entry::Access(_) => 4,
                Entry::Import(_) => 5,
                Entry::Traffic(_) => 6,
                Entry::Owners(_) => 7,
            },
        }
    }
}

fn service_entry(service: &Service, addresses: &Addresses) -> ServiceEntry {
    let Service { name, definition, failover, .. } = service;
    ServiceEntry {
        name: name.clone(),
        ports: definition.ports.clone(),
        clusters: definition.clusters.clone(),
        virtual_ips: addresses.virtual_ips.clone(),
        gateway_ports: addresses.gateway_ports.clone(),
        headless: definition.headless.then(|| definition.endpoints.clone()),
        udp_ports: definition.udp_ports(),
        client_affinity: definition.client_affinity(),
        failover: failover.clone(),
    }
}

fn import(name: &ServiceName, definition: &Definition) -> ImportEntry {
    ImportEntry {
        service: name.clone(),
        headless: definition.headless,
        traits: definition.traits.clone(),
        clusters: definition.exporters.clone(),
        conflicts: [&definition.conflicts[..], &definition.unequal].concat(),
    }
}
