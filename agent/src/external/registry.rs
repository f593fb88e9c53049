//! Turns external services and their DNS answers into registry services. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Instant;

use rialto_types::finding::{Finding, FindingLevel, FindingOwner};
use rialto_types::id::ServiceName;
use rialto_types::ordered::CollectTree as _;
use rialto_types::resource::naming::{EXTERNAL_HOST_LABEL, ExternalCheck, ExternalServiceSpec};
use rialto_types::resource::service::Transport;
use serde::{Deserialize, Serialize};

use crate::limits;
use crate::provider::address::{self, Loopback};
use crate::provider::{HealthCheckSpec, Registry, RegistryEndpoint, RegistryPort, RegistryService};
use crate::resolver::{ResolveError, Resolved};

/// One external service and what is known about its addresses.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ExternalServer {
    pub(super) spec: ExternalServiceSpec,
    /// When to resolve its name; `None` if the spec lists the addresses.
    pub(super) due: Option<Instant>,
    addresses: Vec<IpAddr>,
    /// What is wrong, and the fix.
    problem: Option<(String, &'static str)>,
}

/// What outlasts a restart, during which the control plane or the DNS may be down.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct StoredServer {
    pub(super) spec: ExternalServiceSpec,
    addresses: Vec<IpAddr>,
}

const FIX_DNS: &str = "let the agent reach a DNS server that knows the name, or set `nameServers`";
const FIX_HOST: &str = "correct the ExternalService's `host`, `nameServers` or `addresses`";

pub(super) fn restore(
    stored: &[StoredServer],
    now: Instant,
) -> BTreeMap<ServiceName, ExternalServer> {
    let server = |StoredServer { spec, addresses }: &StoredServer| {
        let mut server = ExternalServer::new(spec.clone(), now);
        if server.due.is_some() && !addresses.is_empty() {
            server.set_addresses(addresses.clone());
        }
        (spec.service.clone(), server)
    };
    stored.iter().map(server).collect_tree()
}

/// The servers for `specs`. One whose name and name servers are unchanged keeps its addresses.
pub(super) fn with_specs(
    mut known: BTreeMap<ServiceName, ExternalServer>,
    specs: &[ExternalServiceSpec],
    now: Instant,
) -> BTreeMap<ServiceName, ExternalServer> {
    let server = |spec: &ExternalServiceSpec| {
        let is_same = |ExternalServer { spec: old, .. }: &ExternalServer| {
            (&old.host, &old.name_servers, &old.addresses)
                == (&spec.host, &spec.name_servers, &spec.addresses)
        };
        let server = match known.remove(&spec.service).filter(is_same) {
            Some(server) => ExternalServer { spec: spec.clone(), ..server },
            None => ExternalServer::new(spec.clone(), now),
        };
        (spec.service.clone(), server)
    };
    specs.iter().map(server).collect_tree()
}

impl ExternalServer {
    fn new(spec: ExternalServiceSpec, now: Instant) -> Self {
        let listed = spec.addresses.clone();
        let due = listed.is_empty().then_some(now);
        let problem = Some((format!("no name server has answered for {}", spec.host), FIX_DNS));
        let mut server = Self { spec, due, addresses: Vec::new(), problem };
        if !listed.is_empty() {
            server.set_addresses(listed);
        }
        server
    }

    pub(super) fn to_stored(&self) -> StoredServer {
        StoredServer { spec: self.spec.clone(), addresses: self.addresses.clone() }
    }

    pub(super) fn handle_lookup(
        &mut self,
        result: Result<Resolved<IpAddr>, ResolveError>,
        now: Instant,
    ) {
        match result {
            Ok(Resolved { mut records, ttl }) => {
                // On a network without IPv6, half of a dual-stack server's addresses would fail.
                if records.iter().any(IpAddr::is_ipv4) {
                    records.retain(IpAddr::is_ipv4);
                }
                self.set_addresses(records);
                self.due = Some(now + ttl);
            }
            Err(error) => {
                let is_gone = error == ResolveError::NotFound;
                if is_gone {
                    self.addresses.clear();
                }
                let kept =
                    if self.addresses.is_empty() { "" } else { "; using the last addresses" };
                let text = format!("cannot resolve {}: {error}{kept}", self.spec.host);
                self.problem = Some((text, if is_gone { FIX_HOST } else { FIX_DNS }));
                self.due = Some(now + error.retry_after());
            }
        }
    }

    /// Whoever controls the name must not lead gateways to their own machine or a metadata service.
    fn set_addresses(&mut self, addresses: Vec<IpAddr>) {
        let distinct: BTreeSet<IpAddr> = addresses.iter().map(IpAddr::to_canonical).collect();
        let is_allowed = |address: &IpAddr| address::check(*address, Loopback::Refused).is_ok();
        let (allowed, refused): (Vec<_>, Vec<_>) = distinct.into_iter().partition(is_allowed);
        self.addresses = allowed.into_iter().take(limits::EXTERNAL_ADDRESSES_MAX).collect();
        self.problem = refused.first().map(|address| {
            let text = format!(
                "{} has the address {address}, which is not used: gateways connect to no loopback, \
                 link-local, metadata or virtual address",
                self.spec.host
            );
            (text, FIX_HOST)
        });
    }

    fn to_service(&self) -> RegistryService {
        let numbers = |transport: Transport| -> BTreeMap<u16, u16> {
            let ports =
                self.spec.ports.iter().filter(|it| it.app_protocol.transport() == transport);
            ports.map(|it| (it.port.get(), it.port.get())).collect()
        };
        let (tcp, udp) = (numbers(Transport::Tcp), numbers(Transport::Udp));
        let ports = self.spec.ports.iter().map(|it| RegistryPort {
            name: it.name.clone(),
            number: it.port.get(),
            target: it.port.get(),
            protocol: it.app_protocol,
        });
        let endpoints = self.addresses.iter().map(|address| RegistryEndpoint {
            labels: Default::default(),
            is_down: false,
            address: *address,
            hostname: None,
            ports: tcp.clone(),
            udp_ports: udp.clone(),
            zone: None,
            weight: None,
        });
        let first_tcp =
            self.spec.ports.iter().find(|it| it.app_protocol.transport() == Transport::Tcp);
        let checked = first_tcp.filter(|_| self.spec.check == ExternalCheck::Tcp);
        RegistryService {
            origin: None,
            ports: ports.collect(),
            labels: BTreeMap::from([(EXTERNAL_HOST_LABEL.into(), self.spec.host.to_string())]),
            exported: true,
            export: None,
            options: Default::default(),
            headless: false,
            client_affinity_s: None,
            endpoints: endpoints.collect(),
            check: checked.map(|port| HealthCheckSpec {
                interval: limits::EXTERNAL_CHECK_INTERVAL,
                timeout: limits::EXTERNAL_CHECK_TIMEOUT,
                ..HealthCheckSpec::tcp(port.port.get())
            }),
        }
    }
}

/// All external services of this cluster, as registry services.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct ExternalRegistry {
    services: BTreeMap<ServiceName, Arc<RegistryService>>,
    findings: Vec<Finding>,
}

impl ExternalRegistry {
    pub(super) fn new(servers: &BTreeMap<ServiceName, ExternalServer>) -> Self {
        let services = servers.iter().map(|(name, it)| (name.clone(), Arc::new(it.to_service())));
        let findings = servers.iter().filter_map(|(name, server)| {
            let (text, fix) = server.problem.clone()?;
            Some(finding(name, text, fix))
        });
        Self { services: services.collect(), findings: findings.collect() }
    }

    /// Adds the services to `registry`, and returns the findings. They replace services of the same
    /// name, or whoever may create one would get the calls to the external server.
    pub(crate) fn add_to(&self, registry: &mut Registry) -> Vec<Finding> {
        let mut findings = Vec::new();
        for (name, service) in &self.services {
            let namespace = &name.namespace;
            if registry.namespaces.as_ref().is_some_and(|all| !all.contains(namespace)) {
                let text = format!("this cluster has no namespace `{namespace}`");
                findings.push(finding(name, text, "create the namespace"));
            } else if registry.services.insert(name.clone(), service.clone()).is_some() {
                let text =
                    "an ExternalService hides this cluster's own service of that name".into();
                findings.push(finding(name, text, "rename one of the two"));
            }
        }
        findings.extend(self.findings.iter().cloned());
        if let more @ 1.. = findings.len().saturating_sub(limits::FAILING_SERVICES_SHOWN_MAX) {
            findings.truncate(limits::FAILING_SERVICES_SHOWN_MAX);
            let text = format!("{more} more have problems, which are shown when these are fixed");
            findings.push(Finding::new("external services", FindingLevel::Warning, text));
        }
        findings
    }
}

/// The owner makes it appear with the service, for everybody who may read that.
fn finding(service: &ServiceName, text: String, fix: &str) -> Finding {
    Finding::new(&format!("service {service}"), FindingLevel::Warning, text)
        .with_fix(fix)
        .with_owner(FindingOwner::Service(service.clone()))
}

#[cfg(test)]
mod tests;
