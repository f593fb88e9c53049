//! A minimal DNS client: sends one query to one server over UDP, and again over TCP if the
//! response is truncated.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use hickory_proto::op::{Edns, Message, Query};
use hickory_proto::rr::{Name, RData, RecordType};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, UdpSocket};

use crate::limits;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LookupType {
    A,
    Aaaa,
    Srv,
    Txt,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct QueryResponse {
    /// The response code (RFC 1035 section 4.1.1).
    pub code: u8,
    pub records: usize,
    /// The addresses among the records, in the server's order.
    pub addresses: Vec<IpAddr>,
    pub services: Vec<SrvRecord>,
    /// The lowest TTL among the records, including aliases.
    pub ttl_s: u32,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize)]
pub struct SrvRecord {
    pub priority: u16,
    /// In lower case, without the final dot; empty for the target `.`.
    pub target: String,
    pub port: u16,
}

/// The TC bit in the third byte of a message.
const TRUNCATED: u8 = 0x02;

/// The response code for a name that does not exist.
pub const NXDOMAIN: u8 = 3;

/// Sends a query from a new port and waits for the matching response. The caller sets the timeout.
pub async fn query(server: SocketAddr, name: &str, kind: LookupType) -> io::Result<QueryResponse> {
    let own = match server {
        SocketAddr::V4(_) => SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0)),
        SocketAddr::V6(_) => SocketAddr::from((Ipv6Addr::UNSPECIFIED, 0)),
    };
    let socket = UdpSocket::bind(own).await?;
    socket.connect(server).await?;
    let (id, packet) = encode(name, kind)?;
    socket.send(&packet).await?;
    let mut buffer = [0; limits::DNS_ANSWER_BYTES_MAX];
    loop {
        let size = socket.recv(&mut buffer).await?;
        let response = &buffer[..size];
        if !response.starts_with(&id.to_be_bytes()) {
            continue;
        }
        // Read from the header, because the rest of a truncated response may not parse.
        let is_truncated = response.get(2).is_some_and(|flags| flags & TRUNCATED != 0);
        return if is_truncated { query_over_tcp(server, &packet).await } else { decode(response) };
    }
}

async fn query_over_tcp(server: SocketAddr, packet: &[u8]) -> io::Result<QueryResponse> {
    let mut stream = TcpStream::connect(server).await?;
    let length = u16::try_from(packet.len()).map_err(io::Error::other)?;
    stream.write_all(&[&length.to_be_bytes(), packet].concat()).await?;
    let mut response = vec![0; stream.read_u16().await?.into()];
    stream.read_exact(&mut response).await?;
    decode(&response)
}

fn encode(name: &str, kind: LookupType) -> io::Result<(u16, Vec<u8>)> {
    let mut name = Name::from_ascii(name).map_err(io::Error::other)?;
    name.set_fqdn(true);
    let kind = match kind {
        LookupType::A => RecordType::A,
        LookupType::Aaaa => RecordType::AAAA,
        LookupType::Srv => RecordType::SRV,
        LookupType::Txt => RecordType::TXT,
    };
    let mut message = Message::query();
    message.metadata.recursion_desired = true;
    message.add_query(Query::query(name, kind));
    if kind == RecordType::SRV {
        // Without EDNS, Consul returns three records and does not say that there are more.
        let mut edns = Edns::new();
        edns.set_max_payload(u16::try_from(limits::DNS_ANSWER_BYTES_MAX).unwrap_or(u16::MAX));
        message.set_edns(edns);
    }
    Ok((message.metadata.id, message.to_vec().map_err(io::Error::other)?))
}

fn decode(message: &[u8]) -> io::Result<QueryResponse> {
    let message = Message::from_vec(message)
        .map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))?;
    let services = message.answers.iter().filter_map(|record| {
        let RData::SRV(srv) = &record.data else { return None };
        let target = srv.target.to_ascii().trim_end_matches('.').to_ascii_lowercase();
        Some(SrvRecord { priority: srv.priority, target, port: srv.port })
    });
    Ok(QueryResponse {
        code: message.metadata.response_code.low(),
        records: message.answers.len(),
        addresses: message.answers.iter().filter_map(|record| record.data.ip_addr()).collect(),
        services: services.collect(),
        ttl_s: message.answers.iter().map(|record| record.ttl).min().unwrap_or(0),
    })
}

#[cfg(test)]
mod tests;
