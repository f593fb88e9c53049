use std::net::Ipv4Addr;
use std::sync::Arc;

use tokio::net::UdpSocket;
use tokio::sync::Notify;
use tokio_util::task::AbortOnDropHandle;

use super::*;
use crate::quic::bind_worker_sockets;
use crate::tests::Authority;

#[tokio::test]
async fn a_connection_stays_with_its_worker_when_the_clients_address_changes() {
    let authority = Authority::new();
    let outbound = authority.tls("near");
    let inbound = authority.tls("far");
    let any = (Ipv4Addr::LOCALHOST, 0).into();
    let workers: Vec<QuicEndpoint> = bind_worker_sockets(any, 2)
        .expect("binds")
        .into_iter()
        .map(|socket| QuicOptions { socket: Some(socket), ..QuicOptions::new(any) })
        .map(|settings| QuicEndpoint::bind(&settings, &inbound).expect("binds"))
        .collect();
    let client = QuicEndpoint::bind(&QuicOptions::new(any), &outbound).expect("binds");
    let address = workers[0].local_address().expect("bound");
    assert_eq!(workers[1].local_address().expect("bound"), address);

    let nat = Nat::start(address).await;
    let accepted = async {
        let incoming = tokio::select! {
            incoming = workers[0].accept() => incoming,
            incoming = workers[1].accept() => incoming,
        };
        incoming.expect("a peer").handshake().await.expect("accepts")
    };
    let (dialled, accepted) = tokio::join!(client.dial(nat.address, "far"), accepted);
    let dialled = dialled.expect("connects");
    // If packets were steered by address, half of the addresses would lead to the other worker.
    for _ in 0..16 {
        let before = accepted.remote_address();
        nat.forget.notify_one();
        while accepted.remote_address() == before {
            let (mut send, mut recv) = dialled.open().await.expect("opens");
            send.write_chunk("question".into()).await.expect("writes");
            let (mut inbound_send, mut inbound_recv) = accepted.accept().await.expect("accepts");
            assert_eq!(inbound_recv.read_chunk().await.expect("reads"), Some("question".into()));
            inbound_send.write_chunk("answer".into()).await.expect("writes");
            assert_eq!(recv.read_chunk().await.expect("reads"), Some("answer".into()));
        }
    }
}

#[tokio::test]
async fn two_workers_dial_both_workers_of_a_peer() {
    let authority = Authority::new();
    let any = (Ipv4Addr::LOCALHOST, 0).into();
    let gateway = |name: &str| -> Vec<QuicEndpoint> {
        let tls = authority.tls(name);
        let sockets = bind_worker_sockets(any, 2).expect("binds").into_iter();
        let settings =
            sockets.map(|socket| QuicOptions { socket: Some(socket), ..QuicOptions::new(any) });
        settings.map(|settings| QuicEndpoint::bind(&settings, &tls).expect("binds")).collect()
    };
    let outbound = gateway("near");
    let inbound = gateway("far");
    let address = inbound[0].local_address().expect("bound");
    let accept = async |worker: &QuicEndpoint| {
        let mut accepted = Vec::new();
        for _ in 0..2 {
            let incoming = worker.accept().await.expect("a peer");
            accepted.push(incoming.handshake().await.expect("accepts"));
        }
        accepted
    };
    // Each worker dials twice. Both of its connections reach the same peer worker, and the other
    // worker's connections reach the other one.
    let dial = async |worker: &QuicEndpoint| {
        let first = worker.dial(address, "far").await;
        let second = worker.dial(address, "far").await;
        [first.expect("connects"), second.expect("connects")]
    };
    tokio::join!(accept(&inbound[0]), accept(&inbound[1]), dial(&outbound[0]), dial(&outbound[1]));
}

#[tokio::test]
async fn the_dialling_port_sends_no_reset_for_a_connection_of_the_listener() {
    use quinn_proto::ConnectionIdGenerator as _;
    let any = (Ipv4Addr::LOCALHOST, 0).into();
    let socket = bind_worker_sockets(any, 2).expect("binds").remove(0);
    let settings = QuicOptions { socket: Some(socket.clone()), ..QuicOptions::new(any) };
    let worker = QuicEndpoint::bind(&settings, &Authority::new().tls("far")).expect("binds");
    let id =
        settings.secret.connection_id_key().for_worker(socket.steering).generator().generate_cid();
    let packet = [&[0x40][..], &id, &[0; 100]].concat();
    let client = UdpSocket::bind(any).await.expect("binds");
    let own = worker.dialer.as_ref().expect("two workers").local_address().expect("bound");
    let listener = worker.local_address().expect("bound");
    for address in [own, listener] {
        client.send_to(&packet, address).await.expect("sends");
    }
    assert_eq!(client.recv_from(&mut [0; 1_500]).await.expect("a reset").1, listener);
    assert!(client.try_recv(&mut [0; 1_500]).is_err());
}

/// A NAT that forwards one client's datagrams and changes its source address each time `forget` is
/// notified.
struct Nat {
    address: SocketAddr,
    forget: Arc<Notify>,
    _task: AbortOnDropHandle<()>,
}

impl Nat {
    async fn start(server: SocketAddr) -> Self {
        let bind = async || UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).await.expect("binds");
        let inside = bind().await;
        let address = inside.local_addr().expect("bound");
        let forget = Arc::new(Notify::new());
        let forgets = Arc::clone(&forget);
        let task = tokio::spawn(async move {
            let mut outside = bind().await;
            let mut client = address;
            let mut up = vec![0; 65_536];
            let mut down = vec![0; 65_536];
            loop {
                tokio::select! {
                    Ok((length, from)) = inside.recv_from(&mut up) => {
                        client = from;
                        outside.send_to(&up[..length], server).await.expect("sends");
                    }
                    Ok(length) = outside.recv(&mut down) => {
                        inside.send_to(&down[..length], client).await.expect("sends");
                    }
                    () = forgets.notified() => outside = bind().await,
                }
            }
        });
        Self { address, forget, _task: AbortOnDropHandle::new(task) }
    }
}
