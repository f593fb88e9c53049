//! A minimal DNS client: sends one query to one server over UDP.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use hickory_proto::op::{Message, Query};
use hickory_proto::rr::{Name, RecordType};
use tokio::net::UdpSocket;

use crate::limits;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LookupType {
    A,
    Txt,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QueryResponse {
    /// The response code (RFC 1035 section 4.1.1).
    pub code: u8,
    pub records: usize,
    /// The addresses among the records, in the server's order.
    pub addresses: Vec<IpAddr>,
}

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
        if buffer[..size].starts_with(&id.to_be_bytes()) {
            return decode(&buffer[..size]);
        }
    }
}

fn encode(name: &str, kind: LookupType) -> io::Result<(u16, Vec<u8>)> {
    let mut name = Name::from_ascii(name).map_err(io::Error::other)?;
    name.set_fqdn(true);
    let kind = match kind {
        LookupType::A => RecordType::A,
        LookupType::Txt => RecordType::TXT,
    };
    let mut message = Message::query();
    message.metadata.recursion_desired = true;
    message.add_query(Query::query(name, kind));
    Ok((message.metadata.id, message.to_vec().map_err(io::Error::other)?))
}

fn decode(message: &[u8]) -> io::Result<QueryResponse> {
    let message = Message::from_vec(message)
        .map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))?;
    Ok(QueryResponse {
        code: message.metadata.response_code.low(),
        records: message.answers.len(),
        addresses: message.answers.iter().filter_map(|record| record.data.ip_addr()).collect(),
    })
}

#[cfg(test)]
mod tests;
