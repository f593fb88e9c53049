//! Aggregates the registry, health check results and gateways into the agent's two documents: the
//! `LocalTable` for its own cluster and the `Report` for the control plane.
//!
//! ```text
//! registry ------+                          +--> LocalTable, checks to run
//! check results -+--> Aggregator::refresh --+--> Report, health summaries
//! gateways ------+
//! ```
//!
//! There are no documents until the registry has been read once. An agent that restarts with a
//! broken file must not withdraw its cluster's exports.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use rialto_control::state::check_reported_service;
use rialto_types::id::{ClusterName, InstanceId, ServiceName, ZoneName};
use rialto_types::local::{EndpointHealth, LocalEndpoint, LocalTable, ZoneTable};
use rialto_types::map::Map;
use rialto_types::ordered::CollectTree as _;
use rialto_types::report::{ClusterReport, HealthSummary, ReportedService};
use rialto_types::resource::cluster::GatewayAddress;
use rialto_types::snapshot::{HeadlessEndpoint, Subset};
use rialto_types::usage::EndpointUsage;

use crate::gateways::{Advertised, merge_gateways};
use crate::provider::{self, HealthCheckSpec, ProbeKind, Registry, RegistryService};

pub mod change;

/// The endpoint that a health check probes.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CheckTarget {
    pub service: ServiceName,
    pub address: SocketAddr,
}

/// The state behind both documents.
#[derive(Debug)]
pub struct Aggregator {
    /// The epoch of the next table.
    epoch: u64,
    registry: Option<Registry>,
    check_results: BTreeMap<CheckTarget, (EndpointHealth, EndpointUsage)>,
    /// Load by service, as the platform reports it.
    usage: BTreeMap<ServiceName, EndpointUsage>,
    /// A gateway has no address here if the registry provides it.
    gateways: BTreeMap<InstanceId, Advertised>,
    /// Each service's entries in both documents, cached with their source.
    compiled: BTreeMap<ServiceName, CompiledLocalService>,
    table: Arc<LocalTable>,
    report: VersionedReport,
    summaries: Vec<HealthSummary>,
    /// Only the summaries depend on them; gateways select the endpoints themselves.
    subsets: Map<ServiceName, Subset>,
}

/// A registry service, converted for the table and the report.
#[derive(Debug, Clone)]
struct CompiledLocalService {
    source: Arc<RegistryService>,
    endpoints: Arc<[LocalEndpoint]>,
    reported: Arc<ReportedService>,
    /// Why the control plane would reject this service, and with it the whole report.
    refused: Option<String>,
}

/// A report and its revision within the agent's epoch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VersionedReport {
    pub revision: u64,
    pub report: Arc<ClusterReport>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ChangedDocuments {
    pub table: bool,
    pub report: bool,
    pub summaries: bool,
}

impl Aggregator {
    /// `epoch` distinguishes this run of the agent from others; see [`Self::handle_table_ahead`].
    pub fn new(cluster: ClusterName, epoch: u64) -> Self {
        let report = Arc::new(ClusterReport::empty(cluster.clone()));
        let services = BTreeMap::new();
        let callers = Arc::default();
        let usage = BTreeMap::new();
        let table = Arc::new(LocalTable {
            cluster,
            epoch,
            revision: 0,
            services,
            callers,
            usage,
            tls: Arc::default(),
            fleet: Default::default(),
            unidentified: Default::default(),
            zones: Default::default(),
        });
        Self {
            epoch,
            registry: None,
            check_results: BTreeMap::new(),
            usage: BTreeMap::new(),
            gateways: BTreeMap::new(),
            compiled: BTreeMap::new(),
            table,
            report: VersionedReport { revision: 0, report },
            summaries: Vec::new(),
            subsets: Map::default(),
        }
    }

    pub fn handle_registry(&mut self, registry: Registry) {
        self.registry = Some(registry);
    }

    /// Records that a gateway or DNS proxy has a table at this position and rejects older ones. If
    /// that table came from an agent with a later clock, the next table gets a higher epoch.
    pub fn handle_table_ahead(&mut self, epoch: u64, revision: u64) {
        if (epoch, revision) > (self.epoch, self.table.revision) {
            self.epoch = epoch.saturating_add(1);
        }
    }

    /// Why services of the registry are left out of the report.
    pub fn unreported_reasons(&self) -> impl Iterator<Item = &str> {
        self.compiled.values().filter_map(|compiled| compiled.refused.as_deref())
    }

    /// The same, by service.
    pub fn oversized(&self) -> BTreeMap<ServiceName, String> {
        let all = self.compiled.iter();
        all.filter_map(|(name, it)| it.refused.clone().map(|why| (name.clone(), why)))
            .collect_tree()
    }

    pub fn handle_check(
        &mut self,
        target: CheckTarget,
        health: EndpointHealth,
        usage: EndpointUsage,
    ) {
        self.check_results.insert(target, (health, usage));
    }

    /// Returns whether they have changed.
    pub fn handle_subsets(&mut self, subsets: Map<ServiceName, Subset>) -> bool {
        std::mem::replace(&mut self.subsets, subsets) != self.subsets
    }

    pub fn handle_usage(&mut self, usage: BTreeMap<ServiceName, EndpointUsage>) {
        self.usage = usage;
    }

    pub fn handle_gateways(&mut self, gateways: BTreeMap<InstanceId, Advertised>) {
        self.gateways = gateways;
    }

    pub fn gateways(&self) -> &BTreeMap<InstanceId, Advertised> {
        &self.gateways
    }

    /// Rebuilds the documents after any number of inputs.
    pub fn refresh(&mut self) -> ChangedDocuments {
        let Some(registry) = &self.registry else { return ChangedDocuments::default() };
        let checks = check_targets(registry);
        // A result may arrive after its target was removed.
        self.check_results.retain(|target, _| checks.contains_key(target));

        let compiled =
            registry.services.iter().map(|(name, it)| (name.clone(), self.compile(name, it)));
        let compiled = compiled.collect();
        let table = self.next_table(registry, &compiled);
        let report = self.next_report(registry, &compiled);
        let summaries = health_summaries(&compiled, &self.subsets);
        self.compiled = compiled;
        let changed = ChangedDocuments {
            table: self.table.revision == 0
                || table.epoch != self.table.epoch
                || table.services != self.table.services
                || table.callers != self.table.callers
                || table.fleet != self.table.fleet
                || table.unidentified != self.table.unidentified
                || table.usage != self.table.usage
                || table.zones != self.table.zones
                || table.tls != self.table.tls,
            report: self.report.revision == 0 || report != *self.report.report,
            summaries: summaries != self.summaries,
        };
        if changed.table {
            self.table = Arc::new(LocalTable { revision: self.table.revision + 1, ..table });
        }
        if changed.report {
            let revision = self.report.revision + 1;
            self.report = VersionedReport { revision, report: Arc::new(report) };
        }
        self.summaries = summaries;
        changed
    }

    /// The table, once the registry was read.
    pub fn table(&self) -> Option<&Arc<LocalTable>> {
        (self.table.revision > 0).then_some(&self.table)
    }

    /// The report, once the registry was read.
    pub fn report(&self) -> Option<&VersionedReport> {
        (self.report.revision > 0).then_some(&self.report)
    }

    pub fn summaries(&self) -> &[HealthSummary] {
        &self.summaries
    }

    /// Gateways that cannot be reported because their address is unknown.
    pub fn unaddressed_gateways(&self) -> Vec<InstanceId> {
        let Some(registry) = &self.registry else { return Vec::new() };
        let is_known = |id: &InstanceId| registry.gateways.contains_key(id);
        let without =
            self.gateways.iter().filter(|(id, stated)| stated.address.is_none() && !is_known(id));
        without.map(|(id, _)| id.clone()).collect()
    }

    pub fn check_targets(&self) -> BTreeMap<CheckTarget, HealthCheckSpec> {
        self.registry.as_ref().map(check_targets).unwrap_or_default()
    }

    /// Reuses the cached result for a service that is unchanged, as is its health, so a registry
    /// change costs only as much as the services that it touches.
    fn compile(&self, name: &ServiceName, service: &Arc<RegistryService>) -> CompiledLocalService {
        let cached = self.compiled.get(name).filter(|cached| Arc::ptr_eq(&cached.source, service));
        if let (Some(cached), None) = (cached, &service.check) {
            return cached.clone();
        }
        let endpoint = |endpoint: &provider::RegistryEndpoint| LocalEndpoint {
            address: endpoint.address,
            ports: endpoint.ports.clone(),
            udp_ports: endpoint.udp_ports.clone(),
            health: self.health_of(name, service, endpoint),
            hostname: endpoint.hostname.clone(),
            zone: endpoint.zone.clone(),
            weight: endpoint.weight,
            labels: endpoint.labels.clone(),
        };
        let endpoints: Arc<[LocalEndpoint]> = service.endpoints.iter().map(endpoint).collect();
        if let Some(cached) = cached.filter(|cached| cached.endpoints == endpoints) {
            return cached.clone();
        }
        let reported = ReportedService {
            origin: service.origin.clone(),
            ports: service.ports.iter().map(provider::RegistryPort::as_service_port).collect(),
            labels: service.labels.clone(),
            exported: service.exported,
            client_affinity_s: service.client_affinity_s,
            export: service.export.clone(),
            options: service.options.clone(),
            headless: service.headless.then(|| self.headless_endpoints(&endpoints)),
        };
        let refused = check_reported_service(&self.table.cluster, name, &reported).err();
        let refused = refused.map(|refused| refused.to_string());
        let reported = Arc::new(reported);
        CompiledLocalService { source: service.clone(), endpoints, reported, refused }
    }

    fn next_table(
        &self,
        registry: &Registry,
        compiled: &BTreeMap<ServiceName, CompiledLocalService>,
    ) -> LocalTable {
        let services =
            compiled.iter().map(|(name, compiled)| (name.clone(), compiled.endpoints.clone()));
        let zones = self.gateways.keys().filter_map(|id| Some((id.clone(), self.zone_of(id)?)));
        let others = registry.other_gateways.iter();
        let zones = others.filter_map(|it| Some((it.id.clone(), it.zone.clone()?))).chain(zones);
        LocalTable {
            cluster: self.table.cluster.clone(),
            epoch: self.epoch,
            revision: self.table.revision,
            services: services.collect(),
            callers: registry.callers.clone(),
            fleet: registry.fleet.clone(),
            tls: registry.tls.clone(),
            zones: Arc::new(ZoneTable { gateways: zones.collect(), ..registry.zones.clone() }),
            usage: self.usage_by_service(compiled),
            unidentified: registry.unidentified.clone(),
        }
    }

    fn health_of(
        &self,
        name: &ServiceName,
        service: &RegistryService,
        endpoint: &provider::RegistryEndpoint,
    ) -> EndpointHealth {
        if endpoint.is_down {
            return EndpointHealth::Unhealthy;
        }
        let target = service.check.as_ref().and_then(|check| check_target(name, check, endpoint));
        // Its own machine checks it.
        if self.registry.iter().zip(&target).any(|(registry, it)| is_proxied(registry, it)) {
            return EndpointHealth::Healthy;
        }
        let checked = target.and_then(|target| self.check_results.get(&target));
        checked.map(|(health, _)| *health).unwrap_or_default()
    }

    /// Load by service. Load that endpoints report takes precedence over the platform's.
    fn usage_by_service(
        &self,
        compiled: &BTreeMap<ServiceName, CompiledLocalService>,
    ) -> BTreeMap<ServiceName, EndpointUsage> {
        let mut reported: BTreeMap<&ServiceName, Vec<EndpointUsage>> = BTreeMap::new();
        for (target, (health, usage)) in &self.check_results {
            if *usage != EndpointUsage::default() && *health != EndpointHealth::Unhealthy {
                reported.entry(&target.service).or_default().push(*usage);
            }
        }
        let of_platform = self.usage.iter().filter(|(service, _)| compiled.contains_key(*service));
        let mut usage: BTreeMap<_, _> =
            of_platform.map(|(service, usage)| (service.clone(), *usage)).collect_tree();
        let of_endpoints = reported
            .into_iter()
            .filter_map(|(service, all)| Some((service.clone(), EndpointUsage::mean(&all)?)));
        usage.extend(of_endpoints);
        usage
    }

    /// A gateway's configured zone, or else that of its node.
    fn zone_of(&self, gateway: &InstanceId) -> Option<ZoneName> {
        let of_node = || self.registry.as_ref()?.zones.gateways.get(gateway);
        self.gateways.get(gateway)?.zone.as_ref().or_else(of_node).cloned()
    }

    fn next_report(
        &self,
        registry: &Registry,
        compiled: &BTreeMap<ServiceName, CompiledLocalService>,
    ) -> ClusterReport {
        let accepted = compiled.iter().filter(|(_, compiled)| compiled.refused.is_none());
        let services = accepted.map(|(name, compiled)| (name.clone(), compiled.reported.clone()));
        // Do not report a gateway whose address is still unknown.
        let gateway = |(id, stated): (&InstanceId, &Advertised)| {
            let address = stated.address.or_else(|| registry.gateways.get(id).copied())?;
            Some(GatewayAddress {
                id: id.clone(),
                address,
                tcp: stated.tcp,
                tcp_host: stated.tcp_host.clone(),
                zone: self.zone_of(id),
            })
        };
        ClusterReport {
            cluster: self.table.cluster.clone(),
            namespaces: registry.namespaces.as_ref().map(|known| known.iter().cloned().collect()),
            services: services.collect(),
            gateways: merge_gateways(
                self.gateways.iter().filter_map(gateway).collect(),
                &registry.other_gateways,
            ),
            virtual_ips: registry.virtual_ips.clone(),
        }
    }

    /// The endpoints of a headless service that DNS may return.
    fn headless_endpoints(&self, endpoints: &[LocalEndpoint]) -> Vec<HeadlessEndpoint> {
        let mut named: Vec<HeadlessEndpoint> = endpoints
            .iter()
            .filter(|endpoint| endpoint.health != EndpointHealth::Unhealthy)
            .map(|endpoint| HeadlessEndpoint::new(&self.table.cluster, endpoint))
            .collect();
        named.sort();
        named.dedup();
        named
    }
}

fn check_targets(registry: &Registry) -> BTreeMap<CheckTarget, HealthCheckSpec> {
    let mut checks = BTreeMap::new();
    for (name, service) in &registry.services {
        let Some(check) = &service.check else { continue };
        let targets =
            service.endpoints.iter().filter_map(|endpoint| check_target(name, check, endpoint));
        let policy = registry.tls.find(name, check.port, check.probe != ProbeKind::Tcp);
        let tls = policy.map(|it| (it.clone(), registry.tls.client_certificate.clone()));
        let check = HealthCheckSpec { tls, ..check.clone() };
        let targets = targets.filter(|target| !is_proxied(registry, target));
        checks.extend(targets.map(|target| (target, check.clone())));
    }
    checks
}

fn is_proxied(registry: &Registry, target: &CheckTarget) -> bool {
    registry.fleet.proxy_of(&target.service, target.address).is_some()
}

fn check_target(
    service: &ServiceName,
    check: &HealthCheckSpec,
    endpoint: &provider::RegistryEndpoint,
) -> Option<CheckTarget> {
    let port = *endpoint.ports.get(&check.port)?;
    let address = SocketAddr::new(endpoint.address, port);
    Some(CheckTarget { service: service.clone(), address })
}

/// Counts healthy endpoints per service port. Without a health check, every listed endpoint is
/// healthy. An endpoint whose first check is pending is not.
fn health_summaries(
    compiled: &BTreeMap<ServiceName, CompiledLocalService>,
    subsets: &Map<ServiceName, Subset>,
) -> Vec<HealthSummary> {
    let whole = compiled.iter().filter(|(name, _)| !subsets.contains_key(*name));
    let whole = whole.map(|(name, service)| (name, service, None));
    let parts =
        subsets.iter().filter_map(|(name, it)| Some((name, compiled.get(&it.service)?, Some(it))));
    let mut summaries = Vec::new();
    for (name, CompiledLocalService { source, endpoints, .. }, subset) in whole.chain(parts) {
        let endpoints =
            endpoints.iter().filter(|it| subset.is_none_or(|of| of.labels.selects(&it.labels)));
        let is_healthy = |endpoint: &&LocalEndpoint| match endpoint.health {
            EndpointHealth::Healthy => true,
            EndpointHealth::Unhealthy => false,
            EndpointHealth::Unknown => source.check.is_none(),
        };
        let count = |count: usize| u32::try_from(count).unwrap_or(u32::MAX);
        let healthy = count(endpoints.clone().filter(is_healthy).count());
        let total = count(endpoints.count());
        for port in &source.ports {
            let service = name.clone();
            let port = port.number;
            summaries.push(HealthSummary {
                service,
                port,
                healthy,
                total,
                utilization_percent: None,
            });
        }
    }
    summaries
}

#[cfg(test)]
mod tests;
