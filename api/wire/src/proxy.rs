//! The HTTP proxy through which a site without direct access reaches the control plane and the
//! gateways of other clusters. The proxy carries TLS that it cannot read (RFC 9110, 9.3.6).

use std::str::FromStr;
use std::sync::{Mutex, OnceLock, PoisonError};
use std::time::Instant;
use std::{fmt, io};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::uri::Authority;
use percent_encoding::percent_decode_str;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::limits;

static INSTALLED: OnceLock<HttpProxy> = OnceLock::new();

/// A proxy's address and credentials. Its `Debug` and `Display` leave out the credentials.
pub struct HttpProxy {
    /// `HOST:PORT`.
    address: String,
    /// `USER:PASSWORD` in base64.
    credentials: Option<String>,
    /// Unset in a control plane node, which reaches the other nodes directly.
    pub leads_to_control_plane: bool,
    last_warning: Mutex<Option<Instant>>,
}

/// The message does not quote the URL, which may have a password.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "the proxy must be `http://HOST:PORT` or `http://USER:PASSWORD@HOST:PORT`, with special \
     characters of the user and password percent-encoded"
)]
pub struct InvalidProxy;

impl HttpProxy {
    /// Makes this the proxy of the process. Only the first call has an effect.
    pub fn install(self) {
        INSTALLED.get_or_init(|| self);
    }

    pub fn installed() -> Option<&'static Self> {
        INSTALLED.get()
    }

    /// Opens a connection to `target`, which is `HOST:PORT`. The proxy resolves the name. The
    /// caller sets the time limit.
    pub async fn connect(&self, target: &str) -> io::Result<TcpStream> {
        self.try_connect(target).await.map_err(|error| {
            let error = io::Error::new(error.kind(), format!("proxy {self}: {error}"));
            if self.is_warning_due() {
                tracing::warn!(target_address = target, %error, "cannot connect through the proxy");
            }
            error
        })
    }

    async fn try_connect(&self, target: &str) -> io::Result<TcpStream> {
        let target: Authority = target.parse().map_err(io::Error::other)?;
        let mut request = format!("CONNECT {target} HTTP/1.1\r\nHost: {target}\r\n");
        if let Some(credentials) = &self.credentials {
            request.extend(["Proxy-Authorization: Basic ", credentials, "\r\n"]);
        }
        request.push_str("\r\n");
        let mut stream = TcpStream::connect(&self.address).await?;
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
        let mut last = self.last_warning.lock().unwrap_or_else(PoisonError::into_inner);
        let is_due = last.is_none_or(|at| at.elapsed() >= limits::PROXY_WARNING_INTERVAL);
        if is_due {
            *last = Some(Instant::now());
        }
        is_due
    }
}

/// Reads the response's headers. Nothing of the tunnel follows them, because a TLS server waits for
/// its client.
async fn read_status(stream: &mut TcpStream) -> io::Result<u16> {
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
        let (scheme, rest) = url.trim().split_once("://").ok_or(InvalidProxy)?;
        let rest = rest.strip_suffix('/').unwrap_or(rest);
        let (user, address) = rest.rsplit_once('@').unwrap_or(("", rest));
        let authority: Authority = address.parse().map_err(|_| InvalidProxy)?;
        let has_port = authority.port_u16().is_some_and(|port| port > 0);
        if !scheme.eq_ignore_ascii_case("http") || authority.host().is_empty() || !has_port {
            return Err(InvalidProxy);
        }
        let credentials = (!user.is_empty()).then(|| {
            let mut pair: Vec<u8> = percent_decode_str(user).collect();
            pair.extend((!user.contains(':')).then_some(b':'));
            STANDARD.encode(pair)
        });
        Ok(Self {
            address: address.into(),
            credentials,
            leads_to_control_plane: true,
            last_warning: Mutex::default(),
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
