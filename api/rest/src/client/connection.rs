//! The address of the REST API: plain HTTP on loopback, TLS elsewhere.

use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;

use bytes::Bytes;
use http::{Request, Response};
use hyper::body::Incoming;
use rialto_types::id::Role;
use rialto_types::resource::cluster::bridge_trust_domain;
use rialto_wire::http_client::{self, Origin};
use rialto_wire::identity::tls::pinned_client_config;
use rialto_wire::identity::{ExpectedPeer, TrustBundle};

/// The API server's address and TLS configuration.
#[derive(Clone)]
pub struct RestEndpoint {
    origin: Origin,
    /// The path under which a reverse proxy serves the API, or empty.
    prefix: String,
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
        let (rest, prefix) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
        if prefix.contains(['?', '#']) {
            return Err(invalid());
        }
        let (host, port) = match rest.rsplit_once(':') {
            Some(parts) => parts,
            None if scheme == "https" => (rest, "443"),
            None => return Err(invalid()),
        };
        let port = port.parse().map_err(|_| invalid())?;
        let host = host.trim_start_matches('[').trim_end_matches(']').to_string();
        let tls = match (scheme, tls) {
            ("http", _) if is_loopback(&host) => None,
            ("http", _) => return Err(Error::PlainHttpNotLoopback(host)),
            ("https", Some(tls)) => Some(tls),
            _ => return Err(invalid()),
        };
        Ok(Self { origin: Origin { host, port, proxy: None, tls }, prefix: prefix.into() })
    }

    /// Updates the pinned CAs. A server that is verified by host name is not affected.
    pub fn update_pinned_cas(&mut self, bundle: &TrustBundle) {
        let pinned = self.origin.tls.as_mut().filter(|tls| !tls.enable_sni);
        if let (Some(tls), Some(newer)) = (pinned, tls_config(bundle)) {
            *tls = newer;
        }
    }

    pub fn authority(&self) -> String {
        let Origin { host, port, .. } = &self.origin;
        if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
    }

    pub async fn send(&self, mut request: Request<Bytes>) -> Result<Response<Incoming>, Error> {
        if !self.prefix.is_empty() {
            let target = format!("{}{}", self.prefix, request.uri()).parse();
            *request.uri_mut() = target.map_err(|_| Error::Address(self.to_string()))?;
        }
        self.origin.send(request).await.map_err(|error| match error {
            http_client::Error::Connect(error) => Error::Connect(error),
            http_client::Error::ServerName(_) => Error::Address(self.origin.host.clone()),
            http_client::Error::Tls(error) => Error::Tls(error),
            http_client::Error::Exchange(error)
                if error.is_parse() && self.origin.tls.is_none() =>
            {
                Error::TlsRequired
            }
            http_client::Error::Exchange(error) => Error::Exchange(error),
        })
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

impl fmt::Display for RestEndpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = if self.origin.tls.is_some() { "https" } else { "http" };
        write!(f, "{scheme}://{}{}", self.authority(), self.prefix)
    }
}

impl fmt::Debug for RestEndpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

#[cfg(test)]
mod tests;
