//! Resolves host names and SRV records, and returns how long the result is valid.
//!
//! `hickory-resolver` asks the name servers. This module chooses the next name and the next server,
//! because the library's search hides a failure behind a later NXDOMAIN (decision 0118).
//! There is no cache here: callers keep the result until its TTL ends.

use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use hickory_resolver::TokioResolver;
use hickory_resolver::config::{NameServerConfig, ResolveHosts, ResolverConfig};
use hickory_resolver::net::runtime::TokioRuntimeProvider;
use hickory_resolver::net::{DnsError, NetError};
use hickory_resolver::proto::rr::{Name, RData, Record, RecordType};
use resolv_conf::ScopedIp;
use rialto_types::snapshot::Snapshot;
use rialto_wire::text_file;

use crate::limits;
use crate::provider::address::is_in_default_virtual_range;

// Response codes (RFC 1035, 4.1.1).
const FORMERR: u8 = 1;
const SERVFAIL: u8 = 2;
const NXDOMAIN: u8 = 3;
const NOTIMP: u8 = 4;
const REFUSED: u8 = 5;

/// Clones are cheap. The system's files are read for each lookup, so edits apply at once.
#[derive(Debug, Clone)]
pub struct Resolver {
    name_servers: Vec<SocketAddr>,
    hosts_file: PathBuf,
    resolv_conf: PathBuf,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Resolved<T> {
    /// Sorted and without duplicates, so that a rotating server causes no change.
    pub records: Vec<T>,
    /// When to resolve again; between 1 s and 5 minutes.
    pub ttl: Duration,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize)]
pub struct SrvRecord {
    pub priority: u16,
    /// In lower case, without the final dot; empty for the target `.`.
    pub target: String,
    pub port: u16,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ResolveError {
    /// A name server says so. After any other error, keep the earlier result.
    #[error("the name does not exist or has no such record")]
    NotFound,
    #[error("/etc/resolv.conf has no name server")]
    NoServer,
    #[error("`{0}` cannot be read: {1}")]
    Unreadable(PathBuf, String),
    #[error("name server {0} returned {code}", code = code_name(*.1))]
    Code(SocketAddr, u8),
    #[error("name server {0} only referred to other servers; use a recursive one")]
    Referral(SocketAddr),
    #[error("name server {0} did not respond")]
    Timeout(SocketAddr),
    #[error("name server {0} cannot be asked: {1}")]
    Exchange(SocketAddr, String),
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum EndpointError {
    #[error(transparent)]
    Resolve(#[from] ResolveError),
    #[error("it leads to a virtual IP, and the DNS proxy's upstreams gave no other address")]
    Virtual,
}

impl ResolveError {
    /// When to resolve again.
    pub fn retry_after(&self) -> Duration {
        limits::RESOLVE_RETRY
    }
}

impl Resolver {
    /// Without `name_servers`, it asks those of `/etc/resolv.conf`.
    pub fn new(name_servers: Vec<SocketAddr>) -> Self {
        let (hosts_file, resolv_conf) = ("/etc/hosts".into(), "/etc/resolv.conf".into());
        Self { name_servers, hosts_file, resolv_conf }
    }

    /// Returns at least one address, IPv4 first. The caller must pass each through
    /// [`crate::provider::address::check`].
    pub async fn lookup_host(&self, name: &str) -> Result<Resolved<IpAddr>, ResolveError> {
        Ok(self.lookup_addresses(name).await?.0)
    }

    /// Like [`Self::lookup_host`], but for a name that a ServiceAlias has taken, it returns the
    /// addresses that the name has outside the federation (decision 0131).
    pub async fn lookup_endpoint(
        &self,
        name: &str,
        snapshot: &Snapshot,
    ) -> Result<Resolved<IpAddr>, EndpointError> {
        let is_virtual = |found: &Resolved<IpAddr>| {
            let mut virtual_ips = snapshot.services.values().flat_map(|it| &it.virtual_ips);
            found.records.iter().any(|ip| is_in_default_virtual_range(*ip))
                || virtual_ips.any(|ip| found.records.binary_search(ip).is_ok())
        };
        let found = self.lookup_addresses(name).await;
        let owner = found.as_ref().map_or(name, |(_, owner)| owner).trim_end_matches('.');
        let is_taken = found.as_ref().is_ok_and(|(found, _)| is_virtual(found));
        // The alias of a headless service repeats the endpoints that it has so far, or has none.
        let aliased = snapshot.hosts.get(owner).and_then(|it| snapshot.services.get(&it.service));
        if is_taken || aliased.is_some_and(|service| service.headless.is_some()) {
            match self.lookup_host(&format!("{owner}.upstream.clusterset.local.")).await {
                Ok(real) if !is_virtual(&real) => return Ok(real),
                _ if is_taken => return Err(EndpointError::Virtual),
                _ => {}
            }
        }
        Ok(found?.0)
    }

    /// Also returns the name that has the addresses, after search domains and CNAME records.
    async fn lookup_addresses(
        &self,
        name: &str,
    ) -> Result<(Resolved<IpAddr>, String), ResolveError> {
        if let Ok(address) = name.parse::<IpAddr>() {
            let literal = Resolved::new(vec![address.to_canonical()], limits::RESOLVE_TTL_MAX);
            return Ok((literal, name.into()));
        }
        let hosts = read_system_file(&self.hosts_file).await?;
        let listed = find_in_hosts(&String::from_utf8_lossy(&hosts), name);
        if !listed.is_empty() {
            return Ok((Resolved::new(listed, limits::RESOLVE_RETRY), name.into()));
        }
        let found = self.search(name, &[RecordType::A, RecordType::AAAA]).await?;
        let addresses = found.iter().filter_map(|record| record.data.ip_addr());
        let addresses = addresses.map(|it| it.to_canonical()).collect();
        let owner = found.iter().find(|record| record.data.ip_addr().is_some());
        let owner = owner.map_or_else(|| name.into(), |it| it.name.to_lowercase().to_ascii());
        Ok((Resolved::new(addresses, lowest_ttl(&found)), owner))
    }

    /// Returns the records of the lowest priority. There are none if the target is `.`, which says
    /// that the service is not offered (RFC 2782).
    pub async fn lookup_srv(&self, name: &str) -> Result<Resolved<SrvRecord>, ResolveError> {
        let found = self.search(name, &[RecordType::SRV]).await?;
        let services = found.iter().filter_map(|record| {
            let RData::SRV(srv) = &record.data else { return None };
            let target = srv.target.to_ascii().trim_end_matches('.').to_ascii_lowercase();
            Some(SrvRecord { priority: srv.priority, target, port: srv.port })
        });
        let lowest = services.clone().map(|record| record.priority).min();
        let services = services.filter(|it| Some(it.priority) == lowest && !it.target.is_empty());
        Ok(Resolved::new(services.collect(), lowest_ttl(&found)))
    }

    /// The records of the first name in the search list that has any. Only the first kind must not
    /// fail, because some servers fail every AAAA query.
    async fn search(&self, name: &str, kinds: &[RecordType]) -> Result<Vec<Record>, ResolveError> {
        let text = read_system_file(&self.resolv_conf).await?;
        let (servers, config) = parse_resolv_conf(&text);
        let servers = if self.name_servers.is_empty() { &servers } else { &self.name_servers };
        // Configured servers, such as Consul's, may not serve the search domains. A name without a
        // dot exists only in one of them, so there a refusal is a failure.
        let may_refuse = !self.name_servers.is_empty() && name.contains('.');
        for candidate in search_list(name, &config) {
            let queries = kinds.iter().map(|kind| query_in_order(servers, &candidate, *kind));
            let mut found = Vec::new();
            for result in futures::future::join_all(queries).await {
                match result {
                    Ok(records) => found.extend(records),
                    Err(ResolveError::Code(_, REFUSED) | ResolveError::Referral(_))
                        if may_refuse && candidate != name => {}
                    Err(error) if error != ResolveError::NotFound && found.is_empty() => {
                        return Err(error);
                    }
                    Err(_) => {}
                }
            }
            if !found.is_empty() {
                return Ok(found);
            }
        }
        Err(ResolveError::NotFound)
    }
}

async fn read_system_file(path: &Path) -> Result<Vec<u8>, ResolveError> {
    text_file::empty_if_absent(tokio::fs::read(path).await)
        .map_err(|error| ResolveError::Unreadable(path.into(), error.to_string()))
}

impl<T: Ord> Resolved<T> {
    fn new(mut records: Vec<T>, ttl: Duration) -> Self {
        records.sort();
        records.dedup();
        records.truncate(limits::RESOLVE_RECORDS_MAX);
        Self { records, ttl: ttl.clamp(limits::RESOLVE_TTL_MIN, limits::RESOLVE_TTL_MAX) }
    }
}

/// Whether `name` can be looked up: labels of letters, digits, `-` and `_`, with an optional final
/// dot.
pub fn is_dns_name(name: &str) -> bool {
    let name = name.strip_suffix('.').unwrap_or(name);
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-' || byte == b'_';
    let is_label = |label: &str| (1..=63).contains(&label.len()) && label.bytes().all(is_allowed);
    name.len() <= 253 && name.split('.').all(is_label)
}

/// Asks one server for an IPv4 address of a fully qualified name.
pub async fn query_ipv4(server: SocketAddr, name: &str) -> Result<IpAddr, ResolveError> {
    let found = query(server, name, RecordType::A).await?;
    found.iter().find_map(|record| record.data.ip_addr()).ok_or(ResolveError::NotFound)
}

/// Asks one server whether a fully qualified name has a TXT record.
pub async fn query_txt(server: SocketAddr, name: &str) -> Result<(), ResolveError> {
    query(server, name, RecordType::TXT).await.map(drop)
}

/// Returns the first response that is a success or says that the name does not exist.
async fn query_in_order(
    servers: &[SocketAddr],
    name: &str,
    kind: RecordType,
) -> Result<Vec<Record>, ResolveError> {
    let mut result = Err(ResolveError::NoServer);
    let attempts = servers.iter().cycle().take(servers.len() * limits::RESOLVE_ATTEMPTS);
    for (attempt, server) in attempts.enumerate() {
        // The library ignores a datagram that is too long or ends inside a record, even with TC
        // set, so a server that is asked again is also asked over TCP.
        let over_tcp = query_over(QueryMode::Tcp, *server, name, kind);
        result = tokio::select! {
            result = query(*server, name, kind) => result,
            Ok(records) = over_tcp, if attempt >= servers.len() => Ok(records),
        };
        if matches!(result, Ok(_) | Err(ResolveError::NotFound)) {
            break;
        }
    }
    result
}

/// Returns at least one record of `kind`, and the aliases that lead to it.
async fn query(
    server: SocketAddr,
    name: &str,
    kind: RecordType,
) -> Result<Vec<Record>, ResolveError> {
    // Without EDNS, Consul returns three records, and with it as many as fit. It never sets TC.
    let mode = if kind == RecordType::TXT { QueryMode::Plain } else { QueryMode::Edns };
    let found = match query_over(mode, server, name, kind).await {
        // RFC 6891, 7.
        Err(ResolveError::Code(_, FORMERR | NOTIMP)) if mode == QueryMode::Edns => {
            query_over(QueryMode::Plain, server, name, kind).await?
        }
        other => other?,
    };
    let full = match kind == RecordType::SRV {
        true => limits::DATAGRAM_FULL_SRV_RECORDS,
        false => limits::DATAGRAM_FULL_ADDRESSES,
    };
    if found.len() < full {
        return Ok(found);
    }
    Ok(query_over(QueryMode::Tcp, server, name, kind).await.unwrap_or(found))
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum QueryMode {
    /// UDP, and TCP if the response is marked as truncated.
    Plain,
    /// The same with EDNS.
    Edns,
    Tcp,
}

async fn query_over(
    mode: QueryMode,
    server: SocketAddr,
    name: &str,
    kind: RecordType,
) -> Result<Vec<Record>, ResolveError> {
    let mut name_server = match mode {
        QueryMode::Plain | QueryMode::Edns => NameServerConfig::udp_and_tcp(server.ip()),
        QueryMode::Tcp => NameServerConfig::tcp(server.ip()),
    };
    name_server.connections.iter_mut().for_each(|connection| connection.port = server.port());
    let config = ResolverConfig::from_name_servers(vec![name_server]);
    let mut builder = TokioResolver::builder_with_config(config, TokioRuntimeProvider::default());
    let options = builder.options_mut();
    options.timeout = limits::RESOLVE_TIMEOUT;
    options.attempts = 0;
    options.cache_size = 0;
    options.use_hosts_file = ResolveHosts::Never;
    // The library's own choice may take a port that a component is about to listen on.
    options.os_port_selection = true;
    options.edns0 = mode == QueryMode::Edns;
    let lookup = async {
        let mut name = Name::from_ascii(name)?;
        name.set_fqdn(true);
        builder.build()?.lookup(name, kind).await
    };
    match lookup.await {
        Ok(found) if found.answers().iter().any(|record| record.record_type() == kind) => {
            Ok(found.answers().to_vec())
        }
        Ok(_) => Err(ResolveError::NotFound),
        Err(NetError::Dns(DnsError::NoRecordsFound(none))) => match none.response_code.low() {
            // RFC 2308, 2.2.
            0 if none.ns.is_some() && none.soa.is_none() => Err(ResolveError::Referral(server)),
            0 | NXDOMAIN => Err(ResolveError::NotFound),
            code => Err(ResolveError::Code(server, code)),
        },
        Err(NetError::Dns(DnsError::ResponseCode(code))) => {
            Err(ResolveError::Code(server, code.low()))
        }
        Err(NetError::Timeout) => Err(ResolveError::Timeout(server)),
        Err(error) => Err(ResolveError::Exchange(server, error.to_string())),
    }
}

fn code_name(code: u8) -> String {
    match code {
        SERVFAIL => "SERVFAIL".into(),
        REFUSED => "REFUSED".into(),
        code => format!("response code {code}"),
    }
}

fn lowest_ttl(records: &[Record]) -> Duration {
    Duration::from_secs(records.iter().map(|record| record.ttl).min().unwrap_or(0).into())
}

/// The names to try, in the order of resolv.conf(5).
fn search_list(name: &str, config: &resolv_conf::Config) -> Vec<String> {
    let domains = config.get_last_search_or_domain().take(limits::SEARCH_DOMAINS_MAX);
    let names = domains.map(|domain| format!("{name}.{domain}"));
    // A name with a final dot gets an empty label, so only the name itself remains.
    let mut names: Vec<String> = names.filter(|name| is_dns_name(name)).collect();
    let is_first = name.matches('.').count() >= config.ndots as usize;
    names.insert(if is_first { 0 } else { names.len() }, name.to_owned());
    names
}

fn find_in_hosts(text: &str, name: &str) -> Vec<IpAddr> {
    let name = name.trim_end_matches('.');
    let found = text.trim_start_matches('\u{feff}').lines().filter_map(|line| {
        let mut words = line.split(['#', ';']).next()?.split_whitespace();
        let address: IpAddr = words.next()?.parse().ok()?;
        words.any(|word| word.eq_ignore_ascii_case(name)).then(|| address.to_canonical())
    });
    found.collect()
}

/// Returns the name servers and the other settings. Like the C library, it skips bad lines.
pub fn parse_resolv_conf(text: &[u8]) -> (Vec<SocketAddr>, resolv_conf::Config) {
    let text = text.strip_prefix("\u{feff}".as_bytes()).unwrap_or(text);
    let (config, _) = resolv_conf::Config::parse_with_errors(text);
    // The library cannot reach a link-local address through its interface.
    let servers = config.nameservers.iter().filter(|it| !matches!(it, ScopedIp::V6(_, Some(_))));
    let servers = servers.take(limits::NAME_SERVERS_MAX).map(|it| SocketAddr::new(it.into(), 53));
    (servers.collect(), config)
}

#[cfg(test)]
mod tests;
