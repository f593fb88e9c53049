//! Validates and applies agents' reports. A report is accepted or rejected as a whole.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

use rialto_types::id::{ClusterName, Namespace, Revision, ServiceName, VipKey};
use rialto_types::map::Map;
use rialto_types::ordered::CollectTree as _;
use rialto_types::report::{ReportChange, ReportedService};
use rialto_types::resource::cluster::GatewayAddress;
use rialto_types::resource::service::ServicePort;

use crate::limits;
use crate::state::cluster::{ClusterRecord, ServiceRecord};
use crate::state::error::abbreviate;
use crate::state::{ApplyContext, ApplyError, Effect, State, Success, cluster_key, service_key};

/// A report resolved against its base: the upserts and removals to apply.
struct ResolvedReport {
    /// Sorted and deduplicated.
    namespaces: Option<Vec<Namespace>>,
    gateways: Vec<GatewayAddress>,
    upserts: BTreeMap<ServiceName, ReportedService>,
    removals: BTreeSet<ServiceName>,
    /// The complete map, not a delta.
    virtual_ips: Option<Map<VipKey, Vec<IpAddr>>>,
}

impl State {
    pub(in crate::state) fn apply_report(
        &mut self,
        report: ReportChange,
        at: ApplyContext,
    ) -> Result<Effect, ApplyError> {
        let cluster = report.cluster.clone();
        let unknown = || ApplyError::ClusterUnknown { cluster: cluster.clone() };
        let record = self.clusters.get(&cluster).ok_or_else(unknown)?;
        check_report_order(record, &report)?;
        let position = Revision::new(report.epoch, report.revision);
        let resolved = resolve(record, report)?;
        check_report(&cluster, record, &resolved)?;
        Ok(self.store_report(&cluster, resolved, position, at))
    }

    fn store_report(
        &mut self,
        cluster: &ClusterName,
        resolved: ResolvedReport,
        position: Revision,
        at: ApplyContext,
    ) -> Effect {
        let record = self.clusters.get_mut(cluster).expect("checked by the caller");
        record.position = Some(position);
        let mut effect = Effect::new(Success::Accepted, String::new());
        if record.namespaces != resolved.namespaces || record.gateways != resolved.gateways {
            record.namespaces = resolved.namespaces;
            record.gateways = resolved.gateways;
            effect.audited = true;
            effect.touched.insert(cluster_key(cluster));
        }
        let was_reported = record.virtual_ips.is_some();
        let current = std::mem::replace(&mut record.virtual_ips, resolved.virtual_ips);
        let before = current.unwrap_or_default();
        let after = record.virtual_ips.clone();
        let after = after.unwrap_or_default();
        let moved = after.diff_since(&before).into_iter().map(|moved| &moved.key.service);
        let shown = moved.filter(|service| self.holders.contains_key(*service));
        effect.touched.extend(shown.cloned().map(service_key));
        if was_reported != record.virtual_ips.is_some() {
            // Every service gets, or gives up, a port on the cluster's gateways.
            effect.services.extend(self.addressed_services(cluster));
            if was_reported {
                self.gateway_ports.remove(cluster);
            } else {
                self.gateway_ports.insert(cluster.clone(), Default::default());
            }
        }
        let record = self.clusters.get_mut(cluster).expect("checked by the caller");
        let mut upserted = Vec::new();
        let mut removed = Vec::new();
        for (service, reported) in resolved.upserts {
            let current = record.services.get(&service);
            if current.is_some_and(|current| current.service == reported) {
                continue;
            }
            // Headless endpoints change constantly, so such changes are not audited.
            effect.audited |=
                current.is_none_or(|current| !is_same_definition(&current.service, &reported));
            let since = current.and_then(|current| current.exported_since);
            let resolved = reported.export.as_ref().map(|export| export.since);
            let exported_since = reported.exported.then(|| resolved.or(since).unwrap_or(at.now));
            let service_record = ServiceRecord { service: reported, exported_since };
            record.services.insert(service.clone(), service_record);
            self.holders.get_or_default(&service).insert(cluster.clone());
            upserted.push(service);
        }
        for service in resolved.removals {
            if record.services.remove(&service).is_some() {
                effect.audited = true;
                removed.push(service);
            }
        }
        effect.summary = summary(cluster, &upserted, &removed);
        for service in removed.iter() {
            self.unindex_service(service, cluster);
        }
        for service in upserted.into_iter().chain(removed) {
            effect.touched.insert(service_key(service.clone()));
            effect.services.insert(service);
        }
        effect
    }
}

fn is_same_definition(current: &ReportedService, reported: &ReportedService) -> bool {
    current.ports == reported.ports
        && current.origin == reported.origin
        && current.labels == reported.labels
        && current.exported == reported.exported
        && current.export == reported.export
        && current.options == reported.options
        && current.headless.is_some() == reported.headless.is_some()
}

fn check_report_order(record: &ClusterRecord, report: &ReportChange) -> Result<(), ApplyError> {
    let cluster = report.cluster.clone();
    let position = Revision::new(report.epoch, report.revision);
    let base = report.base.map(|base| Revision::new(report.epoch, base));
    match (base, record.position) {
        (Some(base), current) if current != Some(base) => {
            Err(ApplyError::NeedsFull { cluster, base, held: current })
        }
        (_, Some(current)) if position < current => {
            Err(ApplyError::ReportStale { cluster, stated: position, held: current })
        }
        (Some(_) | None, _) => Ok(()),
    }
}

fn resolve(record: &ClusterRecord, report: ReportChange) -> Result<ResolvedReport, ApplyError> {
    let namespaces = report.namespaces.map(|namespaces| {
        let sorted: BTreeSet<Namespace> = namespaces.into_iter().collect_tree();
        sorted.into_iter().collect()
    });
    let removals: BTreeSet<ServiceName> = match report.base {
        Some(_) => report.removed.into_iter().collect(),
        None => {
            let current = record.services.keys();
            current.filter(|name| !report.services.contains_key(*name)).cloned().collect()
        }
    };
    if let Some(both) = report.services.keys().find(|name| removals.contains(*name)) {
        let reason = "is both changed and removed".into();
        return Err(invalid_report(&report.cluster, &format!("service {both}"), "removed", reason));
    }
    let virtual_ips = report.virtual_ips.map(|changes| {
        let current = record.virtual_ips.clone().filter(|_| report.base.is_some());
        let mut all = current.unwrap_or_default();
        for (service, addresses) in changes {
            match addresses.is_empty() {
                true => all.remove(&service),
                false => all.insert(service, addresses),
            };
        }
        all
    });
    let gateways = report.gateways;
    let upserts = report.services;
    Ok(ResolvedReport { namespaces, gateways, upserts, removals, virtual_ips })
}

fn check_report(
    cluster: &ClusterName,
    record: &ClusterRecord,
    resolved: &ResolvedReport,
) -> Result<(), ApplyError> {
    let quota = |what: &str, count, max| check_limit(cluster, what, count, max);
    let is_stored = |name: &&ServiceName| record.services.contains_key(*name);
    let removed = resolved.removals.iter().filter(is_stored).count();
    let replaced = resolved.upserts.keys().filter(is_stored).count();
    let count = record.services.len() - removed - replaced + resolved.upserts.len();
    quota("services", count, limits::SERVICES_PER_CLUSTER_MAX)?;
    quota("gateways", resolved.gateways.len(), limits::GATEWAYS_PER_CLUSTER_MAX)?;
    let namespaces = resolved.namespaces.as_ref().map_or(0, Vec::len);
    quota("namespaces", namespaces, limits::NAMESPACES_PER_CLUSTER_MAX)?;
    check_gateways(cluster, &resolved.gateways)?;
    if let Some(virtual_ips) = &resolved.virtual_ips
        && record.virtual_ips.as_ref() != Some(virtual_ips)
    {
        quota("virtual IPs", virtual_ips.len(), limits::SERVICES_PER_CLUSTER_MAX)?;
        check_virtual_ips(cluster, virtual_ips)?;
    }
    if let Some(namespaces) = &resolved.namespaces {
        // Unchanged services were already checked against the previous namespaces.
        let recheck_all = record.namespaces.as_ref() != Some(namespaces);
        let stays = |name: &&ServiceName| {
            !resolved.removals.contains(*name) && !resolved.upserts.contains_key(*name)
        };
        let kept = record.services.keys().take_while(|_| recheck_all).filter(stays);
        let mut services = kept.chain(resolved.upserts.keys());
        if let Some(service) =
            services.find(|name| namespaces.binary_search(&name.namespace).is_err())
        {
            let reason = format!("`{}` is not among the reported namespaces", service.namespace);
            let subject = format!("service {service}");
            return Err(invalid_report(cluster, &subject, "namespaces", reason));
        }
    }
    let mut upserts = resolved.upserts.iter();
    upserts.try_for_each(|(name, service)| check_reported_service(cluster, name, service))
}

/// Validates one reported service. Agents omit invalid services, because one of them would get the
/// whole report rejected.
pub fn check_reported_service(
    cluster: &ClusterName,
    name: &ServiceName,
    service: &ReportedService,
) -> Result<(), ApplyError> {
    let quota = |what: &str, count, max| check_limit(cluster, what, count, max);
    let ports = service.ports.len();
    quota(&format!("ports of service {name}"), ports, limits::PORTS_PER_SERVICE_MAX)?;
    let labels = service.labels.iter().map(|(key, value)| key.len() + value.len()).sum();
    quota(&format!("bytes of labels of service {name}"), labels, limits::METADATA_BYTES_MAX)?;
    if let Some(origin) = &service.origin {
        let metadata: usize = origin.metadata.iter().map(|(key, it)| key.len() + it.len()).sum();
        let what = format!("bytes of registry metadata of service {name}");
        quota(&what, origin.name.len() + metadata, limits::METADATA_BYTES_MAX)?;
    }
    if let Some(export) = &service.export {
        let traits = &export.traits;
        let ports = traits.ports.len();
        quota(&format!("ports of service {name}"), ports, limits::PORTS_PER_SERVICE_MAX)?;
        let texts = traits.labels.iter().chain(&traits.annotations);
        let bytes = texts.map(|(key, value)| key.len() + value.len()).sum();
        let what = format!("bytes of exported labels and annotations of service {name}");
        quota(&what, bytes, limits::METADATA_BYTES_MAX)?;
    }
    if let Some(denial) = &service.options.deny_direct {
        let what = format!("direct access exceptions of service {name}");
        quota(&what, denial.exceptions.len(), limits::DIRECT_ACCESS_ITEMS_MAX)?;
        let bytes = denial.exceptions.iter().map(|it| it.to_string().len()).sum();
        quota(&format!("bytes of {what}"), bytes, limits::METADATA_BYTES_MAX)?;
    }
    let endpoints = service.headless.as_ref().map_or(0, Vec::len);
    let what = format!("endpoints of headless service {name}");
    quota(&what, endpoints, limits::HEADLESS_ENDPOINTS_MAX)?;
    check_service(cluster, name, service)
}

fn check_limit(
    cluster: &ClusterName,
    what: &str,
    count: usize,
    max: usize,
) -> Result<(), ApplyError> {
    if count <= max {
        return Ok(());
    }
    Err(ApplyError::ReportTooLarge { cluster: cluster.clone(), what: what.into(), count, max })
}

fn check_virtual_ips(
    cluster: &ClusterName,
    virtual_ips: &Map<VipKey, Vec<IpAddr>>,
) -> Result<(), ApplyError> {
    let mut owners: BTreeMap<IpAddr, &VipKey> = BTreeMap::new();
    for (service, addresses) in virtual_ips {
        for address in addresses {
            let subject = format!("service {service}");
            let refuse = |reason: String| {
                Err(invalid_report(cluster, &subject, "virtualIps", format!("{address} {reason}")))
            };
            if address.is_unspecified() || address.is_loopback() || address.is_multicast() {
                return refuse("is no address of a service".into());
            }
            if let Some(other) = owners.insert(*address, service) {
                return refuse(format!("is also the address of {other}"));
            }
        }
    }
    Ok(())
}

fn check_gateways(cluster: &ClusterName, gateways: &[GatewayAddress]) -> Result<(), ApplyError> {
    for (at, gateway) in gateways.iter().enumerate() {
        let earlier = &gateways[..at];
        let refuse = |field, reason| {
            Err(invalid_report(cluster, &format!("gateway {}", gateway.id), field, reason))
        };
        let is_unreachable = |to: SocketAddr| to.ip().is_unspecified() || to.port() == 0;
        if earlier.iter().any(|other| other.id == gateway.id) {
            return refuse("id", "a gateway of this id is named twice".into());
        }
        if gateway.is_outbound_only() && gateway.tcp.is_none() {
            continue;
        }
        let udp = gateway.address;
        if is_unreachable(udp) {
            return refuse("address", format!("other clusters cannot dial {udp}"));
        }
        if let Some(other) = earlier.iter().find(|other| other.address == udp) {
            return refuse("address", format!("{udp} is also the address of {}", other.id));
        }
        let tcp = gateway.tcp_address();
        if is_unreachable(tcp) {
            return refuse("tcp", format!("other clusters cannot dial {tcp}"));
        }
        if let Some(other) = earlier.iter().find(|other| other.tcp_address() == tcp) {
            return refuse("tcp", format!("{tcp} is also the address of {} over TCP", other.id));
        }
    }
    Ok(())
}

fn check_service(
    cluster: &ClusterName,
    name: &ServiceName,
    service: &ReportedService,
) -> Result<(), ApplyError> {
    let subject = format!("service {name}");
    if let Some(Err(error)) = service.options.api.as_ref().map(|api| api.check("api")) {
        return Err(invalid_report(cluster, &subject, &error.field, error.reason));
    }
    for (at, port) in service.ports.iter().enumerate() {
        let earlier = &service.ports[..at];
        let place = |port: &ServicePort| (port.app_protocol.transport(), port.port);
        if earlier.iter().any(|other| place(other) == place(port)) {
            let reason = format!("port {} is stated twice", port.port);
            return Err(invalid_report(cluster, &subject, &format!("ports[{at}].port"), reason));
        }
        let field = format!("ports[{at}].name");
        match &port.name {
            None if service.ports.len() > 1 => {
                let reason = "a service of several ports names each of them".into();
                return Err(invalid_report(cluster, &subject, &field, reason));
            }
            Some(name) if earlier.iter().any(|other| other.name.as_ref() == Some(name)) => {
                let reason = format!("`{name}` names two ports");
                return Err(invalid_report(cluster, &subject, &field, reason));
            }
            Some(_) | None => {}
        }
    }
    let mut endpoints = service.headless.iter().flatten().enumerate();
    if let Some((at, endpoint)) = endpoints.find(|(_, endpoint)| endpoint.cluster != *cluster) {
        let reason = format!("`{}` is another cluster", endpoint.cluster);
        return Err(invalid_report(cluster, &subject, &format!("headless[{at}].cluster"), reason));
    }
    Ok(())
}

fn invalid_report(cluster: &ClusterName, subject: &str, field: &str, reason: String) -> ApplyError {
    let subject = subject.into();
    let field = field.into();
    ApplyError::ReportInvalid { cluster: cluster.clone(), subject, field, reason }
}

fn summary(cluster: &ClusterName, upserted: &[ServiceName], removed: &[ServiceName]) -> String {
    match (upserted.is_empty(), removed.is_empty()) {
        (true, true) => format!("cluster {cluster} reported its gateways or namespaces"),
        (false, true) => format!("cluster {cluster} reported {}", abbreviate(upserted)),
        (true, false) => format!("cluster {cluster} gave up {}", abbreviate(removed)),
        (false, false) => {
            let upserted = abbreviate(upserted);
            let removed = abbreviate(removed);
            format!("cluster {cluster} reported {upserted} and gave up {removed}")
        }
    }
}
