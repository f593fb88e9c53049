//! The bookstore's WebSocket and UDP protocols: each message gets one response.

use std::net::SocketAddr;

use bytes::Bytes;
use futures::{SinkExt as _, StreamExt as _};
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;
use tokio::net::{TcpStream, UdpSocket};
use tokio::time::timeout;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::protocol::Role;
use tokio_tungstenite::{WebSocketStream, client_async};

use super::http::{ClientOptions, RequestFailure, Url, connect, resolve};
use super::limits;

/// A WebSocket or UDP client.
#[derive(Debug)]
pub(crate) enum MessageClient {
    WebSocket(Box<WebSocketStream<TcpStream>>),
    Datagrams(UdpSocket),
}

impl MessageClient {
    pub(crate) async fn websocket(
        url: &Url,
        client: ClientOptions,
    ) -> Result<Self, RequestFailure> {
        let stream = connect(url, client).await?;
        let uri = format!("ws://{}:{}{}", url.host, url.port, url.path);
        let (socket, _) = client_async(uri, stream).await.map_err(|_| RequestFailure::NoAnswer)?;
        Ok(Self::WebSocket(Box::new(socket)))
    }

    pub(crate) async fn udp(url: &Url, client: ClientOptions) -> Result<Self, RequestFailure> {
        let own = SocketAddr::from((client.source.unwrap_or([0; 4].into()), 0));
        let socket = UdpSocket::bind(own).await.map_err(|_| RequestFailure::Connect)?;
        let address = resolve(url, client).await?;
        socket.connect((address, url.port)).await.map_err(|_| RequestFailure::Connect)?;
        Ok(Self::Datagrams(socket))
    }

    /// Sends one request and waits for the response.
    pub(crate) async fn request(&mut self) -> Result<Bytes, RequestFailure> {
        // A lost datagram is not retransmitted.
        let time_max = match self {
            Self::WebSocket(_) => limits::REQUEST_TIMEOUT,
            Self::Datagrams(_) => limits::DATAGRAM_TIMEOUT,
        };
        let exchange = async {
            match self {
                Self::WebSocket(socket) => {
                    let request = Message::text("who");
                    socket.send(request).await.map_err(|_| RequestFailure::NoAnswer)?;
                    let response =
                        socket.next().await.and_then(Result::ok).ok_or(RequestFailure::NoAnswer)?;
                    Ok(response.into_data())
                }
                Self::Datagrams(socket) => {
                    socket.send(b"who").await.map_err(|_| RequestFailure::Connect)?;
                    let mut response = vec![0; limits::DATAGRAM_BYTES_MAX];
                    let length =
                        socket.recv(&mut response).await.map_err(|_| RequestFailure::Connect)?;
                    response.truncate(length);
                    Ok(response.into())
                }
            }
        };
        timeout(time_max, exchange).await.unwrap_or(Err(RequestFailure::Timeout))
    }
}

/// Responds to each message on an accepted WebSocket until the client closes it.
pub(crate) async fn serve_websocket(upgrade: OnUpgrade, response: String) {
    let Ok(upgraded) = upgrade.await else { return };
    let stream = TokioIo::new(upgraded);
    let mut socket = WebSocketStream::from_raw_socket(stream, Role::Server, None).await;
    while let Some(Ok(message)) = socket.next().await {
        if message.is_text() && socket.send(Message::text(response.as_str())).await.is_err() {
            return;
        }
    }
}

/// Responds to each datagram until the process exits.
pub(crate) async fn serve_datagrams(socket: UdpSocket, response: impl Fn(SocketAddr) -> String) {
    let mut request = [0; limits::DATAGRAM_BYTES_MAX];
    loop {
        // An error refers to an earlier response whose client is gone.
        if let Ok((_, caller)) = socket.recv_from(&mut request).await {
            let _ = socket.send_to(response(caller).as_bytes(), caller).await;
        }
    }
}
