use std::net::Ipv4Addr;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use super::*;
use crate::TransportKind;
use crate::tests::{Authority, endpoint};

#[tokio::test]
async fn garbage_and_idle_connections_from_unauthenticated_clients_are_harmless() {
    let authority = Authority::new();
    let inbound = endpoint(TransportKind::Tcp, &authority.tls("west.rialto"));
    let outbound = endpoint(TransportKind::Tcp, &authority.tls("east.rialto"));
    let address = inbound.local_address().expect("bound");
    let mut garbage = TcpStream::connect(address).await.expect("connects");
    garbage.write_all(&[0xfe; 5_000]).await.expect("writes");
    let mut silent = TcpStream::connect(address).await.expect("connects");
    let refused = inbound.accept().await.expect("somebody knocks").handshake().await;
    assert!(matches!(refused, Err(ConnectionLost::Transport(_))), "{refused:?}");
    let waiting = inbound.accept().await.expect("somebody knocks");
    let (dialled, accepted) =
        tokio::join!(outbound.dial(TransportKind::Tcp, address, "west.rialto"), async {
            inbound.accept().await.expect("somebody knocks").handshake().await
        });
    assert_eq!(dialled.expect("dials").peer_certificates().len(), 2);
    assert_eq!(accepted.expect("accepts").peer_certificates().len(), 2);
    drop(waiting);
    assert_eq!(silent.read(&mut [0]).await.ok(), Some(0));
}

#[tokio::test]
async fn a_client_of_another_protocol_is_refused() {
    let authority = Authority::new();
    let inbound = endpoint(TransportKind::Tcp, &authority.tls("west.rialto"));
    let address = inbound.local_address().expect("bound");
    let client = authority.tls("east.rialto").client;
    let name = "west.rialto".try_into().expect("valid");
    let outsider = async {
        let client = rustls::ClientConnection::new(client, name).expect("valid");
        let socket = TcpStream::connect(address).await.expect("connects");
        // Without an ALPN protocol, the TLS handshake itself has no reason to fail.
        TlsSession::new(client.into()).handshake(&mut TlsSocket::Direct(socket)).await
    };
    let (_, accepted) = tokio::join!(outsider, async {
        inbound.accept().await.expect("somebody knocks").handshake().await
    });
    assert!(matches!(accepted, Err(ConnectionLost::Transport(_))), "{accepted:?}");
}

#[tokio::test]
async fn path_statistics_are_read_from_the_kernel() {
    let listener = tokio::net::TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.expect("binds");
    let address = listener.local_addr().expect("bound");
    let (outbound, inbound) = tokio::join!(TcpStream::connect(address), listener.accept());
    let mut outbound = outbound.expect("connects");
    let mut inbound = inbound.expect("accepts").0;
    outbound.write_all(b"x").await.expect("writes");
    inbound.read_exact(&mut [0]).await.expect("reads");
    let facts = TcpStats::from_socket(&outbound).expect("known");
    let segment = socket2::SockRef::from(&outbound).tcp_mss().expect("known");
    assert!((4 * segment..=100 * segment).contains(&facts.congestion_window_bytes), "{facts:?}");
    assert!(facts.round_trip > Duration::ZERO && facts.round_trip < Duration::from_secs(1));
    assert!(facts.round_trip_min > Duration::ZERO && facts.round_trip_min <= facts.round_trip);
    assert!(facts.rto >= Duration::from_millis(100), "{facts:?}");
    assert!(facts.segments_sent > 0 && facts.segments_retransmitted <= facts.segments_sent);
    let received = TcpStats::from_socket(&inbound).expect("known").bytes_received;
    assert_eq!((facts.bytes_received, received), (0, 1));
    assert!(facts.mtu > 500, "{facts:?}");
}
