//! Delays the datagrams between the gateways of a `World`. It does not forward TCP.

use std::cell::Cell;

use tokio::net::UdpSocket;
use tokio::task::spawn_local;

use super::*;

/// Datagrams from the first gateway address to the second are dropped.
pub(super) type BlockedDirection = Rc<Cell<Option<(SocketAddr, SocketAddr)>>>;

/// Returns an address that leads to `gateway`.
pub(super) fn start_delay_proxy(gateway: SocketAddr, blocked: &BlockedDirection) -> SocketAddr {
    let (outside, blocked) = (bind(), Rc::clone(blocked));
    let address = outside.local_addr().expect("bound");
    spawn_local(async move {
        let mut insides = BTreeMap::new();
        let mut buffer = [0; 2_048];
        while let Ok((length, peer)) = outside.recv_from(&mut buffer).await {
            let inside = insides.entry(peer).or_insert_with(|| {
                let (inside, outside) = (bind(), Rc::clone(&outside));
                let direction = (gateway, peer);
                spawn_local(reply(Rc::clone(&inside), outside, direction, Rc::clone(&blocked)));
                inside
            });
            forward(inside, &buffer[..length], (peer, gateway), &blocked);
        }
    });
    address
}

async fn reply(
    inside: Rc<UdpSocket>,
    outside: Rc<UdpSocket>,
    direction: (SocketAddr, SocketAddr),
    blocked: BlockedDirection,
) {
    let mut buffer = [0; 2_048];
    while let Ok(length) = inside.recv(&mut buffer).await {
        forward(&outside, &buffer[..length], direction, &blocked);
    }
}

fn forward(
    socket: &Rc<UdpSocket>,
    datagram: &[u8],
    (from, to): (SocketAddr, SocketAddr),
    blocked: &BlockedDirection,
) {
    if blocked.get() != Some((from, to)) {
        let (socket, datagram) = (Rc::clone(socket), datagram.to_vec());
        spawn_local(async move {
            tokio::time::sleep(limits::TUNNEL_SHORT_PATH).await;
            socket.send_to(&datagram, to).await.expect("sent");
        });
    }
}

fn bind() -> Rc<UdpSocket> {
    let socket = std::net::UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).expect("binds");
    socket.set_nonblocking(true).expect("a socket");
    Rc::new(UdpSocket::from_std(socket).expect("in a runtime"))
}
