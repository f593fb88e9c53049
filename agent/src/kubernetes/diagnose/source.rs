//! Finds the source address that gateways see for this pod. Gateways identify callers by address,
//! so the platform must not apply source NAT.

use std::io;
use std::net::IpAddr;

use crate::limits;
use rialto_wire::starvation::timeout;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use super::SourceAddresses;

#[derive(Debug, thiserror::Error)]
#[error("a gateway behind `{0}`: {1}")]
pub(super) struct Error(String, io::Error);

/// Queries the Service at `probe` (`HOST:PORT`) several times, to reach different gateways.
pub(super) async fn probe(probe: &str) -> Result<Vec<SourceAddresses>, Error> {
    let mut seen = Vec::new();
    for _ in 0..limits::DIAGNOSE_PROBES {
        let result = timeout(limits::DIAGNOSE_TIMEOUT, query(probe)).await;
        let result = result.unwrap_or_else(|_| Err(io::Error::other("no response in time")));
        seen.push(result.map_err(|error| Error(probe.into(), error))?);
    }
    Ok(seen)
}

async fn query(probe: &str) -> io::Result<SourceAddresses> {
    let mut stream = TcpStream::connect(probe).await?;
    let own = stream.local_addr()?.ip().to_canonical();
    let request = format!("GET /source HTTP/1.0\r\nHost: {probe}\r\n\r\n");
    stream.write_all(request.as_bytes()).await?;
    let mut response = Vec::new();
    stream.take(limits::DIAGNOSE_RESPONSE_BYTES_MAX).read_to_end(&mut response).await?;
    let invalid =
        || io::Error::other("its response is not an address; does it run another release?");
    Ok(SourceAddresses { own, observed: parse_response(&response).ok_or_else(invalid)? })
}

/// Parses the address in the body of an HTTP response.
fn parse_response(response: &[u8]) -> Option<IpAddr> {
    let text = std::str::from_utf8(response).ok()?;
    let (head, body) = text.split_once("\r\n\r\n")?;
    let is_good = head.starts_with("HTTP/1.") && head.split(' ').nth(1) == Some("200");
    let address: IpAddr = body.trim().parse().ok().filter(|_| is_good)?;
    Some(address.to_canonical())
}

#[cfg(test)]
mod tests;
