//! Finds the source address that gateways see for this pod. Gateways identify callers by address,
//! so the platform must not apply source NAT.

use std::net::IpAddr;

use crate::limits;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::SourceAddresses;

/// Queries the Service at `probe` (`HOST:PORT`) several times, to reach different gateways.
pub(super) async fn probe(probe: &str) -> Result<Vec<SourceAddresses>, String> {
    let mut seen = Vec::new();
    for _ in 0..limits::DIAGNOSE_PROBES {
        let result = timeout(limits::DIAGNOSE_TIMEOUT, query(probe)).await;
        let result = result.unwrap_or_else(|_| Err("no response in time".into()));
        seen.push(result.map_err(|why| format!("a gateway behind `{probe}`: {why}"))?);
    }
    Ok(seen)
}

async fn query(probe: &str) -> Result<SourceAddresses, String> {
    let text = |error: std::io::Error| error.to_string();
    let mut stream = TcpStream::connect(probe).await.map_err(text)?;
    let own = stream.local_addr().map_err(text)?.ip().to_canonical();
    let request = format!("GET /source HTTP/1.0\r\nHost: {probe}\r\n\r\n");
    stream.write_all(request.as_bytes()).await.map_err(text)?;
    let mut response = Vec::new();
    let mut bounded = stream.take(limits::DIAGNOSE_RESPONSE_BYTES_MAX);
    bounded.read_to_end(&mut response).await.map_err(text)?;
    let shown = parse_response(&response)
        .ok_or("its response is not an address; does it run another release?")?;
    Ok(SourceAddresses { own, observed: shown })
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
