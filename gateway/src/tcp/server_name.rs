//! Peeks at the server name (SNI) in a TLS ClientHello, like Envoy's TLS inspector. The ClientHello
//! stays in the socket, and the workload terminates TLS.

use std::io;

use bytes::{Buf, Bytes};
use rialto_gateway_io::socket::peek_until;
use rialto_gateway_tunnel::{RecvStream, SendStream};
use rialto_transport::early_data::POSTGRES_SSL_REQUEST;
use rustls::server::Acceptor;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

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
            let mut first = [0; POSTGRES_SSL_REQUEST.len()];
            let count = stream.peek(&mut first).await?;
            if first[..count] == POSTGRES_SSL_REQUEST {
                stream.read_exact(&mut first).await?;
                stream.write_all(&[POSTGRES_AGREED]).await?;
                hello.is_postgres = true;
            }
            hello.server_name = peek_server_name(stream).await.flatten();
            io::Result::Ok(())
        };
        // The relay will hit the same error and report it.
        let _ = timeout(limits::SERVER_NAME_TIME_MAX, read).await;
        hello
    }

    /// Replays the client's SSLRequest to the endpoint, if there was one.
    pub(super) async fn replay_ssl_request(&self, endpoint: &mut TcpStream) -> io::Result<()> {
        if !self.is_postgres {
            return Ok(());
        }
        endpoint.write_all(&POSTGRES_SSL_REQUEST).await?;
        check_postgres_reply(endpoint.read_u8().await?)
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
pub fn parse_server_name(mut first: &[u8]) -> Option<Option<String>> {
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
            // Not TLS.
            Err(_) => return Some(None),
        }
    }
    None
}

#[cfg(test)]
mod tests;
