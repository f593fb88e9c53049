//! What the registry, the health checks and the gateways say, folded into the two documents that
//! the agent gives away: the `LocalTable` for its own cluster and the `Report` for the bridge.
//!
//! ```text
//! registry ----+                  +--> LocalTable, checks to run
//! check results +--> Fold::refresh +--> Report, health summaries
//! gateways ----+
//! ```
//!
//! Until the registry was read once there is no document: an agent that restarts over a broken file
//! must not withdraw what its cluster exports.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use rialto_core::state::check_reported;
use rialto_types::cluster::GatewayAddress;
use rialto_types::id::{ClusterName, InstanceId, ServiceName};
use rialto_types::local::{Endpoint, EndpointHealth, LocalTable};
use rialto_types::report::{HealthSummary, Report, ReportedService};
use rialto_types::snapshot::HeadlessEndpoint;
use rialto_types::usage::Usage;

use crate::gateways::Stated;
use crate::provider::{self, CheckSpec, Registry, Service};

pub mod change;

/// What one health check looks at.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Target {
    pub service: ServiceName,
    pub address: SocketAddr,
}

/// The state behind both documents.
#[derive(Debug)]
pub struct Fold {
    /// Of the next table.
    epoch: u64,
    registry: Option<Registry>,
    checked: BTreeMap<Target, (EndpointHealth, Usage)>,
    /// How busy the platform says the endpoints of services are.
    usage: BTreeMap<ServiceName, Usage>,
    /// Without an address where the registry knows it.
    gateways: BTreeMap<InstanceId, Stated>,
    /// What is in both documents, and what it was made of.
    made: BTreeMap<ServiceName, Made>,
    table: Arc<LocalTable>,
    report: Numbered,
    summaries: Vec<HealthSummary>,
}

/// What a service of the registry became.
#[derive(Debug, Clone)]
struct Made {
    of: Arc<Service>,
    endpoints: Arc<[Endpoint]>,
    reported: Arc<ReportedService>,
    /// Why the control plane would refuse it, and with it the whole report.
    refused: Option<String>,
}

/// A report and its number in the agent's epoch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Numbered {
    pub revision: u64,
    pub report: Arc<Report>,
}

/// Which documents differ from before.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Changed {
    pub table: bool,
    pub report: bool,
    pub summaries: bool,
}

impl Fold {
    /// `epoch` tells this run of the agent from others; see [`Self::handle_held_table`].
    pub fn new(cluster: ClusterName, epoch: u64) -> Self {
        let report = Numbered { revision: 0, report: Arc::new(Report::empty(cluster.clone())) };
        let (services, callers, usage) = (BTreeMap::new(), Arc::default(), BTreeMap::new());
        let table = Arc::new(LocalTable { cluster, epoch, revision: 0, services, callers, usage });
        Self {
            epoch,
            registry: None,
            checked: BTreeMap::new(),
            usage: BTreeMap::new(),
            gateways: BTreeMap::new(),
            made: BTreeMap::new(),
            table,
            report,
            summaries: Vec::new(),
        }
    }

    pub fn handle_registry(&mut self, registry: Registry) {
        self.registry = Some(registry);
    }

    /// A gateway or DNS proxy holds the table at this position, and refuses earlier ones. If that
    /// is of an agent that started with a later clock, the next table gets a higher epoch.
    pub fn handle_held_table(&mut self, epoch: u64, revision: u64) {
        if (epoch, revision) > (self.epoch, self.table.revision) {
            self.epoch = epoch.saturating_add(1);
        }
    }

    /// Why services of the registry are left out of the report.
    pub fn unreported(&self) -> impl Iterator<Item = &str> {
        self.made.values().filter_map(|made| made.refused.as_deref())
    }

    pub fn handle_check(&mut self, target: Target, health: EndpointHealth, usage: Usage) {
        self.checked.insert(target, (health, usage));
    }

    pub fn handle_usage(&mut self, usage: BTreeMap<ServiceName, Usage>) {
        self.usage = usage;
    }

    pub fn handle_gateways(&mut self, gateways: BTreeMap<InstanceId, Stated>) {
        self.gateways = gateways;
    }

    pub fn gateways(&self) -> &BTreeMap<InstanceId, Stated> {
        &self.gateways
    }

    /// Makes the documents anew after any number of inputs.
    pub fn refresh(&mut self) -> Changed {
        let Some(registry) = &self.registry else { return Changed::default() };
        let checks = checks(registry);
        // A result may come after its target is gone.
        self.checked.retain(|target, _| checks.contains_key(target));

        let made = registry.services.iter().map(|(name, it)| (name.clone(), self.made(name, it)));
        let made = made.collect();
        let table = self.next_table(registry, &made);
        let report = self.next_report(registry, &made);
        let summaries = summaries(&made);
        self.made = made;
        let changed = Changed {
            table: self.table.revision == 0
                || table.epoch != self.table.epoch
                || table.services != self.table.services
                || table.callers != self.table.callers
                || table.usage != self.table.usage,
            report: self.report.revision == 0 || report != *self.report.report,
            summaries: summaries != self.summaries,
        };
        if changed.table {
            self.table = Arc::new(LocalTable { revision: self.table.revision + 1, ..table });
        }
        if changed.report {
            let revision = self.report.revision + 1;
            self.report = Numbered { revision, report: Arc::new(report) };
        }
        self.summaries = summaries;
        changed
    }

    /// The table, once the registry was read.
    pub fn table(&self) -> Option<&Arc<LocalTable>> {
        (self.table.revision > 0).then_some(&self.table)
    }

    /// The report, once the registry was read.
    pub fn report(&self) -> Option<&Numbered> {
        (self.report.revision > 0).then_some(&self.report)
    }

    pub fn summaries(&self) -> &[HealthSummary] {
        &self.summaries
    }

    /// Gateways that cannot be reported, because nobody knows their address.
    pub fn unaddressed(&self) -> Vec<InstanceId> {
        let Some(registry) = &self.registry else { return Vec::new() };
        let is_known = |id: &InstanceId| registry.gateways.contains_key(id);
        let without =
            self.gateways.iter().filter(|(id, stated)| stated.address.is_none() && !is_known(id));
        without.map(|(id, _)| id.clone()).collect()
    }

    /// What must be checked.
    pub fn checks(&self) -> BTreeMap<Target, CheckSpec> {
        self.registry.as_ref().map(checks).unwrap_or_default()
    }

    /// A change of the registry costs as much as the services that it is of: what was made of the
    /// very same service is the same, but for checks.
    fn made(&self, name: &ServiceName, service: &Arc<Service>) -> Made {
        let held = self.made.get(name).filter(|held| Arc::ptr_eq(&held.of, service));
        if let (Some(held), None) = (held, &service.check) {
            return held.clone();
        }
        let endpoint = |endpoint: &provider::Endpoint| Endpoint {
            address: endpoint.address,
            ports: endpoint.ports.clone(),
            udp_ports: endpoint.udp_ports.clone(),
            health: self.health_of(name, service, endpoint),
            hostname: endpoint.hostname.clone(),
        };
        let endpoints: Arc<[Endpoint]> = service.endpoints.iter().map(endpoint).collect();
        let reported = ReportedService {
            ports: service.ports.iter().map(provider::Port::as_service_port).collect(),
            labels: service.labels.clone(),
            exported: service.exported,
            client_affinity_s: service.client_affinity_s,
            export: service.export.clone(),
            headless: service.headless.then(|| self.named(&endpoints)),
        };
        let refused = check_reported(&self.table.cluster, name, &reported).err();
        let refused = refused.map(|refused| refused.to_string());
        Made { of: service.clone(), endpoints, reported: Arc::new(reported), refused }
    }

    fn next_table(&self, registry: &Registry, made: &BTreeMap<ServiceName, Made>) -> LocalTable {
        let services = made.iter().map(|(name, made)| (name.clone(), made.endpoints.clone()));
        LocalTable {
            cluster: self.table.cluster.clone(),
            epoch: self.epoch,
            revision: self.table.revision,
            services: services.collect(),
            callers: registry.callers.clone(),
            usage: self.usage(made),
        }
    }

    fn health_of(
        &self,
        name: &ServiceName,
        service: &Service,
        endpoint: &provider::Endpoint,
    ) -> EndpointHealth {
        let target = service.check.as_ref().and_then(|check| target(name, check, endpoint));
        let checked = target.and_then(|target| self.checked.get(&target));
        checked.map(|(health, _)| *health).unwrap_or_default()
    }

    /// By service; what endpoints say themselves counts before what the platform says.
    fn usage(&self, made: &BTreeMap<ServiceName, Made>) -> BTreeMap<ServiceName, Usage> {
        let mut said: BTreeMap<&ServiceName, Vec<Usage>> = BTreeMap::new();
        for (target, (health, usage)) in &self.checked {
            if *usage != Usage::default() && *health != EndpointHealth::Unhealthy {
                said.entry(&target.service).or_default().push(*usage);
            }
        }
        let of_platform = self.usage.iter().filter(|(service, _)| made.contains_key(*service));
        let mut usage: BTreeMap<_, _> =
            of_platform.map(|(service, usage)| (service.clone(), *usage)).collect();
        let of_endpoints = said
            .into_iter()
            .filter_map(|(service, all)| Some((service.clone(), Usage::mean(&all)?)));
        usage.extend(of_endpoints);
        usage
    }

    fn next_report(&self, registry: &Registry, made: &BTreeMap<ServiceName, Made>) -> Report {
        let accepted = made.iter().filter(|(_, made)| made.refused.is_none());
        let services = accepted.map(|(name, made)| (name.clone(), made.reported.clone()));
        // One whose address is not known yet cannot be dialled: it is not reported.
        let gateway = |(id, stated): (&InstanceId, &Stated)| {
            let address = stated.address.or_else(|| registry.gateways.get(id).copied())?;
            Some(GatewayAddress { id: id.clone(), address, tcp: stated.tcp })
        };
        Report {
            cluster: self.table.cluster.clone(),
            namespaces: registry.namespaces.as_ref().map(|known| known.iter().cloned().collect()),
            services: services.collect(),
            gateways: self.gateways.iter().filter_map(gateway).collect(),
            virtual_ips: registry.virtual_ips.clone(),
        }
    }

    /// The endpoints of a headless service that DNS may answer.
    fn named(&self, endpoints: &[Endpoint]) -> Vec<HeadlessEndpoint> {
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

fn checks(registry: &Registry) -> BTreeMap<Target, CheckSpec> {
    let mut checks = BTreeMap::new();
    for (name, service) in &registry.services {
        let Some(check) = &service.check else { continue };
        for endpoint in &service.endpoints {
            if let Some(target) = target(name, check, endpoint) {
                checks.insert(target, check.clone());
            }
        }
    }
    checks
}

fn target(
    service: &ServiceName,
    check: &CheckSpec,
    endpoint: &provider::Endpoint,
) -> Option<Target> {
    let port = *endpoint.ports.get(&check.port)?;
    let address = SocketAddr::new(endpoint.address, port);
    Some(Target { service: service.clone(), address })
}

/// Per service port, how many endpoints are fit. Where the registry asks for no check, an endpoint
/// is fit as long as it is listed; one whose first check has not ended is not fit.
fn summaries(made: &BTreeMap<ServiceName, Made>) -> Vec<HealthSummary> {
    let mut summaries = Vec::new();
    for (name, Made { of, endpoints, .. }) in made {
        let fit = |endpoint: &&Endpoint| match endpoint.health {
            EndpointHealth::Healthy => true,
            EndpointHealth::Unhealthy => false,
            EndpointHealth::Unknown => of.check.is_none(),
        };
        let count = |count: usize| u32::try_from(count).unwrap_or(u32::MAX);
        let healthy = count(endpoints.iter().filter(fit).count());
        let total = count(endpoints.len());
        for port in &of.ports {
            let (service, port) = (name.clone(), port.number);
            summaries.push(HealthSummary { service, port, healthy, total });
        }
    }
    summaries
}

#[cfg(test)]
mod tests;
