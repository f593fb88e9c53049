//! Requests to servers outside the federation, such as collectors and identity providers. They
//! use plaintext or ordinary TLS, present no Rialto identity, and can have configured headers.

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use bytes::Bytes;
use http::uri::Authority;
use http::{HeaderMap, HeaderName, HeaderValue, Method, Request, Response, StatusCode, Uri};
use http_body_util::{BodyExt as _, Limited};
use hyper::body::Incoming;
use rustls::pki_types::{CertificateDer, InvalidDnsNameError};
use rustls::{ClientConfig, RootCertStore};
use serde::{Deserialize, Serialize};
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use crate::http_client::{self, RequestSender, send_on, with_query};
use crate::identity::crypto;
use crate::limits;

mod connector;

pub use connector::{ConnectionConfig, Connector};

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
    #[error("`connection.clientCertificate` cannot be used")]
    ClientCertificate(#[source] Box<crate::identity::host_cert::Error>),
    #[error(transparent)]
    Url(#[from] InvalidBaseUrl),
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
    Ok(Arc::new(tls_config_with_roots(roots, protocol)))
}

/// Verifies servers by host name, with the given roots.
pub fn tls_config_with_roots(roots: RootCertStore, protocol: &[u8]) -> ClientConfig {
    let mut config = ClientConfig::builder_with_provider(crypto::provider().clone())
        .with_safe_default_protocol_versions()
        .expect("the provider knows TLS 1.2 and 1.3")
        .with_root_certificates(roots)
        .with_no_client_auth();
    config.alpn_protocols = vec![protocol.to_vec()];
    config
}

fn read_anchors(path: &Path) -> Result<Vec<CertificateDer<'static>>, Error> {
    match crate::identity::host_cert::read_certificates(path) {
        Ok(anchors) if !anchors.is_empty() => Ok(anchors),
        Ok(_) => Err(Error::Anchors(path.to_owned(), None)),
        Err(source) => Err(Error::Anchors(path.to_owned(), Some(source))),
    }
}

/// Parses lines of `NAME: VALUE` and skips all others, such as comments.
pub(crate) fn parse_headers(text: &str) -> HeaderMap {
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
    pub headers_file: Option<PathBuf>,
    /// CA certificates in PEM for verifying the server. Defaults to the system's.
    pub ca_file: Option<PathBuf>,
    #[serde(default)]
    pub connection: ConnectionConfig,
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
pub enum InvalidBaseUrl {
    #[error("`{0}` is not a server URL; write `http://HOST:PORT`, or `https` for TLS")]
    Malformed(String),
    #[error("the URL of `{0}` has credentials; put them in the file that is configured for them")]
    Credentials(String),
    #[error("several URLs are joined by commas; write each as an item of its own")]
    Several,
}

impl TryFrom<String> for BaseUrl {
    type Error = InvalidBaseUrl;

    fn try_from(text: String) -> Result<Self, InvalidBaseUrl> {
        if text.contains(',') && text.matches("://").count() > 1 {
            return Err(InvalidBaseUrl::Several);
        }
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
        read().ok_or_else(|| match text.rsplit_once('@') {
            Some((_, server)) => InvalidBaseUrl::Credentials(server.to_owned()),
            None => InvalidBaseUrl::Malformed(text.clone()),
        })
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
    #[error("it did not respond within {} s", .0.as_secs())]
    Timeout(Duration),
    #[error("it returned {0}")]
    Status(StatusCode),
    #[error("its response is too long or broke off")]
    Body(#[source] Box<dyn std::error::Error + Send + Sync>),
}

impl ExternalServer {
    /// With the defaults for everything else.
    pub fn new(url: BaseUrl) -> Self {
        Self { url, headers_file: None, ca_file: None, connection: ConnectionConfig::default() }
    }

    /// Gets the body at `path`, which begins with `/`.
    pub async fn get(&self, path: &str, query: &[(&str, String)]) -> Result<Bytes, FetchError> {
        let request = self.send(Method::GET, with_query(path, query), &[], Bytes::new());
        let request = timeout(limits::WEB_REQUEST_TIMEOUT, request);
        let response =
            request.await.unwrap_or(Err(FetchError::Timeout(limits::WEB_REQUEST_TIMEOUT)))?;
        if !response.status().is_success() {
            return Err(FetchError::Status(response.status()));
        }
        Ok(response.into_body())
    }

    /// Returns the response, whatever its status. The caller sets the timeout.
    pub async fn send(
        &self,
        method: Method,
        path: String,
        extra_headers: &[(&'static str, &'static str)],
        body: Bytes,
    ) -> Result<Response<Bytes>, FetchError> {
        let BaseUrl { is_secure, authority, path: before } = &self.url;
        let uri: Uri = format!("{before}{path}").parse().expect("two parts of a URL's path");
        let request = Request::builder().method(method).uri(uri).body(body);
        let mut request = request.expect("a method and a path");
        if let Some(file) = &self.headers_file {
            let text = crate::text_file::read_async(file).await;
            let text = text.map_err(|error| FetchError::Headers(file.clone(), error))?;
            *request.headers_mut() = parse_headers(&text);
        }
        for (name, value) in extra_headers {
            request.headers_mut().insert(*name, HeaderValue::from_static(value));
        }
        let authority = authority.parse().expect("read from a URL");
        let bytes_max = limits::WEB_RESPONSE_BYTES_MAX;
        let connector = Connector::new(&self.ca_file, &self.connection);
        IdleConnections::default()
            .exchange(request, (authority, *is_secure), connector, bytes_max)
            .await
    }
}

/// Sends a request to its absolute URL, and returns the response whatever its status.
pub async fn fetch(
    request: Request<Bytes>,
    connector: Connector,
    limit: Duration,
) -> Result<Response<Bytes>, FetchError> {
    IdleConnections::default()
        .fetch(request, connector, limit, limits::WEB_RESPONSE_BYTES_MAX)
        .await
}

/// A server's authority, and whether it uses TLS.
type ServerKey = (Authority, bool);

/// Open connections for a series of idempotent requests with one [`Connector`]. A request that
/// fails on a reused connection is sent again on a new one.
#[derive(Debug, Default)]
pub struct IdleConnections(Mutex<Vec<(ServerKey, Instant, RequestSender)>>);

impl IdleConnections {
    /// Like [`fetch`], for a response body of up to `bytes_max`.
    pub async fn fetch(
        &self,
        mut request: Request<Bytes>,
        connector: Connector,
        limit: Duration,
        bytes_max: usize,
    ) -> Result<Response<Bytes>, FetchError> {
        let url = std::mem::take(request.uri_mut());
        let invalid = || Error::Url(InvalidBaseUrl::Malformed(url.to_string()));
        let authority = url.authority().cloned().ok_or_else(invalid)?;
        if let Some(target) = url.path_and_query() {
            *request.uri_mut() = target.clone().into();
        }
        let server = (authority, url.scheme_str() != Some("http"));
        let response = self.exchange(request, server, connector, bytes_max);
        timeout(limit, response).await.unwrap_or(Err(FetchError::Timeout(limit)))
    }

    async fn exchange(
        &self,
        mut request: Request<Bytes>,
        server: ServerKey,
        connector: Connector,
        bytes_max: usize,
    ) -> Result<Response<Bytes>, FetchError> {
        let host = HeaderValue::from_str(server.0.as_str()).expect("part of a URL");
        request.headers_mut().entry("host").or_insert(host);
        let (sender, response) = if let Some(mut sender) = self.take(&server)
            && sender.ready().await.is_ok()
            && let Ok(response) = send_on(&mut sender, request.clone()).await
        {
            (sender, response)
        } else {
            connect_and_send(request, server.clone(), connector).await?
        };
        let (head, body) = response.into_parts();
        let body = Limited::new(body, bytes_max).collect().await.map_err(FetchError::Body)?;
        let mut idle = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        idle.push((server, Instant::now(), sender));
        Ok(Response::from_parts(head, body.to_bytes()))
    }

    fn take(&self, server: &ServerKey) -> Option<RequestSender> {
        let mut idle = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        idle.retain(|(_, since, _)| since.elapsed() < limits::WEB_IDLE_TIME_MAX);
        let at = idle.iter().rposition(|(own, ..)| own == server)?;
        Some(idle.remove(at).2)
    }
}

async fn connect_and_send(
    request: Request<Bytes>,
    (authority, is_secure): ServerKey,
    connector: Connector,
) -> Result<(RequestSender, Response<Incoming>), FetchError> {
    let port = authority.port_u16().unwrap_or(if is_secure { 443 } else { 80 });
    // Loading the system's roots reads some hundred files.
    let origin =
        spawn_blocking(move || connector.origin(authority.host(), port, is_secure, b"http/1.1"));
    let origin = origin.await.expect("it does not panic")?;
    let failed = |error| match error {
        http_client::Error::Connect(error) | http_client::Error::Tls(error) => {
            FetchError::Unreachable(error)
        }
        http_client::Error::ServerName(error) => Error::Host(origin.host.clone(), error).into(),
        http_client::Error::Exchange(error) => FetchError::Exchange(error),
    };
    let mut sender = origin.open().await.map_err(failed)?;
    let response = send_on(&mut sender, request).await.map_err(failed)?;
    Ok((sender, response))
}

#[cfg(test)]
mod tests;
