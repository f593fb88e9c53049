//! Sends one query to one upstream resolver, over UDP from a fresh port with fallback to TCP.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, UdpSocket};

use crate::convert::{DnsQuery, upstream_query};
use crate::metrics::Metrics;
use crate::{limits, packet};

#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error("no answer in time")]
    Timeout,
    #[error("the connection failed")]
    Connection(#[from] io::Error),
    #[error("the response does not match the query")]
    Malformed,
}

impl Error {
    pub(crate) fn reason(&self) -> &'static str {
        match self {
            Error::Timeout => "timeout",
            Error::Connection(_) => "connection",
            Error::Malformed => "malformed",
        }
    }
}

/// Returns the upstream's complete response, verified to match the query.
pub(super) async fn exchange(
    upstream: SocketAddr,
    query: &DnsQuery,
    metrics: &Metrics,
) -> Result<Vec<u8>, Error> {
    match exchange_udp(upstream, query, metrics).await? {
        Some(answer) => Ok(answer),
        None => exchange_tcp(upstream, query).await,
    }
}

/// Returns `None` if the query must be retried over TCP.
async fn exchange_udp(
    upstream: SocketAddr,
    query: &DnsQuery,
    metrics: &Metrics,
) -> Result<Option<Vec<u8>>, Error> {
    let any: IpAddr = match upstream {
        SocketAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        SocketAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    };
    // A fresh socket adds an unpredictable port to the random id (RFC 5452, 9.2). Connecting it
    // filters out packets from other addresses.
    let socket = UdpSocket::bind((any, 0)).await?;
    socket.connect(upstream).await?;
    let id = rand::random();
    socket.send(&upstream_query(id, query)).await?;
    let mut buffer = vec![0; usize::from(u16::MAX)];
    let mut forgeries = 0;
    loop {
        let length = socket.recv(&mut buffer).await?;
        let bytes = &buffer[..length];
        if !is_response_to(bytes, id, query) {
            metrics.forgeries.inc();
            forgeries += 1;
            if forgeries >= limits::DNS_FORGERIES_MAX {
                return Ok(None);
            }
            continue;
        }
        if packet::header(bytes).is_some_and(|header| header.is_truncated) {
            return Ok(None);
        }
        // The address and id are right but the message is malformed, so a retry would not help.
        packet::parse_layout(bytes).ok_or(Error::Malformed)?;
        return Ok(Some(bytes.to_vec()));
    }
}

async fn exchange_tcp(upstream: SocketAddr, query: &DnsQuery) -> Result<Vec<u8>, Error> {
    let mut stream = TcpStream::connect(upstream).await?;
    let id = rand::random();
    let message = upstream_query(id, query);
    let length = u16::try_from(message.len()).expect("a question is shorter than 64 KiB");
    let framed = [&length.to_be_bytes()[..], &message].concat();
    stream.write_all(&framed).await?;
    let length = stream.read_u16().await?;
    let mut bytes = vec![0; length.into()];
    stream.read_exact(&mut bytes).await?;
    verify(bytes, id, query)
}

/// Accepts only a complete response to this query.
pub(super) fn verify(bytes: Vec<u8>, id: u16, query: &DnsQuery) -> Result<Vec<u8>, Error> {
    let is_complete = packet::parse_layout(&bytes).is_some();
    if is_complete && is_response_to(&bytes, id, query) { Ok(bytes) } else { Err(Error::Malformed) }
}

/// Whether a message's header and question match this query.
fn is_response_to(bytes: &[u8], id: u16, query: &DnsQuery) -> bool {
    let Some(header) = packet::header(bytes) else { return false };
    if header.id != id || !header.is_response || header.opcode != 0 || header.counts[0] != 1 {
        return false;
    }
    let Some(question) = packet::question(bytes) else { return false };
    question.is_same(&query.wire_question())
}
