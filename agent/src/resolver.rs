//! Resolves host names and SRV records, and returns how long the result is valid.
//!
//! The C library's resolver hides TTLs, has no SRV lookup and cannot be given name servers.
//! There is no cache here: callers keep the result until its TTL ends.

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use crate::dns_query::{self, LookupType, NXDOMAIN, QueryResponse, SrvRecord};
use crate::limits;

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

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ResolveError {
    /// A name server says so. Forget the earlier result.
    #[error("the name does not exist or has no such record")]
    NotFound,
    /// No name server knows. Keep the earlier result.
    #[error("{0}")]
    Failed(String),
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
        if let Ok(address) = name.parse::<IpAddr>() {
            return Ok(Resolved::new(vec![address.to_canonical()], limits::RESOLVE_TTL_MAX));
        }
        let hosts = tokio::fs::read(&self.hosts_file).await.unwrap_or_default();
        let listed = find_in_hosts(&String::from_utf8_lossy(&hosts), name);
        if !listed.is_empty() {
            return Ok(Resolved::new(listed, limits::RESOLVE_RETRY));
        }
        let (servers, names) = self.servers_and_names(name).await;
        for name in names {
            let v4 = ask(&servers, &name, LookupType::A);
            let (v4, v6) = tokio::join!(v4, ask(&servers, &name, LookupType::Aaaa));
            let v4 = v4?;
            // Some servers fail every AAAA query.
            let v6 = if v4.addresses.is_empty() { v6? } else { v6.unwrap_or_default() };
            let found = [v4, v6].into_iter().filter(|response| !response.addresses.is_empty());
            let found: Vec<QueryResponse> = found.collect();
            if let Some(ttl_s) = found.iter().map(|response| response.ttl_s).min() {
                let addresses = found.iter().flat_map(|response| &response.addresses);
                let addresses = addresses.map(IpAddr::to_canonical).collect();
                return Ok(Resolved::new(addresses, Duration::from_secs(ttl_s.into())));
            }
        }
        Err(ResolveError::NotFound)
    }

    /// Returns the records of the lowest priority. There are none if the target is `.`, which says
    /// that the service is not offered (RFC 2782).
    pub async fn lookup_srv(&self, name: &str) -> Result<Resolved<SrvRecord>, ResolveError> {
        let (servers, names) = self.servers_and_names(name).await;
        for name in names {
            let QueryResponse { mut services, ttl_s, .. } =
                ask(&servers, &name, LookupType::Srv).await?;
            if let Some(lowest) = services.iter().map(|record| record.priority).min() {
                services.retain(|record| record.priority == lowest && !record.target.is_empty());
                return Ok(Resolved::new(services, Duration::from_secs(ttl_s.into())));
            }
        }
        Err(ResolveError::NotFound)
    }

    /// The servers to ask and the names to try. Only a name without a dot gets search domains.
    async fn servers_and_names(&self, name: &str) -> (Vec<SocketAddr>, Vec<String>) {
        let text = tokio::fs::read(&self.resolv_conf).await.unwrap_or_default();
        let (system, search) = parse_resolv_conf(&String::from_utf8_lossy(&text));
        let servers = if self.name_servers.is_empty() { system } else { self.name_servers.clone() };
        let search = search.iter().filter(|_| !name.contains('.'));
        let names = search.map(|domain| format!("{name}.{domain}")).chain([name.to_owned()]);
        (servers, names.collect())
    }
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

/// Returns the first response that is a success or says that the name does not exist.
async fn ask(
    servers: &[SocketAddr],
    name: &str,
    kind: LookupType,
) -> Result<QueryResponse, ResolveError> {
    let mut reason = "/etc/resolv.conf has no name server".to_owned();
    for server in servers.iter().cycle().take(servers.len() * limits::RESOLVE_ATTEMPTS) {
        let query = dns_query::query(*server, name, kind);
        reason = match tokio::time::timeout(limits::RESOLVE_TIMEOUT, query).await {
            Ok(Ok(response)) => match response.code {
                0 | NXDOMAIN => return Ok(response),
                2 => format!("name server {server} returned SERVFAIL"),
                5 => format!("name server {server} returned REFUSED"),
                code => format!("name server {server} returned response code {code}"),
            },
            Ok(Err(error)) => format!("name server {server} cannot be asked: {error}"),
            Err(_) => format!("name server {server} did not respond"),
        };
    }
    Err(ResolveError::Failed(reason))
}

/// The words of each line, without comments.
fn lines_of(text: &str) -> impl Iterator<Item = std::str::SplitWhitespace<'_>> {
    let lines = text.trim_start_matches('\u{feff}').lines();
    lines.map(|line| line.split(['#', ';']).next().unwrap_or_default().split_whitespace())
}

fn find_in_hosts(text: &str, name: &str) -> Vec<IpAddr> {
    let name = name.trim_end_matches('.');
    let found = lines_of(text).filter_map(|mut words| {
        let address: IpAddr = words.next()?.parse().ok()?;
        words.any(|word| word.eq_ignore_ascii_case(name)).then(|| address.to_canonical())
    });
    found.collect()
}

/// Returns the name servers and the search domains.
fn parse_resolv_conf(text: &str) -> (Vec<SocketAddr>, Vec<String>) {
    let (mut servers, mut search) = (Vec::new(), Vec::new());
    for mut words in lines_of(text) {
        match words.next() {
            Some("nameserver") => {
                let address = words.next().and_then(|word| word.parse::<IpAddr>().ok());
                servers.extend(address.map(|address| SocketAddr::new(address, 53)));
            }
            Some("search" | "domain") => {
                let domains = words.filter(|domain| is_dns_name(domain));
                search = domains.take(limits::SEARCH_DOMAINS_MAX).map(str::to_owned).collect();
            }
            Some(_) | None => {}
        }
    }
    servers.truncate(limits::NAME_SERVERS_MAX);
    (servers, search)
}

#[cfg(test)]
mod tests;
