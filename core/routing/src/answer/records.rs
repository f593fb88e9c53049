//! Builds the A, AAAA and SRV records of services, ports and endpoints.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use rialto_types::resource::service::dns_name;
use rialto_types::snapshot::HeadlessEndpoint;

use super::name::{ZonePort, ZoneService, host_label};
use super::{DnsQueryType, DnsRecord, RecordData, RecordGroup};
use crate::limits;

pub(super) fn for_service(
    service: &ZoneService<'_>,
    kind: DnsQueryType,
    owner: &Arc<str>,
) -> Vec<RecordGroup> {
    if kind == DnsQueryType::Srv {
        let ports: Vec<ZonePort<'_>> = service.ports().collect();
        return srv_records(service, &ports, owner);
    }
    let addresses: Vec<IpAddr> = match service.endpoints.as_deref() {
        None => service.virtual_ips().collect(),
        Some(endpoints) => endpoints.iter().map(|endpoint| endpoint.address).collect(),
    };
    // Endpoints on one host may share an address, but an RRset must not have duplicates (RFC 2181,
    // 5).
    let mut seen = BTreeSet::new();
    let type_of = |ip: &IpAddr| if ip.is_ipv4() { DnsQueryType::A } else { DnsQueryType::Aaaa };
    let of_kind = addresses.into_iter().filter(|address| type_of(address) == kind);
    let distinct = of_kind.filter(|address| seen.insert(*address));
    distinct.map(|ip| RecordGroup::one(address_record(owner, ip))).collect()
}

/// SRV records for `ports`, one per port number. Clients of a headless service connect to endpoints
/// directly, so its records have the endpoints' target ports.
pub(super) fn srv_records(
    service: &ZoneService<'_>,
    ports: &[ZonePort<'_>],
    owner: &Arc<str>,
) -> Vec<RecordGroup> {
    let Some(endpoints) = service.endpoints.as_deref() else {
        let target = format!("{}.", dns_name(&service.entry.name)).into();
        let mut group = RecordGroup::default();
        group.add_ports(owner, &target, ports.iter().map(|port| port.number()));
        group.additional.extend(service.virtual_ips().map(|ip| address_record(&target, ip)));
        return if group.answers.is_empty() { Vec::new() } else { vec![group] };
    };
    let mut groups: Vec<RecordGroup> = Vec::with_capacity(endpoints.len());
    // A host with addresses of both families is one target.
    let mut indexes = BTreeMap::new();
    let domain = dns_name(&service.entry.name);
    for endpoint in endpoints {
        let mut numbers =
            ports.iter().filter_map(|port| port.target_port(service.entry, endpoint)).peekable();
        if numbers.peek().is_none() {
            continue;
        }
        let target: Arc<str> = endpoint_fqdn(endpoint, &domain).into();
        let index = *indexes.entry(target.clone()).or_insert_with(|| {
            groups.push(RecordGroup::default());
            groups.len() - 1
        });
        let group = &mut groups[index];
        group.add_ports(owner, &target, numbers);
        let address = address_record(&target, endpoint.address);
        if !group.additional.contains(&address) {
            group.additional.push(address);
        }
    }
    groups
}

impl RecordGroup {
    pub fn one(record: DnsRecord) -> Self {
        Self { answers: vec![record], additional: Vec::new() }
    }

    /// Priority 0 and weight 100, as the cluster's own DNS server gives them.
    fn add_ports(
        &mut self,
        owner: &Arc<str>,
        target: &Arc<str>,
        numbers: impl Iterator<Item = u16>,
    ) {
        for port in numbers {
            let data = RecordData::Srv { priority: 0, weight: 100, port, target: target.clone() };
            let record = record(owner, data);
            if !self.answers.contains(&record) {
                self.answers.push(record);
            }
        }
    }
}

pub fn endpoint_fqdn(endpoint: &HeadlessEndpoint, domain: &str) -> String {
    format!("{}.{}.{domain}.", host_label(endpoint), endpoint.cluster)
}

fn address_record(owner: &Arc<str>, ip: IpAddr) -> DnsRecord {
    match ip {
        IpAddr::V4(ip) => record(owner, RecordData::A(ip)),
        IpAddr::V6(ip) => record(owner, RecordData::Aaaa(ip)),
    }
}

pub(super) fn record(owner: &Arc<str>, data: RecordData) -> DnsRecord {
    DnsRecord { name: owner.clone(), ttl_s: limits::DNS_TTL_S, data }
}
