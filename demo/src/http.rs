//! The HTTP and gRPC client of the bookstore and the load generator. It sends one request at a time
//! per connection, and callers decide when connections open and close.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::str::FromStr;

use anyhow::Context as _;
use bytes::Bytes;
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::client::conn::{http1, http2};
use hyper::{Request, Response};
use hyper_util::rt::{TokioExecutor, TokioIo};
use rialto_agent::resolver::{self, ResolveError};
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::timeout;

use super::{grpc, limits};

/// `http://HOST[:PORT]/PATH`
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Url {
    pub(crate) host: String,
    pub(crate) port: u16,
    pub(crate) path: String,
}

impl FromStr for Url {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let parsed = text.parse::<http::Uri>().ok().and_then(|uri| {
            let http = uri.scheme_str() == Some("http");
            Some(Self {
                host: uri.host().filter(|_| http)?.to_owned(),
                port: uri.port_u16().unwrap_or(80),
                path: uri.path_and_query()?.to_string(),
            })
        });
        parsed.with_context(|| format!("`{text}` is not like `http://HOST:PORT/PATH`"))
    }
}

/// A client's source address and DNS resolver.
#[derive(Clone, Copy, Debug, Default, clap::Args)]
pub(crate) struct ClientOptions {
    /// The source address of connections, if the network does not assign the right one
    #[arg(long)]
    pub(crate) source: Option<Ipv4Addr>,
    /// A DNS server to use instead of the system's resolver
    #[arg(long)]
    pub(crate) resolver: Option<SocketAddr>,
}

/// A failed request, classified by how far it got.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum RequestFailure {
    /// The name has no address.
    Name,
    /// No connection; the request was never sent.
    Connect,
    /// The connection closed after the request was sent and before the response began.
    NoAnswer,
    /// The response was truncated.
    CutShort,
    Timeout,
    /// A response with a status of 400 or more.
    Status,
    /// The body does not match its checksum.
    WrongBytes,
}

#[derive(Debug)]
pub(crate) enum DemoConnection {
    Http1(http1::SendRequest<Full<Bytes>>),
    Http2(http2::SendRequest<Full<Bytes>>),
}

impl DemoConnection {
    pub(crate) async fn open(url: &Url, client: ClientOptions) -> Result<Self, RequestFailure> {
        Self::handshake(connect(url, client).await?).await
    }

    /// Speaks HTTP/1.1 on an open stream.
    pub(crate) async fn handshake(stream: TcpStream) -> Result<Self, RequestFailure> {
        let (sender, connection) =
            http1::handshake(TokioIo::new(stream)).await.map_err(|_| RequestFailure::Connect)?;
        // Ends when the sender is dropped or the peer closes.
        tokio::spawn(connection);
        Ok(Self::Http1(sender))
    }

    /// Opens an HTTP/2 connection for gRPC.
    pub(crate) async fn open_http2(
        url: &Url,
        client: ClientOptions,
    ) -> Result<Self, RequestFailure> {
        let stream = TokioIo::new(connect(url, client).await?);
        let handshake = http2::handshake(TokioExecutor::new(), stream);
        let (sender, connection) = handshake.await.map_err(|_| RequestFailure::Connect)?;
        tokio::spawn(connection);
        Ok(Self::Http2(sender))
    }

    /// Sends a GET or a gRPC call and returns the response. The caller reads the body.
    pub(crate) async fn get(
        &mut self,
        url: &Url,
        headers: &[(&'static str, String)],
    ) -> Result<Response<Incoming>, RequestFailure> {
        let Url { host, port, path } = url;
        let response = match self {
            Self::Http1(sender) => {
                let mut request = Request::get(path).header("host", format!("{host}:{port}"));
                for (name, value) in headers {
                    request = request.header(*name, value);
                }
                let request = request.body(Full::default()).map_err(|_| RequestFailure::Connect)?;
                // If the server closed an idle connection, the request was never sent.
                sender.ready().await.map_err(|_| RequestFailure::Connect)?;
                sender.send_request(request).await
            }
            Self::Http2(sender) => {
                let request = Request::post(format!("http://{host}:{port}{path}"))
                    .header("content-type", grpc::CONTENT_TYPE)
                    .header("te", "trailers")
                    .body(Full::new(grpc::encode("")))
                    .map_err(|_| RequestFailure::Connect)?;
                sender.ready().await.map_err(|_| RequestFailure::Connect)?;
                sender.send_request(request).await
            }
        };
        response.map_err(|error| {
            if error.is_canceled() { RequestFailure::Connect } else { RequestFailure::NoAnswer }
        })
    }
}

/// Resolves the URL's host to an IPv4 address. Without namespaces it queries the given DNS server
/// directly, because `/etc/resolv.conf` cannot name a port.
pub(crate) async fn resolve(url: &Url, client: ClientOptions) -> Result<IpAddr, RequestFailure> {
    if let Ok(address) = url.host.parse() {
        return Ok(address);
    }
    let Some(server) = client.resolver else {
        let found = tokio::net::lookup_host((url.host.as_str(), 0)).await;
        let mut addresses = found.into_iter().flatten().map(|address| address.ip());
        return addresses.find(IpAddr::is_ipv4).ok_or(RequestFailure::Name);
    };
    for _ in 0..limits::RESOLVE_ATTEMPTS {
        match resolver::query_ipv4(server, &url.host).await {
            Err(ResolveError::Timeout(_)) => {}
            found => return found.map_err(|_| RequestFailure::Name),
        }
    }
    Err(RequestFailure::Timeout)
}

pub(crate) async fn connect(url: &Url, client: ClientOptions) -> Result<TcpStream, RequestFailure> {
    let address = resolve(url, client).await?;
    let opening = async {
        let socket = TcpSocket::new_v4()?;
        if let Some(source) = client.source {
            socket.bind(SocketAddr::from((source, 0)))?;
        }
        socket.connect(SocketAddr::from((address, url.port))).await
    };
    let stream =
        timeout(limits::REQUEST_TIMEOUT, opening).await.map_err(|_| RequestFailure::Timeout)?;
    let stream = stream.map_err(|_| RequestFailure::Connect)?;
    let _ = stream.set_nodelay(true);
    Ok(stream)
}

#[cfg(test)]
mod tests;
