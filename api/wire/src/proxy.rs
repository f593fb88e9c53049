//! The HTTP proxy through which a site without direct access reaches the control plane and the
//! gateways of other clusters. The proxy carries TLS that it cannot read (RFC 9110, 9.3.6).

use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::sync::{Arc, OnceLock};
use std::time::Instant;
use std::{fmt, io};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::uri::Authority;
use percent_encoding::percent_decode_str;
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use crate::limits;
use crate::log_limit::LogLimit;

mod bypass;
mod stream;

use bypass::BypassRule;
pub use stream::OutboundStream;

static INSTALLED: OnceLock<HttpProxy> = OnceLock::new();

/// A proxy's address and credentials. Its `Debug` and `Display` leave out the credentials.
pub struct HttpProxy {
    /// `HOST:PORT`.
    address: String,
    /// `USER:PASSWORD` in base64.
    credentials: Option<String>,
    /// The name in the certificate of an `https` proxy.
    server_name: Option<ServerName<'static>>,
    ca_file: Option<PathBuf>,
    tls: Option<Arc<ClientConfig>>,
    bypass: Vec<BypassRule>,
    /// Unset in a control plane node, which reaches the other nodes directly.
    pub leads_to_control_plane: bool,
    warnings: LogLimit,
}

/// The message does not quote the URL, which may have a password.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum InvalidProxy {
    #[error(
        "the proxy must be `http://HOST:PORT` or `http://USER:PASSWORD@HOST:PORT`, or the same \
         with `https`, with special characters of the user and password percent-encoded"
    )]
    Url,
    #[error("the proxy's URL may have only the parameters `noProxy` and, with `https`, `caFile`")]
    Parameter,
    #[error("item {0} of `noProxy` must be a domain, an IP address or a CIDR range, with no port")]
    Bypass(usize),
}

impl HttpProxy {
    /// Prepares TLS to an `https` proxy. `load` gets the URL's `caFile`.
    pub fn with_tls<E>(
        mut self,
        load: impl FnOnce(Option<&Path>, &[u8]) -> Result<Arc<ClientConfig>, E>,
    ) -> Result<Self, E> {
        if self.server_name.is_some() {
            self.tls = Some(load(self.ca_file.as_deref(), b"http/1.1")?);
        }
        Ok(self)
    }

    /// Whether `noProxy` does not list the host of `target`, which is `HOST:PORT`.
    pub fn is_used_for(&self, target: &str) -> bool {
        let host = target.rsplit_once(':').map_or(target, |(host, _)| host);
        !self.bypass.iter().any(|rule| rule.matches(host))
    }

    /// Makes this the proxy of the process. Only the first call has an effect.
    pub fn install(self) {
        INSTALLED.get_or_init(|| self);
    }

    pub fn installed() -> Option<&'static Self> {
        INSTALLED.get()
    }

    /// Opens a connection to `target`, which is `HOST:PORT`. The proxy resolves the name. The
    /// caller sets the time limit.
    pub async fn connect(&self, target: &str) -> io::Result<OutboundStream> {
        self.try_connect(target).await.map_err(|error| {
            let error = io::Error::new(error.kind(), format!("proxy {self}: {error}"));
            if self.is_warning_due() {
                tracing::warn!(target_address = target, %error, "cannot connect through the proxy");
            }
            error
        })
    }

    async fn try_connect(&self, target: &str) -> io::Result<OutboundStream> {
        let target: Authority = target.parse().map_err(io::Error::other)?;
        let mut request = format!("CONNECT {target} HTTP/1.1\r\nHost: {target}\r\n");
        if let Some(credentials) = &self.credentials {
            request.extend(["Proxy-Authorization: Basic ", credentials, "\r\n"]);
        }
        request.push_str("\r\n");
        let socket = TcpStream::connect(&self.address).await?;
        let mut stream = match (self.server_name.clone(), self.tls.clone()) {
            (None, _) => OutboundStream::Tcp(socket),
            (Some(name), Some(tls)) => {
                Box::pin(TlsConnector::from(tls).connect(name, socket)).await?.into()
            }
            (Some(_), None) => return Err(io::Error::other("its CA certificates are not loaded")),
        };
        stream.write_all(request.as_bytes()).await?;
        let status = read_status(&mut stream).await?;
        let next_step = match status {
            200..=299 => return Ok(stream),
            401 | 407 => "check the user and password in the proxy's URL",
            403 | 405 => "allow CONNECT to this host and port, or advertise an allowed port",
            _ => "check that the proxy can reach it",
        };
        Err(io::Error::other(format!("CONNECT {target} got status {status}; {next_step}")))
    }

    fn is_warning_due(&self) -> bool {
        self.warnings.try_acquire(Instant::now(), limits::PROXY_WARNING_INTERVAL)
    }
}

/// Reads the response's headers. Nothing of the tunnel follows them, because a TLS server waits for
/// its client.
async fn read_status(stream: &mut OutboundStream) -> io::Result<u16> {
    let mut response = Vec::with_capacity(limits::PROXY_RESPONSE_BYTES_MAX);
    loop {
        let room = limits::PROXY_RESPONSE_BYTES_MAX.saturating_sub(response.len());
        if stream.take(room as u64).read_buf(&mut response).await? == 0 {
            return Err(io::Error::other("its response to CONNECT is incomplete or too long"));
        }
        let mut headers = [httparse::EMPTY_HEADER; limits::PROXY_RESPONSE_HEADERS_MAX];
        let mut parsed = httparse::Response::new(&mut headers);
        match parsed.parse(&response) {
            Ok(httparse::Status::Partial) => {}
            Ok(httparse::Status::Complete(_)) => return Ok(parsed.code.unwrap_or_default()),
            Err(_) => return Err(io::Error::other("its response to CONNECT is not HTTP")),
        }
    }
}

impl FromStr for HttpProxy {
    type Err = InvalidProxy;

    fn from_str(url: &str) -> Result<Self, InvalidProxy> {
        let (scheme, rest) = url.trim().split_once("://").ok_or(InvalidProxy::Url)?;
        let (user, rest) = rest.rsplit_once('@').unwrap_or(("", rest));
        let (address, query) = rest.split_once('?').unwrap_or((rest, ""));
        let address = address.strip_suffix('/').unwrap_or(address);
        let authority: Authority = address.parse().map_err(|_| InvalidProxy::Url)?;
        let host = authority.host().trim_matches(['[', ']']);
        if host.is_empty() || authority.port_u16().is_none_or(|port| port == 0) {
            return Err(InvalidProxy::Url);
        }
        let server_name = match scheme.to_ascii_lowercase().as_str() {
            "http" => None,
            "https" => Some(ServerName::try_from(host.to_owned()).map_err(|_| InvalidProxy::Url)?),
            _ => return Err(InvalidProxy::Url),
        };
        let (mut ca_file, mut bypass) = (None, Vec::new());
        for pair in query.split_terminator('&') {
            match percent_decode_str(pair).decode_utf8_lossy().split_once('=') {
                Some(("caFile", path)) if server_name.is_some() => ca_file = Some(path.into()),
                Some(("noProxy", list)) => {
                    for (at, item) in list.split_terminator(',').enumerate() {
                        bypass.push(BypassRule::parse(item).ok_or(InvalidProxy::Bypass(at + 1))?);
                    }
                }
                _ => return Err(InvalidProxy::Parameter),
            }
        }
        let credentials = (!user.is_empty()).then(|| {
            let mut pair: Vec<u8> = percent_decode_str(user).collect();
            pair.extend((!user.contains(':')).then_some(b':'));
            STANDARD.encode(pair)
        });
        Ok(Self {
            address: address.into(),
            credentials,
            server_name,
            ca_file,
            tls: None,
            bypass,
            leads_to_control_plane: true,
            warnings: LogLimit::new(),
        })
    }
}

impl fmt::Display for HttpProxy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.address)
    }
}

impl fmt::Debug for HttpProxy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("HttpProxy").field(&self.address).finish()
    }
}

#[cfg(test)]
mod tests;
