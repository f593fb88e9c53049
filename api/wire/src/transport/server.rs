//! The gRPC server side: accepts connections over mutual TLS or Unix sockets.

use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use crate::limits;
use crate::listener::back_off;
use crate::reload::sockets;
use futures::future::BoxFuture;
use hyper::body::Incoming;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use rialto_types::id::Timestamp;
use rustls::pki_types::CertificateDer;
use socket2::{SockAddr, Type};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpSocket, TcpStream, UnixListener, UnixStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::JoinSet;
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;
use tonic::service::Routes;
use tower::ServiceExt;
use tracing::{debug, warn};

use super::{ALPN, PeerAddress, PeerIdentity, PeerUser};
use crate::identity::{self, ClientAuth, ExpectedPeer, Identity, peer};

/// Serves `routes` to `clients` until `shutdown`, then gives calls in flight
/// `limits::SHUTDOWN_GRACE` to finish. Every connection has ended when this returns.
///
/// A connection is closed when its peer's certificate expires or is no longer trusted. A peer that
/// has renewed reconnects.
pub fn serve(
    listener: TcpListener,
    identity: Identity,
    clients: ClientAuth,
    routes: Routes,
    shutdown: CancellationToken,
) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let config = identity.server_config(clients.clone(), &[ALPN]);
        let server = TlsServer {
            acceptor: TlsAcceptor::from(Arc::new(config)),
            identity,
            expected: clients.expected().clone(),
            routes: routes.prepare(),
            anonymous_permits: Arc::new(Semaphore::new(limits::ANONYMOUS_CONNECTIONS_MAX)),
            shutdown: shutdown.clone(),
        };
        let accept = || async { listener.accept().await.map(|(stream, _)| stream) };
        accept_loop(accept, |stream, handshake| server.clone().serve(stream, handshake), shutdown)
            .await;
    })
}

/// Serves `routes` on a Unix socket, each request with the [`PeerUser`] that sent it.
pub fn serve_local(
    listener: UnixListener,
    routes: Routes,
    shutdown: CancellationToken,
) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let routes = routes.prepare();
        let accept = || async { listener.accept().await.map(|(stream, _)| stream) };
        let handle = |stream: UnixStream, _| {
            let routes = routes.clone();
            let shutdown = shutdown.clone();
            async move {
                match stream.peer_cred() {
                    Ok(cred) => {
                        let user = PeerUser { uid: cred.uid() };
                        serve_http(
                            stream,
                            (user, PeerAddress(None)),
                            routes,
                            std::future::pending(),
                            shutdown,
                        )
                        .await;
                    }
                    Err(error) => debug!(%error, "peer of a local connection is not known"),
                }
            }
        };
        accept_loop(accept, handle, shutdown.clone()).await;
    })
}

/// Binds an address without listening, so connections to it are still refused.
pub fn bind(address: SocketAddr) -> io::Result<TcpSocket> {
    let socket = if let Some(inherited) = sockets::take_all(Type::STREAM, address).pop() {
        TcpSocket::from_std_stream(inherited.into())
    } else {
        let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
        socket.set_reuseaddr(true)?;
        socket.bind(address)?;
        socket
    };
    sockets::share_copy(&socket)?;
    Ok(socket)
}

/// Binds a Unix socket. Replaces a stale socket file, but fails if a process is listening on it.
pub fn bind_local(path: &Path) -> io::Result<UnixListener> {
    let listener = match sockets::take_all(Type::STREAM, SockAddr::unix(path)?).pop() {
        Some(inherited) => UnixListener::from_std(inherited.into())?,
        None => bind_new_local(path)?,
    };
    sockets::share_copy(&listener)?;
    Ok(listener)
}

fn bind_new_local(path: &Path) -> io::Result<UnixListener> {
    match std::os::unix::net::UnixStream::connect(path) {
        Ok(_) => return Err(io::ErrorKind::AddrInUse.into()),
        Err(error) if error.kind() == io::ErrorKind::ConnectionRefused => {
            std::fs::remove_file(path)?;
        }
        Err(_) => {}
    }
    UnixListener::bind(path)
}

/// Accepts connections within the limits and owns their tasks.
async fn accept_loop<S, A, AF, H, HF>(accept: A, handle: H, shutdown: CancellationToken)
where
    A: Fn() -> AF,
    AF: Future<Output = io::Result<S>>,
    H: Fn(S, OwnedSemaphorePermit) -> HF,
    HF: Future<Output = ()> + Send + 'static,
{
    let connections = Arc::new(Semaphore::new(limits::GRPC_CONNECTIONS_MAX));
    let handshakes = Arc::new(Semaphore::new(limits::HANDSHAKES_MAX));
    let mut tasks = JoinSet::new();
    let admit = async || -> Result<_, tokio::sync::AcquireError> {
        let connection = connections.clone().acquire_owned().await?;
        let handshake = handshakes.clone().acquire_owned().await?;
        Ok((connection, handshake, accept().await))
    };
    loop {
        let admitted = tokio::select! {
            biased;
            () = shutdown.cancelled() => break,
            admitted = admit() => admitted,
        };
        while let Some(ended) = tasks.try_join_next() {
            log_panic(ended);
        }
        match admitted {
            Ok((connection, handshake, Ok(stream))) => {
                let served = handle(stream, handshake);
                tasks.spawn(async move {
                    served.await;
                    drop(connection);
                });
            }
            Ok((_, _, Err(error))) => back_off(&error).await,
            Err(_) => break,
        }
    }
    while let Some(ended) = tasks.join_next().await {
        log_panic(ended);
    }
}

fn log_panic(ended: Result<(), tokio::task::JoinError>) {
    if let Err(error) = ended {
        warn!(%error, "the task of a connection panicked");
    }
}

#[derive(Clone)]
struct TlsServer {
    acceptor: TlsAcceptor,
    identity: Identity,
    expected: ExpectedPeer,
    routes: Routes,
    anonymous_permits: Arc<Semaphore>,
    shutdown: CancellationToken,
}

impl TlsServer {
    async fn serve(self, stream: TcpStream, handshake: OwnedSemaphorePermit) {
        if let Err(error) = stream.set_nodelay(true) {
            debug!(%error, "cannot turn off Nagle's algorithm");
        }
        let accepted = tokio::select! {
            () = self.shutdown.cancelled() => return,
            accepted = tokio::time::timeout(
                limits::CONNECT_TIMEOUT,
                self.acceptor.accept(stream),
            ) => accepted,
        };
        drop(handshake);
        let stream = match accepted {
            Ok(Ok(stream)) => stream,
            Ok(Err(error)) => return self.count_failed_handshake(&error),
            Err(_) => return self.identity.count_refusal("handshake_timeout"),
        };
        let (socket, session) = stream.get_ref();
        let address = PeerAddress(socket.peer_addr().ok().map(|it| it.ip().to_canonical()));
        if session.alpn_protocol() != Some(ALPN) {
            return self.identity.count_refusal("protocol");
        }
        let chain = session.peer_certificates().map(<[_]>::to_vec).unwrap_or_default();
        let peer = match peer::peer_identity(&chain) {
            Ok(id) => PeerIdentity(Some(id)),
            Err(_) if chain.is_empty() => PeerIdentity(None),
            Err(error) => return self.identity.count_refusal(error.reason()),
        };
        let permit = chain.is_empty().then(|| self.anonymous_permits.clone().try_acquire_owned());
        let Ok(_permit) = permit.transpose() else {
            return self.identity.count_refusal("too_many_anonymous");
        };
        let distrusted = wait_for_trust_loss(self.identity, chain, self.expected);
        serve_http(stream, (peer, address), self.routes, distrusted, self.shutdown).await;
    }

    /// Counts the handshake failures that the verifiers did not count.
    fn count_failed_handshake(&self, error: &io::Error) {
        match peer::Error::find(error) {
            Some(peer::Error::NoCertificate) => self.identity.count_refusal("no_certificate"),
            Some(_) => {}
            None => self.identity.count_refusal("handshake"),
        }
        debug!(%error, "a TLS handshake failed");
    }
}

/// Resolves when `chain` is no longer trusted, or when an anonymous connection reaches its time
/// limit.
async fn wait_for_trust_loss(
    identity: Identity,
    chain: Vec<CertificateDer<'static>>,
    expected: ExpectedPeer,
) -> &'static str {
    let Ok(not_after) = peer::not_after(&chain) else {
        tokio::time::sleep(limits::ANONYMOUS_CONNECTION_TIME_MAX).await;
        return "no_certificate";
    };
    let mut changes = identity.watch();
    loop {
        let now = identity::now();
        if let Err(error) = identity.verify(&chain, &expected, now) {
            return error.reason();
        }
        tokio::select! {
            changed = changes.changed() => {
                if changed.is_err() {
                    return std::future::pending().await;
                }
            }
            () = tokio::time::sleep(time_until_expiry(not_after.plus(identity.grace()), now)) => {}
        }
    }
}

/// A certificate is valid through the whole second of `not_after`.
fn time_until_expiry(not_after: Timestamp, now: Timestamp) -> Duration {
    now.age(not_after) + Duration::from_secs(1)
}

async fn serve_http<S, P, D>(
    stream: S,
    (peer, address): (P, PeerAddress),
    routes: Routes,
    distrusted: D,
    shutdown: CancellationToken,
) where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    P: Clone + Send + Sync + 'static,
    D: Future<Output = &'static str>,
{
    let service = routes.map_request(move |mut request: http::Request<Incoming>| {
        request.extensions_mut().insert(peer.clone());
        request.extensions_mut().insert(address);
        request
    });
    let mut builder = hyper::server::conn::http2::Builder::new(TokioExecutor::new());
    builder
        .timer(TokioTimer::new())
        .adaptive_window(true)
        .max_concurrent_streams(limits::GRPC_STREAMS_MAX)
        .keep_alive_interval(limits::GRPC_KEEPALIVE_INTERVAL)
        .keep_alive_timeout(limits::GRPC_KEEPALIVE_TIMEOUT);
    let service = TowerToHyperService::new(service);
    let mut connection = pin!(builder.serve_connection(TokioIo::new(stream), service));
    tokio::select! {
        ended = connection.as_mut() => return log_end(ended),
        reason = distrusted => {
            return debug!(reason, "closing a connection: its peer is no longer trusted");
        }
        () = shutdown.cancelled() => {}
    }
    connection.as_mut().graceful_shutdown();
    match tokio::time::timeout(limits::SHUTDOWN_GRACE, connection).await {
        Ok(ended) => log_end(ended),
        Err(_) => debug!("closing a connection: its calls did not end in time"),
    }
}

fn log_end(ended: Result<(), hyper::Error>) {
    if let Err(error) = ended {
        debug!(%error, "a connection broke");
    }
}
