//! Parses the header of HAProxy's PROXY protocol, versions 1 and 2.

use std::net::{IpAddr, SocketAddr};

use rialto_types::edge::EdgeSettings;

use crate::limits;

const V1_SIGNATURE: &[u8] = b"PROXY ";
const V2_SIGNATURE: &[u8] = b"\r\n\r\n\0\r\nQUIT\n";
/// Signature, version and command, family, and length (section 2.2).
const V2_FIXED_BYTES: usize = 16;

/// A complete header.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ProxyHeader {
    /// The bytes that it takes; the client's own bytes follow.
    pub length: usize,
    /// `None` if the proxy speaks for itself, as in a health check.
    pub source: Option<SocketAddr>,
}

/// Why a connection must be closed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ProxyHeaderError {
    #[error("the peer may not send a PROXY protocol header; add it to `trusted-proxies`")]
    Untrusted,
    #[error("the connection has no PROXY protocol header; enable it in the load balancer")]
    Missing,
    #[error("the PROXY protocol header is malformed or too long")]
    Malformed,
}

/// Parses the first bytes of a connection from `peer`. `None` asks for more bytes, and is never
/// returned for more than 4 KiB.
pub fn parse_proxy_header(
    settings: &EdgeSettings,
    peer: IpAddr,
    bytes: &[u8],
) -> Result<Option<ProxyHeader>, ProxyHeaderError> {
    if !settings.trusts(peer) {
        Err(ProxyHeaderError::Untrusted)
    } else if bytes.starts_with(V1_SIGNATURE) {
        parse_v1(bytes)
    } else if bytes.starts_with(V2_SIGNATURE) {
        parse_v2(bytes)
    } else if V1_SIGNATURE.starts_with(bytes) || V2_SIGNATURE.starts_with(bytes) {
        Ok(None)
    } else {
        Err(ProxyHeaderError::Missing)
    }
}

fn parse_v1(bytes: &[u8]) -> Result<Option<ProxyHeader>, ProxyHeaderError> {
    let max = limits::PROXY_LINE_BYTES_MAX;
    let bytes = &bytes[..bytes.len().min(max)];
    let Some(end) = bytes.windows(2).position(|pair| pair == b"\r\n") else {
        return if bytes.len() < max { Ok(None) } else { Err(ProxyHeaderError::Malformed) };
    };
    let line = &bytes[V1_SIGNATURE.len()..end];
    let source = if line == b"UNKNOWN" || line.starts_with(b"UNKNOWN ") {
        None
    } else {
        Some(v1_source(line).ok_or(ProxyHeaderError::Malformed)?)
    };
    Ok(Some(ProxyHeader { length: end + 2, source }))
}

fn v1_source(line: &[u8]) -> Option<SocketAddr> {
    let words: Vec<&str> = std::str::from_utf8(line).ok()?.split(' ').collect();
    let [family, source, destination, source_port, destination_port] = words[..] else {
        return None;
    };
    let address = |text: &str| {
        let address: IpAddr = text.parse().ok()?;
        let expected = if address.is_ipv4() { "TCP4" } else { "TCP6" };
        (family == expected).then_some(address.to_canonical())
    };
    let port = |text: &str| text.parse::<u16>().ok().filter(|port| port.to_string() == text);
    address(destination)?;
    port(destination_port)?;
    Some(SocketAddr::new(address(source)?, port(source_port)?))
}

fn parse_v2(bytes: &[u8]) -> Result<Option<ProxyHeader>, ProxyHeaderError> {
    const LOCAL: u8 = 0x20;
    const PROXY: u8 = 0x21;
    const TCP_OVER_IPV4: u8 = 0x11;
    const TCP_OVER_IPV6: u8 = 0x21;
    let Some(&[command, family, high, low]) = bytes.get(V2_SIGNATURE.len()..V2_FIXED_BYTES) else {
        return Ok(None);
    };
    let length = V2_FIXED_BYTES + usize::from(u16::from_be_bytes([high, low]));
    if !matches!(command, LOCAL | PROXY) || length > limits::PROXY_HEADER_BYTES_MAX {
        return Err(ProxyHeaderError::Malformed);
    }
    let Some(body) = bytes.get(V2_FIXED_BYTES..length) else { return Ok(None) };
    let source = match (command, family) {
        (PROXY, TCP_OVER_IPV4) => Some(v2_source::<4>(body).ok_or(ProxyHeaderError::Malformed)?),
        (PROXY, TCP_OVER_IPV6) => Some(v2_source::<16>(body).ok_or(ProxyHeaderError::Malformed)?),
        // Unspecified, UDP and Unix sockets: the receiver uses the connection's own addresses.
        (PROXY, 0x00 | 0x12 | 0x22 | 0x31 | 0x32) | (LOCAL, _) => None,
        _ => return Err(ProxyHeaderError::Malformed),
    };
    Ok(Some(ProxyHeader { length, source }))
}

/// The body has both addresses, of `N` bytes each, then both ports, then extensions.
fn v2_source<const N: usize>(body: &[u8]) -> Option<SocketAddr>
where
    IpAddr: From<[u8; N]>,
{
    let address: [u8; N] = *body.first_chunk()?;
    let [high, low, _, _] = *body.get(2 * N..)?.first_chunk::<4>()?;
    Some(SocketAddr::new(IpAddr::from(address).to_canonical(), u16::from_be_bytes([high, low])))
}
