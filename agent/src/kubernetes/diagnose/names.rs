//! Checks that the pod's resolver forwards federated names, with one query like any pod's.

use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use crate::limits;
use crate::resolver::{self, ResolveError};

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
    Exchange(SocketAddr, String),
    #[error("{0} did not answer in time")]
    Timeout(SocketAddr),
}

/// Queries the first name server in the file, over UDP from a new port.
pub async fn query(resolver_file: &Path) -> Result<ForwardingStatus, Error> {
    let text = tokio::fs::read(resolver_file).await;
    let text = text.map_err(|error| Error::File(resolver_file.into(), error))?;
    let (servers, _) = resolver::parse_resolv_conf(&text);
    query_server(*servers.first().ok_or_else(|| Error::NoServer(resolver_file.into()))?).await
}

/// An empty answer comes from a server that uses the name for something else, not from Rialto.
async fn query_server(server: SocketAddr) -> Result<ForwardingStatus, Error> {
    let mut failed = Error::Timeout(server);
    for _ in 0..limits::DIAGNOSE_ATTEMPTS {
        failed = match resolver::query_txt(server, VERSION_NAME).await {
            Ok(()) => return Ok(ForwardingStatus::Forwarded),
            Err(ResolveError::NotFound | ResolveError::Referral(_)) => {
                return Ok(ForwardingStatus::NxDomain);
            }
            Err(ResolveError::Code(_, code)) => return Ok(ForwardingStatus::Refused(code)),
            Err(ResolveError::Exchange(_, reason) | ResolveError::Unreadable(_, reason)) => {
                Error::Exchange(server, reason)
            }
            Err(ResolveError::Timeout(_) | ResolveError::NoServer) => Error::Timeout(server),
        };
    }
    Err(failed)
}

#[cfg(test)]
mod tests;
