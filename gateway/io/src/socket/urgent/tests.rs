use socket2::SockRef;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;

use super::*;

#[tokio::test]
async fn data_after_an_urgent_byte_is_read_without_another_event() {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("an address");
    let sizes = [1, limits::FIRST_READ_BYTES_MAX, limits::FIRST_READ_BYTES_MAX + 9];
    for (size, is_reported) in sizes.into_iter().flat_map(|size| [(size, true), (size, false)]) {
        let mut sender = TcpStream::connect(address).await.expect("a connection");
        let (receiver, _) = listener.accept().await.expect("a connection");
        if is_reported {
            report_unread(&SockRef::from(&receiver));
        }
        sender.set_nodelay(true).expect("an option");
        sender.write_all(&vec![b'a'; size]).await.expect("sent");
        SockRef::from(&sender).send_out_of_band(b"!").expect("sent");
        sender.write_all(b"z").await.expect("sent");

        let mut received = vec![0; size + 1];
        UrgentSafeReader(&receiver).read_exact(&mut received).await.expect("all of it");
        assert!(received.ends_with(b"az"), "{size}");
        drop(sender);
        assert_eq!(UrgentSafeReader(&receiver).read(&mut received).await.expect("the end"), 0);
    }
}
