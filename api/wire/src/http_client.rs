//! The HTTP client under the REST client, [`crate::web`] and the OTLP exporter.
//!
//! Each request has its own connection and is never sent again, so a write cannot happen twice.
//! Callers set the timeouts. hyper-util's pooling client is not used: with the pool off, it only
//! wraps the errors, and its TLS connector has one error type for TCP and TLS failures.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;
use http::{HeaderValue, Request, Response};
use http_body_util::Full;
use hyper::body::Incoming;
use hyper_util::rt::TokioIo;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use rustls::ClientConfig;
use rustls::pki_types::{InvalidDnsNameError, ServerName};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_util::either::Either;

use crate::proxy::{HttpProxy, OutboundStream};

/// Some firewalls refuse a request without one.
const USER_AGENT: HeaderValue =
    HeaderValue::from_static(concat!("rialto/", env!("CARGO_PKG_VERSION")));

/// Everything but the unreserved characters (RFC 3986, 2.3).
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// A server's address and TLS configuration.
#[derive(Clone)]
pub struct Origin {
    /// A name or an IP address, without brackets.
    pub host: String,
    pub port: u16,
    pub tls: Option<Arc<ClientConfig>>,
    pub proxy: Option<&'static HttpProxy>,
}

/// The step at which a request failed. Callers choose the words.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Connect(io::Error),
    #[error(transparent)]
    ServerName(InvalidDnsNameError),
    #[error(transparent)]
    Tls(io::Error),
    #[error(transparent)]
    Exchange(hyper::Error),
}

type Connection = TokioIo<Either<OutboundStream, TlsStream<OutboundStream>>>;
pub(crate) type RequestSender = hyper::client::conn::http1::SendRequest<Full<Bytes>>;

impl Origin {
    /// Sends one HTTP/1.1 request, and returns when the response headers have arrived.
    pub fn send(
        &self,
        request: Request<Bytes>,
    ) -> BoxFuture<'_, Result<Response<Incoming>, Error>> {
        Box::pin(async move { send_on(&mut self.open().await?, request).await })
    }

    pub(crate) fn open(&self) -> BoxFuture<'_, Result<RequestSender, Error>> {
        Box::pin(async move {
            let connection = self.connect(|_| Ok(())).await?;
            let handshake = hyper::client::conn::http1::handshake(connection);
            let (sender, connection) = handshake.await.map_err(Error::Exchange)?;
            // Ends by itself when the sender and the response are dropped.
            tokio::spawn(async move {
                if let Err(error) = connection.await {
                    tracing::debug!(%error, "REST connection ended");
                }
            });
            Ok(sender)
        })
    }

    /// Opens a connection. `configure` sets socket options before the TLS handshake.
    pub async fn connect(
        &self,
        configure: fn(&TcpStream) -> io::Result<()>,
    ) -> Result<Connection, Error> {
        let Self { host, port, .. } = self;
        let target =
            if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") };
        let stream = match self.proxy.filter(|proxy| proxy.is_used_for(&target)) {
            Some(proxy) => proxy.connect(&target).await,
            None => TcpStream::connect((host.as_str(), *port)).await.map(OutboundStream::Tcp),
        };
        let stream = stream.map_err(Error::Connect)?;
        configure(stream.tcp()).map_err(Error::Connect)?;
        let Some(tls) = self.tls.clone() else { return Ok(TokioIo::new(Either::Left(stream))) };
        let name = ServerName::try_from(self.host.clone()).map_err(Error::ServerName)?;
        let stream = TlsConnector::from(tls).connect(name, stream).await.map_err(Error::Tls)?;
        Ok(TokioIo::new(Either::Right(stream)))
    }
}

pub(crate) async fn send_on(
    sender: &mut RequestSender,
    mut request: Request<Bytes>,
) -> Result<Response<Incoming>, Error> {
    request.headers_mut().entry("user-agent").or_insert(USER_AGENT);
    sender.send_request(request.map(Full::new)).await.map_err(Error::Exchange)
}

pub fn with_query(path: &str, query: &[(&str, String)]) -> String {
    let mut whole = path.to_string();
    for (at, (name, value)) in query.iter().enumerate() {
        let separator = if at == 0 { '?' } else { '&' };
        whole += &format!("{separator}{name}={}", utf8_percent_encode(value, ESCAPED));
    }
    whole
}
