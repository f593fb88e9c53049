//! An HTTP client for servers outside the federation, such as collectors and Prometheus. It uses
//! plaintext or ordinary TLS, presents no Rialto identity, and can add configured headers.

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue, Method, Request, Response, StatusCode, Uri};
use http_body_util::{BodyExt as _, Full, Limited};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, InvalidDnsNameError, ServerName};
use rustls::{ClientConfig, RootCertStore};
use serde::{Deserialize, Serialize};
use tokio::net::TcpStream;
use tokio::task::spawn_blocking;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

use crate::client::{exchange, with_query};
use crate::identity::crypto;
use crate::limits;

/// Why a server's configuration is unusable.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("`{0}` is not a valid TLS server name")]
    Host(String, #[source] InvalidDnsNameError),
    #[error("`{}`, the `caFile`, has no certificates in PEM", .0.display())]
    Anchors(PathBuf, #[source] Option<rustls::pki_types::pem::Error>),
    #[error(
        "this machine has no trusted CA certificates; install ca-certificates, or set `caFile`"
    )]
    NoAnchors,
    #[error(transparent)]
    Url(#[from] InvalidBaseUrl),
}

/// Returns a TLS connector that verifies `host` against the system's roots or those in `ca_file`.
pub(crate) fn tls_connector(
    host: &str,
    ca_file: Option<&Path>,
    protocol: &[u8],
) -> Result<(TlsConnector, ServerName<'static>), Error> {
    let host = host.trim_matches(['[', ']']);
    let name = ServerName::try_from(host.to_owned());
    let name = name.map_err(|source| Error::Host(host.to_owned(), source))?;
    Ok((TlsConnector::from(tls_config(ca_file, protocol)?), name))
}

/// Verifies servers by host name, with the machine's roots or those of a file.
pub fn tls_config(ca_file: Option<&Path>, protocol: &[u8]) -> Result<Arc<ClientConfig>, Error> {
    let mut roots = RootCertStore::empty();
    match ca_file {
        Some(path) => roots.add_parsable_certificates(read_anchors(path)?),
        None => roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs),
    };
    if roots.is_empty() {
        return Err(Error::NoAnchors);
    }
    let mut config = ClientConfig::builder_with_provider(crypto::provider().clone())
        .with_safe_default_protocol_versions()
        .expect("the provider knows TLS 1.2 and 1.3")
        .with_root_certificates(roots)
        .with_no_client_auth();
    config.alpn_protocols = vec![protocol.to_vec()];
    Ok(Arc::new(config))
}

fn read_anchors(path: &Path) -> Result<Vec<CertificateDer<'static>>, Error> {
    let read = CertificateDer::pem_file_iter(path).and_then(Iterator::collect::<Result<Vec<_>, _>>);
    match read {
        Ok(anchors) if !anchors.is_empty() => Ok(anchors),
        Ok(_) => Err(Error::Anchors(path.to_owned(), None)),
        Err(source) => Err(Error::Anchors(path.to_owned(), Some(source))),
    }
}

/// Parses lines of `NAME: VALUE` and skips all others, such as comments.
pub(crate) fn headers(text: &str) -> HeaderMap {
    let fields = text.lines().filter_map(|line| line.split_once(':'));
    let fields = fields.filter_map(|(name, value)| {
        let name = HeaderName::from_bytes(name.trim().as_bytes()).ok()?;
        Some((name, HeaderValue::from_str(value.trim()).ok()?))
    });
    fields.collect()
}

/// The configuration of an external HTTP server.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ExternalServer {
    /// `http://HOST:PORT`, or `https` for TLS, with an optional path prefix.
    pub url: BaseUrl,
    /// A file with request headers, such as a token, as lines of `NAME: VALUE`. It is read for each
    /// request.
    #[serde(default)]
    pub headers_file: Option<PathBuf>,
    /// CA certificates in PEM for verifying the server. Defaults to the system's.
    #[serde(default)]
    pub ca_file: Option<PathBuf>,
}

/// A server's base URL, without a trailing `/`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct BaseUrl {
    is_secure: bool,
    authority: String,
    path: String,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("`{0}` is not a server URL; write `http://HOST:PORT`, or `https` for TLS")]
pub struct InvalidBaseUrl(String);

impl TryFrom<String> for BaseUrl {
    type Error = InvalidBaseUrl;

    fn try_from(text: String) -> Result<Self, InvalidBaseUrl> {
        let read = || {
            let uri: Uri = text.parse().ok()?;
            let is_secure = match uri.scheme_str()? {
                "http" => false,
                "https" => true,
                _ => return None,
            };
            let authority = uri.authority()?.as_str();
            let has_port = authority.len() > uri.host()?.len();
            let is_port_good = !has_port || uri.port_u16().is_some_and(|port| port > 0);
            let is_base = uri.query().is_none() && !authority.contains('@') && is_port_good;
            let path = uri.path().trim_end_matches('/').to_owned();
            is_base.then(|| Self { is_secure, authority: authority.to_owned(), path })
        };
        read().ok_or_else(|| InvalidBaseUrl(text.clone()))
    }
}

impl fmt::Display for BaseUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = if self.is_secure { "https" } else { "http" };
        write!(f, "{scheme}://{}{}", self.authority, self.path)
    }
}

impl From<BaseUrl> for String {
    fn from(base: BaseUrl) -> Self {
        base.to_string()
    }
}

/// Why a request failed.
#[derive(Debug, thiserror::Error)]
pub enum FetchError {
    #[error("its configuration is unusable")]
    Unusable(#[from] Error),
    #[error("`{}`, the `headersFile`, cannot be read", .0.display())]
    Headers(PathBuf, #[source] std::io::Error),
    #[error("it cannot be reached")]
    Unreachable(#[source] std::io::Error),
    #[error("the exchange broke off")]
    Exchange(#[source] hyper::Error),
    #[error("it did not respond within {} s", limits::WEB_REQUEST_TIMEOUT.as_secs())]
    Timeout,
    #[error("it returned {0}")]
    Status(StatusCode),
    #[error("its response is too long or broke off")]
    Body(#[source] Box<dyn std::error::Error + Send + Sync>),
}

impl ExternalServer {
    /// Gets the body at `path`, which begins with `/`.
    pub async fn get(&self, path: &str, query: &[(&str, String)]) -> Result<Bytes, FetchError> {
        let request = self.send(Method::GET, with_query(path, query), &[], Bytes::new());
        let request = timeout(limits::WEB_REQUEST_TIMEOUT, request);
        let response = request.await.unwrap_or(Err(FetchError::Timeout))?;
        if !response.status().is_success() {
            return Err(FetchError::Status(response.status()));
        }
        Ok(response.into_body())
    }

    /// Returns the response, whatever its status. The caller sets the timeout.
    pub(crate) async fn post(
        &self,
        path: &str,
        extra_headers: &[(&'static str, &'static str)],
        body: Bytes,
    ) -> Result<Response<Bytes>, FetchError> {
        self.send(Method::POST, path.to_owned(), extra_headers, body).await
    }

    async fn send(
        &self,
        method: Method,
        path: String,
        extra_headers: &[(&'static str, &'static str)],
        body: Bytes,
    ) -> Result<Response<Bytes>, FetchError> {
        let BaseUrl { is_secure, authority, path: before } = &self.url;
        let uri: Uri = format!("{before}{path}").parse().expect("two parts of a URL's path");
        let request = Request::builder().method(method).uri(uri).body(Full::new(body));
        let mut request = request.expect("a method and a path");
        if let Some(file) = &self.headers_file {
            let text = tokio::fs::read_to_string(file).await;
            let text = text.map_err(|error| FetchError::Headers(file.clone(), error))?;
            *request.headers_mut() = headers(&text);
        }
        for (name, value) in extra_headers {
            request.headers_mut().insert(*name, HeaderValue::from_static(value));
        }
        let host = HeaderValue::from_str(authority).expect("part of a URL");
        request.headers_mut().entry("host").or_insert(host);
        let authority: http::uri::Authority = authority.parse().expect("read from a URL");
        let port = authority.port_u16().unwrap_or(if *is_secure { 443 } else { 80 });
        let address = format!("{}:{port}", authority.host());
        let stream = TcpStream::connect(address).await.map_err(FetchError::Unreachable)?;
        let response = if *is_secure {
            let host = authority.host().to_owned();
            let ca_file = self.ca_file.clone();
            // Loading the system's roots reads some hundred files.
            let made =
                spawn_blocking(move || tls_connector(&host, ca_file.as_deref(), b"http/1.1"));
            let (tls, name) = made.await.expect("it does not panic")?;
            let stream = tls.connect(name, stream).await.map_err(FetchError::Unreachable)?;
            exchange(stream, request).await
        } else {
            exchange(stream, request).await
        };
        let (head, body) = response.map_err(FetchError::Exchange)?.into_parts();
        let body = Limited::new(body, limits::WEB_RESPONSE_BYTES_MAX).collect();
        Ok(Response::from_parts(head, body.await.map_err(FetchError::Body)?.to_bytes()))
    }
}

#[cfg(test)]
mod tests;
