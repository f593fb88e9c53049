//! One look at an endpoint.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use socket2::SockRef;
use tokio::net::{TcpSocket, TcpStream};

use rialto_types::usage::EndpointUsage;

use super::{grpc, load};
use crate::limits;
use crate::provider::ProbeKind;

/// How busy the endpoint says it is; or what was asked and what came, where that is not as it
/// should be.
pub(super) async fn run(probe: &ProbeKind, address: SocketAddr) -> Result<EndpointUsage, String> {
    let not_connected = |error: io::Error| format!("connecting to {address}: {error}");
    match probe {
        ProbeKind::Tcp => {
            is_open(address).await.map_err(not_connected)?;
            Ok(EndpointUsage::default())
        }
        ProbeKind::Grpc { service } => grpc::check(address, service).await,
        ProbeKind::Http { path } => {
            let stream = TcpStream::connect(address).await.map_err(not_connected)?;
            match get(stream, address, path).await {
                Some((200..400, usage)) => Ok(usage),
                Some((status, _)) => {
                    Err(format!("`GET {path}` at {address} was answered {status}"))
                }
                None => Err(format!("`GET {path}` at {address} got no answer in HTTP/1.1")),
            }
        }
    }
}

/// Connects as far as the kernel there, and not to the application: the connection is reset before
/// its last acknowledgement leaves. Some applications take those for attackers who come and say
/// nothing; MySQL locks an address out after a hundred.
async fn is_open(address: SocketAddr) -> io::Result<()> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    SockRef::from(&socket).set_tcp_quickack(false)?;
    let stream = socket.connect(address).await?;
    SockRef::from(&stream).set_linger(Some(Duration::ZERO))
}

/// The status of `GET path`, and how busy the endpoint says it is. The body is not read: the
/// connection is dropped.
async fn get(stream: TcpStream, address: SocketAddr, path: &str) -> Option<(u16, EndpointUsage)> {
    let request = http::Request::get(path)
        .header(http::header::HOST, address.to_string())
        .header(http::header::USER_AGENT, "rialto-check")
        .header(http::header::CONNECTION, "close")
        .body(http_body_util::Empty::<bytes::Bytes>::new())
        .ok()?;
    let (mut sender, connection) = hyper::client::conn::http1::Builder::new()
        .max_buf_size(limits::CHECK_HEADER_BYTES_MAX)
        .handshake(hyper_util::rt::TokioIo::new(stream))
        .await
        .ok()?;
    let response = sender.send_request(request);
    tokio::pin!(response, connection);
    // A connection that ended may have brought the answer first.
    let response = tokio::select! {
        response = &mut response => response,
        _ = &mut connection => response.await,
    };
    let response = response.ok()?;
    let orca = response.headers().get(load::HEADER);
    Some((
        response.status().as_u16(),
        orca.map(|it| load::usage(it.as_bytes())).unwrap_or_default(),
    ))
}
