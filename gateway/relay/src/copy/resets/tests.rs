use std::pin::pin;

use tokio::net::TcpListener;

use super::*;

#[tokio::test]
async fn a_reply_is_read_before_a_write_error_ends_a_stalled_relay() {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a listener");
    let address = listener.local_addr().expect("an address");
    let mut socket = TcpStream::connect(address).await.expect("a connection");
    let (mut server, _) = listener.accept().await.expect("a connection");
    server.write_all(b"too many clients").await.expect("the reply is sent");
    socket.readable().await.expect("the reply arrives");

    tokio::time::pause();
    let end = RelaySocket::new(TcpRelayError::Endpoint, None, Duration::ZERO);
    let mut failure = pin!(end.delay_write_error(Err(io::ErrorKind::ConnectionReset.into())));
    assert!(futures::poll!(&mut failure).is_pending());
    tokio::time::advance(2 * limits::RELAY_RESET_DELAY).await;
    assert!(futures::poll!(&mut failure).is_pending(), "the reader has had no turn");

    let reply = end.read(&ScratchBuffer::default(), &mut socket.split().0).await;
    assert_eq!(reply.expect("the reply"), "too many clients");
    let read_at = Instant::now();
    assert!(failure.await.is_err());
    assert!(read_at.elapsed() >= limits::RELAY_RESET_DELAY);
}
