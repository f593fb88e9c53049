//! What a name under `clusterset.local` means (MCS DNS specification 1.0.0).
//!
//! | name | answered |
//! |---|---|
//! | `SERVICE.NS.svc.clusterset.local` | A, AAAA: the virtual IPs, or a headless service's endpoints; SRV: one per port number |
//! | `_PORT._tcp.SERVICE.NS.svc.clusterset.local` | SRV of a named port; `_udp` of a headless service's, which no gateway has to carry |
//! | `HOST.CLUSTER.SERVICE.NS.svc.clusterset.local` | A, AAAA, SRV of one headless endpoint |
//! | `dns-version.clusterset.local` | TXT `1.0.0` |
//! | `….in-addr.arpa`, `….ip6.arpa` | PTR of a virtual IP or a headless endpoint |
//!
//! A name that exists without the type asked for, and a name that only has others below it, is
//! `NoData`; everything else in the zone is `NoSuchName` (RFC 2308, RFC 8020). The own cluster's
//! headless endpoints come from its agent, so that they are right without a control plane.

mod name;
mod records;
mod reverse;

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;

use crate::limits;
use rialto_types::id::ClusterName;
use rialto_types::local::LocalTable;
use rialto_types::service::CLUSTERSET_DOMAIN;
use rialto_types::snapshot::{ServiceEntry, Snapshot};

pub use reverse::ReverseIndex;

use name::ZoneName;

/// What answers are made from.
#[derive(Debug, Clone, Copy)]
pub struct ZoneData<'a> {
    pub snapshot: &'a Snapshot,
    /// The own agent's, if it was heard.
    pub table: Option<&'a LocalTable>,
    pub routed: RoutedFamilies,
    /// Of this snapshot.
    pub reverse_index: &'a ReverseIndex,
}

/// The families of virtual IPs that lead to a gateway, as far as the answering machine can tell. An
/// address that leads nowhere costs each connection its timeout.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum RoutedFamilies {
    #[default]
    Both,
    Ipv4Only,
}

/// What a client asks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DnsQuestion<'a> {
    /// In presentation form, in any case, with or without the last dot.
    pub name: &'a str,
    pub kind: DnsQueryType,
}

/// The types of records that there are; all others are `Other`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DnsQueryType {
    A,
    Aaaa,
    Srv,
    Txt,
    Soa,
    Ptr,
    Other,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DnsAnswer {
    /// Outside our zone: ask somebody else.
    OutOfZone,
    /// NOERROR with these records, which each client gets `in_turn`.
    Records(Vec<RecordGroup>),
    /// NOERROR without an answer; the SOA belongs in the authority section.
    NoData { soa: DnsRecord },
    /// NXDOMAIN; the SOA belongs in the authority section.
    NxDomain { soa: DnsRecord },
}

/// Records that are given together.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RecordGroup {
    pub answers: Vec<DnsRecord>,
    /// For the additional section.
    pub additional: Vec<DnsRecord>,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct DnsRecord {
    /// Fully qualified, with the last dot; as the client wrote it where it is the name asked for.
    pub name: Arc<str>,
    pub ttl_s: u32,
    pub data: RecordData,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum RecordData {
    A(Ipv4Addr),
    Aaaa(Ipv6Addr),
    Srv { priority: u16, weight: u16, port: u16, target: Arc<str> },
    Ptr(Arc<str>),
    Txt(String),
    Soa(Soa),
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Soa {
    pub primary: String,
    pub responsible: String,
    pub serial: u32,
    pub refresh_s: u32,
    pub retry_s: u32,
    pub expire_s: u32,
    /// How long a negative answer may be kept (RFC 2308, section 4).
    pub minimum_s: u32,
}

/// Whether a name is in our zone.
pub fn is_in_zone(name: &str) -> bool {
    let name = name.strip_suffix('.').unwrap_or(name);
    let Some(start) = name.len().checked_sub(CLUSTERSET_DOMAIN.len()) else { return false };
    let Some(end) = name.get(start..) else { return false };
    end.eq_ignore_ascii_case(CLUSTERSET_DOMAIN) && (start == 0 || name[..start].ends_with('.'))
}

/// Answers a question.
pub fn answer(zone: &ZoneData<'_>, question: &DnsQuestion<'_>) -> DnsAnswer {
    let snapshot = zone.snapshot;
    let lower = question.name.to_ascii_lowercase();
    let owner: Arc<str> =
        format!("{}.", question.name.strip_suffix('.').unwrap_or(question.name)).into();
    if !is_in_zone(question.name) {
        let address = reverse::address(&lower).filter(|_| question.kind == DnsQueryType::Ptr);
        let names = address.map(|address| reverse::names(zone, address, &owner));
        // The rest of these zones is others'.
        let names = names.filter(|names| !names.is_empty());
        return names.map_or(DnsAnswer::OutOfZone, DnsAnswer::Records);
    }
    let Some(name) = name::find(zone, &lower) else {
        return DnsAnswer::NxDomain { soa: soa_record(snapshot) };
    };
    let one = |data| vec![RecordGroup::one(records::record(&owner, data))];
    let groups = match (name, question.kind) {
        (ZoneName::Zone, DnsQueryType::Soa) => one(RecordData::Soa(soa(snapshot))),
        (ZoneName::Version, DnsQueryType::Txt) => one(RecordData::Txt("1.0.0".into())),
        (ZoneName::Service(service), kind) => records::for_service(&service, kind, &owner),
        (ZoneName::Port(service, port), DnsQueryType::Srv) => {
            records::srv_records(&service, &[port], &owner)
        }
        (
            ZoneName::Zone | ZoneName::Version | ZoneName::Port(..) | ZoneName::EmptyNonTerminal,
            _,
        ) => Vec::new(),
    };
    if groups.is_empty() {
        return DnsAnswer::NoData { soa: soa_record(snapshot) };
    }
    DnsAnswer::Records(groups)
}

/// Where callers of a headless service dial a port, its first one by default: its endpoints, each
/// with its cluster. Callers of other services dial a gateway.
pub(crate) fn headless_targets(
    zone: &ZoneData<'_>,
    service: &ServiceEntry,
    port: Option<u16>,
) -> Vec<(ClusterName, SocketAddr)> {
    name::ZoneService::new(service, zone).headless_targets(port)
}

/// What one client gets of many groups: from a drawn one on, in a circle, as many as an answer
/// holds. `records` says how many answers a group has.
pub fn rotate<T>(
    groups: &[T],
    draw: u64,
    records: impl Fn(&T) -> usize,
) -> impl Iterator<Item = &T> {
    let count = groups.len().max(1) as u64;
    let first = usize::try_from(draw % count).expect("less than a usize");
    let (left, right) = groups.split_at(first);
    let mut total = 0;
    right.iter().chain(left).take_while(move |group| {
        let is_first = total == 0;
        total += records(group);
        is_first || total <= limits::DNS_RECORDS_MAX
    })
}

fn soa_record(snapshot: &Snapshot) -> DnsRecord {
    let data = RecordData::Soa(soa(snapshot));
    records::record(&format!("{CLUSTERSET_DOMAIN}.").into(), data)
}

fn soa(snapshot: &Snapshot) -> Soa {
    Soa {
        primary: format!("dns.{CLUSTERSET_DOMAIN}."),
        responsible: format!("hostmaster.{CLUSTERSET_DOMAIN}."),
        // The low bits: serial numbers wrap (RFC 1982).
        serial: (snapshot.revision.index & u64::from(u32::MAX)) as u32,
        refresh_s: 7_200,
        retry_s: 1_800,
        expire_s: 86_400,
        minimum_s: limits::DNS_TTL_S,
    }
}

#[cfg(test)]
mod tests;
