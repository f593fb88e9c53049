//! DNS over TCP and TLS. Queries may be pipelined, and responses are sent as they become ready (RFC
//! 7766, 6.2.1.1 and 7).
//!
//! `hickory-server` frames the messages. Its own listener has no per-client limit, so connection
//! limits are enforced here.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use crate::limits;
use futures::StreamExt;
use hickory_server::net::DnsStreamHandle;
use hickory_server::net::runtime::iocompat::AsyncIoTokioAsStd;
use hickory_server::net::tcp::TcpStream as Messages;
use hickory_server::proto::op::SerialMessage;
use hickory_server::server::TimeoutStream;
use rialto_wire::listener::back_off;
use rialto_wire::reload;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;

use super::{DnsServer, DnsTransport, QueryAction};
use crate::sources::SourceLimiter;

/// After a reload, open connections get the time to finish their queries.
async fn must_close(stop: &CancellationToken) {
    stop.cancelled().await;
    if reload::phase().is_replaced() {
        tokio::time::sleep(limits::SHUTDOWN_GRACE).await;
    }
}

impl DnsServer {
    /// Serves one TCP listener until `stop`, with TLS if `tls` is set.
    pub(crate) async fn serve_tcp(
        self: Arc<Self>,
        listener: TcpListener,
        tls: Option<TlsAcceptor>,
        stop: CancellationToken,
    ) -> io::Result<()> {
        if stop.run_until_cancelled(reload::owned()).await.is_none() {
            return Ok(());
        }
        let permits = Arc::new(Semaphore::new(limits::DNS_TCP_CONNECTIONS_MAX));
        let sources = SourceLimiter::new(limits::DNS_TCP_CONNECTIONS_PER_SOURCE_MAX);
        let mut connections = JoinSet::new();
        loop {
            let accepted = tokio::select! {
                biased;
                () = stop.cancelled() => break,
                accepted = listener.accept() => accepted,
            };
            while connections.try_join_next().is_some() {}
            let (stream, client) = match accepted {
                Ok(accepted) => accepted,
                Err(error) => {
                    back_off(&error).await;
                    continue;
                }
            };
            let permit = permits.clone().try_acquire_owned().ok();
            let Some((permit, source_permit)) =
                permit.zip(sources.try_acquire(client.ip().to_canonical()))
            else {
                self.metrics.count_refused("tcp-crowded");
                continue;
            };
            let server = self.clone();
            let tls = tls.clone();
            let stop = stop.clone();
            connections.spawn(async move {
                let _permits = (permit, source_permit);
                let served = tokio::select! {
                    () = must_close(&stop) => return,
                    served = server.serve_client(stream, client, tls) => served,
                };
                if let Err(error) = served {
                    tracing::debug!(%error, "a TCP connection ended early");
                }
            });
        }
        while connections.join_next().await.is_some() {}
        Ok(())
    }

    async fn serve_client(
        self: Arc<Self>,
        stream: TcpStream,
        client: SocketAddr,
        tls: Option<TlsAcceptor>,
    ) -> io::Result<()> {
        // Responses to pipelined queries must not wait for earlier ones to be acknowledged.
        stream.set_nodelay(true)?;
        match tls {
            None => self.serve_stream(stream, client).await,
            Some(tls) => {
                let accepted = timeout(limits::DNS_TCP_IDLE, tls.accept(stream)).await?;
                self.serve_stream(accepted?, client).await
            }
        }
    }

    async fn serve_stream(
        self: Arc<Self>,
        stream: impl AsyncRead + AsyncWrite + Unpin + Send + Sync + 'static,
        client: SocketAddr,
    ) -> io::Result<()> {
        let source = client.ip().to_canonical();
        // One slot per forwarded query, plus one for an immediate response.
        let capacity = limits::DNS_TCP_WAITING_MAX + 1;
        let stream = AsyncIoTokioAsStd(stream);
        let (stream, mut responses) =
            Messages::from_stream_with_buffer_size(stream, client, capacity);
        let mut queries = TimeoutStream::new(stream, limits::DNS_TCP_IDLE);
        let mut waiting = JoinSet::new();
        // Polling the stream flushes all ready responses before it yields the next query.
        while let Some(query) = queries.next().await {
            while waiting.try_join_next().is_some() {}
            match self.handle(query?.bytes(), source, DnsTransport::Tcp) {
                QueryAction::Ignore => return Ok(()),
                QueryAction::Reply(answer) => {
                    responses.send(SerialMessage::new(answer, client)).map_err(io::Error::other)?;
                }
                QueryAction::Defer(query) => {
                    if waiting.len() >= limits::DNS_TCP_WAITING_MAX {
                        waiting.join_next().await;
                    }
                    let server = self.clone();
                    let mut responses = responses.clone();
                    waiting.spawn(async move {
                        let answer = server.respond_later(query, source).await;
                        // Sending fails only if the connection is gone.
                        let _ = responses.send(SerialMessage::new(answer, client));
                    });
                }
            }
        }
        // A client that has closed its sending side may still read responses.
        if !waiting.is_empty() {
            while waiting.join_next().await.is_some() {}
            queries.next().await;
        }
        Ok(())
    }
}
