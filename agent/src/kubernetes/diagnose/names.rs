//! Checks that the pod's resolver forwards federated names, with one query like any pod's.

use std::net::{IpAddr, SocketAddr};
use std::path::Path;

use crate::dns_query::{self, LookupType};
use crate::limits;
use tokio::time::timeout;

/// The pod's resolver configuration.
pub const RESOLVER_FILE: &str = "/etc/resolv.conf";

/// The name that every MCS-compliant resolver answers.
const VERSION_NAME: &str = "dns-version.clusterset.local";

/// The result of the query.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ForwardingStatus {
    Forwarded,
    NxDomain,
    /// With this response code.
    Refused(u8),
}

/// Queries the first name server in the file, over UDP from a new port.
pub async fn query(resolver_file: &Path) -> Result<ForwardingStatus, String> {
    let text = tokio::fs::read_to_string(resolver_file).await;
    let text = text.map_err(|error| format!("`{}`: {error}", resolver_file.display()))?;
    let server = first_server(&text)
        .ok_or_else(|| format!("`{}` names no server", resolver_file.display()))?;
    let mut failed = String::new();
    for _ in 0..limits::DIAGNOSE_ATTEMPTS {
        match timeout(limits::DIAGNOSE_TIMEOUT, exchange(server)).await {
            Ok(Ok(answer)) => return Ok(answer),
            Ok(Err(error)) => failed = format!("{server}: {error}"),
            Err(_) => failed = format!("{server} did not answer in time"),
        }
    }
    Err(failed)
}

/// An empty answer comes from a server that uses the name for something else, not from Rialto.
async fn exchange(server: SocketAddr) -> std::io::Result<ForwardingStatus> {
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
