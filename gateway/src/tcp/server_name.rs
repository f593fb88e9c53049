//! Peeks at the server name (SNI) in a TLS ClientHello, like Envoy's TLS inspector. The ClientHello
//! stays in the socket, and the workload terminates TLS.

use std::io;

use bytes::{Buf, Bytes};
use rialto_gateway_io::socket::peek_until;
use rialto_gateway_io::socket::tls::PlainReader;
use rialto_gateway_tunnel::{RecvStream, SendStream};
use rialto_transport::early_data::POSTGRES_SSL_REQUEST;
use rustls::pki_types::DnsName;
use rustls::server::Acceptor;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::call::dial::EndpointSocket;
use crate::limits;

/// The reply of a PostgreSQL server that agrees to an SSLRequest.
const POSTGRES_AGREED: u8 = b'S';

/// What a client sent at the start of its connection.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct TlsPreread {
    /// `None` if the client sends no SNI, does not use TLS, or sends nothing in time because it
    /// expects the server to speak first.
    pub(super) server_name: Option<String>,
    /// The gateway accepted a PostgreSQL SSLRequest, and has to replay it to the server.
    pub(super) is_postgres: bool,
}

impl TlsPreread {
    pub(super) async fn read(stream: &mut TcpStream) -> Self {
        let mut hello = Self::default();
        let read = async {
            hello.is_postgres = accept_ssl_request(stream).await?;
            hello.server_name = peek_server_name(stream).await.flatten();
            io::Result::Ok(())
        };
        // The relay will hit the same error and report it.
        let _ = timeout(limits::SERVER_NAME_TIME_MAX, read).await;
        hello
    }

    /// Replays the client's SSLRequest to the endpoint, if there was one.
    pub(super) async fn replay_ssl_request(&self, endpoint: &mut EndpointSocket) -> io::Result<()> {
        if !self.is_postgres {
            return Ok(());
        }
        let (socket, tls) = (&mut endpoint.stream, endpoint.tls.as_deref());
        match tls {
            Some(tls) => tls.send_all(socket, &mut &POSTGRES_SSL_REQUEST[..]).await?,
            None => socket.write_all(&POSTGRES_SSL_REQUEST).await?,
        }
        check_postgres_reply(PlainReader { socket, tls }.read_u8().await?)
    }

    /// Like [`Self::replay_ssl_request`], through a peer gateway.
    pub(super) async fn replay_ssl_request_to_peer(
        &self,
        send: &mut SendStream,
        recv: &mut RecvStream,
    ) -> io::Result<()> {
        if !self.is_postgres {
            return Ok(());
        }
        send.write_chunk(Bytes::from_static(&POSTGRES_SSL_REQUEST))
            .await
            .map_err(io::Error::other)?;
        let reply = recv.read_chunk().await.map_err(io::Error::other)?;
        let mut reply = reply.ok_or(io::ErrorKind::UnexpectedEof)?;
        check_postgres_reply(reply.try_get_u8().map_err(io::Error::other)?)?;
        recv.unread(reply);
        Ok(())
    }
}

/// Agrees to PostgreSQL's SSLRequest, and returns whether the client has sent one.
pub(crate) async fn accept_ssl_request(stream: &mut TcpStream) -> io::Result<bool> {
    let mut first = [0; POSTGRES_SSL_REQUEST.len()];
    let count = stream.peek(&mut first).await?;
    if first[..count] != POSTGRES_SSL_REQUEST {
        return Ok(false);
    }
    stream.read_exact(&mut first).await?;
    stream.write_all(&[POSTGRES_AGREED]).await?;
    Ok(true)
}

/// Waits for a ClientHello and returns its server name, if it has one. `None` if the connection
/// ends first, or the ClientHello is too long.
pub(crate) async fn peek_server_name(stream: &TcpStream) -> Option<Option<String>> {
    peek_until(stream, limits::SERVER_NAME_BYTES_MAX, parse_server_name).await.ok().flatten()
}

fn check_postgres_reply(reply: u8) -> io::Result<()> {
    let refused = || io::Error::other("the PostgreSQL server refuses TLS");
    if reply == POSTGRES_AGREED { Ok(()) } else { Err(refused()) }
}

/// Returns `None` while the ClientHello is incomplete, and then its server name, if it has one.
pub fn parse_server_name(all: &[u8]) -> Option<Option<String>> {
    let mut first = all;
    let mut acceptor = Acceptor::default();
    // A ClientHello may span several records, and each call reads only some of them.
    while !first.is_empty() {
        if acceptor.read_tls(&mut first).is_err() {
            return Some(None);
        }
        match acceptor.accept() {
            Ok(Some(accepted)) => {
                return Some(accepted.client_hello().server_name().map(str::to_owned));
            }
            Ok(None) => {}
            Err((rustls::Error::PeerIncompatible(_), _)) => return Some(old_server_name(all)),
            // Not TLS.
            Err(_) => return Some(None),
        }
    }
    None
}

/// Reads a ClientHello of one record that rustls has parsed but would not serve, as of TLS 1.0.
fn old_server_name(record: &[u8]) -> Option<String> {
    /// Two headers, the version and the random (RFC 5246, 7.4.1.2).
    const FIXED_BYTES: usize = 43;
    fn vector<'a>(rest: &mut &'a [u8], length_bytes: usize) -> Option<&'a [u8]> {
        let length = usize::try_from(rest.try_get_uint(length_bytes).ok()?).ok()?;
        rest.split_off(..length)
    }
    let rest = &mut record.get(FIXED_BYTES..)?;
    let [_session, _ciphers, _compressions, extensions] = [1, 2, 1, 2].map(|it| vector(rest, it));
    let extensions = &mut extensions?;
    while extensions.try_get_u16().ok()? != 0 {
        vector(extensions, 2)?;
    }
    // The name follows two lengths and its type (RFC 6066, 3).
    let name = DnsName::try_from(vector(&mut extensions.get(5..)?, 2)?).ok()?;
    Some(name.as_ref().to_ascii_lowercase())
}

#[cfg(test)]
mod tests;
