//! Resolves the names of ServiceAliases and ExternalServices.

use std::sync::Arc;

use super::name::ZoneService;
use super::{DnsAnswer, DnsQueryType, RecordData, ZoneData, records, soa};

/// `None` unless the name leads to an exported service in this cluster. The upstream resolvers then
/// answer as they did before the name was claimed.
///
/// Other record types are empty. An upstream's CNAME or HTTPS record would lead past the gateways.
pub(super) fn resolve(
    zone: &ZoneData<'_>,
    lower_case: &str,
    kind: DnsQueryType,
    owner: &Arc<str>,
) -> Option<DnsAnswer> {
    let snapshot = zone.snapshot;
    let cluster = &snapshot.names.as_ref()?.cluster;
    let host = snapshot.hosts.get(lower_case.strip_suffix('.').unwrap_or(lower_case))?;
    let entry = snapshot.services.get(&host.service).filter(|_| host.applies_in(cluster))?;
    let groups = records::for_service(&ZoneService::new(entry, zone).pinned(), kind, owner);
    Some(match groups.is_empty() {
        // Resolvers discard an SOA whose owner is not the name or above it.
        true => DnsAnswer::NoData { soa: records::record(owner, RecordData::Soa(soa(snapshot))) },
        false => DnsAnswer::Records(groups),
    })
}
