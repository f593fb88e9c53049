//! Checks that the pod's resolver forwards federated names, with one query like any pod's.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};

use crate::dns_query::{self, LookupType};
use crate::limits;
use tokio::time::timeout;

/// The pod's resolver configuration.
pub const RESOLVER_FILE: &str = "/etc/resolv.conf";

/// The name that every MCS-compliant resolver answers.
const VERSION_NAME: &str = "dns-version.clusterset.local";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ForwardingStatus {
    Forwarded,
    NxDomain,
    /// With this response code.
    Refused(u8),
}

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("`{0}`: {1}")]
    File(PathBuf, io::Error),
    #[error("`{0}` names no server")]
    NoServer(PathBuf),
    #[error("{0}: {1}")]
    Exchange(SocketAddr, io::Error),
    #[error("{0} did not answer in time")]
    Timeout(SocketAddr),
}

/// Queries the first name server in the file, over UDP from a new port.
pub async fn query(resolver_file: &Path) -> Result<ForwardingStatus, Error> {
    let text = tokio::fs::read_to_string(resolver_file).await;
    let text = text.map_err(|error| Error::File(resolver_file.into(), error))?;
    let server = first_server(&text).ok_or_else(|| Error::NoServer(resolver_file.into()))?;
    let mut failed = Error::Timeout(server);
    for _ in 0..limits::DIAGNOSE_ATTEMPTS {
        failed = match timeout(limits::DIAGNOSE_TIMEOUT, query_server(server)).await {
            Ok(Ok(answer)) => return Ok(answer),
            Ok(Err(error)) => Error::Exchange(server, error),
            Err(_) => Error::Timeout(server),
        };
    }
    Err(failed)
}

/// An empty answer comes from a server that uses the name for something else, not from Rialto.
async fn query_server(server: SocketAddr) -> io::Result<ForwardingStatus> {
    let answer = dns_query::query(server, VERSION_NAME, LookupType::Txt).await?;
    Ok(match answer.code {
        0 if answer.records > 0 => ForwardingStatus::Forwarded,
        0 | dns_query::NXDOMAIN => ForwardingStatus::NxDomain,
        code => ForwardingStatus::Refused(code),
    })
}

fn first_server(text: &str) -> Option<SocketAddr> {
    let servers = text.lines().filter_map(|line| line.trim().strip_prefix("nameserver"));
    let address = servers.filter_map(|rest| rest.trim().parse::<IpAddr>().ok()).next()?;
    Some(SocketAddr::new(address, 53))
}

#[cfg(test)]
mod tests;
