use std::future::poll_fn;

use super::*;

fn bound(address: &str) -> io::Result<UdpSocket> {
    let address: SocketAddr = address.parse().expect("an address");
    let socket = open(address.ip())?;
    socket.bind(&address.into())?;
    UdpSocket::from_std(socket.into())
}

#[tokio::test]
async fn datagram_boundaries_and_empty_datagrams_are_preserved() -> io::Result<()> {
    let batches = UdpBatcher::new()?;
    let one = bound("127.0.0.1:0")?;
    let other = bound("127.0.0.1:0")?;
    let peer = UdpPeer { address: other.local_addr()?, local_ip: None };
    let sent: Vec<Bytes> = [1_200, 1_200, 1_200, 7, 9_000, 0, 3, 1_200]
        .into_iter()
        .zip(1..)
        .map(|(length, byte)| vec![byte; length].into())
        .collect();
    batches.send(&one, peer, &sent)?;
    let mut received = Vec::new();
    while received.len() < sent.len() {
        poll_fn(|context| {
            batches.poll_receive(&other, context, |from, datagram| {
                assert_eq!(from.address.port(), one.local_addr().expect("bound").port());
                assert_eq!(from.local_ip, Some(IpAddr::from([127, 0, 0, 1])));
                received.push(datagram);
            })
        })
        .await?;
    }
    assert_eq!(received, sent);
    Ok(())
}
