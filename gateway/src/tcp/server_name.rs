//! The name that a client asks for at the start of TLS. What it sends stays in its socket, and TLS
//! ends at the workload.

use std::io;

use bytes::{Buf, Bytes};
use rustls::server::Acceptor;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::limits;
use crate::socket::peek_until;
use crate::tunnel::{RecvStream, SendStream};

/// What a client of PostgreSQL sends before TLS, and what a server that agrees answers (Frontend
/// and Backend Protocol, SSLRequest).
const POSTGRES_REQUEST: [u8; 8] = [0, 0, 0, 8, 4, 210, 22, 47];
const POSTGRES_AGREED: u8 = b'S';

/// How a client began.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct TlsPreread {
    /// `None` for a client that names nobody, speaks no TLS, or says nothing for too long: a server
    /// may have to speak first.
    pub(super) name: Option<String>,
    /// It was told that TLS may begin, and its server has to be asked for that.
    is_postgres: bool,
}

impl TlsPreread {
    pub(super) async fn read(stream: &mut TcpStream) -> Self {
        let mut hello = Self::default();
        let read = async {
            let mut first = [0; POSTGRES_REQUEST.len()];
            let count = stream.peek(&mut first).await?;
            if first[..count] == POSTGRES_REQUEST {
                stream.read_exact(&mut first).await?;
                stream.write_all(&[POSTGRES_AGREED]).await?;
                hello.is_postgres = true;
            }
            hello.name = peek_until(stream, limits::SERVER_NAME_BYTES_MAX, parse_server_name)
                .await?
                .flatten();
            io::Result::Ok(())
        };
        // What breaks here breaks the flow soon.
        let _ = timeout(limits::SERVER_NAME_TIME_MAX, read).await;
        hello
    }

    /// Has the endpoint begin as its client did.
    pub(super) async fn replay(&self, endpoint: &mut TcpStream) -> io::Result<()> {
        if !self.is_postgres {
            return Ok(());
        }
        endpoint.write_all(&POSTGRES_REQUEST).await?;
        check_postgres_reply(endpoint.read_u8().await?)
    }

    /// The same through a peer gateway.
    pub(super) async fn replay_to_peer(
        &self,
        send: &mut SendStream,
        recv: &mut RecvStream,
    ) -> io::Result<()> {
        if !self.is_postgres {
            return Ok(());
        }
        send.write_chunk(Bytes::from_static(&POSTGRES_REQUEST)).await.map_err(io::Error::other)?;
        let reply = recv.read_chunk().await.map_err(io::Error::other)?;
        let mut reply = reply.ok_or(io::ErrorKind::UnexpectedEof)?;
        check_postgres_reply(reply.try_get_u8().map_err(io::Error::other)?)?;
        recv.unread(reply);
        Ok(())
    }
}

fn check_postgres_reply(reply: u8) -> io::Result<()> {
    let refused = || io::Error::other("the server of PostgreSQL refuses TLS");
    if reply == POSTGRES_AGREED { Ok(()) } else { Err(refused()) }
}

/// `None` as long as the greeting is not whole; then the name in it, if there is one.
fn parse_server_name(mut first: &[u8]) -> Option<Option<String>> {
    let mut acceptor = Acceptor::default();
    // A greeting may have several records, of which each call reads some.
    while !first.is_empty() {
        if acceptor.read_tls(&mut first).is_err() {
            return Some(None);
        }
        match acceptor.accept() {
            Ok(Some(accepted)) => {
                return Some(accepted.client_hello().server_name().map(str::to_owned));
            }
            Ok(None) => {}
            // It speaks something else.
            Err(_) => return Some(None),
        }
    }
    None
}

#[cfg(test)]
mod tests;
