//! The REST listener: plain HTTP on loopback, TLS elsewhere, with a connection limit.

use std::collections::VecDeque;
use std::future::Future;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use axum::Router;
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::server::conn::auto::Builder;
use hyper_util::service::TowerToHyperService;
use rialto_wire::listener::{back_off, stop_accepting};
use rustls::ServerConfig;
use tokio::io::{AsyncBufReadExt as _, AsyncRead, AsyncWrite, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;

use super::session::RestPeer;
use crate::limits;

mod batching;

use batching::BatchingDriver;

/// Serves until `stop`, then drains existing connections within a time limit.
pub async fn serve(
    listener: TcpListener,
    router: Router,
    tls: Option<Arc<ServerConfig>>,
    stop: CancellationToken,
) {
    let mut server = RestServer {
        router,
        acceptor: tls.map(TlsAcceptor::from),
        stop: stop.clone(),
        open: VecDeque::new(),
        connections: JoinSet::new(),
    };
    loop {
        let accepted = tokio::select! {
            accepted = listener.accept() => accepted,
            Some(_) = server.connections.join_next() => continue,
            () = stop.cancelled() => break,
        };
        match accepted {
            Ok((stream, address)) => server.spawn(stream, address),
            Err(error) => back_off(&error).await,
        }
    }
    stop_accepting(&listener);
    let late = || timeout(limits::REST_HANDSHAKE_GRACE, listener.accept());
    while let Ok(Ok((stream, address))) = late().await {
        server.spawn(stream, address);
    }
    drop(listener);
    while server.connections.join_next().await.is_some() {}
}

struct RestServer {
    router: Router,
    acceptor: Option<TlsAcceptor>,
    stop: CancellationToken,
    /// Oldest first; some may have ended.
    open: VecDeque<(AbortHandle, Authenticated)>,
    connections: JoinSet<()>,
}

/// Whether a connection has carried a request with a valid token or session.
#[derive(Debug, Clone, Default)]
pub(super) struct Authenticated(Arc<AtomicBool>);

impl Authenticated {
    pub(super) fn set(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    fn get(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}

impl RestServer {
    fn spawn(&mut self, stream: TcpStream, address: SocketAddr) {
        if !self.evict_if_full() {
            return tracing::debug!("all REST connections are in use by authenticated clients");
        }
        // Otherwise an event of a watch waits until the one before it is acknowledged.
        if let Err(error) = stream.set_nodelay(true) {
            tracing::debug!(%error, "socket option not set");
        }
        let acceptor = self.acceptor.clone();
        let peer = RestPeer { address: address.ip(), is_encrypted: acceptor.is_some() };
        let router = self.router.clone();
        let stop = self.stop.clone();
        let authenticated = Authenticated::default();
        let connection =
            RestConnection { router, peer, authenticated: authenticated.clone(), stop };
        let task = self.connections.spawn(connection.handle(stream, acceptor));
        self.open.push_back((task, authenticated));
    }

    /// At the limit, closes the oldest connection that never authenticated, so that clients
    /// without a token cannot keep the others out.
    fn evict_if_full(&mut self) -> bool {
        if self.open.len() >= limits::GRPC_CONNECTIONS_MAX {
            self.open.retain(|(task, _)| !task.is_finished());
        }
        if self.open.len() < limits::GRPC_CONNECTIONS_MAX {
            return true;
        }
        let oldest = self.open.iter().position(|(_, authenticated)| !authenticated.get());
        oldest.and_then(|at| self.open.remove(at)).map(|(task, _)| task.abort()).is_some()
    }
}

struct RestConnection {
    router: Router,
    peer: RestPeer,
    authenticated: Authenticated,
    stop: CancellationToken,
}

impl RestConnection {
    async fn handle(self, stream: TcpStream, acceptor: Option<TlsAcceptor>) {
        let Some(acceptor) = acceptor else { return self.serve_http(stream).await };
        match self.with_deadline(limits::CONNECT_TIMEOUT, acceptor.accept(stream)).await {
            Some(Ok(stream)) => self.serve_http(stream).await,
            Some(Err(error)) => tracing::debug!(%error, "TLS handshake of a REST client failed"),
            None => tracing::debug!("TLS handshake of a REST client took too long"),
        }
    }

    async fn serve_http<S: AsyncRead + AsyncWrite + Send + Unpin + 'static>(self, stream: S) {
        let mut stream = BufReader::with_capacity(limits::REST_PEEK_BYTES, stream);
        let first = self.with_deadline(limits::HTTP_HEAD_TIMEOUT, stream.fill_buf()).await;
        let buffer_bytes = match first {
            Some(Ok(first)) if first.starts_with(b"PRI * HTTP/2") => limits::REST_BATCH_BYTES,
            Some(Ok(first)) if !first.is_empty() => 0,
            Some(_) | None => return tracing::debug!("a REST connection brought no request"),
        };
        let mut driver = BatchingDriver::new(stream, buffer_bytes);
        let Self { router, peer, authenticated, stop } = self;
        let mut builder = Builder::new(driver.executor());
        builder.http1().timer(TokioTimer::new()).header_read_timeout(limits::HTTP_HEAD_TIMEOUT);
        builder
            .http2()
            .timer(TokioTimer::new())
            .max_concurrent_streams(limits::REST_STREAMS_MAX)
            // A client may cancel all its requests before a busy node has read them.
            .max_pending_accept_reset_streams(limits::REST_STREAMS_MAX as usize)
            .keep_alive_interval(limits::HTTP_HEAD_TIMEOUT)
            .keep_alive_timeout(limits::HTTP_HEAD_TIMEOUT);
        let service =
            tower::service_fn(move |mut request: http::Request<hyper::body::Incoming>| {
                request.extensions_mut().insert(peer);
                request.extensions_mut().insert(authenticated.clone());
                tower::ServiceExt::oneshot(router.clone(), request.map(axum::body::Body::new))
            });
        let service = TowerToHyperService::new(service);
        let mut connection = pin!(builder.serve_connection(TokioIo::new(driver.socket()), service));
        let ended = tokio::select! {
            // Poll the connection first, so that requests sent before the stop are seen.
            biased;
            ended = driver.drive(connection.as_mut()) => ended,
            () = stop.cancelled() => {
                connection.as_mut().graceful_shutdown();
                match timeout(limits::SHUTDOWN_GRACE, driver.drive(connection)).await {
                    Ok(ended) => ended,
                    Err(_) => return tracing::debug!("a REST call did not end in time"),
                }
            }
        };
        if let Err(error) = ended {
            tracing::debug!(%error, "REST connection ended");
        }
    }

    /// Limits a step before the first request to `limit`, or to a short grace period after a stop.
    async fn with_deadline<T>(&self, limit: Duration, step: impl Future<Output = T>) -> Option<T> {
        let late = async {
            self.stop.cancelled().await;
            tokio::time::sleep(limits::REST_REQUEST_GRACE).await;
        };
        tokio::select! {
            step = timeout(limit, step) => step.ok(),
            () = late => None,
        }
    }
}

#[cfg(test)]
mod tests;
