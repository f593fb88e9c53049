//! The gRPC client side: lazy channels over mutual TLS or Unix sockets.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use crate::{limits, starvation};
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use hyper_util::rt::TokioIo;
use rialto_types::error::Chain;
use rialto_types::id::Role;
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::net::{TcpSocket, TcpStream, UnixStream};
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tonic::transport::{Channel, Endpoint};
use tower::service_fn;
use tracing::debug;

use super::ALPN;
use crate::identity::tls::{SERVER_NAME, pinned_client_config};
use crate::identity::{ExpectedPeer, Fingerprint, Identity, peer};
use crate::proxy::{HttpProxy, OutboundStream};

/// Why connecting failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("there is no address to connect to")]
    NoAddress,
    #[error("cannot connect to `{address}`")]
    Connect { address: String, source: io::Error },
    #[error("the TLS handshake with `{address}` failed")]
    Handshake { address: String, source: io::Error },
    #[error("the server at `{address}` is not trusted")]
    Untrusted { address: String, source: peer::Error },
    #[error("`{address}` does not speak HTTP/2")]
    Protocol { address: String },
    #[error("`{address}` did not respond in {within:?}")]
    Timeout { address: String, within: Duration },
    #[error("`{address}` did not respond through the proxy `{proxy}` in {within:?}")]
    ProxyTimeout { address: String, proxy: &'static HttpProxy, within: Duration },
}

impl Error {
    /// Finds a connect error in another error's source chain. If there is one, nothing was sent.
    pub fn find<'a>(error: &'a (dyn std::error::Error + 'static)) -> Option<&'a Self> {
        std::iter::successors(Some(error), |error| error.source()).find_map(|it| it.downcast_ref())
    }
}

/// Returns a channel to the first of `addresses` (`HOST:PORT`) that responds and matches
/// `expected`. It connects lazily, and reconnects to the next address after a failure.
pub fn connect(addresses: Vec<String>, identity: &Identity, expected: ExpectedPeer) -> Channel {
    let proxy = proxy_for(&expected);
    channel(addresses, identity.client_config(expected, &[ALPN]), proxy)
}

/// As [`connect`], without a certificate of ours, to a server whose CA has one of the
/// `fingerprints`.
pub fn connect_pinned(
    addresses: Vec<String>,
    fingerprints: Vec<Fingerprint>,
    expected: ExpectedPeer,
) -> Channel {
    let proxy = proxy_for(&expected);
    channel(addresses, pinned_client_config(fingerprints, expected, &[ALPN]), proxy)
}

/// Only the control plane is behind the proxy. An agent is in the same site as its clients.
fn proxy_for(server: &ExpectedPeer) -> Option<&'static HttpProxy> {
    let is_control_plane = matches!(server, ExpectedPeer::Component { role: Role::Member, .. });
    HttpProxy::installed().filter(|proxy| is_control_plane && proxy.leads_to_control_plane)
}

/// A channel over a Unix socket.
pub fn connect_local(path: PathBuf) -> Channel {
    endpoint().connect_with_connector_lazy(service_fn(move |_| {
        let path = path.clone();
        async move {
            let stream = UnixStream::connect(&path).await;
            let address = || path.display().to_string();
            stream.map(TokioIo::new).map_err(|source| Error::Connect { address: address(), source })
        }
    }))
}

fn channel(
    addresses: Vec<String>,
    config: ClientConfig,
    proxy: Option<&'static HttpProxy>,
) -> Channel {
    let connector = TlsConnector::from(Arc::new(config));
    let dialer = Arc::new(Dialer { addresses, next: AtomicUsize::new(0), connector, proxy });
    endpoint().connect_with_connector_lazy(service_fn(move |_| {
        let dialer = dialer.clone();
        async move { dialer.dial().await.map(TokioIo::new) }
    }))
}

fn endpoint() -> Endpoint {
    // Scheme `http`: to tonic `https` would mean its own TLS.
    Endpoint::from_static("http://rialto.invalid")
        .http2_adaptive_window(true)
        .http2_keep_alive_interval(limits::GRPC_KEEPALIVE_INTERVAL)
        .keep_alive_timeout(limits::GRPC_KEEPALIVE_TIMEOUT)
        .keep_alive_while_idle(true)
}

struct Dialer {
    addresses: Vec<String>,
    next: AtomicUsize,
    connector: TlsConnector,
    proxy: Option<&'static HttpProxy>,
}

impl Dialer {
    /// Tries each address once, all within `limits::CONNECT_TIMEOUT`.
    async fn dial(&self) -> Result<TlsStream<OutboundStream>, Error> {
        let count = self.addresses.len();
        let first = self.next.load(Ordering::Relaxed);
        let within = limits::CONNECT_TIMEOUT / u32::try_from(count.max(1)).unwrap_or(u32::MAX);
        let mut last = Error::NoAddress;
        for at in (0..count).map(|step| (first + step) % count) {
            let address = &self.addresses[at];
            let attempt = starvation::timeout(within, self.attempt(address)).await;
            match attempt.unwrap_or_else(|_| Err(self.timeout_error(address.clone(), within))) {
                Ok(stream) => {
                    // If this connection is lost, try its address last: it is probably down.
                    self.next.store((at + 1) % count, Ordering::Relaxed);
                    return Ok(stream);
                }
                Err(error) => {
                    debug!(error = %Chain(&error), "an attempt to connect failed");
                    last = error;
                }
            }
        }
        Err(last)
    }

    fn timeout_error(&self, address: String, within: Duration) -> Error {
        match self.proxy.filter(|proxy| proxy.is_used_for(&address)) {
            Some(proxy) => Error::ProxyTimeout { address, proxy, within },
            None => Error::Timeout { address, within },
        }
    }

    async fn attempt(&self, address: &str) -> Result<TlsStream<OutboundStream>, Error> {
        let connect = |source| Error::Connect { address: address.to_owned(), source };
        let stream = match self.proxy.filter(|proxy| proxy.is_used_for(address)) {
            Some(proxy) => proxy.connect(address).await,
            None => connect_tcp(address).await.map(OutboundStream::Tcp),
        };
        let stream = stream.map_err(connect)?;
        stream.tcp().set_nodelay(true).map_err(connect)?;
        let name = ServerName::try_from(SERVER_NAME).expect("a DNS name");
        let handshake = self.connector.connect(name, stream).await;
        let stream = handshake.map_err(|source| {
            let address = address.to_owned();
            match peer::Error::find(&source) {
                Some(source) => Error::Untrusted { address, source },
                None => Error::Handshake { address, source },
            }
        })?;
        if stream.get_ref().1.alpn_protocol() != Some(ALPN) {
            return Err(Error::Protocol { address: address.to_owned() });
        }
        Ok(stream)
    }
}

/// Connects with small segments in both directions, which pass a path that drops large packets
/// without an ICMP error.
pub async fn connect_with_small_segments(address: SocketAddr) -> io::Result<TcpStream> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    if let Err(error) = socket2::SockRef::from(&socket).set_tcp_mss(limits::SMALL_SEGMENT_BYTES) {
        tracing::debug!(%error, "socket option not set");
    }
    socket.connect(address).await
}

async fn connect_to_any(host: &str) -> io::Result<TcpStream> {
    let mut result = Err(io::ErrorKind::AddrNotAvailable.into());
    for address in tokio::net::lookup_host(host).await? {
        result = connect_with_small_segments(address).await;
        if result.is_ok() {
            break;
        }
    }
    result
}

/// The first of a few attempts that succeeds. The next one starts when one fails or is slow.
async fn connect_tcp(address: &str) -> io::Result<TcpStream> {
    let mut attempts = FuturesUnordered::new();
    let mut failure = io::Error::from(io::ErrorKind::TimedOut);
    for _ in 0..limits::CONNECT_ATTEMPTS_MAX {
        attempts.push(connect_to_any(address));
        match timeout(limits::CONNECT_ATTEMPT_DELAY, attempts.next()).await {
            Ok(Some(Ok(stream))) => return Ok(stream),
            Ok(Some(Err(error))) => failure = error,
            Ok(None) | Err(_) => {}
        }
    }
    while let Some(attempt) = attempts.next().await {
        match attempt {
            Ok(stream) => return Ok(stream),
            Err(error) => failure = error,
        }
    }
    Err(failure)
}
