//! REST connections, one per request: plain HTTP on loopback, TLS elsewhere.

use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;

use http::{Request, Response};
use hyper::body::{Body, Incoming};
use hyper_util::rt::TokioIo;
use rialto_types::cluster::bridge_trust_domain;
use rialto_types::id::Role;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use crate::identity::tls::pinned_client_config;
use crate::identity::{ExpectedPeer, TrustBundle};

/// The API server's address and TLS configuration.
#[derive(Clone)]
pub struct RestEndpoint {
    host: String,
    port: u16,
    tls: Option<Arc<rustls::ClientConfig>>,
}

/// Why no response arrived.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("`{0}` is not a server: expected `http://HOST:PORT` (loopback) or `https://HOST:PORT`")]
    Address(String),
    #[error("plain HTTP would show the token to the network; use `https://` for `{0}`")]
    PlainHttpNotLoopback(String),
    #[error("connecting failed")]
    Connect(#[source] std::io::Error),
    #[error(
        "the TLS handshake failed; does `--ca-file` name a control plane node's \
         `identity/anchors.pem`?"
    )]
    Tls(#[source] std::io::Error),
    #[error("it does not speak plain HTTP; use `https://` and `--ca-file`")]
    TlsRequired,
    #[error("the exchange broke off")]
    Exchange(#[source] hyper::Error),
}

impl RestEndpoint {
    /// Allows `http://` on loopback only, because requests carry the token.
    pub fn parse(text: &str, tls: Option<Arc<rustls::ClientConfig>>) -> Result<Self, Error> {
        let invalid = || Error::Address(text.to_string());
        let (scheme, rest) = text.trim_end_matches('/').split_once("://").ok_or_else(invalid)?;
        let (host, port) = match rest.rsplit_once(':') {
            Some(parts) => parts,
            None if scheme == "https" => (rest, "443"),
            None => return Err(invalid()),
        };
        let port = port.parse().map_err(|_| invalid())?;
        let host = host.trim_start_matches('[').trim_end_matches(']').to_string();
        match (scheme, tls) {
            ("http", _) if is_loopback(&host) => Ok(Self { host, port, tls: None }),
            ("http", _) => Err(Error::PlainHttpNotLoopback(host)),
            ("https", Some(tls)) => Ok(Self { host, port, tls: Some(tls) }),
            _ => Err(invalid()),
        }
    }

    /// Updates the pinned CAs. A server that is verified by host name is not affected.
    pub(super) fn trust(&mut self, bundle: &TrustBundle) {
        let pinned = self.tls.as_mut().filter(|tls| !tls.enable_sni);
        if let (Some(tls), Some(newer)) = (pinned, tls_config(bundle)) {
            *tls = newer;
        }
    }

    pub(super) fn host(&self) -> String {
        format!("{}:{}", self.host, self.port)
    }

    pub(super) async fn send(&self, request: Request<String>) -> Result<Response<Incoming>, Error> {
        let address = (self.host.as_str(), self.port);
        let stream = TcpStream::connect(address).await.map_err(Error::Connect)?;
        let Some(tls) = &self.tls else {
            let failed = |error: hyper::Error| {
                if error.is_parse() { Error::TlsRequired } else { Error::Exchange(error) }
            };
            return exchange(stream, request).await.map_err(failed);
        };
        let name = ServerName::try_from(self.host.clone())
            .map_err(|_| Error::Address(self.host.clone()))?;
        let connector = TlsConnector::from(tls.clone());
        let stream = connector.connect(name, stream).await.map_err(Error::Tls)?;
        exchange(stream, request).await.map_err(Error::Exchange)
    }
}

/// Trusts control plane nodes whose CA is in `bundle`; `None` if it has no such CA. Nodes prove a
/// SPIFFE ID and not a host name, so any address may lead to them.
pub fn tls_config(bundle: &TrustBundle) -> Option<Arc<rustls::ClientConfig>> {
    let domain = bridge_trust_domain();
    let pins = Some(bundle.fingerprints(&domain)).filter(|pins| !pins.is_empty())?;
    let expected = ExpectedPeer::Component { domain, role: Role::Member };
    Some(Arc::new(pinned_client_config(pins, expected, &[b"http/1.1"])))
}

fn is_loopback(host: &str) -> bool {
    host == "localhost" || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
}

/// Sends one HTTP/1.1 request and returns its response.
pub(crate) async fn exchange<S, B>(
    stream: S,
    request: Request<B>,
) -> Result<Response<Incoming>, hyper::Error>
where
    S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
    B: Body<Data: Send, Error: Into<Box<dyn std::error::Error + Send + Sync>>> + Send + 'static,
{
    let (mut sender, connection) =
        hyper::client::conn::http1::handshake(TokioIo::new(stream)).await?;
    // Ends by itself when the response is read or dropped.
    tokio::spawn(async move {
        if let Err(error) = connection.await {
            tracing::debug!(%error, "REST connection ended");
        }
    });
    sender.send_request(request).await
}

impl fmt::Display for RestEndpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = if self.tls.is_some() { "https" } else { "http" };
        write!(f, "{scheme}://{}:{}", self.host, self.port)
    }
}

impl fmt::Debug for RestEndpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
