//! Resolves a name to an IPv4 address, with the system resolver or by querying a given server.
//!
//! The direct query is for machines without namespaces, because `/etc/resolv.conf` cannot name a
//! port.

use std::net::{IpAddr, SocketAddr};

use rialto_agent::dns_query::{self, LookupType};
use tokio::time::timeout;

use super::limits;

#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error("the server did not respond in time")]
    Timeout,
    #[error("the name has no address")]
    Unknown,
    #[error("the response could not be received or parsed")]
    Broken(#[source] std::io::Error),
}

pub(crate) async fn resolve(host: &str, server: Option<SocketAddr>) -> Result<IpAddr, Error> {
    let Some(server) = server else {
        let found = tokio::net::lookup_host((host, 0)).await.map_err(|_| Error::Unknown)?;
        let mut addresses = found.map(|address| address.ip());
        return addresses.find(IpAddr::is_ipv4).ok_or(Error::Unknown);
    };
    for _ in 0..limits::RESOLVE_ATTEMPTS {
        let query = dns_query::query(server, host, LookupType::A);
        if let Ok(answer) = timeout(limits::RESOLVE_TIMEOUT, query).await {
            let answer = answer.map_err(Error::Broken)?;
            return answer.addresses.first().copied().ok_or(Error::Unknown);
        }
    }
    Err(Error::Timeout)
}
