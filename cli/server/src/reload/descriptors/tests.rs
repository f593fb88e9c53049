use std::net::UdpSocket;

use super::*;

#[tokio::test]
async fn more_sockets_than_one_message_holds_arrive_in_their_order() {
    let bind = |_| UdpSocket::bind("127.0.0.1:0").expect("binds");
    let sent: Vec<_> = (0..=RELOAD_SOCKETS_PER_MESSAGE).map(bind).collect();
    let (sender, receiver) = UnixStream::pair().expect("a pair");
    send(&sender, &sent.iter().map(AsFd::as_fd).collect::<Vec<_>>()).await.expect("sends");

    let address = |socket: UdpSocket| socket.local_addr().expect("bound");
    let received = receive(&receiver).expect("receives").into_iter().map(UdpSocket::from);
    assert!(received.map(address).eq(sent.into_iter().map(address)));
    drop(sender);
    assert_eq!(receive(&receiver).expect_err("no list").kind(), io::ErrorKind::UnexpectedEof);
}
