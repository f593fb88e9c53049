//! The HTTP and gRPC client of the bookstore and the load generator. It sends one request at a time
//! per connection, and does not depend on Rialto.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::str::FromStr;

use bytes::Bytes;
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::client::conn::{http1, http2};
use hyper::{Request, Response};
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::timeout;

use super::resolve::{self, resolve};
use super::{grpc, limits};

/// `http://HOST[:PORT]/PATH`
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Url {
    pub(crate) host: String,
    pub(crate) port: u16,
    pub(crate) path: String,
}

impl FromStr for Url {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let parsed = text.parse::<http::Uri>().ok().and_then(|uri| {
            let http = uri.scheme_str() == Some("http");
            Some(Self {
                host: uri.host().filter(|_| http)?.to_owned(),
                port: uri.port_u16().unwrap_or(80),
                path: uri.path_and_query()?.to_string(),
            })
        });
        parsed.ok_or_else(|| format!("`{text}` is not like `http://HOST:PORT/PATH`"))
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
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize,
)]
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

impl RequestFailure {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Name => "name",
            Self::Connect => "connect",
            Self::NoAnswer => "no-answer",
            Self::CutShort => "cut-short",
            Self::Timeout => "timeout",
            Self::Status => "status",
            Self::WrongBytes => "wrong-bytes",
        }
    }
}

#[derive(Debug)]
pub(crate) enum DemoConnection {
    Http1(http1::SendRequest<Full<Bytes>>),
    Http2(http2::SendRequest<Full<Bytes>>),
}

impl DemoConnection {
    pub(crate) async fn open(url: &Url, vantage: ClientOptions) -> Result<Self, RequestFailure> {
        let stream = TokioIo::new(connect(url, vantage).await?);
        let (sender, connection) =
            http1::handshake(stream).await.map_err(|_| RequestFailure::Connect)?;
        // Ends when the sender is dropped or the peer closes.
        tokio::spawn(async move {
            let _ = connection.await;
        });
        Ok(Self::Http1(sender))
    }

    /// Opens an HTTP/2 connection for gRPC.
    pub(crate) async fn open_http2(
        url: &Url,
        vantage: ClientOptions,
    ) -> Result<Self, RequestFailure> {
        let stream = TokioIo::new(connect(url, vantage).await?);
        let handshake = http2::handshake(TokioExecutor::new(), stream);
        let (sender, connection) = handshake.await.map_err(|_| RequestFailure::Connect)?;
        tokio::spawn(async move {
            let _ = connection.await;
        });
        Ok(Self::Http2(sender))
    }

    /// Sends a GET or a gRPC call and returns the response. The caller reads the body.
    pub(crate) async fn get(
        &mut self,
        url: &Url,
        headers: &[(&'static str, String)],
    ) -> Result<Response<Incoming>, RequestFailure> {
        let host = &url.host;
        let port = url.port;
        let path = &url.path;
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

pub(crate) async fn address_of(
    url: &Url,
    vantage: ClientOptions,
) -> Result<IpAddr, RequestFailure> {
    if let Ok(address) = url.host.parse() {
        return Ok(address);
    }
    let resolved = resolve(&url.host, vantage.resolver).await;
    resolved.map_err(|error| match error {
        resolve::Error::Timeout => RequestFailure::Timeout,
        resolve::Error::Unknown | resolve::Error::Broken(_) => RequestFailure::Name,
    })
}

pub(crate) async fn connect(
    url: &Url,
    vantage: ClientOptions,
) -> Result<TcpStream, RequestFailure> {
    let address = address_of(url, vantage).await?;
    let opening = async {
        let socket = TcpSocket::new_v4()?;
        if let Some(source) = vantage.source {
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
