//! A path that loses everything in one direction.

use std::cell::Cell;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream, UdpSocket};

use super::*;

#[tokio::test]
async fn a_peer_that_receives_nothing_neither_replies_nor_acknowledges() {
    on_each_transport(async |transport| {
        let authority = Authority::new();
        let server = endpoint(transport, &authority.tls("west.rialto"));
        let client = endpoint(transport, &authority.tls("east.rialto"));
        let (path, address) = Path::bind(transport).await;
        let is_cut = Cell::new(false);
        let test = async {
            let accept = async { server.accept().await.expect("a client").handshake().await };
            let (outbound, inbound) =
                tokio::join!(client.dial(transport, address, "west.rialto"), accept);
            let (outbound, inbound) = (outbound.expect("dials"), inbound.expect("accepts"));
            let (mut request, mut response) = outbound.open().await.expect("opens");
            request.write_chunk("x".into()).await.expect("writes");
            let (mut flow, _request) = inbound.accept().await.expect("accepts");
            let before = outbound.stats();
            outbound.ping();
            let is_acknowledged = || outbound.stats().acknowledgements != before.acknowledgements;
            until("an acknowledgement on a working path", is_acknowledged).await;
            assert_ne!(outbound.stats().replies, before.replies);

            is_cut.set(true);
            let mut send = inbound.open_control().await.expect("opens");
            send.write_chunk("first".into()).await.expect("writes");
            let mut recv = outbound.accept_control().await.expect("accepts");
            let mut counts = Vec::new();
            for _ in 0..10 {
                recv.read_chunks(&mut [Bytes::new()]).await.expect("reads");
                counts.push(outbound.stats().replies);
                send.write_chunk("again".into()).await.expect("writes");
            }
            // The first messages may still acknowledge packets from before the cut.
            assert_eq!(counts[3], counts[9], "{transport}: {counts:?}");

            let before = outbound.stats();
            flow.write_chunk("data".into()).await.expect("writes");
            response.read_chunks(&mut [Bytes::new()]).await.expect("reads");
            assert_ne!(outbound.stats().replies, before.replies, "{transport}");
            assert_eq!(outbound.stats().acknowledgements, before.acknowledgements, "{transport}");
        };
        tokio::select! {
            () = test => {}
            ended = path.forward(server.local_address().expect("bound"), &is_cut) => {
                panic!("{transport}: {ended:?}")
            }
        }
    })
    .await;
}

enum Path {
    Udp(UdpSocket),
    Tcp(TcpListener),
}

impl Path {
    async fn bind(transport: TransportKind) -> (Self, SocketAddr) {
        let any = (Ipv4Addr::LOCALHOST, 0);
        let path = match transport {
            TransportKind::Quic => Self::Udp(UdpSocket::bind(any).await.expect("binds")),
            TransportKind::Tcp => Self::Tcp(TcpListener::bind(any).await.expect("binds")),
        };
        let address = match &path {
            Self::Udp(socket) => socket.local_addr(),
            Self::Tcp(listener) => listener.local_addr(),
        };
        (path, address.expect("bound"))
    }

    /// Forwards for one client. After the cut, nothing reaches the server.
    async fn forward(self, server: SocketAddr, is_cut: &Cell<bool>) -> std::io::Result<()> {
        let mut buffer = vec![0; 65_536];
        match self {
            Self::Udp(socket) => {
                let client = socket.peek_sender().await?;
                loop {
                    let (count, from) = socket.recv_from(&mut buffer).await?;
                    if from == server {
                        socket.send_to(&buffer[..count], client).await?;
                    } else if !is_cut.get() {
                        socket.send_to(&buffer[..count], server).await?;
                    }
                }
            }
            Self::Tcp(listener) => {
                let (client, server) =
                    (listener.accept().await?.0, TcpStream::connect(server).await?);
                client.set_nodelay(true)?;
                let (mut from_client, mut to_client) = client.into_split();
                let (mut from_server, mut to_server) = server.into_split();
                let upload = async {
                    while let count @ 1.. = from_client.read(&mut buffer).await? {
                        if !is_cut.get() {
                            to_server.write_all(&buffer[..count]).await?;
                        }
                    }
                    Ok(())
                };
                tokio::try_join!(upload, tokio::io::copy(&mut from_server, &mut to_client))
                    .map(drop)
            }
        }
    }
}
