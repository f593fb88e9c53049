//! Reverse lookups: PTR records for an address (MCS DNS specification 1.0.0, 2.3.3 and 2.4.3).

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::{Arc, OnceLock};

use rialto_types::id::ServiceName;
use rialto_types::resource::service::dns_name;
use rialto_types::snapshot::Snapshot;

use super::name::ZoneService;
use super::records::{endpoint_fqdn, record};
use super::{RecordData, RecordGroup, ZoneData};

/// Maps addresses to services for one snapshot. Built on the first reverse query.
#[derive(Debug, Default)]
pub struct ReverseIndex(OnceLock<BTreeMap<IpAddr, BTreeSet<ServiceName>>>);

impl ReverseIndex {
    fn services(&self, snapshot: &Snapshot, address: IpAddr) -> impl Iterator<Item = &ServiceName> {
        let owners = self.0.get_or_init(|| {
            let mut owners: BTreeMap<IpAddr, BTreeSet<ServiceName>> = BTreeMap::new();
            for (name, service) in &snapshot.services {
                let endpoints = service.headless.as_deref().unwrap_or_default().iter();
                let endpoints = endpoints.map(|endpoint| endpoint.address);
                for address in service.virtual_ips.iter().copied().chain(endpoints) {
                    owners.entry(address).or_default().insert(name.clone());
                }
            }
            owners
        });
        owners.get(&address).into_iter().flatten()
    }
}

/// The PTR records of an address; empty if it belongs to no service.
pub(super) fn ptr_records(
    zone: &ZoneData<'_>,
    address: IpAddr,
    owner: &Arc<str>,
) -> Vec<RecordGroup> {
    let mut names: BTreeSet<String> = BTreeSet::new();
    for service in zone.reverse_index.services(zone.snapshot, address) {
        let Some(service) = ZoneService::find(zone, service) else { continue };
        let domain = dns_name(&service.entry.name);
        match service.endpoints.as_deref() {
            None => {
                names.insert(format!("{domain}."));
            }
            Some(endpoints) => {
                let own = endpoints.iter().filter(|endpoint| endpoint.address == address);
                names.extend(own.map(|endpoint| endpoint_fqdn(endpoint, &domain)));
            }
        }
    }
    let records = names.into_iter().map(|name| record(owner, RecordData::Ptr(name.into())));
    records.map(RecordGroup::one).collect()
}

/// The address that a lower-case name under `in-addr.arpa` (RFC 1035, 3.5) or `ip6.arpa` (RFC 3596,
/// 2.5) stands for.
pub(super) fn parse_reverse_name(name: &str) -> Option<IpAddr> {
    let name = name.strip_suffix('.').unwrap_or(name);
    if let Some(digits) = name.strip_suffix(".in-addr.arpa") {
        let mut octets = [0_u8; 4];
        let mut labels = digits.split('.');
        for octet in octets.iter_mut().rev() {
            *octet = labels.next().filter(|label| !label.starts_with('+'))?.parse().ok()?;
        }
        return labels.next().is_none().then(|| Ipv4Addr::from(octets).into());
    }
    let digits = name.strip_suffix(".ip6.arpa")?;
    let mut bits = 0_u128;
    let mut labels = digits.split('.');
    for place in 0..32 {
        let label = labels.next().filter(|label| label.len() == 1)?;
        bits |= u128::from_str_radix(label, 16).ok()? << (4 * place);
    }
    labels.next().is_none().then(|| Ipv6Addr::from(bits).into())
}
